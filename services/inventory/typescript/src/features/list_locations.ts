// Returns a subtree of locations.

import { query, refuse, specs, type Tables } from "#onebox";
import { ListingTooDeep, ListLocations, UnknownLocation } from "#schema";
import type { Location, LocationNode } from "#schema";
import { HALL, SHELF, warehouse, YARD } from "../given.ts";
import * as page from "../page.ts";
import { ROOT } from "../tree.ts";

/** The largest number of levels in one response. Parsers limit the nesting of messages. */
const LEVELS_MAX = 60;

query(ListLocations, (reader, { location, pageSize, pageToken }) => {
  const top = reader.locations.get(location);
  if (!top && location !== ROOT) refuse(UnknownLocation, { location });
  const size = page.size(pageSize, pageToken);
  if (size) return flatPage(reader, top, size, pageToken);
  const children = (parent: bigint, level: number): LocationNode[] =>
    Array.from(reader.locations.byParent(parent), (child) => {
      if (level > LEVELS_MAX) refuse(ListingTooDeep, { location, levelsMax: LEVELS_MAX });
      return { ...child, children: children(child.id, level + 1) };
    });
  return { locations: top ? [{ ...top, children: children(location, 2) }] : children(ROOT, 1) };
});

/** The token has the whole path to the last location, so that its move does not affect the rest. */
function flatPage(tables: Tables, top: Location | undefined, size: number, token: string) {
  const list = `ListLocations ${top?.id ?? ROOT}`;
  const path = page.decode(list, token);
  const locations = top && path.length === 0 ? [top] : [];
  if (path.length === 0) path.push(top?.id ?? ROOT);
  const rest = walk(tables, path);
  while (locations.length < size) {
    const next = rest.next();
    if (next.done) break;
    locations.push(next.value);
  }
  const last = [...path];
  return { locations, nextPageToken: rest.next().done ? "" : page.encode(list, last) };
}

/** Yields the locations after the end of `path` in depth-first order, and moves `path` along. */
function* walk(tables: Tables, path: bigint[]): Generator<Location> {
  // A scan of an index cannot begin at an id, so each level skips its visited children once.
  const childrenAfter = (parent: bigint, visited = 0n) =>
    tables.locations.byParent(parent).filter((child) => child.id > visited);
  const scans = path.map((parent, level) => childrenAfter(parent, path.at(level + 1)));
  while (scans.length > 0) {
    const next = scans.at(-1)!.next().value;
    if (next) {
      path.push(next.id);
      scans.push(childrenAfter(next.id));
      yield next;
    } else {
      path.pop();
      scans.pop();
    }
  }
}

specs(ListLocations, (spec) => {
  const shelf = { id: SHELF, name: "Shelf", parent: HALL };
  return [
    warehouse(spec("a location is returned with its subtree"))
      .when({ location: HALL })
      .returns({ locations: [{ id: HALL, name: "Hall", children: [shelf] }] }),
    warehouse(spec("a page is flat, and begins after its token"))
      .when({ pageToken: page.encode("ListLocations 0", [ROOT, HALL]) })
      .returns({ locations: [shelf, { id: YARD, name: "Yard" }], nextPageToken: "" }),
  ];
});
