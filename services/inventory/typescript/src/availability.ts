// Checks that the stock in every subtree covers the reservations in it.

import { refuse, type Tables } from "#onebox";
import { type Balance, NotEnoughAvailable } from "#schema";
import * as balance from "./balance.ts";
import * as tree from "./tree.ts";

/** Refuses if a location of `path` has too little available. Names the first with the least. */
export function requireAvailable(tables: Tables, path: bigint[], product: bigint, wanted: bigint) {
  let least: NotEnoughAvailable | undefined;
  for (const location of path) {
    const available = balance.available(balance.get(tables, location, product));
    if (available < (least?.available ?? wanted)) least = { location, product, available, wanted };
  }
  if (least) refuse(NotEnoughAvailable, least);
}

/** Refuses to move balances to another parent if the old ancestors need them for reservations. */
export function requireMovable(tables: Tables, moved: Iterable<Balance>, from: bigint, to: bigint) {
  const { lost } = tree.changedAncestors(tables, from, to);
  for (const row of moved) requireAvailable(tables, lost, row.product, balance.available(row));
}
