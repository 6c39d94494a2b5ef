// Reserves stock in a subtree under a code that is used once per tenant.

import { apply, feature, refuse, specs, type Tables } from "#onebox";
import { CodeTaken, EmptyField, NotEnoughAvailable, OutOfRange, QuantityBelowOne } from "#schema";
import { Reserve, Reserved, ReserveHook, ScriptFailed, UnknownSku } from "#schema";
import type { ReservedItem, ReserveRequest } from "#schema";
import { requireAvailable } from "../availability.ts";
import * as balance from "../balance.ts";
import { GPU, HALL, reserved, SHELF, warehouse } from "../given.ts";
import * as moving from "../moving.ts";
import * as tree from "../tree.ts";
import { refuseScript } from "./set_reserve_script.ts";

/** The largest number of lots that a script receives. */
const LOTS_MAX = 100;

feature(Reserve, (tx, request) => {
  const { code, location, lines } = request;
  if (!code) refuse(EmptyField, { field: "code" });
  if (lines.length === 0) refuse(EmptyField, { field: "lines" });
  for (const [position, { sku, quantity }] of lines.entries()) {
    if (!sku) refuse(EmptyField, { field: `lines[${position}].sku` });
    if (quantity < 1n) refuse(QuantityBelowOne, { field: `lines[${position}].quantity`, quantity });
  }
  tree.requireExists(tx, location);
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
  const chosen = tx.hook(ReserveHook, () => hookInput(tx, request, bySku), refuseScript)?.location;
  if (chosen) {
    const reason = `the script chose location ${chosen}, which does not exist`;
    if (!tx.locations.get(chosen)) refuse(ScriptFailed, { reason });
    for (const item of items) item.location = chosen;
  }
  const path = tree.path(tx, chosen || location);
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
  rows.reservations.put({ id: reservation, code, items, closed: false });
});

/** Returns what the script of the tenant receives. */
function hookInput(tables: Tables, request: ReserveRequest, bySku: Map<string, ReservedItem>) {
  const hasAll = (location: bigint) =>
    bySku
      .values()
      .every((it) => balance.available(balance.get(tables, location, it.product)) >= it.quantity);
  const children = tables.locations.byParent(request.location).take(LOTS_MAX);
  const lots = Array.from(children, ({ id, name }) => ({ location: id, name, hasAll: hasAll(id) }));
  const lines = Array.from(bySku, ([sku, { quantity }]) => ({ sku, quantity }));
  return { request: { ...request, lines }, lots };
}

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
