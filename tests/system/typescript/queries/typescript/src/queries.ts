import { apply, call, feature, query, seconds, specs, workload } from "#onebox";
import { Add, Find, LogIn, Save, Saved } from "#schema";

feature(Save, (tx, request) => {
  tx.record(Saved, request);
  return tx.select(Find, {});
});

query(Add, (reader, { tag, pageSize, pageToken }) => {
  const scan = () => (tag === undefined ? reader.things.byShelfRange({ from: 0 }) : reader.things.byTags(tag));
  const { rows, nextPageToken } = scan().page(pageSize, pageToken);
  return { ids: rows.map((it) => it.id), nextPageToken, total: scan().count(), ranks: BigInt(scan().sum("rank")) };
});

feature(LogIn, (tx, request) => ({
  token: request.token || tx.logIn(request.id, { roles: [request.role], lifetime: seconds(request.seconds) }),
}));

apply(Saved, (rows, { things, owners }) => {
  for (const thing of things) {
    if (thing.name === "gone") rows.things.delete(thing.shelf, thing.id);
    else rows.things.put(thing);
  }
  for (const owner of owners) rows.owners.put(owner);
});

specs(Find, (spec) => [
  spec("a tag selects")
    .given(Saved, { things: [{ id: 1, rank: 3, tags: ["a"] }, { id: 2 }] })
    .when({ tag: "a" })
    .returns({ ids: [1], total: 1, ranks: 3n }),
]);

workload(() => ({
  next(random) {
    const tags = ["a", "b", "a"].slice(random.below(4));
    const thing = { id: random.below(9), name: random.choose(["", "gone"]), tags };
    return random.choose([
      call(Save, { things: [thing] }),
      call(Find, { tag: tags[0] }),
      call(Add, { tag: tags[0] }),
      call(LogIn, { id: random.below(3), role: "clerk", seconds: 1 }),
    ])!;
  },
}));
