// Bills customers by timers, and counts the runs. The caller selects the cost of each request.

import { apply, feature, query, seconds } from "#onebox";
import { Bill, Billed, GetTotals, Schedule, Sell, Sold } from "#schema";

feature(Schedule, (tx, { first, end, steps, dueUnixSeconds }) => {
  for (let customer = first; customer < end; customer++) {
    tx.schedule(seconds(dueUnixSeconds), Bill, { customer, steps });
  }
  return {};
});

feature(Bill, (tx, { customer, steps }) => {
  tx.record(Billed, { customer, amount: compute(steps) });
  return {};
});

feature(Sell, (tx, { steps }) => {
  tx.record(Sold, { amount: compute(steps) });
  return {};
});

query(GetTotals, (reader) => reader.totals.get(0) ?? {});

apply(Billed, (rows, invoice) => {
  const totals = { id: 0, customers: 0, repetitions: 0, ...rows.totals.get(0) };
  totals[rows.invoices.get(invoice.customer) ? "repetitions" : "customers"] += 1;
  rows.totals.put(totals);
  rows.invoices.put(invoice);
});

apply(Sold, () => {});

function compute(steps: number): number {
  let amount = 1;
  while (steps-- > 0) amount = (amount * 75) % 65_537;
  return amount;
}
