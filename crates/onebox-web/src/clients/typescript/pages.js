// @ts-check
// Reads lists in pages, once or live.

import { Refused, Unavailable } from "../client.js";
import { onAbort, pause } from "./waiting.js";
import { POLL_MS } from "./watch.js";

// Without a size, some methods return the whole list.
const PAGE_SIZE = 100;

/**
 * @typedef {{ pageSize?: number, pageToken?: string }} PageRequest
 * @typedef {{ nextPageToken?: string, [field: string]: any }} Page
 * @typedef {{ signal?: AbortSignal, timeoutMs?: number }} PageOptions
 * @typedef {{ items: unknown[], hasMore: boolean }} Prefix
 *
 * @typedef {object} List A request of a method with pages.
 * @property {PageRequest} request
 * @property {string} field The field of the response with the items.
 * @property {number} sizeMax
 * @property {(request: PageRequest, options: PageOptions) => Promise<Page>} read
 * @property {(request: PageRequest, options: import("./watch.js").WatchOptions) => AsyncGenerator<Page, void>} watch
 */

/**
 * @param {List} list
 * @param {PageOptions} options
 * @returns {AsyncGenerator<Page, void>}
 */
export async function* readPages(list, options) {
  let { pageToken } = list.request;
  do {
    const page = await list.read({ ...list.request, pageSize: pageSizeOf(list), pageToken }, options);
    if (pageToken && page.nextPageToken === pageToken) throw new Error("the service returned the same page again; its query must use page_token");
    pageToken = page.nextPageToken;
    yield page;
  } while (pageToken);
}

/**
 * @param {List} list
 * @param {PageOptions} options
 * @returns {AsyncGenerator<unknown, void>}
 */
export async function* readItems(list, options) {
  for await (const page of readPages(list, options)) yield* page[list.field];
}

/**
 * Watches the beginning of a list. With a stream for each page, a new row would push another row
 * into the gap between two pages. `loadMore` therefore enlarges the page of a single stream.
 * @param {List} list
 * @param {import("./watch.js").WatchOptions} options
 * @returns {AsyncIterable<Prefix> & { loadMore: () => boolean }}
 */
export function followPages(list, options) {
  let [count, canGrow, round] = [pageSizeOf(list), false, new AbortController()];
  async function* run() {
    const forget = onAbort(options.signal, () => round.abort());
    try {
      for (let { timeoutMs } = options; !options.signal?.aborted; timeoutMs = Infinity) {
        round = new AbortController();
        for await (const prefix of followPrefix(list, count, { ...options, timeoutMs, signal: round.signal })) {
          if (round.signal.aborted) break;
          canGrow = prefix.hasMore;
          yield prefix;
        }
      }
    } finally {
      canGrow = false;
      forget();
      round.abort();
    }
  }
  const loadMore = () => {
    if (!canGrow) return false;
    [count, canGrow] = [count + pageSizeOf(list), false];
    round.abort();
    return true;
  };
  return Object.assign(run(), { loadMore });
}

/**
 * Yields the first `count` items after each change. If they exceed one page, plain reads fetch the
 * rest from the latest token of the stream. The caller closes the stream with the signal.
 * @param {List} list
 * @param {number} count
 * @param {import("./watch.js").WatchOptions & { signal: AbortSignal }} options
 * @returns {AsyncGenerator<Prefix, void>}
 */
async function* followPrefix(list, count, options) {
  const { signal, onRefused } = options;
  const request = { ...list.request, pageSize: Math.min(count, list.sizeMax) };
  /** @type {Page | undefined} */
  let head;
  /** @type {{ error: unknown } | undefined} */
  let failure;
  let [last, changed] = ["", new AbortController()];
  /** @param {Refused} error */
  const refuse = (error) => {
    if (!onRefused) throw error;
    last = "";
    onRefused(error);
  };
  /** @param {Refused} error */
  const refuseHead = (error) => {
    head = undefined;
    refuse(error);
  };
  // The stream is read apart from the loop, so that slow reads of the rest skip outdated first pages.
  const readHeads = async () => {
    for await (head of list.watch(request, { ...options, onRefused: refuseHead })) changed.abort();
  };
  readHeads().catch((error) => (failure = { error })).finally(() => changed.abort());

  while (!signal.aborted) {
    if (failure) throw failure.error;
    changed = new AbortController();
    const hasRest = head?.nextPageToken && head[list.field].length < count;
    const prefix = head && (await complete({ ...list, request }, head, count, signal).catch((error) => {
      if (error instanceof Refused) refuse(error);
      else if (!(error instanceof Unavailable || signal.aborted)) throw error;
    }));
    const text = JSON.stringify(prefix);
    if (head && prefix && text !== last) {
      last = text;
      yield prefix;
    }
    await pause(hasRest ? POLL_MS : Infinity, changed.signal);
  }
}

/**
 * Reads the pages after `head` until there are `count` items.
 * @param {List} list
 * @param {Page} head
 * @param {number} count
 * @param {AbortSignal} signal
 * @returns {Promise<Prefix>}
 */
async function complete(list, head, count, signal) {
  let [items, pageToken] = [head[list.field], head.nextPageToken];
  if (pageToken && items.length < count) {
    for await (const page of readPages({ ...list, request: { ...list.request, pageToken } }, { signal })) {
      [items, pageToken] = [items.concat(page[list.field]), page.nextPageToken];
      if (items.length >= count) break;
    }
  }
  return { items: items.slice(0, count), hasMore: Boolean(pageToken) || items.length > count };
}

/**
 * @param {List} list
 * @returns {number}
 */
function pageSizeOf({ request, sizeMax }) {
  const size = Number(request.pageSize ?? 0);
  if (!Number.isInteger(size) || size < 0) throw new TypeError("pageSize: expected a whole number from 0");
  return size || Math.min(PAGE_SIZE, sizeMax);
}
