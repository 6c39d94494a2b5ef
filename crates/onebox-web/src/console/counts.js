// @ts-check
// Counts rows in the background. The node counts a bounded step per request, and this module sends
// one request at a time. Only a refresh of the page starts a step, so a closed page costs nothing.

import { operate } from "./api.js";
import { count } from "./view.js";

/**
 * @typedef {object} Tally
 * @property {string} text The result that the page shows.
 * @property {number} sum The rows before `next`.
 * @property {string} next The key at which the count continues, or empty before its first step.
 * @property {number} workMs The duration of the steps of this count.
 * @property {number} staleAt The time from which the next count may begin.
 * @property {boolean} isQueued
 */

/** The pause before the next count is this many times as long as the count. */
const PAUSE_FACTOR = 50;
const TALLIES_MAX = 500;

/** @type {Map<string, Tally>} */
const tallies = new Map();
let queue = Promise.resolve();

/**
 * Returns the last known number of rows, like `1,234` or `100,000+`, and updates it for later calls.
 * @param {string | undefined} tenant
 * @param {Record<string, string>} selection The table, the index and the values of a lookup.
 * @param {{ toEnd: boolean }} options Without `toEnd`, a count ends after its first step.
 * @returns {string}
 */
export function rowCount(tenant, selection, { toEnd }) {
  const key = JSON.stringify([tenant, selection]);
  if (tallies.size > TALLIES_MAX) tallies.clear();
  const tally = tallies.get(key)
    ?? { text: "…", sum: 0, next: "", workMs: 0, staleAt: 0, isQueued: false };
  tallies.set(key, tally);
  if (!tally.isQueued && (tally.next ? toEnd : performance.now() >= tally.staleAt)) {
    tally.isQueued = true;
    queue = queue.then(() => step(tally, tenant, selection));
  }
  return tally.next && !toEnd ? `${count(tally.sum)}+` : tally.text;
}

/**
 * @param {Tally} tally
 * @param {string | undefined} tenant
 * @param {Record<string, string>} selection
 * @returns {Promise<void>}
 */
async function step(tally, tenant, selection) {
  const [began, shown] = [performance.now(), tally.text];
  if (!tally.next) [tally.sum, tally.workMs] = [0, 0];
  try {
    const page = await operate("CountRows", { ...selection, tenant, from: tally.next });
    [tally.sum, tally.next] = [tally.sum + page.count, page.next ?? ""];
    // A complete result stays until the next one is complete.
    if (!tally.next || !/\d$/.test(shown)) tally.text = count(tally.sum) + (tally.next ? "+" : "");
  } catch {
    // The request for the rows reports the error.
    [tally.text, tally.next] = ["?", ""];
  }
  tally.workMs += performance.now() - began;
  tally.staleAt = performance.now() + PAUSE_FACTOR * tally.workMs;
  tally.isQueued = false;
  // The first result need not wait for the next refresh, which a paused page does not have.
  const isIdle = ![...tallies.values()].some(({ isQueued }) => isQueued);
  if (shown === "…" && isIdle) dispatchEvent(new Event("refresh"));
}
