// Moves the products of a location to its new parent in steps. The last step changes the tree.
// After a refusal, further steps return the moved products to the old parent.

import { apply, asRefusal, feature, refuse, specs, type Tx } from "#onebox";
import { ContinueMove, type LocationMove, LocationMoved, MoveAdvanced } from "#schema";
import { NameTaken, ReturnBlocked } from "#schema";
import { requireMovable } from "../availability.ts";
import * as balance from "../balance.ts";
import { GPU, HALL, NOW, SHELF, warehouse, YARD } from "../given.ts";
import * as moving from "../moving.ts";
import * as steps from "../steps.ts";
import * as tree from "../tree.ts";

/** The balances that one step writes. Each product has one in each ancestor that changes. */
const BALANCES_MAX = 8_000;

feature(ContinueMove, (tx) => {
  const move = moving.running(tx);
  if (!move) return {};
  const { lost, gained } = tree.changedAncestors(tx, move.oldParent, move.newParent);
  const limit = Math.floor(BALANCES_MAX / (lost.length + gained.length));
  const step = move.state === "MOVE_STATE_RETURNING" ? returnProducts : moveProducts;
  tx.runWithinBudget(steps.productsMax(move.stepSize, limit), (tx, count) => {
    const progress = step(tx, move, count);
    tx.record(MoveAdvanced, { progress });
    if (moving.isRunning(progress)) tx.continueWith(ContinueMove, {});
  });
  return {};
});

apply(MoveAdvanced, (rows, { progress }) => {
  const old = moving.running(rows);
  if (old && progress) {
    const { location, oldParent, newParent } = progress;
    const [after, through, from, to] =
      old.state === "MOVE_STATE_RETURNING"
        ? [old.returnedThrough, progress.returnedThrough, newParent, oldParent]
        : [old.movedThrough, progress.movedThrough, oldParent, newParent];
    const moved = rows.balances.range(location, { after, through }).toArray();
    balance.changeParent(rows, moved, from, to);
  }
  rows.locationMoves.put(progress!);
});

/** Returns the progress after the next products. Records LocationMoved after the last ones. */
function moveProducts(tx: Tx, move: LocationMove, count: number): LocationMove {
  const { location, oldParent, newParent } = move;
  const { name } = tx.locations.get(location)!;
  const next = tx.balances.range(location, { after: move.movedThrough }).take(count).toArray();
  try {
    if (tx.locations.byParentName(newParent, name)) refuse(NameTaken, { name, parent: newParent });
    requireMovable(tx, next, oldParent, newParent);
  } catch (error) {
    return { ...move, state: "MOVE_STATE_RETURNING", reason: asRefusal(error).reason };
  }
  const movedThrough = next.at(-1)?.product ?? move.movedThrough;
  if (next.length === count) return { ...move, movedThrough };
  tx.record(LocationMoved, { location, oldParent, newParent });
  return { ...move, movedThrough, state: "MOVE_STATE_DONE" };
}

/** A reservation in a new ancestor can block the return. The timer then tries again. */
function returnProducts(tx: Tx, move: LocationMove, count: number): LocationMove {
  const { location, returnedThrough: after, movedThrough: through } = move;
  const next = tx.balances.range(location, { after, through }).take(count).toArray();
  try {
    requireMovable(tx, next, move.newParent, move.oldParent);
  } catch (error) {
    refuse(ReturnBlocked, { location, reason: asRefusal(error).reason });
  }
  const returnedThrough = next.at(count - 1)?.product ?? through;
  const state = returnedThrough === through ? "MOVE_STATE_ABANDONED" : move.state;
  return { ...move, returnedThrough, state };
}

specs(ContinueMove, (spec) => {
  const progress = { location: SHELF, oldParent: HALL, newParent: YARD, stepSize: 1 };
  return [
    warehouse(spec("a step moves some products"))
      .given(MoveAdvanced, { progress })
      .when({})
      .returns({})
      .records(MoveAdvanced, { progress: { ...progress, movedThrough: GPU } })
      .schedules(NOW, ContinueMove, {}),
  ];
});
