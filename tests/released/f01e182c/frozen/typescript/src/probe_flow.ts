// Uses the API of workflows and dialogues that the other files do not need.

import { days, hours, specs, workflow } from "#onebox";
import { CancelCharge, Confirm, Confirmed, Count, CreateCharge, ProbeFlow, ToolAdded } from "#schema";

workflow(
  ProbeFlow,
  async (flow, { part }) => {
    if (part === "signal") {
      await flow.within(hours(1), flow.signal(Confirmed));
      return { text: `${flow.caller().name} ${flow.hasChange("new")} ${typeof flow.random()}` };
    }
    if (part === "again") {
      await flow.sleepUntil(flow.now() + hours(1));
      return flow.continueAs(ProbeFlow, { part: "late" });
    }
    if (part === "undo") {
      flow.compensate(() => flow.record(ToolAdded, { id: flow.newId(), name: flow.failure()?.refusal }));
      await flow.call(CreateCharge, {}).undoWith(CancelCharge, ({ id }) => ({ id }));
      await flow.call(Count, { name: "a" }, { tenant: "acme" });
    }
    if (part === "catch") {
      const caught = await flow.call(CreateCharge, {}).catch((it) => ({ id: `${it.isOutcomeUnknown}` }));
      return { text: caught.id };
    }
    return { text: part };
  },
  { retention: days(1) },
);

specs(ProbeFlow, (spec) => {
  const undoing = (name: string) =>
    spec(name)
      .when({ part: "undo" })
      .returns({ run: 1n })
      .calls(CreateCharge, {})
      .thenResponse(CreateCharge, {}, { id: "d" })
      .calls(Count, { name: "a" }, { tenant: "acme" })
      .thenRefusal(Count, { name: "a" }, "NOT_FOUND", "no tenant")
      .calls(CancelCharge, { id: "d" });
  return [
    spec("a signal arrives in time")
      .asUser("ann")
      .when({ part: "signal" })
      .returns({ run: 1n })
      .thenRequestBy("bob", Confirm, { run: 1n })
      .records(Confirmed, {})
      .completes(ProbeFlow, { text: "ann true bigint" }),
    spec("a run begins again")
      .when({ part: "again" })
      .returns({ run: 1n })
      .thenWait(hours(2))
      .completes(ProbeFlow, { text: "late" }),
    undoing("a failed run undoes its call")
      .thenResponse(CancelCharge, { id: "d" }, { id: "d" })
      .records(ToolAdded, { id: 2n, name: "NOT_FOUND" })
      .fails(ProbeFlow, "NOT_FOUND"),
    undoing("a refused compensation parks its run")
      .thenRefusal(CancelCharge, { id: "d" }, "http.402")
      .parks(ProbeFlow),
    spec("a run catches a refusal")
      .when({ part: "catch" })
      .returns({ run: 1n })
      .calls(CreateCharge, {})
      .thenRefusal(CreateCharge, {}, "UNKNOWN")
      .completes(ProbeFlow, { text: "true" }),
  ];
});
