// A workflow that waits for a signal, and has a compensation that can fail.

import { apply, days, feature, refuse, specs, type Tx, workflow } from "#onebox";
import { AccountIsFrozen, ApprovePayout, Count, Counted, Counter } from "#schema";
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

const frozen = { account: "a", isFrozen: true };

specs(Payout, (spec) => {
  const held = (name: string) =>
    spec(name).when({ account: "a" }).returns({ run: 1n }).records(Counted, { name: "held" });
  return [
    held("an approval lets a payout continue")
      .thenRequest(ApprovePayout, { run: 1n })
      .records(PayoutApproved, { run: 1n })
      .calls(Count, { name: "paid-out" }),
    held("a frozen account cannot release a payout")
      .thenRequest(SetFreeze, frozen)
      .records(FreezeSet, frozen)
      .thenWait(days(2))
      .parks(Payout),
    spec("a frozen account cannot hold a payout")
      .given(FreezeSet, frozen)
      .when({ account: "a" })
      .refused(AccountIsFrozen, { account: "a" }),
  ];
});

specs(ApprovePayout, (spec) => [
  spec("an approval without a run is only recorded")
    .when({ run: 7n })
    .returns({ wasOpen: false })
    .records(PayoutApproved, { run: 7n }),
]);

specs(SetFreeze, (spec) => [
  spec("an account is frozen").when(frozen).returns(frozen).records(FreezeSet, frozen),
]);
