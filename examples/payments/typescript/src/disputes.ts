// The provider's webhooks about disputes. Their metadata is any JSON object.

import { apply, feature, refuse, specs } from "#onebox";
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

apply(DisputeReported, (rows, { dispute, isClosed }) => {
  const earlier = rows.disputes.get(dispute!.id);
  const notices = (earlier?.notices ?? 0) + 1;
  rows.disputes.put({ ...dispute!, notices, isClosed: earlier?.isClosed || isClosed });
});

apply(DisputeAnnotated, (rows, { id, metadata }) => {
  rows.disputes.update(id, { metadata });
});

specs(ReceiveDispute, (spec) => {
  const data = { object: { id: "dp_1", metadata: { order: 17, gift: false } } };
  return [
    spec("a new dispute is stored")
      .when({ type: "CHARGE_DISPUTE_CREATED", data })
      .returns({})
      .records(DisputeReported, { dispute: data.object }),
    spec("an end that overtakes the beginning must come again")
      .when({ type: "CHARGE_DISPUTE_CLOSED", data })
      .refused(UnknownDispute, { id: "dp_1" }),
    spec("other notices are accepted and ignored").when({ type: "OTHER_NOTICE", data }).returns({}),
  ];
});

specs(AnnotateDispute, (spec) => {
  const note = { id: "dp_1", metadata: { evidence: [null, 0, "", {}] } };
  return [
    spec("the metadata keeps empty values")
      .given(DisputeReported, { dispute: { id: "dp_1" } })
      .when(note)
      .returns({ ...note, notices: 1 })
      .records(DisputeAnnotated, note),
  ];
});
