// The compaction rules. Locations and products have no rule, so their events come first.
// The stages add all stock before any stock is reserved.

import { compact, type Compactor, type Group } from "#onebox";
import { Cancelled, Fulfilled, ItemsReleased, MoveAdvanced, ReleaseDeferred } from "#schema";
import { ReportCounted, ReportDefined, ReportRemoved, Reserved, StockUpdated } from "#schema";
import type { ReservedItem } from "#schema";

const MOVE = 0;
const STOCK = 1;
const RESERVATIONS = 2;
const REPORTS = 3;

compact(MoveAdvanced, (stream, event) => stream.group(MOVE).keepOnly(MoveAdvanced, event));

compact(StockUpdated, (stream, it) => addStock(stream, it.location, it.product, it.change));

compact(Reserved, (stream, event) => {
  stream.group(RESERVATIONS, event.reservation).push(Reserved, event);
});

compact(Fulfilled, (stream, event) => {
  for (const item of event.items) addStock(stream, item.location, item.product, -item.removed);
  withoutItems(stream, event.reservation).push(Fulfilled, { ...event, items: [] });
});

compact(Cancelled, (stream, event) => {
  withoutItems(stream, event.reservation).push(Cancelled, { ...event, items: [] });
});

compact(ReleaseDeferred, (stream, { reservation, items }) => {
  keepDeferred(stream.group(RESERVATIONS, reservation), items);
});

compact(ItemsReleased, (stream, { reservation, count }) => {
  const group = stream.group(RESERVATIONS, reservation);
  const cancelled = group.last(Cancelled);
  const fulfilled = group.last(Fulfilled);
  keepDeferred(group, group.last(ReleaseDeferred)!.items.slice(count));
  if (cancelled) group.push(Cancelled, cancelled);
  if (fulfilled) group.push(Fulfilled, fulfilled);
});

compact(ReportDefined, (stream, event) => {
  stream.group(REPORTS, event.name).keepOnly(ReportDefined, event);
});

compact(ReportRemoved, (stream, { name }) => stream.group(REPORTS, name).clear());

compact(ReportCounted, (stream, event) => {
  const group = stream.group(REPORTS, event.name);
  group.keepOnly(ReportDefined, group.last(ReportDefined)!);
  group.push(ReportCounted, event);
});

function addStock(stream: Compactor, location: bigint, product: bigint, change: bigint) {
  const stock = stream.group(STOCK, location, product);
  const onHand = (stock.last(StockUpdated)?.change ?? 0n) + change;
  if (onHand === 0n) stock.clear();
  else stock.keepOnly(StockUpdated, { location, product, change: onHand, onHand });
}

/** Drops the items of a reservation that closes. Its code stays taken, so its events must stay. */
function withoutItems(stream: Compactor, reservation: bigint): Group {
  const group = stream.group(RESERVATIONS, reservation);
  keepDeferred(group, group.last(ReleaseDeferred)?.items ?? []);
  return group;
}

/** Replaces the events of a reservation by those that reserve and defer these items. */
function keepDeferred(group: Group, items: ReservedItem[]) {
  const reserved = group.last(Reserved)!;
  group.keepOnly(Reserved, { ...reserved, items });
  if (items.length > 0) group.push(ReleaseDeferred, { reservation: reserved.reservation, items });
}
