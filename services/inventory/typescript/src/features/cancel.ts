// Closes a reservation and releases its stock.

import { apply, feature, specs } from "#onebox";
import { Cancel, Cancelled, UnknownReservation } from "#schema";
import { CPU, GPU, HALL, RESERVATION, reserved } from "../given.ts";
import { closeReservation, openReservation } from "../reservation.ts";
import { close } from "./continue_release.ts";

feature(Cancel, (tx, { reservation }) => {
  const open = openReservation(tx, reservation);
  const items = open.items.map((item) => ({ ...item, released: item.quantity }));
  close(tx, { reservation }, open.items, (tx) => tx.record(Cancelled, { reservation, items }));
  return {};
});

apply(Cancelled, (rows, { reservation }) => closeReservation(rows, reservation));

specs(Cancel, (spec) => [
  reserved(spec("all items are released"))
    .when({ reservation: RESERVATION })
    .returns({})
    .records(Cancelled, {
      reservation: RESERVATION,
      items: [
        { product: GPU, location: HALL, released: 5n },
        { product: CPU, location: HALL, released: 1n },
      ],
    }),
  reserved(spec("a reservation closes once"))
    .givenRequest(Cancel, { reservation: RESERVATION })
    .when({ reservation: RESERVATION })
    .refused(UnknownReservation, { reservation: RESERVATION }),
]);
