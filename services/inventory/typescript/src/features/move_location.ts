// Moves a location with its subtree, if the old ancestors keep enough stock for their reservations.

import { apply, feature, refuse, specs, type Tables, type Tx } from "#onebox";
import { ContinueMove, LocationMoved, MoveAdvanced, MoveInProgress, MoveIntoItself } from "#schema";
import { MoveLocation, NameTaken, NotEnoughAvailable, RootCannotMove } from "#schema";
import { UnknownLocation } from "#schema";
import { requireMovable } from "../availability.ts";
import * as balance from "../balance.ts";
import { GPU, HALL, reserved, SHELF, warehouse, YARD } from "../given.ts";
import * as moving from "../moving.ts";
import * as steps from "../steps.ts";
import * as tree from "../tree.ts";

feature(MoveLocation, (tx, { location, newParent, stepSize }) => {
  const moved = tx.locations.get(location);
  if (!moved && location !== tree.ROOT) refuse(UnknownLocation, { location });
  const newPath = tree.path(tx, newParent);
  if (!moved) refuse(RootCannotMove, {});
  const running = moving.running(tx);
  if (running) refuse(MoveInProgress, { location: running.location });
  const { name, parent: oldParent } = moved;
  if (oldParent === newParent) return {};
  if (tx.locations.byParentName(newParent, name)) refuse(NameTaken, { name, parent: newParent });
  if (newPath.includes(location)) refuse(MoveIntoItself, { location, newParent });
  const isLimited = tx.version() >= tree.LIMITED_SINCE_VERSION;
  if (isLimited && newPath.length > tree.path(tx, oldParent).length) {
    // The search ends with the budget, so that a subtree of any size can move.
    tx.runAndDiscard((tx) => requireLevels(tx, location, newPath.length));
  }
  const atOnce = (tx: Tx) => {
    requireMovable(tx, tx.balances.byLocation(location), oldParent, newParent);
    tx.record(LocationMoved, { location, oldParent, newParent });
    return {};
  };
  if (!steps.areNeeded(tx, stepSize, atOnce)) return atOnce(tx);
  tx.record(MoveAdvanced, { progress: { location, oldParent, newParent, stepSize } });
  tx.continueWith(ContinueMove, {});
  return { inProgress: true };
});

apply(LocationMoved, (rows, { location, oldParent, newParent }) => {
  // The steps of a move have moved its stock already.
  if (!moving.running(rows)) {
    balance.changeParent(rows, rows.balances.byLocation(location).toArray(), oldParent, newParent);
  }
  rows.locations.update(location, { parent: newParent });
});

/** Refuses to put a location on this level if a part of its subtree would be too deep. */
function requireLevels(tables: Tables, location: bigint, level: number) {
  const unvisited = [{ id: location, level }];
  for (let next = unvisited.pop(); next; next = unvisited.pop()) {
    tree.requireLevel(next.level);
    for (const { id } of tables.locations.byParent(next.id)) {
      unvisited.push({ id, level: next.level + 1 });
    }
  }
}

specs(MoveLocation, (spec) => [
  warehouse(spec("a location moves to another parent"))
    .when({ location: SHELF, newParent: YARD })
    .returns({})
    .records(LocationMoved, { location: SHELF, oldParent: HALL, newParent: YARD }),
  reserved(spec("the old parent keeps the stock for its reservations"))
    .when({ location: SHELF, newParent: YARD })
    .refused(NotEnoughAvailable, { location: HALL, product: GPU, available: 2n, wanted: 7n }),
]);
