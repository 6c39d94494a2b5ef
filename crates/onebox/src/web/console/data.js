// The page Data: the tables of a tenant, and the history of one row.

import { get } from "./api.js";
import { difference, recorded, recordingNote } from "./changes.js";
import {
  card, count, fields, input, link, note, pager, shown, table, tabs, toolbar,
} from "./view.js";

export const showsChanges = true;

export async function render({ tenant, table: name, search, from, key }, { tables }) {
  const info = tables.find(table => table.name === name) ?? tables[0];
  if (!info) return note("The service has no tables.");
  const source = { tenant, table: info.name };
  if (key) return history(source, key);
  const { rows, searched, next } = await get("admin/rows", { ...source, search, from });
  const keys = info.key.map(field => field.replace(/_(.)/g, (_, letter) => letter.toUpperCase()));
  const names = [...keys, ...rows.flatMap(({ row }) => Object.keys(row ?? {}))];
  return [
    toolbar(input("tenant", "Tenant", "default"), input("search", "Search", "text or field=value")),
    tabs("table", info.name, tables.map(table => [table.name])),
    card(null, table(rows, {
      ...Object.fromEntries(names.map(field => [field, ({ row }) => shown(row?.[field])])),
      "": ({ key }) => link("History", { page: "data", ...source, key }),
    }, search ? "None of the searched rows matches." : "The table is empty.")),
    search && note(`Rows searched: ${count(searched)}.`, next && " The next page searches more."),
    pager(next),
  ];
}

async function history(source, key) {
  const [{ rows: [current] }, changes] = await Promise.all([
    get("admin/rows", { ...source, from: key }), get("admin/changes", { ...source, key }),
  ]);
  return [
    card(["Row of", link(source.table, { page: "data", ...source })],
      current?.key === key ? fields(current.row) : note("The row does not exist.")),
    card("History", recordingNote(changes),
      recorded(changes, { Change: ({ rows }) => difference(rows[0]) })),
  ];
}
