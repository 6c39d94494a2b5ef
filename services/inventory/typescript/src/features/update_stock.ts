// Adds stock of a product to a location, or removes stock that is not reserved.

import { apply, feature, refuse, specs } from "#onebox";
import { NotEnoughAvailable, NotEnoughOnHand, OutOfRange, RootHoldsNoStock } from "#schema";
import { StockUpdated, UnknownProduct, UpdateStock } from "#schema";
import { requireAvailable } from "../availability.ts";
import * as balance from "../balance.ts";
import { GPU, HALL, reserved, SHELF, warehouse } from "../given.ts";
import * as moving from "../moving.ts";
import * as tree from "../tree.ts";

feature(UpdateStock, (tx, { location, product, change }) => {
  if (location === tree.ROOT) refuse(RootHoldsNoStock, { field: "location" });
  const path = tree.path(tx, location);
  if (!tx.products.get(product)) refuse(UnknownProduct, { product });
  const old = balance.get(tx, location, product).onHand;
  const onHand = old + change;
  if (change === 0n) return { onHand };
  if (change < 0n) {
    if (onHand < 0n) refuse(NotEnoughOnHand, { location, product, onHand: old, wanted: -change });
    requireAvailable(tx, moving.detour(tx)(product, path), product, -change);
  } else if (balance.get(tx, tree.ROOT, product).onHandWithin + change > balance.QUANTITY_MAX) {
    refuse(OutOfRange, { total: `the stock of product ${product} in all locations` });
  }
  tx.record(StockUpdated, { location, product, change, onHand });
  return { onHand };
});

apply(StockUpdated, (rows, event) => balance.addOnHand(rows, [event]));

specs(UpdateStock, (spec) => [
  warehouse(spec("stock is added to a location"))
    .when({ location: SHELF, product: GPU, change: 3n })
    .returns({ onHand: 10n })
    .records(StockUpdated, { location: SHELF, product: GPU, change: 3n, onHand: 10n }),
  reserved(spec("reserved stock cannot be removed"))
    .when({ location: SHELF, product: GPU, change: -3n })
    .refused(NotEnoughAvailable, { location: HALL, product: GPU, available: 2n, wanted: 3n }),
]);
