// Counters show how often a request, a timer, a message or a webhook has executed.
import { apply, feature, seconds, workflow } from "#onebox";
import { Count, Counted, CountLater, ReceivePayout, Ring, Tally } from "#schema";
import { breakOn } from "./defect.ts";

feature(Count, (tx, { name }) => {
  breakOn(name);
  tx.record(Counted, { name });
  return tx.counters.get(name)!;
});
apply(Counted, (rows, { name }) => {
  rows.counters.put({ name, value: (rows.counters.get(name)?.value ?? 0n) + 1n });
});

feature(CountLater, (tx, { name, tenant, delayMs }) => {
  if (tenant) tx.send(Count, { name }, { tenant });
  else tx.schedule(tx.now() + seconds(delayMs / 1000), Ring, { name });
  return {};
});

feature(Ring, (tx, { name }) => {
  breakOn(name);
  tx.record(Counted, { name });
  return {};
});

feature(ReceivePayout, (tx, { type }) => {
  tx.record(Counted, { name: type });
  return {};
});

workflow(Tally, async (flow, { account }) => {
  await flow.call(Count, { name: account });
  await flow.call(Count, { name: account });
  return await flow.call(Count, { name: account });
});
