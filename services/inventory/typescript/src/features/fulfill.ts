// Removes picked stock and closes a reservation, if the rest covers all other reservations.

import { apply, feature, refuse, specs, type Tables } from "#onebox";
import { Fulfill, Fulfilled, NotEnoughAvailable, NotEnoughOnHand } from "#schema";
import { QuantityBelowOne, RootHoldsNoStock, UnknownProduct } from "#schema";
import type { FulfilledItem, Pick, ReservedItem } from "#schema";
import * as balance from "../balance.ts";
import { GPU, RESERVATION, reserved, SHELF } from "../given.ts";
import * as moving from "../moving.ts";
import { closeReservation, openReservation } from "../reservation.ts";
import * as tree from "../tree.ts";
import { close } from "./continue_release.ts";

feature(Fulfill, (tx, { reservation, picks, stepSize }) => {
  for (const [position, { location, quantity }] of picks.entries()) {
    if (location === tree.ROOT) refuse(RootHoldsNoStock, { field: `picks[${position}].location` });
    if (quantity < 1n) refuse(QuantityBelowOne, { field: `picks[${position}].quantity`, quantity });
  }
  const open = openReservation(tx, reservation);
  for (const { product, location } of picks) {
    if (!tx.products.get(product)) refuse(UnknownProduct, { product });
    tree.requireExists(tx, location);
  }
  const items = removePicks(tx, picks);
  // The picks may need the reserved stock of their products. The rest can be released later.
  const products = new Set(picks.map((pick) => pick.product));
  const picked = open.items.filter((item) => products.has(item.product));
  const others = open.items.filter((item) => !products.has(item.product));
  requireUnneeded(tx, picked, picks);
  close(tx, { reservation, stepSize }, others, (tx) => {
    tx.record(Fulfilled, { reservation, items });
  });
  return {};
});

apply(Fulfilled, (rows, { reservation, items }) => {
  // The release comes first, so that the reserved total never exceeds the stock on hand.
  closeReservation(rows, reservation);
  balance.addOnHand(rows, items.map((item) => ({ ...item, change: -item.removed })));
});

/** Computes the stock after each pick. Refuses the request if a location has too little stock. */
function removePicks(tables: Tables, picks: Pick[]): FulfilledItem[] {
  const left = new Map<string, bigint>();
  return picks.map(({ product, location, quantity: wanted }) => {
    const key = `${location} ${product}`;
    const onHand = left.get(key) ?? balance.get(tables, location, product).onHand;
    if (onHand < wanted) refuse(NotEnoughOnHand, { location, product, onHand, wanted });
    left.set(key, onHand - wanted);
    return { product, location, removed: wanted, onHand: onHand - wanted };
  });
}

/** Refuses if other reservations need picked stock. Names the lowest location and product. */
function requireUnneeded(tables: Tables, items: ReservedItem[], picks: Pick[]) {
  const released = sums(tables, items);
  const picked = [...sums(tables, picks)];
  picked.sort(([, a], [, b]) => Number(a.location - b.location || a.product - b.product));
  for (const [key, { location, product, quantity: wanted }] of picked) {
    const unreserved = balance.available(balance.get(tables, location, product));
    const available = unreserved + (released.get(key)?.quantity ?? 0n);
    if (available < wanted) refuse(NotEnoughAvailable, { location, product, available, wanted });
  }
}

/** Adds up the quantities of each product for each location and all its ancestors. */
function sums(tables: Tables, items: Pick[]): Map<string, Pick> {
  const detour = moving.detour(tables);
  const found = new Map<string, Pick>();
  for (const { product, quantity, location: lowest } of items) {
    for (const location of detour(product, tree.path(tables, lowest))) {
      const key = `${location} ${product}`;
      found.set(key, { location, product, quantity: quantity + (found.get(key)?.quantity ?? 0n) });
    }
  }
  return found;
}

specs(Fulfill, (spec) => {
  const [reservation, stock] = [RESERVATION, { product: GPU, location: SHELF }];
  return [
    reserved(spec("the picked stock is removed"))
      .when({ reservation, picks: [{ ...stock, quantity: 5n }] })
      .returns({})
      .records(Fulfilled, { reservation, items: [{ ...stock, removed: 5n, onHand: 2n }] }),
    reserved(spec("a pick needs stock in its location"))
      .when({ reservation, picks: [{ ...stock, quantity: 8n }] })
      .refused(NotEnoughOnHand, { ...stock, onHand: 7n, wanted: 8n }),
  ];
});
