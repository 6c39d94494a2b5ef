// Converts the places to venues.

import { apply, convert, query } from "#onebox";
import { GetVisits, Place, Visited } from "#schema";

convert(Place, {
  convert: ({ name, count }) => ({ venues: { name, visits: BigInt(count) } }),
  restore: ({ venues }) => ({ name: venues?.name, count: Number(venues?.visits) }),
});

query(GetVisits, (reader, { name }) => ({
  count: Number(reader.venues.get(name)?.visits ?? 0n),
  source: reader.version() < 3 ? "places" : "venues",
}));

apply(Visited, (rows, { name, count }) => {
  if (rows.version() < 3) {
    return rows.places.put({ name, count: (rows.places.get(name)?.count ?? 0) + count });
  }
  rows.venues.put({ name, visits: (rows.venues.get(name)?.visits ?? 0n) + BigInt(count) });
});
