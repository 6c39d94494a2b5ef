// The page Events: follows the new events of a tenant.

import { get } from "./api.js";
import {
  card, count, fields, input, link, note, shortName, shown, table, tabs, time, toolbar,
} from "./view.js";

const SHOWN_MAX = 50;
const READ_MAX = 1_000;

let tail;

export async function render({ tenant, type = "", search = "" }, schema) {
  const source = `${tenant} ${type}`;
  if (tail?.source !== source) tail = { source, after: "now", events: [] };
  const own = tail;
  const page = await get("events", { tenant, type, after: own.after, limit: READ_MAX });
  const matches = ({ data, method, caller }) =>
    JSON.stringify([data, method, caller]).toLowerCase().includes(search.toLowerCase());
  const events = [...page.events.reverse(), ...own.events].filter(matches).slice(0, SHOWN_MAX);
  const hasGaps = own.hasGaps || !page.isAtEnd;
  if (tail === own) tail = { source, events, hasGaps, after: page.isAtEnd ? page.next : "now" };
  return [
    toolbar(input("tenant", "Tenant", "default"), input("search", "Filter", "any text")),
    tabs("type", type, [["", "All"], ...schema.events.map(name => [name])]),
    hasGaps && note("The page has skipped events to stay current. The command events prints all."),
    card(null, table(events, {
      Number: ({ sequence }) => count(sequence),
      Time: event => time(event.time),
      Type: event => shortName(event.type),
      Data: ({ data }) => fields(data),
      Request: ({ method, request, caller }) => [
        request ? link(method, { page: "requests", request }) : method,
        caller && [" by ", shown(caller)],
      ],
    }, "Waiting for new events.")),
  ];
}
