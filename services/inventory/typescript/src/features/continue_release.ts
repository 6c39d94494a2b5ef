// Releases the stock of a closed reservation in steps.

import { apply, feature, specs, type Tx } from "#onebox";
import { ContinueRelease, Fulfill, ItemsReleased, ReleaseDeferred } from "#schema";
import type { ContinueReleaseRequest, ReservedItem } from "#schema";
import * as balance from "../balance.ts";
import { NOW, RESERVATION, reserved } from "../given.ts";
import { openReservation } from "../reservation.ts";
import * as steps from "../steps.ts";

/** This many items fit one request in any tree, so most reservations need no dry run. */
const ITEMS_WITHOUT_DRY_RUN = 3;

/** Records the event that closes a reservation. Leaves `items` to steps if that is necessary. */
export function close(
  tx: Tx,
  { reservation, stepSize }: ContinueReleaseRequest,
  items: ReservedItem[],
  recordClosed: (tx: Tx) => void,
) {
  const isSmall = items.length <= (stepSize ?? ITEMS_WITHOUT_DRY_RUN);
  if (!isSmall && steps.areNeeded(tx, stepSize, recordClosed)) {
    tx.continueWith(ContinueRelease, { reservation, stepSize });
    tx.record(ReleaseDeferred, { reservation, items });
  }
  recordClosed(tx);
}

feature(ContinueRelease, (tx, request) => {
  const { reservation, stepSize } = request;
  const pending = tx.pendingReleases.get(reservation);
  if (!pending) return {};
  tx.runWithinBudget(steps.productsMax(stepSize, pending.items.length), (tx, count) => {
    tx.record(ItemsReleased, { reservation, count });
    if (count < pending.items.length) tx.continueWith(ContinueRelease, request);
  });
  return {};
});

apply(ReleaseDeferred, (rows, { reservation, items }) => {
  const deferred = new Set(items.map((item) => item.product));
  const open = openReservation(rows, reservation);
  rows.reservations.put({ ...open, items: open.items.filter((it) => !deferred.has(it.product)) });
  rows.pendingReleases.put({ reservation, items });
});

apply(ItemsReleased, (rows, { reservation, count }) => {
  const { items } = rows.pendingReleases.get(reservation)!;
  balance.addReserved(rows, items.slice(0, count), -1n);
  if (count === items.length) rows.pendingReleases.delete(reservation);
  else rows.pendingReleases.put({ reservation, items: items.slice(count) });
});

specs(ContinueRelease, (spec) => {
  const request = { reservation: RESERVATION, stepSize: 1 };
  return [
    reserved(spec("a step releases some items"))
      .givenRequest(Fulfill, request)
      .when(request)
      .returns({})
      .records(ItemsReleased, { reservation: RESERVATION, count: 1 })
      .schedules(NOW, ContinueRelease, request),
    reserved(spec("a step releases nothing of an open reservation")).when(request).returns({}),
  ];
});
