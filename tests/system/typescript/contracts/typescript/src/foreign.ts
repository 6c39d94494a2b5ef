import { apply, feature, query, refuse, specs } from "#onebox";
import * as schema from "#schema";

feature(schema.Store, (tx, types) => {
  tx.record(schema.seat_taken, { types });
  return types;
});
apply(schema.seat_taken, (rows, { types }) =>
  rows.seats.put({
    range: 0,
    out: 0,
    default: 0,
    class: "first",
    self: "",
    seatID: 7,
    count: types?.int64,
    value: types?.value,
    price: types?.price,
  }),
);
query(schema.echo_types, (_, types) => types);
feature(schema.NamesMethod, (_, names) =>
  names.constructor === "refuse" ? refuse(schema.Err, { self: "row", seatID: 7, type: "aisle" }) : names,
);
feature(schema.Constructor, (tx) => {
  tx.schedule(tx.now(), schema.Store, { int64: 5n });
  return {};
});
feature(schema.importMethod, (tx, { value }) => {
  const scans = [tx.seats.delete("first"), tx.seats.bySeatId(7), tx.seats.byNew(0), tx.seats.byPut(0)];
  return scans.reduce((sum, scan) => sum + (scan.next().value?.count ?? 0n), value);
});
feature(schema.Quote, (_, price) => price);

specs(schema.NamesMethod, (spec) => [spec("omit inherited names").when({ self: "a" }).returns({ self: "a" })]);
specs(schema.importMethod, (spec) => [
  spec("a timer finds its method by the copied request")
    .givenRequest(schema.Constructor, {})
    .after(1_000_000_000n)
    .when({ value: 1n })
    .returns(21n),
]);
