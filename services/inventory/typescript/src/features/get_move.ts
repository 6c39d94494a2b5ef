// Returns the progress or the result of the last move in steps.

import { query, seconds, specs } from "#onebox";
import { GetMove, MoveLocation } from "#schema";
import { CPU, HALL, reserved, SHELF, warehouse, YARD } from "../given.ts";

query(GetMove, (reader) => ({ progress: reader.locationMoves.get(0) }));

specs(GetMove, (spec) => {
  const move = { location: SHELF, newParent: YARD, stepSize: 1 };
  const reason = "location 1 has 2 of product 4 available, not 7";
  const progress = { ...move, oldParent: HALL };
  return [
    warehouse(spec("timers complete a move"))
      .givenRequest(MoveLocation, move)
      .after(seconds(1))
      .when({})
      .returns({ progress: { ...progress, state: "MOVE_STATE_DONE", movedThrough: CPU } }),
    reserved(spec("a move is abandoned if the old parent needs the stock"))
      .givenRequest(MoveLocation, move)
      .after(seconds(1))
      .when({})
      .returns({ progress: { ...progress, state: "MOVE_STATE_ABANDONED", reason } }),
  ];
});
