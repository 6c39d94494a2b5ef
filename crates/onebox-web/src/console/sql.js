// @ts-check
// The page SQL: a query over the tables and events of a tenant, and its result.
// Only the user starts a query. A link or a refresh never does.

import { operate } from "./api.js";
import {
  brief, card, count, duration, h, input, note, route, shown, table, toolbar,
} from "./view.js";

/** @typedef {string | number | null} Cell */
/** @typedef {{ columns: string[], rows: Cell[][], hasMore: boolean, rowsRead: number }} Result */
/** @typedef {{ name: string, columns: { name: string }[], key: string[], indexes: string[][] }} Table */
/**
 * @typedef {object} Run
 * @property {string | undefined} tenant
 * @property {AbortController} controller
 * @property {number} [micros] Absent while the query runs.
 * @property {Result} [result]
 * @property {string} [error]
 */

export const refreshMs = Infinity;
const ROWS_MAX = 500;

let draft = "select * from events order by sequence desc limit 20";
/** @type {Run | undefined} */
let last;

const refresh = () => dispatchEvent(new Event("refresh"));
// The closed connection cancels the query on the node.
const cancel = () => last?.controller.abort();
const shownRoute = () => /** @type {{ page: string, tenant?: string }} */ (route());

addEventListener("hashchange", () => {
  if (shownRoute().page !== "sql" || shownRoute().tenant !== last?.tenant) cancel();
});

/** @param {{ tenant?: string }} parameters */
export async function render({ tenant }) {
  /** @type {{ tables: Table[] }} */
  const { tables } = await operate("ListSqlTables");
  const own = last?.tenant === tenant ? last : undefined;
  return [
    toolbar(input("tenant", "Tenant", "default")),
    card(null, editor(), toolbar(
      h("button.primary", { onclick: run }, "Run"),
      own && own.micros === undefined && h("button", { onclick: cancel }, "Cancel"),
      note("Read-only, in the dialect of SQLite. Ctrl+Enter runs the query."))),
    own && card("Result", outcome(own)),
    card("Tables", tableList(tables)),
  ];
}

function editor() {
  return h("textarea.query", {
    "aria-label": "Query", rows: 6, spellcheck: "false", autocapitalize: "off",
    oninput: (/** @type {{ target: HTMLTextAreaElement }} */ { target }) => {
      draft = target.value;
    },
    onkeydown: (/** @type {KeyboardEvent} */ event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) run();
    },
  }, draft);
}

async function run() {
  cancel();
  /** @type {Run} */
  const own = { tenant: shownRoute().tenant, controller: new AbortController() };
  const [{ signal }, began] = [own.controller, performance.now()];
  /** @type {Record<string, unknown>} */
  const request = { tenant: own.tenant, signal, query: draft, limit: String(ROWS_MAX) };
  last = own;
  refresh();
  try {
    own.result = await operate("QuerySql", request);
  } catch (error) {
    own.error = signal.aborted ? "The query is cancelled." : /** @type {Error} */ (error).message;
  }
  own.micros = 1_000 * (performance.now() - began);
  refresh();
}

/** @param {Run} run */
function outcome({ result, error, micros }) {
  if (error) return h("p.bad", { role: "alert" }, error);
  if (!result) return h("p.note", { role: "status" }, "The query is running…");
  const { columns, rows, hasMore, rowsRead } = result;
  // `table` takes an object, which cannot hold two columns with one name.
  const cell = (/** @type {Cell} */ value, /** @type {number} */ at) =>
    h("td", { "data-label": columns[at] },
      h("div", {}, value === null ? h("small", {}, "NULL") : brief(value)));
  return [
    h("p.note", { role: "status" },
      `${count(rows.length)} ${rows.length === 1 ? "row" : "rows"} in ${duration(micros)}. `,
      `Rows read: ${count(rowsRead)}.`, hasMore && " The command sql returns the further rows."),
    h("div.scroll", {}, h("table", {},
      h("thead", {}, h("tr", {}, columns.map(name => h("th", {}, shown(name))))),
      h("tbody", {}, rows.map(row => h("tr", {}, row.map(cell)))))),
  ];
}

/** @param {Table[]} tables */
function tableList(tables) {
  /** @type {Record<string, (table: Table) => unknown>} */
  const columns = {
    Table: ({ name }) => h("button", { onclick: () => preview(name) }, name),
    Columns: ({ columns }) => columns.map(({ name }) => name).join(", "),
    "Key and indexes": ({ key, indexes }) =>
      [key, ...indexes].map(names => `(${names.join(", ")})`).join(" "),
  };
  return table(tables, columns, "The service has no tables.");
}

/** @param {string} name */
function preview(name) {
  const field = /** @type {HTMLTextAreaElement} */ (document.querySelector("textarea.query"));
  field.value = draft = `select * from "${name}" limit 20`;
  field.focus();
  return run();
}
