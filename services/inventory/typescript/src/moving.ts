// The ancestors of stock while a location moves in steps.
//
// Invariant: each product is below exactly one of the two parents, and each step moves whole
// products. All rules about stock therefore hold between the steps.

import type { Tables } from "#onebox";
import type { LocationMove } from "#schema";
import * as tree from "./tree.ts";

export function isRunning({ state }: LocationMove): boolean {
  return state !== "MOVE_STATE_DONE" && state !== "MOVE_STATE_ABANDONED";
}

/** Returns the move whose steps have not ended. A tenant has at most one. */
export function running(tables: Tables): LocationMove | undefined {
  const last = tables.locationMoves.get(0);
  return last && isRunning(last) ? last : undefined;
}

/** Turns a path in the tree into the locations whose totals contain the product. */
type Detour = (product: bigint, path: bigint[]) => bigint[];

export function detour(tables: Tables): Detour {
  const move = running(tables);
  if (!move) return (_, path) => path;
  const newPath = tree.path(tables, move.newParent);
  return (product, path) => {
    const hasMoved = move.returnedThrough < product && product <= move.movedThrough;
    const position = path.indexOf(move.location);
    return hasMoved && position >= 0 ? [...path.slice(0, position + 1), ...newPath] : path;
  };
}
