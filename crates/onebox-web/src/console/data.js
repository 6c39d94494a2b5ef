// The page Data: the tables of a tenant, and the history of one row.

import { operate } from "./api.js";
import { difference, recorded, recordingNote } from "./changes.js";
import { rowCount } from "./counts.js";
import { jsonName, lookupControls, selectionOf } from "./lookup.js";
import {
  brief, card, count, fields, h, input, link, note, pager, table, toolbar, url,
} from "./view.js";

export const showsChanges = true;

export async function render(route, { tables }) {
  const { tenant, key } = route;
  const info = tables.find(table => table.name === route.table) ?? tables[0];
  if (!info) return note("The service has no tables.");
  if (key) return history({ tenant, table: info.name }, key);
  const rows = await list(info, route).catch(error => {
    // The controls stay, so that the user can correct a value.
    if (error.status !== 400) throw error;
    return h("div.problem.bad", { role: "alert" }, h("h3", {}, error.message));
  });
  return [
    toolbar(input("tenant", "Tenant", "default"), input("search", "Search", "text or field=value")),
    h("div.tabs", {}, tables.map(({ name }) => h("a",
      { href: url({ page: "data", table: name }), "aria-current": name === info.name },
      name, h("small", {}, rowCount(tenant, { table: name }, { toEnd: name === info.name }))))),
    card(null, lookupControls(info, route)),
    rows,
  ];
}

async function list(info, route) {
  const { tenant, search = "", order = "", from = "" } = route;
  const selection = selectionOf(info, route);
  const query = { ...selection, tenant, search, order, from };
  const { rows, searched, next } = await operate("ListRows", query);
  const isLookup = Object.keys(selection).some(name => name.startsWith("where."));
  const names = [...info.key.map(jsonName), ...rows.flatMap(({ row }) => Object.keys(row ?? {}))];
  const empty = isLookup ? "No row has these values." : "The table is empty.";
  return [
    isLookup && note(`Rows with these values: ${rowCount(tenant, selection, { toEnd: true })}`),
    card(null, table(rows, {
      ...Object.fromEntries(names.map(field => [field, ({ row }) => brief(row?.[field])])),
      "": ({ key }) => link("History", { page: "data", tenant, table: info.name, key }),
    }, search ? "None of the searched rows matches." : empty)),
    search && note(`Rows searched: ${count(searched)}.`, next && " The next page searches more."),
    pager(next),
  ];
}

async function history(source, key) {
  const [{ rows: [current] }, changes] = await Promise.all([
    operate("ListRows", { ...source, from: key }), operate("ListChanges", { ...source, key }),
  ]);
  return [
    card(["Row of", link(source.table, { page: "data", ...source })],
      current?.key === key ? fields(current.row) : note("The row does not exist.")),
    card("History", recordingNote(changes),
      recorded(changes, { Change: ({ rows }) => difference(rows[0]) })),
  ];
}
