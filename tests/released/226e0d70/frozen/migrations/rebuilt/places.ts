// Rebuilds the places as venues.

import { apply, query } from "#onebox";
import { GetVisits, Visited } from "#schema";

query(GetVisits, (reader, { name }) =>
  reader.version() < 3
    ? { count: reader.places.get(name)?.count, source: "places" }
    : { count: Number(reader.venues.get(name)?.visits ?? 0n), source: "venues" },
);

apply(Visited, (rows, { name, count }) => {
  if (rows.version() < 3) {
    return rows.places.put({ name, count: (rows.places.get(name)?.count ?? 0) + count });
  }
  rows.venues.put({ name, visits: (rows.venues.get(name)?.visits ?? 0n) + BigInt(count) });
});
