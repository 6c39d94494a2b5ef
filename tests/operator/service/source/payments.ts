// A part of the API of the example `payments`: a call with a reply, and a failing compensation.
import { apply, feature, refuse, workflow } from "#onebox";
import * as schema from "#schema";
import { breakOn } from "./defect.ts";

feature(schema.Pay, (tx, { card, amount }) => {
  tx.callEndpoint(schema.CreateCharge, { card }, { reply: [schema.ChargeReplied, { amount }] });
  return {};
});

feature(schema.ChargeReplied, (tx, { amount, response }) => {
  const charge = response?.id ?? "";
  breakOn(charge);
  tx.record(schema.PaymentEnded, { charge, amount });
  return {};
});
apply(schema.PaymentEnded, (rows, { charge, amount }) => {
  rows.payments.put({ charge, amount: (rows.payments.get(charge)?.amount ?? 0n) + amount });
});

workflow(schema.Payout, async (flow, { account }) => {
  flow.compensate(() =>
    flow.transact("release", (tx) => {
      if (tx.freezes.get(account)?.isFrozen) refuse("FAILED_PRECONDITION", "frozen");
      tx.record(schema.Counted, { name: "released" });
    }),
  );
  await flow.signal(schema.Approved);
  return await flow.call(schema.Count, { name: "paid-out" });
});

feature(schema.ApprovePayout, (tx, { run }) => {
  tx.signalWorkflow(run, schema.Approved, {});
  return {};
});

feature(schema.SetFreeze, (tx, request) => {
  tx.record(schema.FreezeSet, request);
  return {};
});
apply(schema.FreezeSet, (rows, event) => rows.freezes.put(event));
