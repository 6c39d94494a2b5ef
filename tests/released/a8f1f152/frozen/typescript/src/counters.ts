// Counters, a workflow of three steps, and one that sleeps.

import { apply, days, feature, specs, type Tx, workflow } from "#onebox";
import { Count, Counted, Counter, Remind, Tally } from "#schema";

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

specs(Count, (spec) => [
  spec("a counter grows by 1")
    .given(Counted, { name: "a" })
    .when({ name: "a" })
    .returns({ name: "a", value: 2n })
    .records(Counted, { name: "a" }),
]);

specs(Tally, (spec) => [
  spec("equal calls have their own results")
    .when({ account: "a", byCalls: true })
    .returns({ run: 1n })
    .calls(Count, { name: "a" })
    .thenResponse(Count, { name: "a" }, { name: "a", value: 1n })
    .calls(Count, { name: "a" })
    .thenResponse(Count, { name: "a" }, { name: "a", value: 2n })
    .calls(Count, { name: "a" })
    .thenResponse(Count, { name: "a" }, { name: "a", value: 3n })
    .records(Counted, { name: "done" })
    .completes(Tally, { name: "a", value: 3n }),
]);

specs(Remind, (spec) => [
  spec("a reminder counts after its sleep")
    .when({ after: days(30) })
    .returns({ run: 1n })
    .thenWait(days(30))
    .records(Counted, { name: "reminded" })
    .completes(Remind, { name: "reminded", value: 1n }),
]);
