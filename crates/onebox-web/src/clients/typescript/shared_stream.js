// @ts-check
// Carries the live queries of a web page on one connection. Without TLS, a browser uses HTTP/1.1,
// and all its tabs share six connections to a node. Calls need some of them.

import { onAbort, pause, within } from "./waiting.js";
import { connect, CONNECT_MS_MAX, hasFreeStream, POLL_MS, SILENCE_MS } from "./watch.js";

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
export class PageQuery {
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
export class SharedStream {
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
