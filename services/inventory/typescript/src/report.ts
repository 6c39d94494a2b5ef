// Keeps the totals of the reports that a Rust build has defined.

import type { Rows } from "#onebox";

/** A change of the stock or the reservations of a product in a subtree. */
export type Change = { product: bigint; onHand: bigint; reserved: bigint };

/** Adds changes in the subtree of a location to all reports that contain the location. */
export function update(rows: Rows, location: bigint, changes: Change[]) {
  for (const total of rows.reportTotals.byLocation(location).toArray()) {
    for (const { product, onHand, reserved } of changes) {
      if (total.products.length > 0 && !total.products.includes(product)) continue;
      if (total.countedThrough !== undefined && product > total.countedThrough) continue;
      // A sum that wraps around is correct again when the stock decreases.
      const sum = total.onHand + onHand;
      total.onHand = BigInt.asIntN(64, sum);
      if (total.onHand !== sum) total.overflows += onHand > 0n ? 1 : -1;
      total.reserved = BigInt.asIntN(64, total.reserved + reserved);
    }
    rows.reportTotals.put(total);
  }
}
