// The transfers of services/ledger in SQLite, with the load generator in the same process. This
// program uses the system's optimized library, because the workspace does not optimize its SQLite.
//
// Usage: sqlite FILE SETTINGS ACCOUNTS BATCH HOT_ACCOUNTS HOT_PERCENT
// Each line of input is the duration of a run in microseconds. The program replies with a line that
// contains the latency of each transaction. After the duration 0, it prints all balances and exits.
// Without arguments, it prints the version of SQLite.

#include <sqlite3.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static sqlite3 *db;
static sqlite3_stmt *add_transfer, *get_account, *set_account, *add_line;

static void require(int condition, const char *action) {
  if (condition) return;
  fprintf(stderr, "SQLite: %s failed: %s\n", action, sqlite3_errmsg(db));
  exit(1);
}

static sqlite3_stmt *prepare(const char *sql) {
  sqlite3_stmt *statement;
  require(sqlite3_prepare_v2(db, sql, -1, &statement, NULL) == SQLITE_OK, sql);
  return statement;
}

// Runs a statement. `types` has a letter per parameter: t for text, i for int64_t.
static int run(sqlite3_stmt *statement, const char *types, ...) {
  va_list values;
  va_start(values, types);
  sqlite3_reset(statement);
  for (int at = 1; *types; types++, at++) {
    if (*types == 't') sqlite3_bind_text(statement, at, va_arg(values, char *), -1, SQLITE_STATIC);
    else sqlite3_bind_int64(statement, at, va_arg(values, int64_t));
  }
  va_end(values);
  int result = sqlite3_step(statement);
  require(result == SQLITE_ROW || result == SQLITE_DONE, sqlite3_sql(statement));
  return result;
}

static int64_t micros(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

static void move(char *id, char *account, int64_t change, int64_t now, char currency[9]) {
  require(run(get_account, "t", account) == SQLITE_ROW, "the search for an account");
  strncpy(currency, (const char *)sqlite3_column_text(get_account, 0), 8);
  int may_be_negative = sqlite3_column_int(get_account, 1);
  int64_t balance = sqlite3_column_int64(get_account, 2) + change;
  int64_t held = sqlite3_column_int64(get_account, 3);
  int64_t lines = sqlite3_column_int64(get_account, 4) + 1;
  sqlite3_reset(get_account);
  require(may_be_negative || balance >= held, "the check of a balance");
  run(set_account, "iit", balance, lines, account);
  run(add_line, "tiitii", account, lines, now, id, change, balance);
}

static void transfer(char *id, char *payer, char *payee, int64_t amount, int64_t now) {
  char from[9] = "", to[9] = "";
  run(add_transfer, "tttii", id, payer, payee, amount, now);
  if (sqlite3_changes(db) == 0) return;
  move(id, payer, -amount, now, from);
  move(id, payee, amount, now, to);
  require(strcmp(payer, payee) != 0 && strcmp(from, to) == 0, "the comparison of the accounts");
}

// `name`, `mix` and the choice of accounts match src/ledger/workload.rs.
static char *name(char *text, uint64_t number) {
  for (size_t at = strlen(text) - 1; at > 0; at--, number /= 10) text[at] = '0' + number % 10;
  return text;
}

static uint64_t mix(uint64_t value) {
  for (int round = 0; round < 3; round++) {
    value = (value + 1) * 0x9e3779b97f4a7c15;
    value ^= value >> 32;
  }
  return value;
}

int main(int count, char **arguments) {
  if (count != 7) return printf("SQLite %s\n", sqlite3_libversion()) < 0;
  uint64_t accounts = atol(arguments[3]), batch = atol(arguments[4]), number = 0;
  uint64_t hot_accounts = atol(arguments[5]), hot_percent = atol(arguments[6]);
  char id[] = "t0000000000", from[] = "a0000000", to[] = "a0000000";
  sqlite3_config(SQLITE_CONFIG_SINGLETHREAD);
  sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
  require(sqlite3_open(arguments[1], &db) == SQLITE_OK, "opening the database");
  require(sqlite3_exec(db, arguments[2], NULL, NULL, NULL) == SQLITE_OK, arguments[2]);
  run(prepare("CREATE TABLE accounts (id PRIMARY KEY, currency, may_be_negative, balance, held,"
              " lines) WITHOUT ROWID"), "");
  run(prepare("CREATE TABLE transfers (id PRIMARY KEY, payer, payee, amount, at, note, until,"
              " held, posted) WITHOUT ROWID"), "");
  run(prepare("CREATE TABLE lines (account, number, at, transfer, change, balance, note,"
              " PRIMARY KEY (account, number)) WITHOUT ROWID"), "");
  add_transfer = prepare("INSERT OR IGNORE INTO transfers VALUES (?, ?, ?, ?, ?, '', NULL, 0, 0)");
  get_account =
      prepare("SELECT currency, may_be_negative, balance, held, lines FROM accounts WHERE id = ?");
  set_account = prepare("UPDATE accounts SET balance = ?, lines = ? WHERE id = ?");
  add_line = prepare("INSERT INTO lines VALUES (?, ?, ?, ?, ?, ?, '')");
  sqlite3_stmt *begin = prepare("BEGIN"), *commit = prepare("COMMIT");
  sqlite3_stmt *add_account = prepare("INSERT INTO accounts VALUES (?, 'EUR', 1, 0, 0, 0)");
  run(begin, "");
  for (uint64_t at = 0; at < accounts; at++) run(add_account, "t", name(from, at));
  run(commit, "");

  for (long span; scanf("%ld", &span) == 1 && span > 0; puts(""), fflush(stdout)) {
    for (int64_t now = micros(), until = now + span; now < until; now = micros()) {
      run(begin, "");
      for (uint64_t end = number + batch; number < end; number++) {
        uint64_t first = mix(number), second = mix(first);
        uint64_t payer = first % (mix(second) % 100 < hot_percent ? hot_accounts : accounts);
        uint64_t payee = (payer + 1 + second % (accounts - 1)) % accounts;
        transfer(name(id, number), name(from, payer), name(to, payee), 10 + number % 90, now);
      }
      run(commit, "");
      printf("%ld ", (long)(micros() - now));
    }
  }
  sqlite3_stmt *balances = prepare("SELECT balance FROM accounts ORDER BY id");
  while (sqlite3_step(balances) == SQLITE_ROW) printf("%lld ", sqlite3_column_int64(balances, 0));
  puts("");
}
