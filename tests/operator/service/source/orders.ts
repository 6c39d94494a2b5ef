// A workflow that interprets the program in its request. model/program.go describes the actions.
import { apply, feature, type Flow, hours, isFlowError, refuse, seconds, workflow } from "#onebox";
import { Approved, Count, Counted, CreateCharge, Order, Refund, Rejected, Steer } from "#schema";
import { version } from "./version.ts";

workflow(Order, async (flow, { id, partner, actions }) => {
  const result = { decisions: [] as string[], errors: [] as string[] };
  if (version.HasReview && flow.hasChange("review")) flow.transact("review", () => {});
  try {
    // An error before the first wait would refuse the request, and leave no run.
    await flow.sleep(1n);
    for (const [index, action] of actions.entries()) {
      const name = `${id}.${index}`;
      const undo = () => ({ name: `${name}.undone` });
      switch (action) {
        case "charge":
          await charge(flow, name);
          break;
        case "decline":
          result.errors.push(await decline(flow));
          break;
        case "stray":
          flow.call(CreateCharge, { card: "declined" });
          break;
        case "local":
          await flow.call(Count, { name }).undoWith(Count, undo);
          break;
        case "remote":
          await flow.call(Count, { name }, { tenant: partner }).undoWith(Count, undo);
          break;
        case "sleep":
          await flow.sleep(seconds(0.3));
          break;
        case "clock":
          for (let count = 0; count < 700; count++) Date.now() + Date.now() + Date.now();
          break;
        case "decide": {
          const signals = { approve: flow.signal(Approved), reject: flow.signal(Rejected) };
          result.decisions.push(...Object.keys(await flow.first(signals)));
          break;
        }
        case "confirm":
          await flow.within(hours(1), flow.signal(Approved));
          result.decisions.push("approve");
          break;
        case "fail":
          refuse("FAILED_PRECONDITION", "the program fails");
      }
    }
  } finally {
    flow.record(Counted, { name: `${id}.closed` });
  }
  return result;
});

async function charge(flow: Flow, card: string) {
  const readsPaid = version.ReadsPaid && flow.hasChange(`paid ${card}`);
  const response: { id: string; paid?: boolean } = await flow
    .call(CreateCharge, { card })
    .undoWith(Refund, () => ({ card }));
  if (readsPaid && !response.paid) await flow.call(CreateCharge, { card: `${card}.backup` });
}

async function decline(flow: Flow) {
  try {
    return (await flow.call(CreateCharge, { card: "declined" })).id;
  } catch (error) {
    if (!isFlowError(error) || !error.is("http.402")) throw error;
    return String(error);
  }
}

feature(Steer, (tx, { run, input }) => {
  if (input === "cancel") tx.cancelWorkflow(run);
  else tx.signalWorkflow(run, input === "approve" ? Approved : Rejected, {});
  return {};
});
apply(Approved, () => {});
apply(Rejected, () => {});
