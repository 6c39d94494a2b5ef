// Notes, whose declarations have public names.

import { apply, feature, specs } from "#onebox";
import { AddMemo, MemoAdded } from "#schema";

feature(AddMemo, (tx, { body }) => {
  const id = tx.newId();
  tx.record(MemoAdded, { id, author: tx.caller().name, body });
  return tx.memos.get(id)!;
});

apply(MemoAdded, (rows, event) => rows.memos.put(event));

specs(AddMemo, (spec) => [
  spec("a note has its author")
    .about("The author is the *caller*.")
    .nextId(7n)
    .asUser("ann")
    .when({ body: "a" })
    .returns({ id: 7n, author: "ann", body: "a" })
    .records(MemoAdded, { id: 7n, author: "ann", body: "a" }),
]);
