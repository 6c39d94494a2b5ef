// The client of rental.v1.Rental, generated from its schema. Do not edit: run the command again.
//
//   import { RentalClient } from "rental-client";
//   const client = new RentalClient({ urls: ["http://127.0.0.1:8080"] });

// For each method: its routes, whether it only reads, its name in the schema, and if it has pages,
// the field with the items and the largest page size.
const METHODS = {
  signUp: [[{"body":"*","path":["/v1/customers"],"verb":"POST"}], false, "SignUp"],
  logIn: [[{"body":"*","path":["/v1/logins"],"verb":"POST"}], false, "LogIn"],
  logOut: [[{"path":["/v1/logins"],"verb":"DELETE"}], false, "LogOut"],
  getMe: [[{"path":["/v1/me"],"verb":"GET"}], true, "GetMe"],
  getCustomer: [[{"path":["/v1/customers/",{"field":["id"],"pattern":"*"}],"verb":"GET"}], true, "GetCustomer"],
  leave: [[{"path":["/v1/customers/",{"field":["id"],"pattern":"*"}],"verb":"DELETE"}], false, "Leave"],
  hire: [[{"body":"*","path":["/v1/clerks/",{"field":["id"],"pattern":"*"}],"verb":"PUT"}], false, "Hire"],
  getClerk: [[{"path":["/v1/clerks/",{"field":["id"],"pattern":"*"}],"verb":"GET"}], true, "GetClerk"],
  addTool: [[{"body":"*","path":["/v1/tools"],"verb":"POST"}], false, "AddTool"],
  listTools: [[{"path":["/v1/tools"],"verb":"GET"}], true, "ListTools", "tools", 1000],
  findTools: [[{"path":["/v1/tags/",{"field":["tag"],"pattern":"*"},"/tools"],"verb":"GET"}], true, "FindTools", "tools", 1000],
  updateOffer: [[{"body":"offer","path":["/v1/",{"field":["offer","name"],"pattern":"shops/*/offers/*"}],"verb":"PATCH"}], false, "UpdateOffer"],
  count: [[{"body":"*","path":["/v1/counters/",{"field":["name"],"pattern":"*"},":count"],"verb":"POST"}], false, "Count"],
  getCounter: [[{"path":["/v1/counters/",{"field":["name"],"pattern":"*"}],"verb":"GET"}], true, "GetCounter"],
  listCounters: [[{"path":["/v1/counters"],"verb":"GET"}], true, "ListCounters", "counters", 1000],
  addNote: [[{"body":"*","path":["/v1/notes"],"verb":"POST"}], false, "AddNote"],
  remind: [[{"body":"*","path":["/v1/customers/",{"field":["customer"],"pattern":"*"},":remind"],"verb":"POST"}], false, "Remind"],
  pay: [[{"body":"*","path":["/v1/payments"],"verb":"POST"}], false, "Pay"],
  rent: [[{"body":"*","path":["/v1/rentals"],"verb":"POST"}], false, "Rent"],
  getRent: [[{"path":["/v1/rentals/",{"field":["run"],"pattern":"*"}],"verb":"GET"}], true, "GetRent"],
  confirm: [[{"body":"*","path":["/v1/rentals/",{"field":["run"],"pattern":"*"},":confirm"],"verb":"POST"}], false, "Confirm"],
  probe: [[{"body":"*","path":["/v1/probes/",{"field":["part"],"pattern":"*"}],"verb":"POST"}], false, "Probe"],
};
// With the name of a method, the path for a request that its routes cannot carry.
// A batch cannot set the cookie of a login.
const LOGINS = ["SignUp", "LogIn"];
const DIRECT_PATH = "/onebox/v1/calls/rental.v1.Rental/";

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

export class RentalClient {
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

  signUp(request, options) { return this.#call("signUp", request, options); }
  logIn(request, options) { return this.#call("logIn", request, options); }
  logOut(request, options) { return this.#call("logOut", request, options); }
  getMe(request, options) { return this.#call("getMe", request, options); }
  getCustomer(request, options) { return this.#call("getCustomer", request, options); }
  leave(request, options) { return this.#call("leave", request, options); }
  hire(request, options) { return this.#call("hire", request, options); }
  getClerk(request, options) { return this.#call("getClerk", request, options); }
  addTool(request, options) { return this.#call("addTool", request, options); }
  listTools(request, options) { return this.#call("listTools", request, options); }
  findTools(request, options) { return this.#call("findTools", request, options); }
  updateOffer(request, options) { return this.#call("updateOffer", request, options); }
  count(request, options) { return this.#call("count", request, options); }
  getCounter(request, options) { return this.#call("getCounter", request, options); }
  listCounters(request, options) { return this.#call("listCounters", request, options); }
  addNote(request, options) { return this.#call("addNote", request, options); }
  remind(request, options) { return this.#call("remind", request, options); }
  pay(request, options) { return this.#call("pay", request, options); }
  rent(request, options) { return this.#call("rent", request, options); }
  getRent(request, options) { return this.#call("getRent", request, options); }
  confirm(request, options) { return this.#call("confirm", request, options); }
  probe(request, options) { return this.#call("probe", request, options); }

  pages(name, request = {}, options = {}) {
    checkOptions(options, ["timeoutMs", "signal"]);
    return readPages(this.#list(name, request), options);
  }

  items(name, request = {}, options = {}) {
    checkOptions(options, ["timeoutMs", "signal"]);
    return readItems(this.#list(name, request), options);
  }

  watch(name, request = {}, options = {}) {
    checkMethod(name, 1, "read-only method");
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
    checkMethod(name, 3, "method with pages");
    const [field, sizeMax] = METHODS[name].slice(3);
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

// Puts the fields of a request into the path, the query string and the body of a route.

// Common proxies refuse a longer URL.
const URL_CHARS_MAX = 8000;

/**
 * @typedef {{ field: string[], pattern: string }} PathVariable For example `book.name=books/*`.
 *
 * @typedef {object} Route
 * @property {string} verb
 * @property {(string | PathVariable)[]} path
 * @property {string} [body] The field that is the body, or `*` for all fields.
 * @property {string} [response] The only field of the response that the route returns.
 * @property {string[]} [nested] The query parameters like `filter.author`.
 * @property {string[]} [untyped] The fields with any JSON, which has no form in a URL.
 */

/**
 * Returns the first route for whose path the request has values.
 * @param {string} name
 * @param {Route[]} routes
 * @param {any} request
 */
function chooseRoute(name, routes, request) {
  const problems = [];
  for (const route of routes) {
    const unfit = pathVariables(route).find((variable) => !pathText(variable, request));
    if (!unfit) return route;
    const wanted = unfit.pattern === "*" ? 'other than "", "." and ".."' : `like ${unfit.pattern}`;
    problems.push(`${unfit.field.join(".")}: the path of ${name} needs a value ${wanted}`);
  }
  throw new TypeError(problems.join(", or "));
}

/**
 * Returns undefined if the route cannot carry the whole request or the whole response.
 * @param {Route} route
 * @param {any} request
 */
function routeTarget(route, request) {
  const { verb, body, nested = [], untyped = [] } = route;
  const elsewhere = [body, ...pathVariables(route).map(({ field }) => field.join("."))];
  const query = new URLSearchParams();
  /** @type {(prefix: string, fields: object) => boolean} */
  const addAll = (prefix, fields) =>
    Object.entries(fields).every(([key, value]) => {
      const name = prefix + key;
      if (elsewhere.includes(name)) return true;
      if (untyped.includes(name)) return false;
      if (value === null) return !prefix || nested.includes(name);
      if (typeof value === "object" && !Array.isArray(value)) return Object.keys(value).length > 0 && addAll(`${name}.`, value);
      const items = [value].flat();
      if (items.some((item) => typeof item === "object") || (prefix && !nested.includes(name))) return false;
      for (const item of items) query.append(name, item);
      return true;
    });
  if (route.response || (body !== "*" && !addAll("", request))) return undefined;
  const parts = route.path.map((part) => (typeof part === "string" ? part : pathText(part, request)));
  const path = parts.join("") + (String(query) && `?${query}`);
  const rest = Object.fromEntries(Object.entries(request).filter(([name]) => !elsewhere.includes(name)));
  const text = body && JSON.stringify(body === "*" ? rest : (ownField(request, body) ?? null));
  return path.length > URL_CHARS_MAX ? undefined : { verb, path, body: text };
}

/** @param {Route} route */
function pathVariables(route) {
  return route.path.flatMap((part) => (typeof part === "string" ? [] : [part]));
}

/** @type {(message: any, name: string) => any} */
const ownField = (message, name) => Object.getOwnPropertyDescriptor(message ?? {}, name)?.value;

/**
 * Returns the encoded value of a variable, or "" if the value does not fit.
 * @param {PathVariable} variable
 * @param {any} request
 */
function pathText({ field, pattern }, request) {
  const value = field.reduce(ownField, request) ?? "";
  if (typeof value === "object") return "";
  const segments = pattern === "*" ? [String(value)] : String(value).split("/");
  const parts = pattern.split("/");
  const surplus = Math.max(segments.length - parts.length + 1, 0);
  const wanted = parts.flatMap((part) => (part === "**" ? Array(surplus).fill("*") : [part]));
  // fetch would resolve dots as a relative path.
  const fits = segments.every((it, index) => !["", ".", ".."].includes(it) && [it, "*"].includes(wanted[index]));
  return fits && segments.length === wanted.length ? segments.map(encodeURIComponent).join("/") : "";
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

// Decides when a call is sent again, and records whether an attempt may have taken effect.


const BACKOFF_MS = 25;
const BACKOFF_MS_MAX = 1000;
// The rates are those of Finagle's RetryBudget.
const RETRY_TOKENS_MAX = 100;
const RETRY_TOKENS_PER_SECOND = 10;
const RETRY_TOKENS_PER_ANSWER = 0.2;

/** A token bucket for the retries that a client sends to overloaded nodes. */
class RetryBudget {
  #tokens = RETRY_TOKENS_MAX;
  #filledAt = Date.now();

  /** @param {number} tokens */
  deposit(tokens) {
    this.#tokens = Math.min(this.#tokens + tokens, RETRY_TOKENS_MAX);
  }

  tryWithdraw() {
    const now = Date.now();
    this.deposit((Math.max(now - this.#filledAt, 0) / 1000) * RETRY_TOKENS_PER_SECOND);
    this.#filledAt = now;
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}

/** The attempts of one call. */
class Attempts {
  mayHaveEffect = false;
  problem = "";
  #budget;
  #failures = 0;
  #waitMs = 0;
  #isShed = false;

  /** @param {RetryBudget} budget */
  constructor(budget) {
    this.#budget = budget;
  }

  /** An answered retry returns its token, so that a burst drains as fast as the node permits. */
  recordAnswer() {
    this.#budget.deposit(RETRY_TOKENS_PER_ANSWER + Number(this.#isShed));
    this.#isShed = false;
    this.#waitMs = 0;
  }

  /**
   * @param {string} problem
   * @param {string | null} [retryAfter] A batch has none, and a proxy may send a date.
   */
  recordOverload(problem, retryAfter) {
    this.problem = problem;
    this.#isShed = true;
    this.#waitMs = ((Number(retryAfter) || 1) + Math.random()) * 1000;
  }

  /**
   * @param {string} problem
   * @param {string} [code] The code of the node or of the socket.
   */
  recordFailure(problem, code) {
    this.problem = problem;
    this.mayHaveEffect ||= code !== "UNAVAILABLE" && code !== "ECONNREFUSED";
    this.#isShed = false;
    this.#waitMs = Math.min(BACKOFF_MS * 2 ** this.#failures++, BACKOFF_MS_MAX) * (0.5 + Math.random());
  }

  /** @param {{ code?: string, reason?: string, detail?: string, retryAfter?: string | null }} [error] */
  recordBatchError({ code = "UNKNOWN", reason, detail = "no response", retryAfter } = {}) {
    // Nodes up to format 4 name no reason.
    const isLoad = reason ? ["OVERLOADED", "RATE_EXCEEDED", "BACKLOG_FULL"].includes(reason) : detail.includes("retry");
    if (retryAfter || (code === "RESOURCE_EXHAUSTED" && isLoad)) this.recordOverload(detail, retryAfter);
    else this.mayHaveEffect ||= ["UNKNOWN", "DEADLINE_EXCEEDED", "DATA_LOSS"].includes(code);
  }

  /**
   * Waits for the next attempt. Returns false if the call's time ends first.
   * @param {number} end
   * @param {AbortSignal} [signal]
   */
  async awaitTurn(end, signal) {
    for (let waitMs = this.#waitMs; ; waitMs = Math.random() * BACKOFF_MS_MAX) {
      const leftMs = end - Date.now();
      if (waitMs && leftMs > 0) await pause(Math.min(waitMs, leftMs), signal);
      signal?.throwIfAborted();
      if (waitMs >= leftMs || Date.now() >= end) return false;
      if (!this.#isShed || this.#budget.tryWithdraw()) return true;
    }
  }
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
const hasFreeStream = () => streamCount < PLAIN_STREAMS_MAX;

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
async function* followQuery(transport, target, options) {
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
async function* followEvents(transport, types, after, options) {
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

// Carries the live queries of a web page on one connection. Without TLS, a browser uses HTTP/1.1,
// and all its tabs share six connections to a node. Calls need some of them.


const SHARED_PATHS_MAX = 64;
const SHARED_QUERY_BYTES_MAX = 5800;
// The shared streams of all tabs to one node.
const SHARED_STREAMS_MAX = 3;
// The watches that begin or end within this time cause one new connection.
const COALESCE_MS = 10;
// A watch polls for this time after a refusal, because each new member reconnects the others.
const REJOIN_MS = 5000;

/**
 * @typedef {import("./watch.js").Step} SharedStep
 *
 * @typedef {object} Member A watch on a shared stream.
 * @property {string} parameter Its part of the URL.
 * @property {number} silenceMs
 * @property {(step: SharedStep) => void} receive
 */

/** A live query of a web page. It polls while it cannot stream. */
class PageQuery {
  #transport;
  #target;
  #options;
  #pollsUntil = 0;

  /**
   * @param {import("./watch.js").Transport} transport
   * @param {import("./watch.js").Target} target
   * @param {import("./watch.js").WatchOptions} options
   */
  constructor(transport, target, options) {
    this.#transport = transport;
    this.#target = target;
    this.#options = options;
  }

  /**
   * Yields the same steps as a connection of its own.
   * @param {string} url
   * @param {number} end The time at which the first result must have arrived.
   * @returns {AsyncGenerator<SharedStep, void>}
   */
  async *connect(url, end) {
    const parameter = String(new URLSearchParams({ path: this.#target.path }));
    let isAlone = parameter.length > SHARED_QUERY_BYTES_MAX;
    if (!isAlone && !globalThis.document?.hidden && Date.now() >= this.#pollsUntil) {
      for await (const step of this.#join(url, parameter, end)) {
        if (!("type" in step)) return yield step;
        isAlone = step.type === "unsupported";
        if (step.type === "refused") {
          // The poll renews an expired token, and its headers show whether a 429 is temporary.
          this.#pollsUntil = Date.now() + REJOIN_MS;
          const isBusy = [429, 503].includes(JSON.parse(step.data ?? "{}").status);
          if (isBusy) await pause(Math.min(POLL_MS * (1 + Math.random()), end - Date.now()), this.#options.signal);
        }
        if (["unsupported", "refused", "released"].includes(step.type)) break;
        if (step.type !== "waiting") end = Infinity;
        yield step;
      }
    }
    if (this.#options.signal?.aborted) return;
    const isStream = isAlone && hasFreeStream();
    for await (const step of connect(this.#transport, url, this.#target, isStream, end, this.#options)) {
      if ("type" in step && step.type === "problem") this.#pollsUntil = Date.now() + REJOIN_MS;
      yield step;
    }
  }

  /**
   * @param {string} url
   * @param {string} parameter
   * @param {number} end
   * @returns {AsyncGenerator<SharedStep, void>}
   */
  async *#join(url, parameter, end) {
    const { signal, silenceMs = SILENCE_MS } = this.#options;
    const token = await within(this.#transport.token(), Math.min(CONNECT_MS_MAX, end - Date.now()), signal).catch((cause) => ({ cause }));
    if (typeof token !== "string") return yield token;
    /** @type {Map<string, SharedStep>} A slow reader receives only the last step of each type. */
    const steps = new Map();
    let changed = new AbortController();
    /** @param {SharedStep} step */
    const receive = (step) => {
      const type = "type" in step ? step.type : "";
      if (type !== "waiting") end = Infinity;
      steps.delete(type);
      steps.set(type, step);
      changed.abort();
    };
    const fitting = [...this.#transport.shared].find((stream) => stream.accepts(url, token, parameter));
    const leave = (fitting ?? new SharedStream(this.#transport, url, token)).add({ parameter, silenceMs, receive });
    const forget = onAbort(signal, () => {
      leave();
      changed.abort();
    });
    try {
      while (!signal?.aborted) {
        changed = new AbortController();
        for (const [type, step] of steps) {
          steps.delete(type);
          yield step;
        }
        if (Date.now() >= end) return yield { cause: new Error("the node has sent no result") };
        await pause(end - Date.now(), changed.signal);
      }
    } finally {
      forget();
      leave();
    }
  }
}

/**
 * The watches of a client with the same node and token. A member's last step is an ending, or a
 * block of the type `refused`, `unsupported` (an older node) or `released` (no free connection).
 */
class SharedStream {
  #transport;
  #url;
  #token;
  /** @type {Set<Member>} */
  #members = new Set();
  #changed = new AbortController();

  /**
   * @param {import("./watch.js").Transport} transport
   * @param {string} url
   * @param {string} token
   */
  constructor(transport, url, token) {
    this.#transport = transport;
    this.#url = url;
    this.#token = token;
    transport.shared.add(this);
    this.#run();
  }

  /**
   * @param {string} url
   * @param {string} token
   * @param {string} parameter
   */
  accepts(url, token, parameter) {
    const bytes = [...this.#members].reduce((sum, member) => sum + member.parameter.length + 1, parameter.length);
    return url === this.#url && token === this.#token && this.#members.size < SHARED_PATHS_MAX && bytes <= SHARED_QUERY_BYTES_MAX;
  }

  /**
   * Returns a function that removes the member.
   * @param {Member} member
   */
  add(member) {
    this.#members.add(member);
    this.#changed.abort();
    return () => {
      if (this.#members.delete(member)) this.#changed.abort();
    };
  }

  async #run() {
    const release = await lockConnection(this.#url);
    const interrupt = () => this.#changed.abort();
    globalThis.document?.addEventListener("visibilitychange", interrupt);
    /** @type {SharedStep | undefined} */
    let last;
    while (!last) {
      await pause(COALESCE_MS);
      const canStream = release && this.#members.size && hasFreeStream() && !globalThis.document?.hidden;
      last = canStream ? await this.#read() : { type: "released" };
    }
    globalThis.document?.removeEventListener("visibilitychange", interrupt);
    release?.();
    this.#transport.shared.delete(this);
    for (const member of this.#members) member.receive(last);
  }

  /**
   * Reads one connection. Returns the last step of all members, or nothing after a change.
   * @returns {Promise<SharedStep | undefined>}
   */
  async #read() {
    const { signal } = (this.#changed = new AbortController());
    const members = [...this.#members];
    const target = { verb: "GET", path: `/onebox/v1/watches?${members.map((member) => member.parameter).join("&")}` };
    const options = { signal, timeoutMs: Infinity, silenceMs: Math.min(...members.map((member) => member.silenceMs)) };
    const transport = { ...this.#transport, token: async () => this.#token };
    for await (const step of connect(transport, this.#url, target, true, Infinity, options)) {
      if (signal.aborted) return;
      if (step.status === 404) return { type: "unsupported" };
      // With the same jitter, the members return together.
      if (!("type" in step)) return { ...step, jitter: Math.random() };
      if (step.status) return { type: step.status === 401 && this.#token ? "refused" : "unsupported" };
      const member = members[Number(step.id)];
      if (!member || step.data === undefined) continue;
      member.receive(step);
      if (step.type === "refused") this.#members.delete(member);
      if (!this.#members.size) return;
    }
  }
}

/**
 * Takes one of the locks that limit the streams of all tabs. Returns a function that releases the
 * lock, or nothing if all are taken. Browsers have locks only for secure pages, like `localhost`.
 * @param {string} url
 * @returns {Promise<(() => void) | undefined>}
 */
async function lockConnection(url) {
  for (let slot = 0; slot < SHARED_STREAMS_MAX; slot++) {
    const release = await new Promise((resolve, reject) => {
      const name = `onebox stream ${slot} ${new URL(url, location.href).host}`;
      navigator.locks.request(name, { ifAvailable: true }, (lock) => (lock ? new Promise(resolve) : resolve(undefined))).catch(reject);
    }).catch(() => () => {});
    if (release) return release;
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
