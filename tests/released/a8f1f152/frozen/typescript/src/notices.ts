// Counts the webhooks of a bank, which follows Standard Webhooks, and those of GitHub.

import { feature, specs } from "#onebox";
import { Counted, ReceivePayout, ReceiveSponsorship } from "#schema";

feature(ReceivePayout, (tx, { type }) => {
  tx.record(Counted, { name: type });
  return {};
});

feature(ReceiveSponsorship, (tx, { event }) => {
  tx.record(Counted, { name: event });
  return {};
});

specs(ReceivePayout, (spec) => [
  spec("a notice about a payout is counted")
    .when({ type: "payout.paid" })
    .returns({})
    .records(Counted, { name: "payout.paid" }),
]);

specs(ReceiveSponsorship, (spec) => [
  spec("a notice about a sponsorship is counted")
    .when({ event: "sponsorship" })
    .returns({})
    .records(Counted, { name: "sponsorship" }),
]);
