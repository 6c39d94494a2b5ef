// Adds an item.

import { apply, feature, refuse, specs } from "#onebox";
import { AddItem, ItemAdded, NameTaken } from "#schema";

// Checks the request and records events. Reads tables, but cannot write them.
feature(AddItem, (tx, { name }) => {
  if (tx.items.byName(name)) refuse(NameTaken, { name });
  const item = tx.newId();
  tx.record(ItemAdded, { item, name });
  return { item };
});

// Writes the tables. Must depend only on the event and on rows.
apply(ItemAdded, (rows, { item, name }) => {
  rows.items.put({ id: item, name });
});

// Examples of the method. `onebox check` runs them.
specs(AddItem, (spec) => [
  spec("an item gets the next id")
    .given(ItemAdded, { item: 1n, name: "Apple" })
    .when({ name: "Pear" })
    .returns({ item: 2n })
    .records(ItemAdded, { item: 2n, name: "Pear" }),
  spec("a name can be used once")
    .given(ItemAdded, { item: 1n, name: "Apple" })
    .when({ name: "Apple" })
    .refused(NameTaken, { name: "Apple" }),
  spec("an item needs a name").when({ name: "" }).refused("INVALID_ARGUMENT"),
]);
