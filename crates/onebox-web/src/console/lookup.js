// @ts-check
// The controls that select an index of a table, its direction, and values of its first fields.

import { h, input, tabs, toolbar, url } from "./view.js";

/**
 * @typedef {{ name: string, fields: string[] }} Index
 * @typedef {{ name: string, key: string[], indexes: Index[] }} Table
 * @typedef {Record<string, string | undefined>} Route
 */

/** @type {(field: string) => string} */
export const jsonName = field => field.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/**
 * Returns the parameters of `ListRows` and `CountRows` that select the rows.
 * @param {Table} table
 * @param {Route} route
 * @returns {Record<string, string>}
 */
export function selectionOf(table, route) {
  const index = indexOf(table, route);
  // Quotes allow an empty text, and spaces at its ends.
  const values = index.fields.map(field => `where.${field}`).filter(name => route[name])
    .map(name => [name, route[name]?.replace(/^"(.*)"$/s, "$1")]);
  return { table: table.name, index: index.name, ...Object.fromEntries(values) };
}

/**
 * @param {Table} table
 * @param {Route} route
 * @returns {Element}
 */
export function lookupControls(table, route) {
  const [current, { order = "", search }] = [indexOf(table, route), route];
  const choices = [primaryKey(table), ...table.indexes].map(({ name, fields }) => h("a", {
    href: url({ page: "data", table: table.name, index: name, order, search }),
    title: name ? `The index ${name}` : "The primary key",
    "aria-current": name === current.name,
  }, fields.map(jsonName).join(", ")));
  return h("div.lookup", {},
    h("small", {}, "Order by"),
    toolbar(h("div.tabs", {}, choices),
      tabs("order", order, [["", "Ascending"], ["descending", "Descending"]])),
    h("small", {}, "Look up"),
    toolbar(current.fields.map(field => input(`where.${field}`, jsonName(field), "exact value"))));
}

/** @type {(table: Table) => Index} */
const primaryKey = table => ({ name: "", fields: table.key });

/** @type {(table: Table, route: Route) => Index} */
const indexOf = (table, route) =>
  table.indexes.find(({ name }) => name === route.index) ?? primaryKey(table);
