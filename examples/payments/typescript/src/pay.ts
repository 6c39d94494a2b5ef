// An outside call of a feature, and the feature that receives its result.

import { apply, feature, specs } from "#onebox";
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
  if (rows.payments.get(payment)) rows.payments.update(payment, { ...result, done: true });
});

specs(Pay, (spec) => {
  const charge = { amount: 500n, card: "visa", reference: "1" };
  const begun = (name: string) =>
    spec(name)
      .when({ amount: 500n, card: "visa" })
      .returns({ payment: 1n })
      .records(PaymentBegun, { payment: 1n, amount: 500n })
      .calls(CreateCharge, charge);
  return [
    begun("a payment charges the card")
      .thenResponse(CreateCharge, charge, { id: "ch_1" })
      .records(PaymentEnded, { payment: 1n, charge: "ch_1" })
      .records(Counted, { name: "payments" }),
    begun("a payment keeps the refusal of the provider")
      .thenRefusal(CreateCharge, charge, "http.402", "no funds")
      .records(PaymentEnded, { payment: 1n, refusal: "http.402", reason: "no funds" })
      .records(Counted, { name: "payments" }),
  ];
});

specs(ChargeReplied, (spec) => [
  spec("a payment keeps the id of its charge")
    .given(PaymentBegun, { payment: 1n, amount: 500n })
    .when({ payment: 1n, response: { id: "ch_1" } })
    .returns({})
    .records(PaymentEnded, { payment: 1n, charge: "ch_1" })
    .records(Counted, { name: "payments" }),
]);
