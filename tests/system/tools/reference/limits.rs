//! The page of limits. Most limits are private, so their values and doc comments come from the
//! source text. The page has the limits that a user can meet.

use std::fs;
use std::path::Path;

use super::{check, header, repository, row, wrapped};

/// The heading of each table, with crates and their limits. A limit is a constant or a field of
/// `Limits`. `file:NAME` selects one of several constants with the same name.
const SECTIONS: [(&str, &[(&str, &str)]); 11] = [
    (
        "Requests",
        &[
            ("replica", "body_bytes_max response_bytes_max queue_requests_max queue_bytes_max"),
            ("replica", "REQUEST_REFUSED_AFTER REQUEST_REFUSED_FOR REQUEST_RESTART_AFTER"),
            ("replica", "QUERY_TIME_MAX"),
            ("gateway", "HEAD_BYTES_MAX QUERY_PARAMETERS_MAX KEY_CHARS_MAX"),
            ("api", "NESTING_MAX"),
            ("service", "TENANT_CHARS_MAX STRUCT_LEVELS_MAX WEBHOOK_ID_RETENTION_MICROS"),
            ("gateway", "WEBHOOK_ID_BYTES_MAX WEBHOOK_EVENTS_MAX WEBHOOK_FORM_FIELDS_MAX"),
        ],
    ),
    ("Pages of lists", &[("service", "PAGE_ROWS_DEFAULT PAGE_ROWS_MAX page:PAGE_BYTES")]),
    (
        "Tenants and sessions",
        &[
            ("replica", "tenants_max idempotency_keys_max idempotency_retention import_rows_max"),
            ("replica", "USED_KEYS_MAX USED_KEY_DAYS"),
            ("replica", "sessions_max session_idle_max session_window_max"),
        ],
    ),
    (
        "Events, subscriptions and messages",
        &[
            ("gateway", "EVENTS_MAX EVENTS_WAIT_SECONDS_MAX LEASE_SECONDS_MAX"),
            ("gateway", "STREAMS_MIN STREAMS_PER_CONNECTION WEBHOOK_URL_BYTES_MAX"),
            ("replica", "SUBSCRIPTIONS_MAX PARKED_EVENTS_MAX RETRY_AFTER_MAX BACKLOG_ROWS_MAX"),
            ("replica", "OPEN_VALUES_MAX PARALLEL_ACTIONS_MAX"),
            ("service", "message:MESSAGE_BYTES_MAX OUTBOX_MESSAGES_MAX OUTBOXES_MAX"),
            ("service", "CONSUMERS_MAX CONSUMER_TYPES_MAX TOPIC_PARTITIONS_MAX"),
            ("service", "KAFKA_RECORD_BYTES_MAX PARKED_RECORDS_MAX CONSUMER_SERIES_MAX"),
            ("service", "OUTSIDE_CALL_BYTES_MAX WAITING_OUTSIDE_CALLS_MAX"),
            ("api", "CALL_PATH_BYTES_MAX CALL_HEADERS_BYTES_MAX"),
            ("node", "CALL_RESPONSE_BYTES_MAX"),
            ("replica", "CALL_REASON_BYTES_MAX LISTED_CALLS_MAX"),
        ],
    ),
    (
        "Logins",
        &[
            ("service", "LOGINS_PER_USER_MAX LOGIN_ROLES_BYTES_MAX"),
            ("gateway", "GUESSES_PER_ADDRESS_MAX GUESSES_PER_ACCOUNT_MAX GUESS_INTERVAL"),
        ],
    ),
    ("Personal values", &[("service", "OWNERS_MAX SEALING_BYTES_MAX")]),
    ("Workflows", &[("service", "JOURNAL_ENTRIES_MAX JOURNAL_BYTES_MAX")]),
    (
        "Functions and scripts",
        &[
            ("service", "MODULE_BYTES_MAX MODULES_MAX CURSORS_MAX BATCH_MEMORY_BYTES_MAX"),
            ("service", "BUNDLE_BYTES_MAX"),
            ("wasm", "FUNCTIONS_MAX PARAMETERS_MAX GLOBALS_MAX COMPLEXITY_MAX TABLE_ELEMENTS_MAX"),
            ("wasm", "START_MEMORY_BYTES_MAX START_FUEL STACK_BYTES_MAX"),
            ("script", "SCRIPT_BYTES_MAX"),
        ],
    ),
    (
        "SQL",
        &[
            ("sql", "SQL_QUERIES_MAX SQL_TIME_DEFAULT SQL_TIME_MAX SQL_MEMORY_BYTES_MAX"),
            ("sql", "SQL_RESULT_BYTES_MAX SQL_VALUE_BYTES_MAX SQL_TEXT_BYTES_MAX"),
            ("sql", "SQL_PATTERN_BYTES_MAX"),
            ("sql", "SQL_NESTING_MAX SQL_CHAIN_MAX SQL_DECIMAL_DIGITS_MAX"),
            ("sql", "SQL_REWRITE_BYTES_MAX SQL_METHOD_MEMORY_BYTES_MAX SQL_OPTIONAL_FILTERS_MAX"),
        ],
    ),
    (
        "Memory and disk of a partition",
        &[("replica", "dirty_bytes_max log_replay_bytes_max disk_free_min sync_stall_max")],
    ),
    (
        "Cluster",
        &[
            ("replica", "MEMBERS_MAX MEMORY_QUORUM_VOTERS_MIN PROMOTION_LAG_MAX MOVE_PAUSE_MAX"),
            ("replica", "CLOCK_SKEW_MAX CLOCK_JUMP_MAX clock_leap_max"),
        ],
    ),
];

const BYTE_UNITS: [(u64, &str); 4] =
    [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")];
const TIME_UNITS: [(u64, &str); 5] = [
    (86_400_000_000, "d"),
    (3_600_000_000, "h"),
    (60_000_000, "min"),
    (1_000_000, "s"),
    (1_000, "ms"),
];

#[test]
fn the_page_of_limits_is_current() {
    let mut page = wrapped(
        "",
        "These are the built-in values, under their names in the source. [Settings](settings.md) \
         lists the limits that an operator can change. A service in TypeScript has \
         [further ones](../build/typescript.md#limits).",
    );
    page += &budget();
    for (heading, groups) in SECTIONS {
        page += &format!("\n## {heading}\n\n{}", header(&["limit", "value", "meaning"]));
        for (name, limits) in groups {
            page.extend(limits.split(' ').map(|limit| describe(name, limit)));
        }
    }
    check("limits.md", "Limits", &page);
}

fn budget() -> String {
    let (fields, values) = (
        source("service", "", "pub struct Budget {"),
        source("replica", "limits", "impl Default for Limits"),
    );
    let fields = block(&fields, "pub struct Budget {");
    let mut text = format!(
        "\n## Budget of one request\n\n{}",
        header(&["limit", "write", "query", "meaning"])
    );
    for name in fields.lines().filter_map(|it| it.trim().strip_prefix("pub ")?.split(':').next()) {
        let [write, query] = [" budget: Budget {", " query_budget: Budget {"]
            .map(|budget| value(&values, name, field_value(block(&values, budget), name)));
        text +=
            &row(&[&format!("`{name}`"), &write, &query, &doc(fields, &format!("pub {name}:"))]);
    }
    text
}

fn describe(crate_name: &str, limit: &str) -> String {
    let is_field = !limit.contains(char::is_uppercase);
    let (file, name) =
        limit.split_once(':').unwrap_or((if is_field { "limits" } else { "" }, limit));
    let declaration = format!("{} {name}:", if is_field { "pub" } else { "const" });
    let text = source(crate_name, file, &declaration);
    let expression = match is_field {
        true => field_value(after(&text, "impl Default for Limits"), name),
        false => constant(&text, name),
    };
    row(&[&format!("`{name}`"), &value(&text, name, expression), &doc(&text, &declaration)])
}

/// Returns the only file of a crate that contains a text. An empty `file` selects all files.
fn source(crate_name: &str, file: &str, text: &str) -> String {
    fn search(path: &Path, file: &str, text: &str) -> Vec<String> {
        match fs::read_dir(path) {
            Ok(folder) => folder.flat_map(|it| search(&it.unwrap().path(), file, text)).collect(),
            Err(_) if !file.is_empty() && !path.ends_with(format!("{file}.rs")) => Vec::new(),
            Err(_) => Vec::from_iter(fs::read_to_string(path).ok().filter(|it| it.contains(text))),
        }
    }
    let folder = repository().join(format!("crates/onebox-{crate_name}")).join("src");
    let mut found = search(&folder, file, text);
    assert_eq!(found.len(), 1, "the number of files in onebox-{crate_name} with `{text}`");
    found.remove(0)
}

fn after<'t>(text: &'t str, start: &str) -> &'t str {
    text.split_once(start).unwrap_or_else(|| panic!("the source lacks `{start}`")).1
}

fn block<'t>(text: &'t str, start: &str) -> &'t str {
    after(text, start).split('}').next().unwrap_or_default()
}

fn field_value<'t>(text: &'t str, name: &str) -> &'t str {
    after(text, &format!(" {name}: ")).split(',').next().unwrap_or_default()
}

fn constant<'t>(text: &'t str, name: &str) -> &'t str {
    after(after(text, &format!("const {name}:")), "= ").split(';').next().unwrap_or_default()
}

/// Returns the doc comment of a declaration, without links and without the unit of times.
fn doc(text: &str, declaration: &str) -> String {
    let before = Vec::from_iter(text.lines().take_while(|line| !line.contains(declaration)));
    let lines = before.iter().rev().map_while(|line| line.trim().strip_prefix("/// "));
    let doc = Vec::from_iter(Vec::from_iter(lines).into_iter().rev()).join(" ");
    assert!(!doc.is_empty() && !doc.contains("]("), "`{declaration}` needs a plain doc comment");
    let doc = doc.replace(", in microseconds", "").replace("Microseconds", "Time");
    doc.replace("[`", "`").replace("`]", "`")
}

/// Formats the value of a limit with its unit.
fn value(text: &str, name: &str, expression: &str) -> String {
    if let Some(seconds) = expression.strip_prefix("Duration::from_secs(") {
        return format!("{} s", evaluate(text, seconds.trim_end_matches(')')));
    }
    let (number, name) = (evaluate(text, expression), name.to_lowercase());
    let units: &[_] = if expression.contains("SECOND") || expression.contains("HOUR") {
        &TIME_UNITS
    } else if name.contains("bytes") || expression.contains("MIB") {
        &BYTE_UNITS
    } else {
        &[]
    };
    if let Some((size, unit)) = units.iter().find(|(size, _)| number.is_multiple_of(*size)) {
        return format!("{} {unit}", number / size);
    }
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    Vec::from_iter(groups).join(",")
}

/// Evaluates numbers and constants that are joined by `*`, `/` and `<<`, from left to right.
fn evaluate(text: &str, expression: &str) -> u64 {
    let operand = |word: &str| {
        word.replace('_', "").parse().unwrap_or_else(|_| evaluate(text, constant(text, word)))
    };
    let words = Vec::from_iter(expression.split_whitespace());
    words[1..].chunks(2).fold(operand(words[0]), |left, next| match next {
        ["*", right] => left * operand(right),
        ["/", right] => left / operand(right),
        ["<<", right] => left << operand(right),
        ["as", _] => left,
        _ => panic!("cannot evaluate `{expression}`"),
    })
}
