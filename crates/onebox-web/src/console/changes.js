// Shows recorded requests with their rows before and after, for the pages Data and Requests.

import { badge, fields, h, link, note, shown, table, time } from "./view.js";

export function difference({ before, after }) {
  if (!before) return [badge("created", "good"), " ", fields(after)];
  if (!after) return [badge("deleted", "bad"), " ", fields(before)];
  return h("span.fields", {}, Object.keys({ ...before, ...after }).map(name =>
    h("span", {}, h("small", {}, `${name} `),
      JSON.stringify(before[name]) === JSON.stringify(after[name])
        ? shown(after[name])
        : [h("del", {}, shown(before[name])), " → ", h("ins", {}, shown(after[name]))])));
}

/** A table of recorded requests. `columns` follow the time, the method and the caller. */
export function recorded({ requests }, columns) {
  return table(requests, {
    Time: request => time(request.time),
    Request: ({ method, request, position }) =>
      request ? link(method, { page: "requests", request, position }) : method,
    Caller: ({ caller }) => shown(caller || "–"),
    ...columns,
  }, "No changes are recorded yet.");
}

export function recordingNote({ completeSince, hasMore }) {
  return note(
    hasMore && "The list has only the newest changes. ",
    completeSince && ["The record is complete since ", time(completeSince), ". "],
    "A node records changes while the page Data or Requests is open, and for 15 more minutes. ",
    "It keeps 32 MiB in memory, and skips requests under heavy load.");
}
