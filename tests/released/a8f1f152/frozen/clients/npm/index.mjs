// The client of payments.v1.Payments, generated from its schema. Do not edit: run the command again.
//
//   import { PaymentsClient } from "payments-client";
//   const client = new PaymentsClient({ urls: ["http://127.0.0.1:8080"] });

// For each method: HTTP method, path, whether the fields are sent in a body, whether it only reads,
// its name in the schema, and if it has pages, the field with the items and the largest page size.
const METHODS = {
  addNote: ["POST", "/v1/notes", true, false, "AddNote"],
  listNotes: ["GET", "/v1/notes", false, true, "ListNotes", "notes", 1000],
  pay: ["POST", "/v1/payments", true, false, "Pay"],
  getPayment: ["GET", "/v1/payments/{id}", false, true, "GetPayment"],
  checkCard: ["POST", "/v1/card-checks", true, false, "CheckCard"],
  getCardCheck: ["GET", "/v1/card-checks/{run}", false, true, "GetCardCheck"],
  count: ["POST", "/v1/counters/{name}:count", true, false, "Count"],
  getCounter: ["GET", "/v1/counters/{name}", false, true, "GetCounter"],
  tally: ["POST", "/v1/tallies", true, false, "Tally"],
  getTally: ["GET", "/v1/tallies/{run}", false, true, "GetTally"],
  payout: ["POST", "/v1/payouts", true, false, "Payout"],
  getPayout: ["GET", "/v1/payouts/{run}", false, true, "GetPayout"],
  approvePayout: ["POST", "/v1/payouts/{run}:approve", true, false, "ApprovePayout"],
  setFreeze: ["POST", "/v1/freezes", true, false, "SetFreeze"],
  remind: ["POST", "/v1/reminders", true, false, "Remind"],
  getDispute: ["GET", "/v1/disputes/{id}", false, true, "GetDispute"],
  annotateDispute: ["POST", "/v1/disputes/{id}:annotate", true, false, "AnnotateDispute"],
  releaseHolds: ["POST", "/v1/releases", true, false, "ReleaseHolds"],
  getRelease: ["GET", "/v1/releases/{run}", false, true, "GetRelease"],
};

const BACKOFF_MS = 25;
const BACKOFF_MS_MAX = 1000;
const ATTEMPT_MS_MAX = 10000;
// Overlapping writes travel in batches. A larger call is a plain request.
const BATCHES_MAX = 2;
const BATCH_CALLS_MAX = 1000;
const BATCH_LINE_CHARS_MAX = 4096;
const KEY_CHARS_MAX = 128;

/** The service refused the request, or the request is invalid. It had no effect. */
export class Refused extends Error {
  constructor(problem) {
    super(problem.detail);
    this.name = "Refused";
    this.code = problem.code;
    this.refusal = problem.refusal;
    this.field = problem.field;
  }
}

/** No node answered in time. A change may have taken effect: repeat it with the same `key`. */
export class Unavailable extends Error {
  constructor(message, key) {
    super(message);
    this.name = "Unavailable";
    this.key = key;
  }
}

export class PaymentsClient {
  #urls;
  #options;
  #node = 0;
  #position;
  #writes = 0;
  #batches = 0;
  #waiting = new Set();
  #hasStreams = true;

  constructor(options = {}) {
    const urls = [options.urls ?? defaultUrl()].flat();
    this.#urls = urls.map((url) => String(url).replace(/\/$/, ""));
    const { timeoutMs = 30000, reads = "latest", token, tenant } = options;
    if (typeof options !== "object" || !urls.length || this.#urls.some((url) => /^[\w.-]+:\d/.test(url))) {
      throw new TypeError('expected options like { urls: ["http://127.0.0.1:8080"] }');
    }
    if (!["latest", "own", "any"].includes(reads)) throw new TypeError('reads: expected "latest", "own" or "any"');
    checkOptions(options, ["urls", "tenant", "token", "timeoutMs", "reads", "fetch"]);
    const headers = { token: typeof token === "function" ? token : bearer(token), tenant: header("tenant", tenant || "") };
    this.#options = { ...options, timeoutMs, reads, ...headers };
  }

  addNote(request, options) { return this.#call("addNote", request, options); }
  listNotes(request, options) { return this.#call("listNotes", request, options); }
  pay(request, options) { return this.#call("pay", request, options); }
  getPayment(request, options) { return this.#call("getPayment", request, options); }
  checkCard(request, options) { return this.#call("checkCard", request, options); }
  getCardCheck(request, options) { return this.#call("getCardCheck", request, options); }
  count(request, options) { return this.#call("count", request, options); }
  getCounter(request, options) { return this.#call("getCounter", request, options); }
  tally(request, options) { return this.#call("tally", request, options); }
  getTally(request, options) { return this.#call("getTally", request, options); }
  payout(request, options) { return this.#call("payout", request, options); }
  getPayout(request, options) { return this.#call("getPayout", request, options); }
  approvePayout(request, options) { return this.#call("approvePayout", request, options); }
  setFreeze(request, options) { return this.#call("setFreeze", request, options); }
  remind(request, options) { return this.#call("remind", request, options); }
  getDispute(request, options) { return this.#call("getDispute", request, options); }
  annotateDispute(request, options) { return this.#call("annotateDispute", request, options); }
  releaseHolds(request, options) { return this.#call("releaseHolds", request, options); }
  getRelease(request, options) { return this.#call("getRelease", request, options); }

  pages(name, request = {}, options = {}) {
    checkOptions(options, ["timeoutMs", "signal"]);
    return readPages(this.#list(name, request), options);
  }

  items(name, request = {}, options = {}) {
    checkOptions(options, ["timeoutMs", "signal"]);
    return readItems(this.#list(name, request), options);
  }

  watch(name, request = {}, options = {}) {
    checkMethod(name, 3, "read-only method");
    const target = targetOf(name, copyRequest(name, request));
    const reads = this.#options.reads === "any" ? { "Onebox-Read": "stale" } : {};
    return followQuery(this.#transport(reads), target, this.#watchOptions(options, ["onRefused"]));
  }

  watchPages(name, request = {}, options = {}) {
    return followPages(this.#list(name, request), this.#watchOptions(options, ["onRefused"]));
  }

  watchEvents(given = {}) {
    const { types = [], after, ...options } = this.#watchOptions(given, ["types", "after"]);
    if (!Array.isArray(types)) throw new TypeError("types: expected an array with names of events");
    if (typeof (after ?? "") !== "string") throw new TypeError('after: expected the id of an event, or "now"');
    return followEvents(this.#transport({}), [...types], after, options);
  }

  #list(name, request) {
    checkMethod(name, 5, "method with pages");
    const [field, sizeMax] = METHODS[name].slice(5);
    const read = (page, options) => this.#call(name, page, options);
    const watch = (page, options) => this.watch(name, page, options);
    return { request: copyRequest(name, request), field, sizeMax, read, watch };
  }

  #watchOptions(options, others) {
    checkOptions(options, ["signal", "timeoutMs", "silenceMs", "onConnection", ...others]);
    for (const name of ["timeoutMs", "silenceMs"]) {
      const value = options[name];
      if (value !== undefined && !(typeof value === "number" && value > 0)) throw new TypeError(`${name}: expected a positive number`);
    }
    return { ...options, timeoutMs: options.timeoutMs ?? this.#options.timeoutMs };
  }

  #transport(reads) {
    const send = (url, { verb, path, body }, token, accept, signal) => {
      const headers = { ...this.#headers(ATTEMPT_MS_MAX, token), ...reads, Accept: accept };
      if (body) headers["Content-Type"] = "application/json";
      return (this.#options.fetch ?? fetch)(url + path, { method: verb, headers, body, signal, cache: "no-store" });
    };
    const urls = this.#urls.map((_, index) => this.#urls[(this.#node + index) % this.#urls.length]);
    return { urls, token: () => this.#token(), send, parseProblem };
  }

  async #token() {
    const { token } = this.#options;
    return typeof token === "function" ? bearer(await token()) : token;
  }

  async #call(name, request = {}, given = {}) {
    checkOptions(given, ["key", "timeoutMs", "signal"]);
    const { signal, timeoutMs = this.#options.timeoutMs } = given;
    // With `null` as its key, each call would return the response of the first one.
    const key = header("key", given.key ?? randomKey());
    if (!key || key.length > KEY_CHARS_MAX) throw new TypeError(`key: expected 1 to ${KEY_CHARS_MAX} characters`);
    if (!(timeoutMs >= 0)) throw new TypeError("timeoutMs: expected a number");
    request = copyRequest(name, request);
    const options = { signal, key, timeoutMs, end: Date.now() + timeoutMs };
    if (typeof this.#options.token !== "function") return this.#dispatch(name, request, { ...options, token: this.#options.token });
    const supply = () =>
      within(this.#token(), options.end - Date.now(), signal).catch((error) => {
        const isLate = error?.name === "TimeoutError" && !signal?.aborted;
        throw isLate ? new Unavailable(`the function token did not return within ${timeoutMs} ms`, key) : error;
      });
    // Retries keep the token, because another user may have logged in meanwhile.
    const token = await supply();
    try {
      return await this.#dispatch(name, request, { ...options, token });
    } catch (error) {
      const fresh = error?.code === "UNAUTHENTICATED" && !error.refusal ? await supply() : token;
      const [, , , isRead] = METHODS[name];
      if (fresh === token || !(isRead || isSameUser(token, fresh))) throw error;
      return this.#dispatch(name, request, { ...options, token: fresh });
    }
  }

  async #dispatch(name, request, options) {
    const [, , , isRead, method] = METHODS[name];
    const { signal, key } = options;
    if (isRead) return this.#send(name, request, options);
    signal?.throwIfAborted();
    try {
      if (this.#writes++ > 0 && this.#hasStreams) {
        const line = JSON.stringify({ method, request, idempotencyKey: key });
        const answer = await this.#enqueue(line, options);
        if (answer?.response) {
          this.#position = answer.position;
          return answer.response;
        }
        if (answer?.error?.refusal) throw new Refused(answer.error);
      }
      // The key makes it safe to repeat a call that a batch did not complete.
      return await this.#send(name, request, options);
    } finally {
      this.#writes--;
    }
  }

  // Resolves to the line of the response, or to undefined if there is none in time.
  #enqueue(line, { signal, timeoutMs, token }) {
    if (line.length > BATCH_LINE_CHARS_MAX) return undefined;
    return new Promise((resolve) => {
      const giveUp = () => call.finish();
      const timer = setTimeout(giveUp, timeoutMs);
      const finish = (answer) => {
        this.#waiting.delete(call);
        clearTimeout(timer);
        signal?.removeEventListener("abort", giveUp);
        resolve(answer);
      };
      const call = { line, finish, token };
      signal?.addEventListener("abort", giveUp);
      this.#waiting.add(call);
      queueMicrotask(() => this.#sendWaiting());
    });
  }

  async #sendWaiting() {
    while (this.#waiting.size && this.#batches < BATCHES_MAX) {
      const calls = [];
      for (const call of this.#waiting) {
        if (calls.length && call.token !== calls[0].token) continue;
        this.#waiting.delete(call);
        if (calls.push(call) === BATCH_CALLS_MAX) break;
      }
      this.#batches++;
      const answers = await this.#sendBatch(calls).catch(() => []);
      this.#batches--;
      calls.forEach((call, index) => call.finish(answers[index]));
    }
  }

  async #sendBatch(calls) {
    const url = `${this.#urls[this.#node % this.#urls.length]}/onebox/v1/calls`;
    const response = await (this.#options.fetch ?? fetch)(url, {
      method: "POST",
      headers: { ...this.#headers(ATTEMPT_MS_MAX, calls[0].token), "Content-Type": "application/x-ndjson" },
      body: calls.map((call) => call.line).join("\n"),
      signal: AbortSignal.timeout(ATTEMPT_MS_MAX + 500),
    });
    // A proxy, or a port of several services, may not have the route.
    if (response.status === 404) this.#hasStreams = false;
    const text = await response.text();
    return response.ok ? text.trim().split("\n").map((line) => JSON.parse(line)) : [];
  }

  #headers(leftMs, token) {
    const headers = { "Onebox-Timeout": `${Math.ceil(Math.min(leftMs, ATTEMPT_MS_MAX))}ms` };
    if (token) headers["Authorization"] = `Bearer ${token}`;
    if (this.#options.tenant) headers["Onebox-Tenant"] = this.#options.tenant;
    return headers;
  }

  async #send(name, request, { signal, key, timeoutMs, end, token }) {
    const [, , hasBody, isRead] = METHODS[name];
    const { verb, path, body } = targetOf(name, request);

    let problem = "";
    for (let attempt = 0; ; attempt++) {
      signal?.throwIfAborted();
      const left = end - Date.now();
      if (left <= 0) throw new Unavailable(`no node answered ${name} within ${timeoutMs} ms: ${problem}`, key);
      const headers = this.#headers(left, token);
      if (hasBody) headers["Content-Type"] = "application/json";
      if (!isRead) headers["Idempotency-Key"] = key;
      else if (this.#options.reads === "any") headers["Onebox-Read"] = "stale";
      else if (this.#options.reads === "own" && this.#position) headers["Onebox-Read"] = `at-least ${this.#position}`;

      let wait = Math.min(BACKOFF_MS * 2 ** attempt, BACKOFF_MS_MAX) * (0.5 + Math.random());
      const stop = new AbortController();
      const abort = () => stop.abort(signal.reason);
      signal?.addEventListener("abort", abort, { once: true });
      const timer = setTimeout(() => stop.abort(), Math.min(left, ATTEMPT_MS_MAX) + 500);
      try {
        const url = this.#urls[this.#node % this.#urls.length] + path;
        const response = await (this.#options.fetch ?? fetch)(url, { method: verb, headers, body, signal: stop.signal });
        const text = await response.text();
        if (response.ok) {
          this.#position = response.headers.get("Onebox-Position") ?? this.#position;
          return JSON.parse(text);
        }
        const answer = parseProblem(text, response.status);
        problem = answer.detail;
        if (response.status === 400 && headers["Onebox-Read"]?.startsWith("at-least")) {
          // After a restore of the service, positions from before it can be invalid.
          this.#position = undefined;
          continue;
        }
        const retryAfter = response.status === 429 && Number(response.headers.get("Retry-After"));
        if (retryAfter) wait = retryAfter * 1000;
        else if (response.status <= 501) throw new Refused(answer);
      } catch (error) {
        if (error instanceof Refused) throw error;
        signal?.throwIfAborted();
        problem = error.message;
      } finally {
        clearTimeout(timer);
        signal?.removeEventListener("abort", abort);
      }
      this.#node++;
      await new Promise((resolve) => setTimeout(resolve, Math.min(wait, Math.max(end - Date.now(), 0))));
    }
  }
}

function copyRequest(name, request) {
  if (typeof request !== "object" || Array.isArray(request)) throw new TypeError("expected an object with the fields");
  // This also copies the request, which the caller may change meanwhile.
  request = JSON.parse(toJson({ ...request }));
  for (const [, field] of METHODS[name][1].matchAll(/\{(\w+)\}/g)) {
    // fetch would resolve dots as a relative path.
    if (["", ".", ".."].includes(request[field] ?? "") || typeof request[field] === "object") {
      throw new TypeError(`${field}: the path of ${name} needs a value other than "", "." and ".."`);
    }
  }
  return request;
}

function targetOf(name, request) {
  const [verb, template, hasBody] = METHODS[name];
  const fields = { ...request };
  let path = template.replace(/\{(\w+)\}/g, (_, field) => {
    const value = fields[field];
    delete fields[field];
    return encodeURIComponent(value);
  });
  let body;
  if (hasBody) {
    body = JSON.stringify(fields);
  } else {
    const items = ([field, value]) => [value ?? []].flat().map((item) => [field, item]);
    const given = Object.entries(fields).flatMap(items);
    const [nested] = given.find(([, item]) => typeof item === "object") ?? [];
    if (nested) throw new TypeError(`${nested}: the URL of ${name} cannot contain an object`);
    if (given.length) path += `?${new URLSearchParams(given)}`;
  }
  return { verb, path, body };
}

// `column` is the position in METHODS of a property that the method must have.
function checkMethod(name, column, kind) {
  const names = Object.keys(METHODS).filter((other) => METHODS[other][column]);
  if (!names.includes(name)) throw new TypeError(`${name}: expected the name of a ${kind}: ${names.join(", ") || "there is none"}`);
}

function bearer(token) {
  return header("token", token || "").replace(/^bearer +/i, "");
}

// Only a JWT shows its user.
function isSameUser(token, other) {
  try {
    const [before, after] = [token, other].map((it) => JSON.parse(atob(it.split(".")[1].replace(/-/g, "+").replace(/_/g, "/"))));
    const isEqual = (claim) => JSON.stringify(before[claim]) === JSON.stringify(after[claim]);
    return Boolean(before.sub) && ["iss", "sub", "tenant", "tenants"].every(isEqual);
  } catch {
    return false;
  }
}

// A proxy may serve the node, and with it this module, under a path.
function defaultUrl() {
  const origin = globalThis.location?.origin;
  const [, node] = import.meta.url.match(/^(.*)\/web\/client\.mjs/) ?? [];
  return node?.startsWith(`${origin}/`) ? node : (origin ?? "http://127.0.0.1:8080");
}

// JSON.stringify alone would write NaN and an invalid date as null, and a Set or a Map as {}.
function toJson(fields) {
  return JSON.stringify(fields, function (field, value) {
    const given = this[field];
    if (typeof value === "bigint" || (typeof value === "number" && !Number.isFinite(value))) return String(value);
    const isLost = ["function", "symbol"].includes(typeof value) || given instanceof Set || given instanceof Map;
    if (isLost || given instanceof Promise || (given instanceof Date && value === null)) {
      throw new TypeError(`${field}: JSON has no form for ${Object.prototype.toString.call(given)}`);
    }
    return value;
  });
}

// Returns the value of a header. The error omits the value, which may be a secret.
function header(name, value) {
  const isPlain = ["string", "number", "bigint"].includes(typeof value) && !Number.isNaN(value);
  if (!isPlain || !/^[ -~]*$/.test(String(value).trim())) throw new TypeError(`${name}: expected printable ASCII`);
  return String(value).trim();
}

function parseProblem(text, status) {
  try {
    return JSON.parse(text);
  } catch {
    return { detail: text || `HTTP status ${status}`, code: "UNKNOWN" };
  }
}

function randomKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

// Without a misspelled key, a write could take effect twice. Without a tenant, it would go to another one.
function checkOptions(options, names) {
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown) throw new TypeError(`${unknown}: expected one of the options ${names.join(", ")}`);
}

// Parses server-sent events, as in section 9.2.6 of the WHATWG HTML standard.

/**
 * The lines up to an empty line. A block without data shows that the connection lives, and can move
 * the position.
 * @typedef {{ type: string, data?: string, id?: string, retryMs?: number }} Block
 */

/** The state of one connection. An incomplete block at its end has no effect. */
class EventStreamParser {
  // The decoder removes a byte order mark.
  #decoder = new TextDecoder();
  #line = "";
  #isAfterReturn = false;
  /** @type {Block} */
  #block = { type: "message" };

  /**
   * Returns the blocks that these bytes complete.
   * @param {Uint8Array} bytes
   * @returns {Block[]}
   */
  feed(bytes) {
    const text = this.#decoder.decode(bytes, { stream: true });
    if (!text) return [];
    const lines = text.slice(this.#isAfterReturn && text.startsWith("\n") ? 1 : 0).split(/\r\n|\r|\n/);
    this.#isAfterReturn = text.endsWith("\r");
    lines[0] = this.#line + lines[0];
    this.#line = lines.pop() ?? "";
    const blocks = [];
    for (const line of lines) {
      if (line) {
        this.#setField(line);
      } else {
        blocks.push(this.#block);
        this.#block = { type: "message", id: this.#block.id };
      }
    }
    return blocks;
  }

  /** @param {string} line */
  #setField(line) {
    const [name = ""] = line.split(":", 1);
    const value = line.slice(name.length + 1).replace(/^ /, "");
    const block = this.#block;
    if (name === "data") block.data = block.data === undefined ? value : `${block.data}\n${value}`;
    else if (name === "event") block.type = value || "message";
    else if (name === "id" && !value.includes("\0")) block.id = value;
    else if (name === "retry" && /^\d+$/.test(value)) block.retryMs = Number(value);
  }
}

// Waits that a signal or a time limit can end.

// setTimeout treats a longer time as zero.
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Settles like `work`. Rejects with a `TimeoutError` after `limitMs`, or with the reason of `signal`.
 * @template T
 * @param {T | Promise<T>} work
 * @param {number} limitMs
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
function within(work, limitMs, signal) {
  let release = () => {};
  return new Promise((resolve, reject) => {
    const expire = () => reject(new DOMException(`no answer for ${limitMs} ms`, "TimeoutError"));
    const timer = setTimeout(expire, Math.min(limitMs, TIMER_MS_MAX));
    const forget = onAbort(signal, () => reject(signal?.reason));
    release = () => {
      clearTimeout(timer);
      forget();
    };
    Promise.resolve(work).then(resolve, reject);
  }).finally(() => release());
}

/**
 * Resolves after `ms`, or as soon as `signal` aborts.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<undefined>}
 */
function pause(ms, signal) {
  return within(new Promise(() => {}), ms, signal).catch(() => undefined);
}

/**
 * Calls `listener` when `signal` aborts or has aborted. Returns a function that removes the listener.
 * @param {AbortSignal | undefined} signal
 * @param {() => void} listener
 * @returns {() => void}
 */
function onAbort(signal, listener) {
  if (signal?.aborted) listener();
  signal?.addEventListener("abort", listener);
  return () => signal?.removeEventListener("abort", listener);
}

// Follows live queries and events across broken connections, failed nodes and expired tokens.


const RECONNECT_MS = 100;
const RECONNECT_MS_MAX = 5000;
// A connection that ends earlier does not reset the backoff.
const STABLE_MS = 1000;
const CONNECT_MS_MAX = 10500;
// A node sends at least one block in 15 seconds.
const SILENCE_MS = 40000;
const POLL_MS = 1000;
// Without TLS, a browser uses HTTP/1.1 and six connections to a node. Calls need some of them.
const PLAIN_STREAMS_MAX = 4;
let streamCount = 0;

/**
 * @typedef {import("./event_stream.js").Block} Block
 * @typedef {{ verb: string, path: string, body?: string }} Target
 *
 * @typedef {object} Transport The parts of a client that a watch uses.
 * @property {string[]} urls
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
 */

/**
 * Yields the response to a query, and each response that differs from the previous one.
 * @param {Transport} transport
 * @param {Target} target
 * @param {WatchOptions} options
 * @returns {AsyncGenerator<any, void>}
 */
async function* followQuery(transport, target, options) {
  /** @param {string} url */
  const canStream = (url) => {
    const isPlain = globalThis.location && new URL(url, location.href).protocol === "http:";
    return target.verb === "GET" && !(isPlain && streamCount >= PLAIN_STREAMS_MAX);
  };
  let last;
  for await (const { type, data } of follow(transport, () => target, canStream, options)) {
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
async function* followEvents(transport, types, after, options) {
  const target = () => {
    const query = new URLSearchParams(types.map((type) => ["type", type]));
    if (after) query.set("after", after);
    return { verb: "GET", path: `/onebox/v1/events?${query}` };
  };
  for await (const { type, data, id } of follow(transport, target, () => true, options)) {
    after = id || after;
    if (data === undefined) continue;
    if (type === "problem") throw new Refused(JSON.parse(data));
    if (type === "message") yield JSON.parse(data);
  }
}

/**
 * Yields the blocks of one connection after the other, until the signal aborts.
 * @param {Transport} transport
 * @param {() => Target} target
 * @param {(url: string) => boolean} canStream
 * @param {WatchOptions} options
 * @returns {AsyncGenerator<Block, void>}
 */
async function* follow(transport, target, canStream, options) {
  const { signal, timeoutMs, onConnection } = options;
  let [end, node, failures, backoffMs] = [Date.now() + timeoutMs, 0, 0, RECONNECT_MS];
  /** @type {boolean | undefined} */
  let isConnected;
  while (!signal?.aborted) {
    const url = transport.urls[node % transport.urls.length] ?? "";
    let connectedAt = Infinity;
    /** @type {Ending} */
    let ending = {};
    for await (const step of connect(transport, url, target(), canStream(url), end, options)) {
      if (signal?.aborted) return;
      if ("type" in step) {
        [end, connectedAt] = [Infinity, Math.min(connectedAt, Date.now())];
        backoffMs = step.retryMs ?? backoffMs;
        if (!isConnected) onConnection?.(true);
        isConnected = true;
        yield step;
      } else {
        ending = step;
      }
    }
    const { cause } = ending;
    if (!cause || Date.now() - connectedAt >= STABLE_MS) failures = 0;
    let waitMs = POLL_MS;
    if (cause) {
      if (isConnected !== false) onConnection?.(false, cause);
      isConnected = false;
      node++;
      waitMs = Math.min(Math.max(backoffMs, 1) * 2 ** failures++, RECONNECT_MS_MAX) * (0.5 + Math.random() / 2);
    }
    await pause(Math.min(Math.max(waitMs, ending.waitMs ?? 0), end - Date.now()), signal);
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
 * @returns {AsyncGenerator<Block | Ending, void>}
 */
async function* connect(transport, url, target, isStream, end, { signal, silenceMs = SILENCE_MS }) {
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
      if (isTemporary) yield { cause: new Error(problem.detail), waitMs: Number(headers.get("Retry-After")) * 1000 || 0 };
      else yield { type: "problem", data: JSON.stringify({ ...problem, requestId: undefined }) };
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

// Reads lists in pages, once or live.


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
async function* readPages(list, options) {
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
async function* readItems(list, options) {
  for await (const page of readPages(list, options)) yield* page[list.field];
}

/**
 * Watches the beginning of a list. With a stream for each page, a new row would push another row
 * into the gap between two pages. `loadMore` therefore enlarges the page of a single stream.
 * @param {List} list
 * @param {import("./watch.js").WatchOptions} options
 * @returns {AsyncIterable<Prefix> & { loadMore: () => boolean }}
 */
function followPages(list, options) {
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
