// Callers, versions of apply, scans and repeating timers.

import { apply, asRefusal, feature, type Input, query, refuse } from "#onebox";
import { seconds, specs, time } from "#onebox";
import { Noted, Read, type ReadRequest, Repeat, Write } from "#schema";

feature(Write, (tx, { text }) => {
  try {
    if (!text && !tx.caller().hasRole("clerk")) refuse("PERMISSION_DENIED", "no clerk");
    tx.record(Noted, { text: text || `${tx.caller().name}: ${tx.caller().roles}` });
  } catch (error) {
    const { refusal, reason } = asRefusal(error);
    tx.record(Noted, { text: `${refusal}: ${reason}` });
  }
  return {};
});

apply(Noted, (rows, { text }) => {
  const [last] = rows.notes.all().reverse();
  const length = rows.version() >= 2 ? text.length : 0;
  rows.notes.put({ number: (last?.number ?? 0) + 1, text, length });
});

query(Read, ({ notes }, { fromText, isReversed, pageSize, ...range }) => {
  if (!notes.byTextIsComplete()) refuse("UNAVAILABLE", "the index is incomplete");
  const pages = [];
  let token = "";
  do {
    const scan = fromText ? notes.byTextRange({ from: fromText }) : notes.range(range);
    const { rows, nextPageToken } = (isReversed ? scan.reverse() : scan).page(pageSize, token);
    pages.push(rows.map((it) => it.text).join(""));
    token = nextPageToken;
  } while (token);
  return { pages };
});

const tick = { text: "tick" };
const repetition = { every: seconds(1), catchUp: true };

feature(Repeat, (tx, { isOn }) => {
  if (isOn) tx.schedule(tx.now() + seconds(1), Write, tick, repetition);
  else tx.cancel(Write, tick);
  return {};
});

specs(Write, (spec) => {
  const signs = (name: string, user: string, text: string) =>
    spec(name).asUser(user).when({}).returns({}).records(Noted, { text });
  return [
    signs("a caller has a name and roles", "ann [clerk]", "ann: clerk"),
    signs("a feature can catch a refusal", "bob [guest]", "PERMISSION_DENIED: no clerk"),
  ];
});

specs(Read, (spec) => {
  const reads = (name: string, request: Input<ReadRequest>, ...pages: string[]) =>
    spec(name)
      .given(Noted, { text: "d" }, { text: "a" }, { text: "c" }, { text: "b" })
      .when(request)
      .returns({ pages });
  return [
    reads("from and through include their values", { from: 2, through: 3 }, "ac"),
    reads("after and before exclude their values", { after: 1, before: 4 }, "ac"),
    reads("crossed bounds select nothing", { from: 3, before: 2 }, ""),
    reads("a full last page has no token", { pageSize: 2 }, "da", "cb"),
    reads("a reversed range has pages", { after: 1, isReversed: true, pageSize: 2 }, "bc", "a"),
    reads("an index has ranges", { fromText: "b", isReversed: true, pageSize: 2 }, "dc", "b"),
  ];
});

specs(Repeat, (spec) => [
  spec("a timer repeats until it is cancelled")
    .at(time("2030-01-31T12:00:00Z"))
    .when({ isOn: true })
    .returns({})
    .schedules(time("2030-01-31T12:00:01Z"), Write, tick, repetition)
    .thenWait(seconds(2))
    .records(Noted, tick, tick)
    .thenRequest(Repeat, { isOn: false })
    .cancels(Write, tick)
    .thenWait(seconds(2)),
]);
