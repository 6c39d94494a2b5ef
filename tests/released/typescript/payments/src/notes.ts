// Notes, whose declarations have public names.

import { apply, feature } from "#onebox";
import { AddMemo, MemoAdded } from "#schema";

feature(AddMemo, (tx, { body }) => {
  const id = tx.newId();
  tx.record(MemoAdded, { id, author: tx.caller().name, body });
  return tx.memos.get(id)!;
});

apply(MemoAdded, (rows, event) => rows.memos.put({ priority: "ROUTINE", ...event }));
