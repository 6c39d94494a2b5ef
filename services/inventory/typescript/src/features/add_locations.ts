// Adds trees of locations under one parent. Siblings have different names.

import { apply, feature, refuse, specs, type Tx } from "#onebox";
import { AddLocations, EmptyField, LocationAdded, NameRepeated, NameTaken } from "#schema";
import type { LocationNode, NewLocation } from "#schema";
import * as tree from "../tree.ts";

feature(AddLocations, (tx, { parent, locations }) => {
  if (locations.length === 0) refuse(EmptyField, { field: "locations" });
  const entries = flatten(locations, "locations", 1);
  for (const { name, field } of entries) if (!name) refuse(EmptyField, { field });
  const parentLevel = tree.path(tx, parent).length - 1;
  for (const { name, field, level, isRepeated } of entries) {
    // Only the top level of the request can have stored siblings.
    if (level === 1 && tx.locations.byParentName(parent, name)) refuse(NameTaken, { name, parent });
    if (isRepeated) refuse(NameRepeated, { field, name });
  }
  if (tx.version() >= tree.LIMITED_SINCE_VERSION) {
    for (const { level } of entries) tree.requireLevel(parentLevel + level);
  }
  return { locations: add(tx, parent, locations) };
});

apply(LocationAdded, (rows, { location, name, parent }) => {
  rows.locations.put({ id: location, name, parent });
});

type Entry = { name: string; field: string; level: number; isRepeated: boolean };

/** Lists the locations of a request, each parent before its children. */
function flatten(siblings: NewLocation[], list: string, level: number): Entry[] {
  const seen = new Set<string>();
  return siblings.flatMap(({ name, children }, position) => {
    const entry = { name, field: `${list}[${position}].name`, level, isRepeated: seen.has(name) };
    seen.add(name);
    return [entry, ...flatten(children, `${list}[${position}].children`, level + 1)];
  });
}

function add(tx: Tx, parent: bigint, siblings: NewLocation[]): LocationNode[] {
  return siblings.map(({ name, children }) => {
    const id = tx.newId();
    tx.record(LocationAdded, { location: id, name, parent });
    return { id, name, parent, children: add(tx, id, children) };
  });
}

specs(AddLocations, (spec) => [
  spec("a location gets the next id")
    .when({ locations: [{ name: "Hall" }] })
    .returns({ locations: [{ id: 1n, name: "Hall" }] })
    .records(LocationAdded, { location: 1n, name: "Hall" }),
  spec("siblings have different names")
    .when({ locations: [{ name: "Hall", children: [{ name: "Bin" }, { name: "Bin" }] }] })
    .refused(NameRepeated, { field: "locations[0].children[1].name", name: "Bin" }),
]);
