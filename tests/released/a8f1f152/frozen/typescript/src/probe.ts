// Uses the API of features and specs that the other files do not need.

import { apply, asRefusal, days, feature, hours, minutes, pageTokens, refuse } from "#onebox";
import { specs, time, toDate, type Tx } from "#onebox";
import { AddMemo, Count, Counted, CounterDropped, GreetHook } from "#schema";
import { Probe, UnknownDispute } from "#schema";
import { count } from "./counters.ts";

const NOON = time("2030-01-31T12:00:00Z");
const SCRIPT = "return { text = 'hello ' .. input.name }";
const names = (rows: Iterable<{ name: string }>) => Array.from(rows, (it) => it.name).join("");

const parts: Record<string, (tx: Tx) => unknown[]> = {
  scans(tx) {
    const { rows, nextPageToken } = tx.counters.all().page(2, "");
    const tokens = pageTokens("Probe");
    return [
      names(rows),
      names(tx.counters.all().page(2, nextPageToken).rows),
      names(tx.counters.all().reverse().after({ name: "c" })),
      names(tx.counters.range({ from: "a", before: "c" })),
      names(tx.counters.range({ after: "a", through: "c" })),
      tx.memos.byAuthor("ann").toArray().length,
      tokens.decode(tokens.encode([7n])),
    ];
  },
  context(tx) {
    console.log("probing", 1n);
    const caller = tx.caller();
    const now = toDate(tx.now()).toISOString();
    return [now, tx.version(), typeof tx.random(), caller.roles, caller.hasRole("clerk")];
  },
  sender: (tx) => [tx.caller().service()?.service, tx.caller().service()?.tenant],
  effects(tx) {
    tx.schedule(NOON + hours(1), Count, { name: "a" }, { every: days(1), catchUp: true });
    tx.cancel(Count, { name: "a" });
    tx.send(Count, { name: "b" }, { tenant: "acme" });
    return [tx.cancelWorkflow(99n)];
  },
  steps(tx) {
    tx.continueWith(Count, { name: "next" });
    return [];
  },
  work(tx) {
    const discarded = tx.runAndDiscard((tx) => count(tx, "next").value)?.value;
    tx.record(CounterDropped, { name: "next" });
    return [discarded, tx.runWithinBudget(8, (_, items) => items), names(tx.counters.all())];
  },
  script(tx) {
    tx.installScript(GreetHook, SCRIPT, ({ reason }) => refuse("INVALID_ARGUMENT", reason));
    const greeting = tx.hook(
      GreetHook,
      () => ({ name: "ann" }),
      ({ isRefusal, reason }) => refuse(isRefusal ? "ABORTED" : "UNAVAILABLE", reason),
    );
    return [greeting?.text];
  },
  refusal() {
    try {
      refuse(UnknownDispute, { id: "d" });
    } catch (error) {
      const refused = asRefusal(error);
      return [refused.is(UnknownDispute), refused.refusal, refused.reason];
    }
  },
};

feature(Probe, (tx, { part }) => ({
  text: (parts[part] ?? refuse("NOT_FOUND", "no such part"))(tx).join(" "),
}));

apply(CounterDropped, (rows, { name }) => rows.counters.delete(name));

specs(Probe, (spec) => [
  spec("scans have pages, ranges and two directions")
    .given(Counted, { name: "a" }, { name: "b" }, { name: "c" })
    .givenRequestBy("ann", AddMemo, { body: "a" })
    .when({ part: "scans" })
    .returns({ text: "ab c ba ab bc 1 7" }),
  spec("a request has a time and a caller")
    .at(NOON)
    .after(minutes(5))
    .asUser("ann [clerk]")
    .when({ part: "context" })
    .returns({ text: "2030-01-31T12:05:00.000Z 1 bigint clerk true" }),
  spec("a message has a sender")
    .tenant("globex")
    .sentBy("payments", "acme")
    .when({ part: "sender" })
    .returns({ text: "payments acme" }),
  spec("a feature sets timers and sends messages")
    .at(NOON)
    .when({ part: "effects" })
    .returns({ text: "false" })
    .schedules(NOON + hours(1), Count, { name: "a" }, { every: days(1), catchUp: true })
    .cancels(Count, { name: "a" })
    .sends(Count, { name: "b" }, { tenant: "acme" }),
  spec("large work continues, and can be discarded")
    .givenRequest(Probe, { part: "steps" })
    .after(minutes(1))
    .when({ part: "work" })
    .returns({ text: "2 8 " })
    .records(CounterDropped, { name: "next" }),
  spec("a script runs")
    .when({ part: "script" })
    .returns({ text: "hello ann" })
    .installs(GreetHook, SCRIPT),
  spec("a refusal can be caught")
    .when({ part: "refusal" })
    .returns({ text: "true payments.v1.UnknownDispute dispute d does not exist" }),
  spec("a code refuses").when({}).refused("NOT_FOUND"),
]);
