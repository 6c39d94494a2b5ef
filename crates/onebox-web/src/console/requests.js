// The page Requests: running, slow, failed and recent requests, and the details of one.

import { atEachNode, isDemo, operate } from "./api.js";
import { difference, recorded, recordingNote } from "./changes.js";
import {
  badge, bar, card, count, duration, fields, h, input, link, note, shortName, shown, table, tabs,
  terms, time, toolbar,
} from "./view.js";

export const showsChanges = true;
const TRACES_MAX = 50;

/** The listed traces. The details use them, because the node may drop a trace at any time. */
let traces = [];
/** The request and the response on the page. They never change. */
let opened;

export async function render({ list = "slowest", tenant, trace, request, position }) {
  if (trace || request) return details(tenant, trace, request, position);
  const choices = [["slowest", "Slowest"], ["failed", "Failed"], ["recent", "Recent writes"]];
  const controls = toolbar(
    input("tenant", "Tenant", list === "recent" ? "default" : "all"), tabs("list", list, choices));
  if (list === "recent") {
    const changes = await operate("ListChanges", { tenant });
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
  const nodes = await atEachNode(async origin =>
    ({ ...await operate("ListTraces", { origin }), origin }));
  traces = nodes.flatMap(({ traces, origin }) => traces.map(trace => ({ ...trace, origin })));
  return nodes.flatMap(node => node.running);
}

const result = ({ code }) => badge(code, code === "OK" ? "good" : "bad");

async function details(tenant, id, request, position) {
  const find = () => traces.find(trace => (id ? trace.id === id : trace.request === request));
  if (!find()) await fetchTraces();
  const trace = find();
  ({ tenant = "default", request, position } = trace ?? { tenant, request, position });
  const changes = request
    ? await operate("ListChanges", { tenant, request }).catch(ignoreNotFound)
    : null;
  const change = changes?.requests[0];
  const source = JSON.stringify([tenant, id, request]);
  const call = (opened?.source === source && opened.call)
    || await fetchCall(trace, { tenant, request, position: change?.position ?? position });
  opened = { source, call };
  const known = trace ?? change ?? call;
  const events = change?.events ?? call?.events ?? [];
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
    h("div.bodies", {},
      body("Request", call?.request), body("Response", call?.response ?? call?.error)),
    card("Trace", trace
      ? h("div.spans", {}, trace.spans.map(({ name, startMicros, micros }) => [
        h("span", {}, name),
        bar(micros / (trace.micros || 1), startMicros / (trace.micros || 1)),
        h("span", {}, duration(micros))]))
      : note("A node keeps traces only of its recent slow and failed requests.")),
    card("Events", table(events, {
      Type: ({ type }) => shortName(type),
      Data: ({ data }) => fields(data),
    }, missing), call?.eventCount > events.length
      && note(`The list has ${count(events.length)} of ${count(call.eventCount)} events.`)),
    card("Rows before and after", table(change?.rows ?? [], {
      Table: ({ table, key }) => link(table, { page: "data", tenant, table, key }),
      Change: difference,
    }, missing)),
    changes && recordingNote(changes),
  ];
}

/** The log has the writes that took effect. Only the node of its trace has any other call. */
async function fetchCall(trace, logged) {
  const read = (operation, parameters) =>
    operate(operation, { origin: trace?.origin, ...parameters }).catch(ignoreNotFound);
  const mayBeLogged = logged.request && logged.position && (!trace || trace.code === "OK");
  return (mayBeLogged && await read("GetLoggedRequest", logged))
    || (trace && read("GetTracedRequest", { trace: trace.id }));
}

function body(title, message) {
  return card(title, message
    ? h("pre", { tabindex: 0 }, JSON.stringify(message, null, 2))
    : note("Not kept. A node keeps no large message, no call that its gateway has rejected, ",
      "and no refused request of a stream."));
}

/** A failed request can name a tenant that does not exist. */
function ignoreNotFound(error) {
  if (error.status !== 404) throw error;
}
