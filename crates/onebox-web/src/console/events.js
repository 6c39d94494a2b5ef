// The page Events: the events of a tenant, the newest first. The first page follows new events.

import { operate } from "./api.js";
import {
  brief, card, count, fields, input, link, note, pager, shortName, shown, table, tabs, time,
  toolbar,
} from "./view.js";

const SHOWN_MAX = 50;

/** The events on the page. A refresh reads only those that the page has not searched yet. */
let listed;

export async function render({ tenant, type = "", search = "", from }, schema) {
  const source = JSON.stringify([tenant, type, search, from]);
  const read = range => operate("SearchEvents", { tenant, type, search, ...range });
  const known = listed?.source === source && listed;
  // After an error, such as an unknown position after a restore, the page begins again.
  listed = null;
  const page = known
    ? await addOlder(from ? known : await addNewer(known, read), read)
    : await read({ before: from });
  const events = page.events.slice(0, SHOWN_MAX);
  const next = page.events.length > SHOWN_MAX ? events.at(-1).id : page.next;
  listed = { ...page, source, events, next };
  const isSearching = next && events.length < SHOWN_MAX;
  return [
    toolbar(input("tenant", "Tenant", "default"), input("search", "Filter", "text or field=value")),
    tabs("type", type, [["", "All"], ...schema.events.map(name => [name])]),
    page.pending && note("The search is behind the newest events."),
    card(null, table(events, {
      Number: ({ sequence }) => count(sequence),
      Time: event => time(event.time),
      Type: event => shortName(event.type),
      Data: ({ data }) => fields(data, brief),
      Request: ({ method, request, position, caller }) => [
        request ? link(method, { page: "requests", request, position }) : method,
        caller && [" by ", shown(caller)],
      ],
    }, isSearching ? "No event has matched so far." : "There are no such events.")),
    isSearching && note("The search continues in older events."),
    page.lacksOlder && !next
      && note("This node lacks older events. It still fetches them, or they are given up."),
    pager(next),
  ];
}

/** The list must have no gap, so new events stay `pending` until their search is complete. */
async function addNewer({ pending, ...page }, read) {
  const step = await read({ after: page.newest, before: pending?.next });
  const newer = pending ? joined(pending, step) : step;
  if (newer.next && newer.events.length < SHOWN_MAX) return { ...page, pending: newer };
  return newer.next || newer.lacksOlder ? newer : joined(newer, page);
}

async function addOlder(page, read) {
  if (!page.next || page.events.length >= SHOWN_MAX) return page;
  return joined(page, await read({ before: page.next }));
}

const joined = (newer, { events, next, lacksOlder }) =>
  ({ ...newer, events: [...newer.events, ...events], next, lacksOlder });
