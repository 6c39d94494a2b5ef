// Counters, a workflow of three steps, and one that sleeps.

import { apply, feature, type Tx, workflow } from "#onebox";
import { Count, Counted, Counter, CounterDropped, Remind, Tally } from "#schema";

export function count(tx: Tx, name: string): Counter {
  tx.record(Counted, { name });
  return tx.counters.get(name)!;
}

feature(Count, (tx, { name }) => count(tx, name));

workflow(Tally, async (flow, { account, byCalls }) => {
  let counter = { name: account, value: 0n };
  for (let step = 0; step < 3; step++) {
    counter = byCalls
      ? await flow.call(Count, { name: account })
      : flow.transact("count", Counter, (tx) => count(tx, account));
  }
  flow.record(Counted, { name: "done" });
  return counter;
});

workflow(Remind, async (flow, { after = 0n }) => {
  await flow.sleep(after);
  return flow.transact("count", Counter, (tx) => count(tx, "reminded"));
});

apply(Counted, (rows, { name }) => {
  rows.counters.put({ name, value: (rows.counters.get(name)?.value ?? 0n) + 1n });
});

apply(CounterDropped, (rows, { name }) => rows.counters.delete(name));
