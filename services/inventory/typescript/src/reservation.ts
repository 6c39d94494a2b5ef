// Finds and closes reservations. A closed one keeps its row, so that its code stays taken.

import { refuse, type Rows, type Tables } from "#onebox";
import { type Reservation, UnknownReservation } from "#schema";
import * as balance from "./balance.ts";

export function openReservation(tables: Tables, reservation: bigint): Reservation {
  const row = tables.reservations.get(reservation);
  return row && !row.closed ? row : refuse(UnknownReservation, { reservation });
}

/** Closes a reservation and releases its stock. */
export function closeReservation(rows: Rows, reservation: bigint) {
  const row = openReservation(rows, reservation);
  balance.addReserved(rows, row.items, -1n);
  rows.reservations.update(reservation, { items: [], closed: true });
}
