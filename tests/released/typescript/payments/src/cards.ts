// Workflows with outside calls.

import { workflow } from "#onebox";
import { CheckCard, CreateCardCheck, DeleteHold, ListHolds, ReleaseHolds } from "#schema";

workflow(CheckCard, async (flow, { card }) => flow.call(CreateCardCheck, { card, testAmount: 1n }));

workflow(ReleaseHolds, async (flow, { card }) => {
  const open = await flow.call(ListHolds, { card, status: "open" });
  for (const { id } of open.holds) await flow.call(DeleteHold, { id });
  return open;
});
