// An outside call of a feature, and the feature that receives its result.

import { apply, feature } from "#onebox";
import { ChargeReplied, Counted, CreateCharge, Pay, PaymentBegun, PaymentEnded } from "#schema";

feature(Pay, (tx, { amount, card }) => {
  const payment = tx.newId();
  tx.record(PaymentBegun, { payment, amount });
  const charge = { amount, card, reference: `${payment}` };
  tx.callEndpoint(CreateCharge, charge, { reply: [ChargeReplied, { payment }] });
  return { payment };
});

feature(ChargeReplied, (tx, { payment, response, refusal, reason }) => {
  tx.record(PaymentEnded, { payment, charge: response?.id, refusal, reason });
  tx.record(Counted, { name: "payments" });
  return {};
});

apply(PaymentBegun, (rows, { payment, amount }) => {
  rows.payments.put({ id: payment, amount, done: false, charge: "", refusal: "", reason: "" });
});

apply(PaymentEnded, (rows, { payment, ...result }) => {
  const row = rows.payments.get(payment);
  if (row) rows.payments.put({ ...row, ...result, done: true });
});
