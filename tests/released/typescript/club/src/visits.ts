// Records visits, also those that webhooks report, and compacts them.

import { compact, feature, type Tx } from "#onebox";
import { ReceiveAdyen, ReceiveBatch, ReceivePaypal, ReceiveSendgrid } from "#schema";
import { ReceiveShopify, ReceiveTwilio, Visit, Visited } from "#schema";

function visit(tx: Tx, { name }: { name: string }) {
  tx.record(Visited, { name, count: 1 });
  return {};
}

feature(Visit, visit);
feature(ReceiveAdyen, visit);
feature(ReceiveBatch, visit);
feature(ReceivePaypal, visit);
feature(ReceiveSendgrid, visit);
feature(ReceiveShopify, visit);
feature(ReceiveTwilio, visit);

compact(Visited, (stream, { name, count }) => {
  const group = stream.group(stream.version(), "visits", name);
  const last = group.last(Visited);
  if (last) return group.keepOnly(Visited, { name, count: last.count + count });
  group.clear();
  group.push(Visited, { name, count });
});
