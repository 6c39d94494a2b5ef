// Paths from a location up to the root.

import { refuse, type Tables } from "#onebox";
import { TreeTooDeep, UnknownLocation } from "#schema";

/** The root location. It always exists and has no row. */
export const ROOT = 0n;
/** The largest number of levels below the root. A change of stock writes a row for each level. */
const LEVELS_MAX = 1_000;
/** The first version of `apply` with that limit. */
export const LIMITED_SINCE_VERSION = 2;

export function requireLevel(level: number) {
  if (level > LEVELS_MAX) refuse(TreeTooDeep, { levelsMax: LEVELS_MAX });
}

export function requireExists(tables: Tables, location: bigint) {
  if (location !== ROOT && !tables.locations.get(location)) refuse(UnknownLocation, { location });
}

/** Returns a location and its ancestors up to the root. Refuses an unknown location. */
export function path(tables: Tables, location: bigint): bigint[] {
  const ids = [location];
  while (location !== ROOT) {
    location = (tables.locations.get(location) ?? refuse(UnknownLocation, { location })).parent;
    ids.push(location);
  }
  return ids;
}

/** Returns the ancestors that a location loses and gains when it changes its parent. */
export function changedAncestors(tables: Tables, from: bigint, to: bigint) {
  const [lost, gained] = [path(tables, from), path(tables, to)];
  while (lost.length > 0 && lost.at(-1) === gained.at(-1)) {
    lost.pop();
    gained.pop();
  }
  return { lost, gained };
}
