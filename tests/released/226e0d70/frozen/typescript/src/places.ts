// The table of places. Each migration replaces this file.

import { apply, query } from "#onebox";
import { GetVisits, Visited } from "#schema";

query(GetVisits, (reader, { name }) => ({ count: reader.places.get(name)?.count, source: "places" }));

apply(Visited, (rows, { name, count }) => {
  rows.places.put({ name, count: (rows.places.get(name)?.count ?? 0) + count });
});
