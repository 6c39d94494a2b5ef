// Opens accounts, and reads their balances.

import { apply, feature, query, refuse, type Tables } from "#onebox";
import { type Account, AccountDiffers, AccountOpened, GetBalances, OpenAccounts } from "#schema";
import { ReservedAccount, UnknownAccount } from "#schema";

export function account(tables: Tables, id: string): Account {
  return tables.accounts.get(id) ?? refuse(UnknownAccount, { account: id });
}

/** Refuses the name of a clearing account. */
export function requireOrdinary(id: string): void {
  if (id[0] === "@") refuse(ReservedAccount, { account: id });
}

feature(OpenAccounts, (tx, { accounts }) => {
  let opened = 0;
  for (const wanted of accounts) {
    requireOrdinary(wanted.id);
    const there = tx.accounts.get(wanted.id);
    if (!there) {
      tx.record(AccountOpened, wanted);
      opened += 1;
    } else if (there.currency !== wanted.currency || there.mayBeNegative !== wanted.mayBeNegative) {
      refuse(AccountDiffers, { account: wanted.id });
    }
  }
  return { opened };
});

apply(AccountOpened, (rows, event) => {
  rows.accounts.put({ ...event, balance: 0n, held: 0n, lines: 0n });
});

query(GetBalances, (reader, { accounts }) => ({
  balances: accounts.map((id) => ({ ...account(reader, id), account: id })),
}));
