// Uses the API of workflows and dialogues that the other files do not need.

import { days, hours, isFlowError, specs, workflow } from "#onebox";
import { ApprovePayout, CancelDebit, CreateDebit, MemoAdded, PayoutApproved } from "#schema";
import { Count, Probe, ProbeFlow } from "#schema";

workflow(
  ProbeFlow,
  async (flow, { part }) => {
    if (part === "race") {
      const { late } = await flow.first({
        approved: flow.signal(PayoutApproved),
        late: flow.sleepUntil(flow.now() + hours(1)),
      });
      if (late) return flow.continueAs(ProbeFlow, { part: "late" });
      return { text: `${flow.caller().name} ${flow.hasChange("new")} ${typeof flow.random()}` };
    }
    if (part === "undo") {
      flow.compensate(() => {
        flow.record(MemoAdded, { id: flow.newId(), body: flow.failure()?.refusal });
      });
      await flow.call(CreateDebit, {}).undoWith(CancelDebit, ({ id }) => ({ reference: id }));
      await flow.call(Count, { name: "a" }, { tenant: "acme" });
    }
    if (part === "catch") {
      const caught = await flow
        .call(CreateDebit, {})
        .catch((error) => ({ id: `${isFlowError(error)} ${error.isOutcomeUnknown}` }));
      flow.record(MemoAdded, { id: flow.newId(), author: "ann" });
      return { text: caught.id };
    }
    return { text: part };
  },
  { retention: days(1) },
);

specs(ProbeFlow, (spec) => [
  spec("a signal wins a race")
    .asUser("ann")
    .when({ part: "race" })
    .returns({ run: 1n })
    .thenRequestBy("bob", ApprovePayout, { run: 1n })
    .records(PayoutApproved, { run: 1n })
    .completes(ProbeFlow, { text: "ann true bigint" }),
  spec("a run begins again")
    .when({ part: "race" })
    .returns({ run: 1n })
    .thenWait(hours(2))
    .completes(ProbeFlow, { text: "late" }),
  spec("a failed run undoes its call")
    .when({ part: "undo" })
    .returns({ run: 1n })
    .calls(CreateDebit, {})
    .thenResponse(CreateDebit, {}, { id: "d" })
    .calls(Count, { name: "a" }, { tenant: "acme" })
    .thenRefusal(Count, { name: "a" }, "NOT_FOUND", "no tenant")
    .calls(CancelDebit, { reference: "d" })
    .thenResponse(CancelDebit, { reference: "d" }, {})
    .records(MemoAdded, { id: 2n, body: "NOT_FOUND" })
    .fails(ProbeFlow, "NOT_FOUND"),
  spec("a run catches a refusal")
    .when({ part: "catch" })
    .returns({ run: 1n })
    .calls(CreateDebit, {})
    .thenRefusal(CreateDebit, {}, "UNKNOWN")
    .records(MemoAdded, { id: 2n, author: "ann" })
    .completes(ProbeFlow, { text: "true true" }),
]);

specs(Probe, (spec) => [
  spec("a given refusal continues its run")
    .givenRequest(ProbeFlow, { part: "catch" })
    .givenRefusal(CreateDebit, {}, "http.402")
    .when({ part: "scans" })
    .returns({ text: "     1 7" }),
]);
