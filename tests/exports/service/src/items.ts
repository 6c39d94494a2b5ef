import { apply, feature, query } from "#onebox";
import { List, Put, Stored } from "#schema";

feature(Put, (tx, request) => {
  tx.record(Stored, request);
  return {};
});

apply(Stored, (rows, { item }) => {
  if (item) rows.items.put(item);
});

query(List, (reader) => ({ items: reader.items.all().toArray() }));
