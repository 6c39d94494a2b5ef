// A workflow that waits for a signal, and has a compensation that can fail.

import { apply, days, feature, refuse, type Tx, workflow } from "#onebox";
import { AccountIsFrozen, ApprovePayout, Count, Counter } from "#schema";
import { FreezeSet, Payout, PayoutApproved, SetFreeze } from "#schema";
import { count } from "./counters.ts";

workflow(Payout, async (flow, { account }) => {
  const book = (tx: Tx, counter: string) => {
    if (tx.freezes.get(account)?.isFrozen) refuse(AccountIsFrozen, { account });
    return count(tx, counter);
  };
  flow.transact("hold the payout", Counter, (tx) => book(tx, "held"));
  flow.compensate(() => flow.transact("release the payout", Counter, (tx) => book(tx, "released")));
  await flow.within(days(2), flow.signal(PayoutApproved));
  return flow.call(Count, { name: "paid-out" });
});

feature(ApprovePayout, (tx, { run }) => ({
  wasOpen: tx.signalWorkflow(run, PayoutApproved, { run }),
}));

feature(SetFreeze, (tx, freeze) => {
  tx.record(FreezeSet, freeze);
  return freeze;
});

apply(PayoutApproved, () => {});
apply(FreezeSet, (rows, freeze) => rows.freezes.put(freeze));
