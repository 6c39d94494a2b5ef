// The page Subscriptions: webhooks and workers, with their lag and their parked events.

import { get, operate } from "./api.js";
import {
  action, badge, card, count, duration, input, link, note, pager, shortName, shown, table, toolbar,
} from "./view.js";

/** The lag of each subscription costs one read of events. */
const PAGE_SIZE = 10;
export const refreshMs = 2_000;

const BUTTONS =
  { Pause: "PauseSubscription", Resume: "ResumeSubscription", Resend: "ResendEvents" };

export async function render({ tenant, from = "", parked, failing }) {
  const { subscriptions } = await operate("ListSubscriptions", { tenant });
  const rest = subscriptions.filter(({ name }) => name >= from);
  const rows = await Promise.all(rest.slice(0, PAGE_SIZE).map(async row =>
    ({ ...row, lag: await lag(tenant, row) })));
  const opened = parked && await operate("GetSubscription", { tenant, name: parked });
  const stuck = failing && await operate("GetSubscription", { tenant, name: failing });
  const button = (text, name) => action(text, {}, () => operate(BUTTONS[text], { tenant, name }));
  return [
    toolbar(input("tenant", "Tenant", "default")),
    card(null, table(rows, {
      Name: ({ name, types }) => [name, note(types.map(shortName).join(", ") || "all events")],
      Receiver: ({ url }) => shown(url || "workers"),
      Order: row => order(row, from),
      State: row => [state(row), row.error && note(shown(row.error))],
      Lag: row => row.lag,
      Parked: ({ name, parked }) =>
        parked && link(count(parked), { page: "subscriptions", from, parked: name }),
      "": ({ name, isPaused }) => button(isPaused ? "Resume" : "Pause", name),
    }, "The tenant has no subscriptions.")),
    note("The lag is the age of the oldest event that is not acknowledged."),
    pager(rest[PAGE_SIZE]?.name),
    opened && card(`Parked events of ${opened.name}`,
      toolbar(button("Resend", opened.name)),
      table(opened.parkedEvents, {
        Number: ({ sequence }) => count(sequence),
        Id: ({ id }) => id,
        Error: ({ error }) => shown(error),
      }, "No event is parked.")),
    stuck && card(`Failing values of ${stuck.name}`,
      table(stuck.failingValues ?? [], {
        Value: ({ value }) => shown(value || "(empty)"),
        Position: ({ position }) => position,
        Error: ({ error }) => shown(error),
      }, "No value fails.")),
  ];
}

function order({ name, orderBy, parallel, open, failing }, from) {
  if (!orderBy) return "all events";
  return [
    `by ${orderBy}${parallel ? `, ${parallel} at once` : ""}`,
    open > 0 && note(`open values: ${count(open)}`),
    failing > 0 &&
      link(`${count(failing)} failing`, { page: "subscriptions", from, failing: name }),
  ];
}

function state({ isPaused, error }) {
  if (isPaused) return badge("paused", "warn");
  return error ? badge("failing", "bad") : badge("active", "good");
}

async function lag(tenant, { position, types }) {
  const query = { tenant, after: position, type: types, limit: 1 };
  const page = await get("events", query).catch(() => null);
  if (!page?.events.length) return page?.isAtEnd ? "none" : "unknown";
  return duration(1_000 * Math.max(Date.now() - Date.parse(page.events[0].time), 0));
}
