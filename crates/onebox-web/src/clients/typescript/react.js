// @ts-check
// React hooks for the client. All their state belongs to a scope, which is one client and one user,
// so that no render shows the data of the previous user.
"use client";

import { createContext, createElement, useCallback, useContext, useId, useMemo, useState, useSyncExternalStore } from "react";

/**
 * @typedef {{ data?: any, error?: unknown, isLoading: boolean, isConnected: boolean }} State
 * @typedef {AsyncIterable<unknown> & { loadMore?: () => boolean }} Results
 * @typedef {Record<string, (...given: unknown[]) => any>} Client
 * @typedef {{ client: Client, watches: Map<string, SharedWatch> }} Scope
 */

/** @type {State} */
const LOADING = { isLoading: true, isConnected: false };
/** @type {State} */
const SKIPPED = { isLoading: false, isConnected: false };
const EMPTY_LIST = { items: [], hasMore: false };
const ScopeContext = createContext(/** @type {Scope | undefined} */ (undefined));

/** @param {{ client: Client, user: string | number | null, children?: import("react").ReactNode }} properties */
export function ClientProvider({ client, user, children }) {
  // An open stream would keep showing the data of the previous person.
  if (user === undefined) throw new Error("ClientProvider needs the property `user`: the id of the person who is logged in, or null");
  const value = useMemo(() => ({ client, user, watches: new Map() }), [client, user]);
  return createElement(ScopeContext.Provider, { value }, children);
}

export function useClient() {
  return useScope().client;
}

/**
 * @param {string} name
 * @param {object | null} [request]
 */
export function useLiveQuery(name, request = {}) {
  return useWatch("watch$", name, request, "").state;
}

/**
 * @param {string} name
 * @param {object | null} [request]
 */
export function useLivePages(name, request = {}) {
  // Each component loads its own number of pages.
  const { state, loadMore } = useWatch("watchPages$", name, request, useId());
  const { data = EMPTY_LIST, ...status } = state;
  return { ...data, ...status, loadMore };
}

/** @param {string} name */
export function useMutation(name) {
  const scope = useScope();
  const owner = useMemo(() => ({ scope, name }), [scope, name]);
  const [latest, setLatest] = useState(
    /** @type {{ owner?: object, call?: Promise<unknown>, data?: unknown, error?: unknown }} */ ({}),
  );
  const mutate = useCallback(
    /** @type {(request?: object, options?: object) => Promise<unknown>} */
    (request, options) => {
      /** @type {Promise<unknown>} */
      const call = owner.scope.client[owner.name](request, options);
      /** @param {object} outcome */
      const settle = (outcome) => setLatest((state) => (state.call === call ? { owner, ...outcome } : state));
      setLatest({ owner, call });
      // This also marks a rejection as handled, so an event handler can ignore the promise.
      call.then((data) => settle({ data }), (error) => settle({ error }));
      return call;
    },
    [owner],
  );
  const own = latest.owner === owner ? latest : undefined;
  return { mutate, isPending: Boolean(own?.call), data: own?.data, error: own?.error };
}

function useScope() {
  const scope = useContext(ScopeContext);
  if (!scope?.client) throw new Error("this hook has no client; put <ClientProvider client={client}> around the component");
  return scope;
}

/**
 * @param {string} kind The method of the client that starts the watch.
 * @param {string} name
 * @param {object | null} request
 * @param {string} group Equal requests of one group share a watch.
 */
function useWatch(kind, name, request, group) {
  const { client, watches } = useScope();
  // A component creates a new request in each render, so only its content can identify the watch.
  const key = JSON.stringify([kind, name, request, group], (_, value) => (typeof value === "bigint" ? String(value) : value));
  const subscribe = useCallback(
    /** @param {() => void} listener */
    (listener) => {
      if (request === null) return () => {};
      const watch = watches.get(key) ?? new SharedWatch((options) => client[kind](name, request, options));
      watches.set(key, watch);
      return watch.subscribe(listener, () => watches.delete(key));
    },
    [watches, key],
  );
  const initial = request === null ? SKIPPED : LOADING;
  const state = useSyncExternalStore(subscribe, () => watches.get(key)?.state ?? initial, () => initial);
  return { state, loadMore: useCallback(() => watches.get(key)?.loadMore(), [watches, key]) };
}

/** A watch and its latest result. It ends with its last listener. */
class SharedWatch {
  state = LOADING;
  /** @type {Set<() => void>} */
  #listeners = new Set();
  #stop = new AbortController();
  /** @type {Results | undefined} */
  #results;

  /** @param {(options: object) => Results} start */
  constructor(start) {
    // The watches that this one replaces end first, so that their connections are free.
    queueMicrotask(() => this.#run(start).catch((error) => this.#update({ ...SKIPPED, data: undefined, error })));
  }

  /**
   * @param {() => void} listener
   * @param {() => void} onEnd
   */
  subscribe(listener, onEnd) {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      // StrictMode subscribes again at once, and then keeps the connection.
      queueMicrotask(() => {
        if (this.#listeners.size || this.#stop.signal.aborted) return;
        this.#stop.abort();
        onEnd();
      });
    };
  }

  loadMore() {
    if (this.#results?.loadMore?.()) this.#update({ isLoading: true });
  }

  /** @param {(options: object) => Results} start */
  async #run(start) {
    this.#results = start({
      signal: this.#stop.signal,
      timeoutMs: Infinity,
      onConnection: (/** @type {boolean} */ isConnected) => this.#update({ isConnected }),
      onRefused: (/** @type {unknown} */ error) => this.#update({ data: undefined, error, isLoading: false }),
    });
    for await (const data of this.#results) this.#update({ data, error: undefined, isLoading: false });
  }

  /** @param {Partial<State>} change */
  #update(change) {
    this.state = { ...this.state, ...change };
    for (const listener of this.#listeners) listener();
  }
}
