// Reserves stock in a subtree under a code that is used once per tenant. Only the Rust build runs
// the script of a tenant.

import { apply, feature, refuse, specs } from "#onebox";
import { CodeTaken, EmptyField, NotEnoughAvailable, OutOfRange, QuantityBelowOne } from "#schema";
import { Reserve, Reserved, type ReservedItem, UnknownSku } from "#schema";
import { requireAvailable } from "../availability.ts";
import * as balance from "../balance.ts";
import { GPU, HALL, reserved, SHELF, warehouse } from "../given.ts";
import * as moving from "../moving.ts";
import * as tree from "../tree.ts";

feature(Reserve, (tx, { code, location, lines }) => {
  if (!code) refuse(EmptyField, { field: "code" });
  if (lines.length === 0) refuse(EmptyField, { field: "lines" });
  for (const [position, { sku, quantity }] of lines.entries()) {
    if (!sku) refuse(EmptyField, { field: `lines[${position}].sku` });
    if (quantity < 1n) refuse(QuantityBelowOne, { field: `lines[${position}].quantity`, quantity });
  }
  const path = tree.path(tx, location);
  // One item per sku, in order of first appearance.
  const bySku = new Map<string, ReservedItem>();
  for (const { sku } of lines) {
    if (bySku.has(sku)) continue;
    const { id } = tx.products.bySku(sku) ?? refuse(UnknownSku, { sku });
    bySku.set(sku, { product: id, quantity: 0n, location });
  }
  if (tx.reservations.byCode(code)) refuse(CodeTaken, { code });
  for (const { sku, quantity } of lines) {
    const item = bySku.get(sku)!;
    item.quantity += quantity;
    if (item.quantity > balance.QUANTITY_MAX) {
      refuse(OutOfRange, { total: `the total quantity of product ${item.product}` });
    }
  }
  const items = [...bySku.values()];
  const detour = moving.detour(tx);
  for (const { product, quantity } of items) {
    requireAvailable(tx, detour(product, path), product, quantity);
  }
  const reservation = tx.newId();
  tx.record(Reserved, { reservation, code, items });
  return { reservation };
});

apply(Reserved, (rows, { reservation, code, items }) => {
  balance.addReserved(rows, items, 1n);
  rows.reservations.put({ id: reservation, code, items });
});

specs(Reserve, (spec) => {
  const line = { sku: "GPU", quantity: 3n };
  return [
    warehouse(spec("lines with the same sku are added up"))
      .when({ code: "S", lines: [line, line] })
      .returns({ reservation: 6n })
      .records(Reserved, { reservation: 6n, code: "S", items: [{ product: GPU, quantity: 6n }] }),
    reserved(spec("the reservations of an ancestor limit the stock"))
      .when({ code: "S", location: SHELF, lines: [line] })
      .refused(NotEnoughAvailable, { location: HALL, product: GPU, available: 2n, wanted: 3n }),
  ];
});
