// An outside call with a reply, and an incoming webhook.

import { feature, specs } from "#onebox";
import { ChargeReplied, Counted, CreateCharge, Pay, ReceiveNotice } from "#schema";
import { count } from "./counters.ts";

feature(Pay, (tx, charge) => {
  tx.callEndpoint(CreateCharge, charge, { reply: [ChargeReplied, {}] });
  return {};
});

feature(ChargeReplied, (tx, { response }) => {
  count(tx, response ? "charged" : "declined");
  return {};
});

feature(ReceiveNotice, (tx, { type }) => {
  count(tx, type);
  return {};
});

const charge = { amount: 500n, card: "visa" };

specs(Pay, (spec) => [
  spec("a payment can follow another one")
    .givenRequest(Pay, charge)
    .givenResponse(CreateCharge, charge, { id: "ch_1" })
    .givenRequest(Pay, charge)
    .givenRefusal(CreateCharge, charge, "http.402")
    .when(charge)
    .returns({})
    .calls(CreateCharge, charge)
    .thenResponse(CreateCharge, charge, { id: "ch_2" })
    .records(Counted, { name: "charged", by: 1 }),
]);
