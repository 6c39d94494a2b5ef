// Workflows with outside calls.

import { specs, workflow } from "#onebox";
import { CheckCard, CreateCardCheck, DeleteHold, ListHolds, ReleaseHolds } from "#schema";

workflow(CheckCard, async (flow, { card }) => flow.call(CreateCardCheck, { card, testAmount: 1n }));

workflow(ReleaseHolds, async (flow, { card }) => {
  const open = await flow.call(ListHolds, { card, status: "open" });
  for (const { id } of open.holds) await flow.call(DeleteHold, { id });
  return open;
});

specs(CheckCard, (spec) => [
  spec("the provider decides whether a card is valid")
    .when({ card: "visa" })
    .returns({ run: 1n })
    .calls(CreateCardCheck, { card: "visa", testAmount: 1n })
    .thenResponse(CreateCardCheck, { card: "visa", testAmount: 1n }, { isValid: true })
    .completes(CheckCard, { isValid: true }),
]);

specs(ReleaseHolds, (spec) => [
  spec("each open hold is deleted")
    .when({ card: "visa" })
    .returns({ run: 1n })
    .calls(ListHolds, { card: "visa", status: "open" })
    .thenResponse(ListHolds, { card: "visa", status: "open" }, { holds: [{ id: "h_1" }] })
    .calls(DeleteHold, { id: "h_1" })
    .thenResponse(DeleteHold, { id: "h_1" }, {})
    .completes(ReleaseHolds, { holds: [{ id: "h_1" }] }),
]);
