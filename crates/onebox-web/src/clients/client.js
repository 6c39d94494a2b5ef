// The client of SERVICE_NAME, generated from its schema. Do not edit: run the command again.
//
//   import { SERVICE_CLASSClient } from "./MODULE_NAME.mjs";
//   const client = new SERVICE_CLASSClient({ urls: ["http://127.0.0.1:8080"] });

// For each method: its routes, whether it only reads, its name in the schema, and if it has pages,
// the field with the items and the largest page size.
const METHODS = METHOD_TABLE;
// With the name of a method, the path for a request that its routes cannot carry.
// A batch cannot set the cookie of a login.
const LOGINS = LOGIN_METHODS;
const DIRECT_PATH = "DIRECT_PREFIX";

const ATTEMPT_MS_MAX = 10000;
// With this type, a service that imitates another API responds in the forms of onebox.
const STANDARD_JSON = "application/json, application/vnd.onebox+json";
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
    this.reason = problem.reason;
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

export class SERVICE_CLASSClient {
  #urls;
  #options;
  #node = 0;
  #position;
  #writes = 0;
  #batches = 0;
  #waiting = new Set();
  #hasStreams = true;
  #budget = new RetryBudget();
  #shared = new Set();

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

  METHOD_FUNCTIONS

  pages$(name, request = {}, options = {}) {
    checkOptions(options, ["timeoutMs", "signal"]);
    return readPages(this.#list(name, request), options);
  }

  items$(name, request = {}, options = {}) {
    checkOptions(options, ["timeoutMs", "signal"]);
    return readItems(this.#list(name, request), options);
  }

  watch$(name, request = {}, options = {}) {
    checkMethod(name, 1, "read-only method");
    const target = targetOf(name, copyRequest(name, request));
    const reads = this.#options.reads === "any" ? { "Onebox-Read": "stale" } : {};
    return followQuery(this.#transport(reads), target, this.#watchOptions(options, ["onRefused"]));
  }

  watchPages$(name, request = {}, options = {}) {
    return followPages(this.#list(name, request), this.#watchOptions(options, ["onRefused"]));
  }

  watchEvents$(given = {}) {
    const { types = [], after, ...options } = this.#watchOptions(given, ["types", "after"]);
    if (!Array.isArray(types)) throw new TypeError("types: expected an array with names of events");
    if (typeof (after ?? "") !== "string") throw new TypeError('after: expected the id of an event, or "now"');
    return followEvents(this.#transport({}), [...types], after, options);
  }

  #list(name, request) {
    checkMethod(name, 3, "method with pages");
    const [field, sizeMax] = METHODS[name].slice(3);
    const read = (page, options) => this.#call(name, page, options);
    const watch = (page, options) => this.watch$(name, page, options);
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
      const headers = { ...this.#headers(ATTEMPT_MS_MAX, token), ...reads };
      if (accept !== "application/json") headers.Accept = accept;
      if (body) headers["Content-Type"] = "application/json";
      return (this.#options.fetch ?? fetch)(url + path, { method: verb, headers, body, signal, cache: "no-store" });
    };
    const urls = this.#urls.map((_, index) => this.#urls[(this.#node + index) % this.#urls.length]);
    return { urls, shared: this.#shared, token: () => this.#token(), send, parseProblem };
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
    const options = { signal, key, timeoutMs, end: Date.now() + timeoutMs, attempts: new Attempts(this.#budget) };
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
      const [, isRead] = METHODS[name];
      if (fresh === token || !(isRead || isSameUser(token, fresh))) throw error;
      return this.#dispatch(name, request, { ...options, token: fresh });
    }
  }

  async #dispatch(name, request, options) {
    const [, isRead, method] = METHODS[name];
    const { signal, key, attempts } = options;
    if (isRead) return this.#send(name, request, options);
    signal?.throwIfAborted();
    try {
      const line = this.#writes++ > 0 && this.#hasStreams && !LOGINS.includes(method) && JSON.stringify({ method, request, idempotencyKey: key });
      if (line && line.length <= BATCH_LINE_CHARS_MAX) {
        const answer = await this.#enqueue(line, options);
        if (answer?.response !== undefined) {
          this.#position = answer.position;
          attempts.recordAnswer();
          return answer.response;
        }
        if (answer?.error?.refusal) throw new Refused(answer.error);
        attempts.recordBatchError(answer?.error ?? answer?.end);
      }
      // The key makes it safe to repeat a call that a batch did not complete.
      return await this.#send(name, request, options);
    } finally {
      this.#writes--;
    }
  }

  // Resolves to the line of the response, or to undefined if there is none in time.
  #enqueue(line, { signal, timeoutMs, token }) {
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
      const ending = answers.find((answer) => answer?.end);
      calls.forEach((call, index) => call.finish(answers[index] ?? ending));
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
    if (response.ok) return text.trim().split("\n").map((line) => JSON.parse(line));
    const retryAfter = response.status === 429 && response.headers.get("Retry-After");
    return response.status < 500 ? [{ end: { code: "UNAVAILABLE", detail: `HTTP status ${response.status}`, retryAfter } }] : [];
  }

  #headers(leftMs, token) {
    const headers = { Accept: STANDARD_JSON, "Onebox-Timeout": `${Math.ceil(Math.min(leftMs, ATTEMPT_MS_MAX))}ms` };
    if (token) headers["Authorization"] = `Bearer ${token}`;
    if (this.#options.tenant) headers["Onebox-Tenant"] = this.#options.tenant;
    return headers;
  }

  async #send(name, request, { signal, key, timeoutMs, end, token, attempts }) {
    const [, isRead] = METHODS[name];
    const { verb, path, body } = targetOf(name, request);

    while (await attempts.awaitTurn(end, signal)) {
      signal?.throwIfAborted();
      const left = Math.max(end - Date.now(), 1);
      const node = this.#node;
      const headers = this.#headers(left, token);
      if (body) headers["Content-Type"] = "application/json";
      if (!isRead) headers["Idempotency-Key"] = key;
      else if (this.#options.reads === "any") headers["Onebox-Read"] = "stale";
      else if (this.#options.reads === "own" && this.#position) headers["Onebox-Read"] = `at-least ${this.#position}`;

      const stop = new AbortController();
      const abort = () => stop.abort(signal.reason);
      signal?.addEventListener("abort", abort, { once: true });
      const timer = setTimeout(() => stop.abort(), Math.min(left, ATTEMPT_MS_MAX) + 500);
      try {
        const url = this.#urls[node % this.#urls.length] + path;
        const response = await (this.#options.fetch ?? fetch)(url, { method: verb, headers, body, signal: stop.signal });
        const text = await response.text();
        // A node without a free connection sends 503 without a body.
        const isShed = response.status === 429 || (response.status === 503 && !text);
        const retryAfter = isShed && response.headers.get("Retry-After");
        attempts.mayHaveEffect ||= isShed && response.status === 503;
        if (!retryAfter && response.status <= 501) attempts.recordAnswer();
        if (response.ok) {
          this.#position = response.headers.get("Onebox-Position") ?? this.#position;
          return JSON.parse(text);
        }
        const answer = parseProblem(text, response.status);
        if (response.status === 400 && headers["Onebox-Read"]?.startsWith("at-least")) {
          // After a restore of the service, positions from before it can be invalid.
          this.#position = undefined;
          continue;
        }
        // A node or a proxy can apply a limit before the key is looked up.
        const isLimited = response.status === 429 && !answer.refusal && !response.headers.has("Onebox-Repeated");
        if (retryAfter) attempts.recordOverload(answer.detail, retryAfter);
        else if (response.status > 501) attempts.recordFailure(answer.detail, answer.code);
        else if (isRead || !isLimited || !attempts.mayHaveEffect) throw new Refused(answer);
        else throw new Unavailable(`${name} may have taken effect, and its retry was rejected: ${answer.detail}`, key);
      } catch (error) {
        if (error instanceof Refused || error instanceof Unavailable) throw error;
        signal?.throwIfAborted();
        attempts.recordFailure(error.message, error.cause?.code);
      } finally {
        clearTimeout(timer);
        signal?.removeEventListener("abort", abort);
      }
      // Calls that fail together move on by one node, and not by one each.
      this.#node = Math.max(this.#node, node + 1);
    }
    const warning = attempts.mayHaveEffect && !isRead ? "; the call may have taken effect" : "";
    throw new Unavailable(`no node answered ${name} within ${timeoutMs} ms: ${attempts.problem}${warning}`, key);
  }
}

function copyRequest(name, request) {
  if (typeof request !== "object" || Array.isArray(request)) throw new TypeError("expected an object with the fields");
  // This also copies the request, which the caller may change meanwhile.
  request = JSON.parse(toJson({ ...request }));
  // A call must fail in a batch as it does alone.
  chooseRoute(name, METHODS[name][0], request);
  return request;
}

function targetOf(name, request) {
  const [routes, , method] = METHODS[name];
  const target = routeTarget(chooseRoute(name, routes, request), request);
  return target ?? { verb: "POST", path: DIRECT_PATH + method, body: JSON.stringify(request) };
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
