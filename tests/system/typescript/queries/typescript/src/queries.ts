import { apply, feature, query, seconds, specs } from "#onebox";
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
  token: tx.logIn(request.id, { roles: [request.role], lifetime: seconds(request.seconds) }),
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
