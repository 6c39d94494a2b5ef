// Decides which work runs in steps, and how large a step is.
//
// A dry run also ends at a limit of the engine, so steps can begin earlier and be smaller than in
// the Rust build.

import type { Tx } from "#onebox";

/** The first version of `apply` that has the events of steps. */
const SINCE_VERSION = 2;
/** The largest number of products in a step. Other writes wait while a step runs. */
const PRODUCTS_MAX = 2_000;

/** Returns true if the caller has asked for steps, or if `atOnce` exceeds the budget. */
export function areNeeded(tx: Tx, stepSize: number | undefined, atOnce: (tx: Tx) => void): boolean {
  return tx.version() >= SINCE_VERSION && (stepSize !== undefined || !tx.runAndDiscard(atOnce));
}

/** Returns the largest number of products in a step, which is at most `limit`. */
export function productsMax(stepSize: number | undefined, limit: number): number {
  return Math.min(stepSize ?? PRODUCTS_MAX, PRODUCTS_MAX, limit);
}
