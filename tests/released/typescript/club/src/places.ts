// The table `venues` is filled from the events, which ends the migration that 0.3.0 has begun.

import { apply, query } from "#onebox";
import { GetVisits, Visited } from "#schema";

query(GetVisits, (reader, { name }) => ({
  count: Number(reader.venues.get(name)?.visits ?? 0n),
  source: "venues",
}));

apply(Visited, (rows, { name, count }) => {
  rows.venues.put({ name, visits: (rows.venues.get(name)?.visits ?? 0n) + BigInt(count) });
});
