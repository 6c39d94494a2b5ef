// Returns a subtree of locations.

import { pageTokens, query, refuse, specs, type Tables } from "#onebox";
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
  const tokens = pageTokens(`ListLocations ${top?.id ?? ROOT}`);
  const path = tokens.decode(token);
  const locations = top && path.length === 0 ? [top] : [];
  if (path.length === 0) path.push(top?.id ?? ROOT);
  while (locations.length < size) {
    const next = advance(tables, path);
    if (!next) break;
    locations.push(next);
  }
  return { locations, nextPageToken: advance(tables, [...path]) ? tokens.encode(path) : "" };
}

/** Moves the end of `path` to the next location in depth-first order, and returns it. */
function advance(tables: Tables, path: bigint[]): Location | undefined {
  for (let visited = 0n; path.length > 0; visited = path.pop()!) {
    const parent = path.at(-1)!;
    const next = tables.locations.byParent(parent).after({ id: visited, parent }).next().value;
    if (next) {
      path.push(next.id);
      return next;
    }
  }
  return undefined;
}

specs(ListLocations, (spec) => {
  const shelf = { id: SHELF, name: "Shelf", parent: HALL };
  return [
    warehouse(spec("a location is returned with its subtree"))
      .when({ location: HALL })
      .returns({ locations: [{ id: HALL, name: "Hall", children: [shelf] }] }),
    warehouse(spec("a page is flat, and begins after its token"))
      .when({ pageToken: pageTokens("ListLocations 0").encode([ROOT, HALL]) })
      .returns({ locations: [shelf, { id: YARD, name: "Yard" }], nextPageToken: "" }),
  ];
});
