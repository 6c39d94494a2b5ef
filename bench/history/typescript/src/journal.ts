import { apply, feature } from "#onebox";
import { Book, Booked, JobAdded, JobTaken, Pass } from "#schema";

const ACCOUNTS = 10_000;

feature(Book, (tx, { first, count }) => {
  for (let number = first; number < first + count; number++) {
    tx.record(Booked, { account: number % ACCOUNTS, amount: 100n, note: `invoice ${number}` });
  }
  return {};
});

apply(Booked, (rows, { account, amount }) => {
  const balance = (rows.accounts.get(account)?.balance ?? 0n) + amount;
  rows.accounts.put({ id: account, balance });
  // v2 if (rows.version() < 2) return;
  // v2 rows.activity.put({ account, bookings: (rows.activity.get(account)?.bookings ?? 0n) + 1n });
});

feature(Pass, (tx, { add, take, times }) => {
  for (let n = 0; n < add; n++) tx.record(JobAdded, { id: tx.newId() });
  for (let n = 0; n < times; n++) {
    for (const { id } of tx.jobs.all().take(take).toArray()) tx.record(JobTaken, { id });
  }
  return {};
});

apply(JobAdded, (rows, { id }) => rows.jobs.put({ id }));
apply(JobTaken, (rows, { id }) => rows.jobs.delete(id));
