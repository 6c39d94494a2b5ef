// Releases the stock of a closed reservation in steps.

import { apply, feature, specs } from "#onebox";
import { ContinueRelease, Fulfill, ItemsReleased, ReleaseDeferred } from "#schema";
import * as balance from "../balance.ts";
import { NOW, RESERVATION, reserved } from "../given.ts";
import { openReservation } from "../reservation.ts";
import * as steps from "../steps.ts";

feature(ContinueRelease, (tx, request) => {
  const { reservation, stepSize } = request;
  const pending = tx.pendingReleases.get(reservation);
  if (!pending) return {};
  const count = steps.size(stepSize, pending.items.length);
  tx.record(ItemsReleased, { reservation, count });
  if (count < pending.items.length) tx.schedule(tx.now(), ContinueRelease, request);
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
