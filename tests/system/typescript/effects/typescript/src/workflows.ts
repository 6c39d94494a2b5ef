// The steps of workflows.

import { apply, feature, hours, isFlowError, refuse, seconds, specs, workflow } from "#onebox";
import { Approved, Decide, depot_Hold, depot_Release, depot_SoldOut } from "#schema";
import { Noted, Order, Poll, Summary, Stamp, Write } from "#schema";

workflow(Order, async (flow, { items }) => {
  flow.record(Noted, { text: "begun" });
  flow.compensate(() => flow.record(Noted, { text: `ended: ${flow.failure()?.refusal}` }));
  const hold = (item: string) =>
    flow.call(depot_Hold, { item }).undoWith(depot_Release, ({ id }) => ({ id }));
  try {
    const tickets = await Promise.all(items.map(hold));
    await flow.within(seconds(2), flow.signal(Approved));
    flow.record(Noted, { text: "ended" });
    return { text: tickets.map((it) => it.id).join() };
  } catch (error) {
    if (isFlowError(error) && error.is(depot_SoldOut)) refuse("NOT_FOUND", error.reason);
    throw error;
  }
});

workflow(Poll, async (flow, { rounds }) => {
  const { late } = await flow.first({ yes: flow.signal(Approved), late: flow.sleep(seconds(1)) });
  if (!late) return { text: `${rounds} left` };
  await flow.sleepUntil(flow.now() + seconds(1));
  return rounds ? flow.continueAs(Poll, { rounds: rounds - 1 }) : { text: "late" };
});

workflow(
  Stamp,
  async (flow) => {
    const drawn = [flow.newId(), flow.random(), flow.now(), Math.random(), Date.now()].join();
    const stored = flow.transact("store", Summary, () => ({ text: drawn }));
    if (flow.hasChange("write")) {
      await flow.call(Write, { text: "stamp" }, { tenant: "other" }).catch(() => {});
    }
    await flow.sleep(seconds(1));
    if (drawn !== stored.text) throw new Error(`a replay draws ${drawn}, and not ${stored.text}`);
    return { text: flow.caller().name };
  },
  { retention: hours(1) },
);

feature(Decide, (tx, { run, isApproved }) => ({
  wasOpen: isApproved ? tx.signalWorkflow(run, Approved, {}) : tx.cancelWorkflow(run),
}));

apply(Approved, () => {});

const approval = { run: 1n, isApproved: true };

specs(Order, (spec) => {
  const begun = (name: string) =>
    spec(name)
      .when({ items: ["pen", "ink"] })
      .returns({ run: 1n })
      .records(Noted, { text: "begun" })
      .calls(depot_Hold, { item: "pen" })
      .calls(depot_Hold, { item: "ink" });
  const held = (name: string) =>
    begun(name)
      .thenResponse(depot_Hold, { item: "ink" }, { id: 8n })
      .thenResponse(depot_Hold, { item: "pen" }, { id: 7n });
  return [
    held("parallel calls keep their positions")
      .thenRequest(Decide, approval)
      .records(Approved, {})
      .records(Noted, { text: "ended" })
      .completes(Order, { text: "7,8" }),
    held("a cancellation undoes the newest call first")
      .thenRequest(Decide, { run: 1n })
      .calls(depot_Release, { id: 8n })
      .thenResponse(depot_Release, { id: 8n }, {})
      .calls(depot_Release, { id: 7n })
      .thenResponse(depot_Release, { id: 7n }, {})
      .records(Noted, { text: "ended: ABORTED" })
      .fails(Order, "ABORTED"),
    held("a refused compensation parks the run")
      .thenWait(seconds(2))
      .calls(depot_Release, { id: 8n })
      .thenRefusal(depot_Release, { id: 8n }, "NOT_FOUND")
      .parks(Order),
    begun("a call that succeeds after the failure is undone")
      .thenRefusal(depot_Hold, { item: "ink" }, depot_SoldOut)
      .thenResponse(depot_Hold, { item: "pen" }, { id: 7n })
      .calls(depot_Release, { id: 7n })
      .thenResponse(depot_Release, { id: 7n }, {})
      .records(Noted, { text: "ended: NOT_FOUND" })
      .fails(Order, "NOT_FOUND"),
    begun("a call with an unknown outcome cannot be undone")
      .thenRefusal(depot_Hold, { item: "ink" }, "DEADLINE_EXCEEDED")
      .parks(Order),
  ];
});

specs(Poll, (spec) => {
  const begun = (name: string) => spec(name).when({ rounds: 1 }).returns({ run: 1n });
  return [
    begun("a sleep can win a race").thenWait(seconds(4)).completes(Poll, { text: "late" }),
    begun("the loser of a race leaves its signal to the next round")
      .thenWait(seconds(1))
      .thenRequest(Decide, approval)
      .records(Approved, {})
      .thenWait(seconds(1))
      .completes(Poll, { text: "0 left" }),
  ];
});

specs(Stamp, (spec) => [
  spec("a replay has the same caller, ids, times and random numbers")
    .asUser("ann")
    .nextId(5n)
    .when({})
    .returns({ run: 5n })
    .calls(Write, { text: "stamp" }, { tenant: "other" })
    .thenRefusal(Write, { text: "stamp" }, "ABORTED")
    .thenWait(seconds(1))
    .completes(Stamp, { text: "ann" }),
]);

specs(Decide, (spec) => [
  spec("an ended run cannot be cancelled")
    .givenRequestBy("ann", Order, { items: ["pen"] })
    .givenRefusal(depot_Hold, { item: "pen" }, depot_SoldOut)
    .after(seconds(1))
    .when({ run: 1n })
    .returns({ wasOpen: false }),
]);
