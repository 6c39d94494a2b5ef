// The page Requests: running, slow, failed and recent requests, and the details of one.

import { atEachNode, get, isDemo } from "./api.js";
import { difference, recorded, recordingNote } from "./changes.js";
import {
  badge, bar, card, count, duration, fields, h, input, link, note, shortName, shown, table, tabs,
  terms, time, toolbar,
} from "./view.js";

export const showsChanges = true;
const TRACES_MAX = 50;
/** The position of a response can be this many entries after the entry of its request. */
const ENTRIES_IN_FLIGHT_MAX = 32;

/** The listed traces. The details use them, because the node may drop a trace at any time. */
let traces = [];

export async function render({ list = "slowest", tenant, trace, request }) {
  if (trace || request) return details(tenant, trace, request);
  const choices = [["slowest", "Slowest"], ["failed", "Failed"], ["recent", "Recent writes"]];
  const controls = toolbar(
    input("tenant", "Tenant", list === "recent" ? "default" : "all"), tabs("list", list, choices));
  if (list === "recent") {
    const changes = await get("admin/changes", { tenant });
    return [controls, recordingNote(changes), card(null, recorded(changes, {
      Events: ({ events }) => [...new Set(events.map(({ type }) => shortName(type)))].join(", "),
      Rows: ({ rows }) => count(rows.length),
    }))];
  }
  const matches = request => !tenant || request.tenant === tenant;
  const running = (await fetchTraces()).filter(matches).sort((a, b) => b.micros - a.micros);
  const listed = list === "failed"
    ? traces.filter(({ code }) => code !== "OK").sort((a, b) => b.time.localeCompare(a.time))
    : traces.toSorted((a, b) => b.micros - a.micros);
  return [
    controls,
    card("Running now", h("div.running", {}, running.length
      ? running.map(({ method, tenant, micros }) =>
        badge([method, " · ", shown(tenant), " · ", duration(micros)]))
      : note("No request is running."))),
    card(null, table(listed.filter(matches).slice(0, TRACES_MAX), {
      Time: trace => time(trace.time),
      Request: ({ method, id }) => link(method, { page: "requests", trace: id }),
      Tenant: trace => shown(trace.tenant),
      Result: result,
      Duration: ({ micros }) => duration(micros),
      "Longest phase": ({ spans }) => spans.toSorted((a, b) => b.micros - a.micros)[0]?.name,
    }, "There are no such requests.")),
    !isDemo && note("The lists contain only the requests that this node has received."),
  ];
}

/** Updates the traces, and returns the running requests. */
async function fetchTraces() {
  const nodes = await atEachNode(origin => get("traces", { origin }));
  traces = nodes.flatMap(node => node.traces);
  return nodes.flatMap(node => node.running);
}

const result = ({ code }) => badge(code, code === "OK" ? "good" : "bad");

async function details(tenant, id, request) {
  const find = () => traces.find(trace => (id ? trace.id === id : trace.request === request));
  if (!find()) await fetchTraces();
  const trace = find();
  ({ tenant = "default", request } = trace ?? { tenant, request });
  const changes = request
    ? await get("admin/changes", { tenant, request }).catch(ignoreNotFound)
    : null;
  const change = changes?.requests[0];
  const known = trace ?? change;
  const events = change?.events ?? (trace ? (trace.events ??= await loggedEvents(trace)) : []);
  const missing = "The request changed nothing, or it was not recorded.";
  return [
    known && card(known.method, terms("facts", {
      Time: time(known.time),
      Tenant: shown(tenant),
      Caller: shown(known.caller || "–"),
      Request: h("code", {}, request || "–"),
      ...(trace && {
        Result: [result(trace), " after ", duration(trace.micros)],
        Rows: `${count(trace.rowsRead)} read, ${count(trace.rowsWritten)} written`,
      }),
    })),
    card("Trace", trace
      ? h("div.spans", {}, trace.spans.map(({ name, startMicros, micros }) => [
        h("span", {}, name),
        bar(micros / (trace.micros || 1), startMicros / (trace.micros || 1)),
        h("span", {}, duration(micros))]))
      : note("A node keeps traces only of its recent slow and failed requests.")),
    card("Events", table(events, {
      Type: ({ type }) => shortName(type),
      Data: ({ data }) => fields(data),
    }, missing)),
    card("Rows before and after", table(change?.rows ?? [], {
      Table: ({ table, key }) => link(table, { page: "data", tenant, table, key }),
      Change: difference,
    }, missing)),
    changes && recordingNote(changes),
  ];
}

/** Searches the log for the events of a request from before the recording. */
async function loggedEvents({ tenant, request, position, code }) {
  if (!request || code !== "OK") return [];
  // The id of an event consists of a position, the id of its tenant, and its number.
  const tenantId = (await get("events", { tenant, after: "now", limit: 1 })).next.split("-")[3];
  const [timeline, partition, entry] = position.split("-");
  for (const distance of [0, ENTRIES_IN_FLIGHT_MAX]) {
    const first = Math.max(parseInt(entry, 16) - distance, 1).toString(16);
    const after = [timeline, partition, first, tenantId, 0].join("-");
    const { events } = await get("events", { tenant, after, limit: 1_000, wait: 1 });
    const own = events.filter(event => event.request === request);
    if (own.length) return own;
  }
  return [];
}

/** A failed request can name a tenant that does not exist. */
function ignoreNotFound(error) {
  if (error.status !== 404) throw error;
}
