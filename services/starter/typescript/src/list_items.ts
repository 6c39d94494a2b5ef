// Returns all items, or one page of them.

import { query, specs } from "#onebox";
import { ItemAdded, ListItems } from "#schema";

query(ListItems, (reader, { pageSize, pageToken }) => {
  const all = reader.items.all();
  const page = pageSize || pageToken ? all.page(pageSize, pageToken) : undefined;
  const items = (page?.rows ?? all.toArray()).map((row) => ({ item: row.id, name: row.name }));
  return { items, nextPageToken: page?.nextPageToken };
});

specs(ListItems, (spec) => {
  const pear = { item: 1n, name: "Pear" };
  const apple = { item: 2n, name: "Apple" };
  return [
    spec("all items are returned")
      .given(ItemAdded, pear, apple)
      .when({})
      .returns({ items: [pear, apple] }),
    spec("the last page has an empty token")
      .given(ItemAdded, pear)
      .when({ pageSize: 1 })
      .returns({ items: [pear], nextPageToken: "" }),
  ];
});
