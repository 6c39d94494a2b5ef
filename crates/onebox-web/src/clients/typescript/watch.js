// @ts-check
// Follows live queries and events across broken connections, failed nodes and expired tokens.

import { Refused, Unavailable } from "../client.js";
import { EventStreamParser } from "./event_stream.js";
import { PageQuery } from "./shared_stream.js";
import { onAbort, pause, within } from "./waiting.js";

const RECONNECT_MS = 100;
const RECONNECT_MS_MAX = 5000;
// A connection that ends earlier does not reset the backoff.
const STABLE_MS = 1000;
export const CONNECT_MS_MAX = 10500;
// A node sends at least one block in 15 seconds.
export const SILENCE_MS = 40000;
export const POLL_MS = 1000;
// Without TLS, a browser uses HTTP/1.1 and six connections to a node. Calls need some of them.
const PLAIN_STREAMS_MAX = 4;
let streamCount = 0;
export const hasFreeStream = () => streamCount < PLAIN_STREAMS_MAX;

/**
 * @typedef {import("./event_stream.js").Block} Block
 * @typedef {{ verb: string, path: string, body?: string }} Target
 *
 * @typedef {object} Transport The parts of a client that a watch uses.
 * @property {string[]} urls
 * @property {Set<import("./shared_stream.js").SharedStream>} shared
 * @property {() => Promise<string>} token
 * @property {(url: string, target: Target, token: string, accept: string, signal: AbortSignal) => Promise<Response>} send
 * @property {(text: string, status: number) => { detail: string, code?: string }} parseProblem
 *
 * @typedef {object} WatchOptions
 * @property {number} timeoutMs
 * @property {number} [silenceMs]
 * @property {AbortSignal} [signal]
 * @property {(isConnected: boolean, cause?: unknown) => void} [onConnection]
 * @property {(error: Refused) => void} [onRefused]
 *
 * @typedef {object} Ending How a connection ended. Without `cause`, its response was complete.
 * @property {unknown} [cause]
 * @property {number} [waitMs]
 * @property {number} [jitter] From 0 to 1.
 *
 * @typedef {(Block | Ending) & { status?: number }} Step `status` is that of a failed request.
 * @typedef {(url: string, end: number) => AsyncGenerator<Step, void>} Connector
 */

/**
 * Yields the response to a query, and each response that differs from the previous one.
 * @param {Transport} transport
 * @param {Target} target
 * @param {WatchOptions} options
 * @returns {AsyncGenerator<any, void>}
 */
export async function* followQuery(transport, target, options) {
  const ofPage = new PageQuery(transport, target, options);
  /** @type {Connector} */
  const open = (url, end) => {
    const isPlain = globalThis.location && new URL(url, location.href).protocol === "http:";
    const isStream = target.verb === "GET";
    return isPlain && isStream ? ofPage.connect(url, end) : connect(transport, url, target, isStream, end, options);
  };
  let last;
  for await (const { type, data } of follow(transport, open, options)) {
    if (data === undefined || data === last) continue;
    last = data;
    if (type === "message") {
      yield JSON.parse(data);
    } else if (type === "problem") {
      const error = new Refused(JSON.parse(data));
      if (!options.onRefused) throw error;
      options.onRefused(error);
    }
  }
}

/**
 * Yields each event once. A new connection continues after the last complete block.
 * @param {Transport} transport
 * @param {string[]} types
 * @param {string | undefined} after
 * @param {WatchOptions} options
 * @returns {AsyncGenerator<unknown, void>}
 */
export async function* followEvents(transport, types, after, options) {
  /** @type {Connector} */
  const open = (url, end) => {
    const query = new URLSearchParams(types.map((type) => ["type", type]));
    if (after) query.set("after", after);
    return connect(transport, url, { verb: "GET", path: `/onebox/v1/events?${query}` }, true, end, options);
  };
  for await (const { type, data, id } of follow(transport, open, options)) {
    after = id || after;
    if (data === undefined) continue;
    if (type === "problem") throw new Refused(JSON.parse(data));
    if (type === "message") yield JSON.parse(data);
  }
}

/**
 * Yields the blocks of one connection after the other, until the signal aborts.
 * @param {Transport} transport
 * @param {Connector} open
 * @param {WatchOptions} options
 * @returns {AsyncGenerator<Block, void>}
 */
async function* follow(transport, open, options) {
  const { signal, timeoutMs, onConnection } = options;
  let [end, node, failures, backoffMs] = [Date.now() + timeoutMs, 0, 0, RECONNECT_MS];
  /** @type {boolean | undefined} */
  let isConnected;
  /** @param {unknown} cause */
  const reportLoss = (cause) => {
    if (isConnected !== false) onConnection?.(false, cause);
    isConnected = false;
  };
  while (!signal?.aborted) {
    const url = transport.urls[node % transport.urls.length] ?? "";
    let connectedAt = Infinity;
    /** @type {Ending} */
    let ending = {};
    /** @type {Error | undefined} The reason why the node cannot run the query for now. */
    let obstacle;
    for await (const step of open(url, end)) {
      if (signal?.aborted) return;
      if ("type" in step && step.data !== undefined) {
        obstacle = step.type === "waiting" ? new Error(transport.parseProblem(step.data, 503).detail) : undefined;
      }
      if (!("type" in step)) {
        ending = step;
      } else if (obstacle) {
        reportLoss(obstacle);
        if (Date.now() >= end) break;
      } else {
        [end, connectedAt] = [Infinity, Math.min(connectedAt, Date.now())];
        backoffMs = step.retryMs ?? backoffMs;
        if (!isConnected) onConnection?.(true);
        isConnected = true;
        yield step;
      }
    }
    const { cause = obstacle, jitter = Math.random() } = ending;
    if (!cause || Date.now() - connectedAt >= STABLE_MS) failures = 0;
    let waitMs = POLL_MS;
    if (cause) {
      reportLoss(cause);
      node++;
      waitMs = Math.min(Math.max(backoffMs, 1) * 2 ** failures++, RECONNECT_MS_MAX) * (0.5 + jitter / 2);
      if (ending.waitMs) waitMs = Math.max(waitMs, ending.waitMs + jitter * 1000);
    }
    await pause(Math.min(waitMs, end - Date.now()), signal);
    if (Date.now() >= end && !signal?.aborted) {
      throw new Unavailable(`no node answered the watch within ${timeoutMs} ms: ${cause}`, "");
    }
  }
}

/**
 * Yields the blocks of one response, and then its ending. A plain response or a refusal is one block.
 * @param {Transport} transport
 * @param {string} url
 * @param {Target} target
 * @param {boolean} isStream
 * @param {number} end The time at which the response must have begun.
 * @param {WatchOptions} options
 * @returns {AsyncGenerator<Step, void>}
 */
export async function* connect(transport, url, target, isStream, end, { signal, silenceMs = SILENCE_MS }) {
  const stop = new AbortController();
  const accept = isStream ? "text/event-stream" : "application/json";
  const open = async () => {
    const token = await transport.token();
    const response = await transport.send(url, target, token, accept, stop.signal);
    const fresh = response.status === 401 ? await transport.token() : token;
    return fresh === token ? response : transport.send(url, target, fresh, accept, stop.signal);
  };
  streamCount += Number(isStream);
  onAbort(stop.signal, () => (streamCount -= Number(isStream)));
  // The signal also closes the connection of a generator that its reader has left suspended.
  const forget = onAbort(signal, () => stop.abort());
  try {
    const response = await within(open(), Math.min(CONNECT_MS_MAX, end - Date.now()), signal);
    const { ok, status, headers, body } = response;
    if (!ok) {
      const problem = transport.parseProblem(await within(response.text(), silenceMs, signal), status);
      // Some proxies report a stopped node with these statuses.
      const isOfProxy = [404, 500].includes(status) && (problem.code ?? "UNKNOWN") === "UNKNOWN";
      const isTemporary = isOfProxy || status > 501 || status === 408 || (status === 429 && headers.has("Retry-After"));
      if (isTemporary) yield { status, cause: new Error(problem.detail), waitMs: Number(headers.get("Retry-After")) * 1000 || 0 };
      else yield { status, type: "problem", data: JSON.stringify({ ...problem, requestId: undefined }) };
    } else if (!body || !headers.get("Content-Type")?.toLowerCase().startsWith(accept)) {
      yield { cause: new Error(`the response of ${url} is not ${accept}`) };
    } else if (isStream) {
      const [reader, parser] = [body.getReader(), new EventStreamParser()];
      // Only the wait for bytes counts as silence, and not the time that the program takes.
      for (let read; !(read = await within(reader.read(), silenceMs, signal)).done; ) yield* parser.feed(read.value);
      yield { cause: new Error("the node has ended the stream") };
    } else {
      yield { type: "message", data: await within(response.text(), silenceMs, signal) };
    }
  } catch (cause) {
    yield { cause };
  } finally {
    forget();
    stop.abort();
  }
}
