// Maintains the totals of each product in a location and its subtree.
//
// Invariant: `0 <= reservedWithin <= onHandWithin`. Features refuse requests that would violate it.
// The order of the writes is part of the digest, and must equal that of the Rust build.

import type { Rows, Tables } from "#onebox";
import type { Balance, ReservedItem, StockUpdated } from "#schema";
import * as moving from "./moving.ts";
import * as report from "./report.ts";
import * as tree from "./tree.ts";

export const QUANTITY_MAX = 2n ** 63n - 1n;

/** Returns the balance of a product in a location; all zeros if there is no stock. */
export function get(tables: Tables, location: bigint, product: bigint): Balance {
  const stored = tables.balances.get(location, product);
  return stored ?? { location, product, onHand: 0n, onHandWithin: 0n, reservedWithin: 0n };
}

/** Returns the stock in a subtree that no reservation in the same subtree needs. */
export function available(balance: Balance): bigint {
  return balance.onHandWithin - balance.reservedWithin;
}

/** Adds each change to the stock of its location, and to the totals of the ancestors. */
export function addOnHand(rows: Rows, updates: StockUpdated[]) {
  const detour = moving.detour(rows);
  for (const { location, product, change } of updates) {
    const by = { product, onHand: change, reserved: 0n };
    const path = detour(product, tree.path(rows, location));
    for (const id of path) shift(rows, id, by, id === location ? change : 0n);
    for (const id of path) report.update(rows, id, [by]);
  }
}

/** Adds items to the reserved totals of their locations and ancestors, or releases them. */
export function addReserved(rows: Rows, items: ReservedItem[], factor: 1n | -1n) {
  const detour = moving.detour(rows);
  for (const { product, quantity, location } of items) {
    const by = { product, onHand: 0n, reserved: factor * quantity };
    for (const id of detour(product, tree.path(rows, location))) {
      shift(rows, id, by);
      report.update(rows, id, [by]);
    }
  }
}

/** Moves balances of a location from the totals of one parent to those of another. */
export function changeParent(rows: Rows, moved: Balance[], from: bigint, to: bigint) {
  const { lost, gained } = tree.changedAncestors(rows, from, to);
  const changes = (factor: bigint) =>
    moved.map(({ product, onHandWithin, reservedWithin }) => ({
      product,
      onHand: factor * onHandWithin,
      reserved: factor * reservedWithin,
    }));
  const [removed, added] = [changes(-1n), changes(1n)];
  for (const position of moved.keys()) {
    for (const id of lost) shift(rows, id, removed[position]);
    for (const id of gained) shift(rows, id, added[position]);
  }
  for (const id of lost) report.update(rows, id, removed);
  for (const id of gained) report.update(rows, id, added);
}

/** Adds `within` to the totals of a subtree, and `here` to the stock of the location itself. */
function shift(rows: Rows, location: bigint, within: report.Change, here = 0n) {
  const row = get(rows, location, within.product);
  row.onHand += here;
  row.onHandWithin += within.onHand;
  row.reservedWithin += within.reserved;
  const { product, onHand, onHandWithin, reservedWithin } = row;
  if (onHand < 0n || onHand > onHandWithin || reservedWithin < 0n || available(row) < 0n) {
    throw new Error(`the totals of product ${product} in location ${location} are inconsistent`);
  }
  if (onHandWithin === 0n) rows.balances.delete(location, product);
  else rows.balances.put(row);
}
