// Counts the webhooks of a bank, which follows Standard Webhooks, and those of GitHub.

import { feature } from "#onebox";
import { Counted, ReceivePayout, ReceiveSponsorship } from "#schema";

feature(ReceivePayout, (tx, { type }) => {
  tx.record(Counted, { name: type });
  return {};
});

feature(ReceiveSponsorship, (tx, { event }) => {
  tx.record(Counted, { name: event });
  return {};
});
