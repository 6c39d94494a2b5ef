// Uses the API of features and specs that the other files do not need.

import { asRefusal, days, feature, hours, minutes, pageTokens, refuse, seconds } from "#onebox";
import { specs, time, toDate, type Tx } from "#onebox";
import { AddTool, Count, Counted, CounterDropped, FindTools, GreetHook } from "#schema";
import { NameTaken, Probe } from "#schema";
import { count } from "./counters.ts";
import { saw } from "./tools.ts";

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
      tx.tools.byShelf("a").count(),
      tx.tools.byTags("wood").sum("cents"),
      names(tx.select(FindTools, { tag: "wood" }).tools),
      tokens.decode(tokens.encode([7n])),
    ];
  },
  token: () => [pageTokens("Probe").encode([7n, 300n])],
  context(tx) {
    const caller = tx.caller();
    const now = toDate(tx.now()).toISOString();
    return [now, tx.version(), typeof tx.random(), caller.roles, caller.hasRole("clerk")];
  },
  globals: () => [
    new Intl.NumberFormat("en-GB", { minimumFractionDigits: 2 }).format(12.5),
    new URL("../a?b=1", "https://rental.example/x/y").href,
    new TextDecoder().decode(new TextEncoder().encode("a€")),
    atob(btoa("a")),
    structuredClone([1]),
    crypto.randomUUID().length,
  ],
  sender: (tx) => [tx.caller().service()?.service, tx.caller().service()?.tenant],
  message(tx) {
    tx.send(Count, { name: "sent" });
    return [];
  },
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
    return [discarded, tx.runWithinBudget(8, (_, items) => items)];
  },
  install(tx) {
    tx.installScript(GreetHook, SCRIPT, ({ reason }) => refuse("INVALID_ARGUMENT", reason));
    return [];
  },
  greet(tx) {
    const greeting = tx.hook(
      GreetHook,
      () => ({ name: "ann" }),
      ({ isRefusal, reason }) => refuse(isRefusal ? "ABORTED" : "UNAVAILABLE", reason),
    );
    return [greeting?.text];
  },
  undo(tx) {
    try {
      return tx.runOrUndo((tx) => refuse(NameTaken, { id: BigInt(count(tx, "undone").value) }));
    } catch (error) {
      const refused = asRefusal(error);
      return [refused.is(NameTaken), refused.refusal, refused.reason];
    }
  },
};

feature(Probe, (tx, { part }) => ({
  text: (parts[part] ?? refuse("NOT_FOUND", "no such part"))(tx).join(" "),
}));

specs(Probe, (spec) => [
  spec("scans have pages, ranges, totals and two directions")
    .given(Counted, { name: "a" }, { name: "b" }, { name: "c" })
    .givenRequestBy("ann", AddTool, saw)
    .when({ part: "scans" })
    .returns({ text: "ab c ba ab bc 1 5 saw 7" }),
  spec("a request has a time and a caller")
    .at(NOON)
    .after(minutes(5))
    .asUser("ann [clerk]")
    .when({ part: "context" })
    .returns({ text: "2030-01-31T12:05:00.000Z 1 bigint clerk true" }),
  spec("the engine has its globals")
    .when({ part: "globals" })
    .returns({ text: "12.50 https://rental.example/a?b=1 a€ a 1 36" }),
  spec("a message has a sender")
    .tenant("globex")
    .sentBy("rental", "acme")
    .when({ part: "sender" })
    .returns({ text: "rental acme" }),
  spec("a feature sets timers and sends messages")
    .at(NOON)
    .when({ part: "effects" })
    .returns({ text: "false" })
    .schedules(NOON + hours(1), Count, { name: "a" }, { every: days(1), catchUp: true })
    .cancels(Count, { name: "a" })
    .sends(Count, { name: "b" }, { tenant: "acme" }),
  spec("large work continues, and can be discarded")
    .givenRequest(Probe, { part: "steps" })
    .after(seconds(1))
    .when({ part: "work" })
    .returns({ text: "2 8" })
    .records(CounterDropped, { name: "next" }),
  spec("a script is installed").when({ part: "install" }).returns({}).installs(GreetHook, SCRIPT),
  spec("a script runs")
    .givenRequest(Probe, { part: "install" })
    .when({ part: "greet" })
    .returns({ text: "hello ann" }),
  spec("refused work is undone")
    .when({ part: "undo" })
    .returns({ text: "true rental.v1.NameTaken tool 1 has this name" }),
]);
