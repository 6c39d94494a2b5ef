// Decides which work runs in steps, and how large a step is.
//
// The Rust build also begins or halves steps if a dry run exceeds the budget. TypeScript has no dry
// runs, so such a request is refused with RESOURCE_EXHAUSTED, and needs a small `step_size`.

import type { Tx } from "#onebox";

/** The first version of `apply` that has the events of steps. */
const SINCE_VERSION = 2;
/** The largest number of products in a step. Other writes wait while a step runs. */
const PRODUCTS_MAX = 2_000;

export function areNeeded(tx: Tx, stepSize: number | undefined): boolean {
  return tx.version() >= SINCE_VERSION && stepSize !== undefined;
}

/** Returns the number of products in a step: at least one, and otherwise at most `limit`. */
export function size(stepSize: number | undefined, limit: number): number {
  return Math.max(1, Math.min(stepSize ?? PRODUCTS_MAX, PRODUCTS_MAX, limit));
}
