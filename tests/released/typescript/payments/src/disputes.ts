// The provider's webhooks about disputes. Their metadata is any JSON object.

import { apply, feature, refuse } from "#onebox";
import { AnnotateDispute, DisputeAnnotated, DisputeReported } from "#schema";
import { ReceiveDispute, UnknownDispute } from "#schema";

feature(ReceiveDispute, (tx, { type, data }) => {
  const isClosed = type === "CHARGE_DISPUTE_CLOSED";
  // After a refusal, the provider would send this webhook again.
  if (!isClosed && type !== "CHARGE_DISPUTE_CREATED") return {};
  const dispute = data?.object ?? { id: "" };
  if (isClosed && !tx.disputes.get(dispute.id)) refuse(UnknownDispute, { id: dispute.id });
  tx.record(DisputeReported, { dispute, isClosed });
  return {};
});

feature(AnnotateDispute, (tx, { id, metadata }) => {
  const dispute = tx.disputes.get(id) ?? refuse(UnknownDispute, { id });
  tx.record(DisputeAnnotated, { id, metadata });
  return { ...dispute, metadata };
});

const EMPTY = { id: "", charge: "", amount: 0n, created: undefined, metadata: undefined };

apply(DisputeReported, (rows, { dispute, isClosed }) => {
  const earlier = rows.disputes.get(dispute?.id ?? "");
  const notices = (earlier?.notices ?? 0) + 1;
  rows.disputes.put({ ...EMPTY, ...dispute, notices, isClosed: earlier?.isClosed || isClosed });
});

apply(DisputeAnnotated, (rows, { id, metadata }) => {
  rows.disputes.put({ ...EMPTY, isClosed: false, notices: 0, ...rows.disputes.get(id), metadata });
});
