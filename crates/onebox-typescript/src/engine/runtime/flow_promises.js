// @ts-check
// Tracks which promise of a run waits for which, for `flow_races.js` and `flow_finally.js`.
//
// Invariant: the graph depends only on the code and on the order of the inputs, so each replay
// withdraws the same waits.

const DEADLOCK =
  "the code awaits a promise that no call, sleep or signal can settle; release each lock in a " +
  "`finally` block, and wait for a cancellation with `flow.signal`";

const NativePromise = Promise;
const nativeThen = Promise.prototype.then;
const nativeResolve = Promise.resolve.bind(Promise);
const nativeWithResolvers = Promise.withResolvers.bind(Promise);
const identity = (/** @type {unknown} */ value) => value;

/** @type {Map<unknown, TrackedPromise>} By their promises, the oldest first. */
const unsettled = new Map();
/** The promise whose callback or async function is running. @type {TrackedPromise | undefined} */
let runningPromise;
/** The promise whose executor is running. @type {TrackedPromise | undefined} */
let constructedPromise;
/** The promises by their functions `resolve`. @type {WeakMap<Code, TrackedPromise>} */
const resolvedBy = new WeakMap();
/** A run without a race saves the search for losers. */
let mayHaveLosers = false;

class TrackedPromise {
  /** @type {TrackedPromise[]} */
  sources = [];
  /** @type {TrackedPromise[]} */
  consumers = [];
  /** @type {Wait | undefined} */
  withdrawnWait;
  isSettled = false;
  /** It is the result of the workflow or of a compensation. */
  isMain = false;
  /** The arguments of `then`, or of the executor. @type {unknown[]} */
  callbacks = [];
  /** Has the line of `new Promise`. @type {Error | undefined} */
  deadlock;
  /** Only an async function has it. @type {(() => void) | undefined} */
  unwind;
  hasTakenStep = false;
  stopsAtBirth = stopCount;
  /** The function has failed while this code still had work to do. */
  mayCall = false;
  skippedSteps = 0;
  /** The stop has cut this code short, so it takes no step outside of cleanup. */
  isAborted = false;
  /** Promises inherit this, so a chain of retries handles only one `Abort`. */
  hasHandledAbort = false;

  /** @param {"function" | "then" | "finally" | "race" | "all" | "constructed"} kind */
  constructor(kind) {
    this.kind = kind;
    /** Its own cleanup blocks, and those that have created it. @type {CleanupBlock[]} */
    this.blocks = openBlocks();
    /** @type {PromiseWithResolvers<Foreign>} */
    this.native = nativeWithResolvers();
    unsettled.set(this.native.promise, this);
    /** @type {TrackedPromise | undefined} */
    this.creator = kind === "then" ? constructedPromise : undefined;
    this.creator?.dependOn(this);
    if (runningPromise && isStopped(runningPromise)) {
      this.stopsAtBirth = runningPromise.stopsAtBirth;
      this.mayCall = runningPromise.mayCall;
      this.isAborted = runningPromise.isAborted;
      this.hasHandledAbort = runningPromise.hasHandledAbort;
    }
  }

  /** @param {Foreign} value */
  resolve(value) {
    if (value instanceof Step || value instanceof NativePromise) {
      this.follow(value, this.resolve, this.reject);
    } else this.settle(this.native.resolve, value);
  }

  /** @param {Foreign} error */
  reject(error) {
    const reason = this.isAborted ? new Abort() : error;
    // The failure of stopped code must not fail a compensation.
    if (isStopped(this) && isFailureOfRun(reason)) {
      nativeThen.call(this.native.promise, undefined, () => {});
    }
    this.settle(this.native.reject, reason);
  }

  /** @param {Code} settleNative @param {Foreign} value */
  settle(settleNative, value) {
    this.isSettled = true;
    unsettled.delete(this.native.promise);
    if (this.isAborted) abortedPromises.add(this.native.promise);
    settleNative(value);
  }

  /** Waits for any value. @param {Foreign} value @param {Code} resolved @param {Code} rejected */
  follow(value, resolved, rejected) {
    const source = unsettled.get(value);
    /** @type {TrackedPromise[]} */
    const sources = (this.sources = []);
    if (source) this.dependOn(source);
    const react = (/** @type {Code} */ code) => (/** @type {Foreign} */ result) => {
      // The result of an interrupted `await` must not resume a `finally` block.
      if (this.sources !== sources || this.isSettled) return;
      const error = code === rejected ? result : undefined;
      if (!isStopped(this) || admitResult(this, value, error)) this.run(code, result);
    };
    nativeThen.call(
      value instanceof Step ? nativeThen.call(value.wait(this), unwrapped) : nativeResolve(value),
      react(resolved),
      react(rejected),
    );
  }

  /** Runs code whose exception rejects this promise. @param {Code} code @param {Foreign} [value] */
  run(code, value) {
    const outer = { runningPromise, constructedPromise };
    // oxlint-disable-next-line typescript/no-this-alias -- New promises inherit from this one.
    runningPromise = this;
    constructedPromise = undefined;
    try {
      code.call(this, value);
    } catch (error) {
      this.reject(error);
    }
    ({ runningPromise, constructedPromise } = outer);
  }

  /** Also restores the withdrawn waits of the source. @param {TrackedPromise} source */
  dependOn(source) {
    this.sources.push(source);
    source.consumers.push(this);
    for (const it of source.withSources()) {
      if (it.withdrawnWait) waits.push(it.withdrawnWait);
      it.withdrawnWait = undefined;
    }
  }

  /** Returns this promise, and all for which it waits. */
  withSources() {
    /** @type {Set<TrackedPromise>} */
    const found = new Set([this]);
    for (const it of found) for (const source of it.sources) found.add(source);
    return found;
  }

  isCleaningUp() {
    return this.blocks.some((block) => block.isOpen && block.owner === this);
  }

  /** Returns true for a `.catch(…)` for which nothing waits. */
  isBareCatch() {
    return this.kind === "then" && !this.callbacks[0] && this.consumers.length === 0;
  }

  /** Returns true if this promise only passes a result to its consumers. */
  isPure() {
    if (this.kind !== "then") return !this.unwind;
    if (this.creator && this.creator.kind !== "constructed") return true;
    return this.callbacks.every((it) => this.creator?.callbacks.includes(it) || isPure(it));
  }
}

/** Returns the error of a run that no input can continue. */
function deadlock() {
  return [...unsettled.values()].findLast((it) => it.deadlock)?.deadlock ?? new Error(DEADLOCK);
}

/** @this {Foreign} @param {Foreign} [resolved] @param {Foreign} [rejected] */
function trackedThen(resolved, rejected) {
  const next = new TrackedPromise("then");
  next.callbacks = [resolved, rejected];
  if (!next.creator) {
    next.creator = resolvedBy.get(resolved);
    next.creator?.dependOn(next);
  }
  next.follow(
    this,
    (value) => next.resolve(typeof resolved === "function" ? resolved(value) : value),
    (error) => (typeof rejected === "function" ? next.resolve(rejected(error)) : next.reject(error)),
  );
  return next.native.promise;
}

/**
 * Like `new Promise`. The result waits for the calls of `then` in the executor.
 * @param {"race" | "all" | "constructed"} kind @param {Code} executor
 */
function constructTracked(kind, executor) {
  const created = new TrackedPromise(kind);
  if (kind === "constructed") created.deadlock = new Error(DEADLOCK);
  mayHaveLosers ||= kind !== "all";
  /** Lacks the later holder of a lock, whose stop only frees it. @type {TrackedPromise[]} */
  let members = [];
  const isOfStop = isStopped(created);
  let isResolved = false;
  const once = (/** @type {Code} */ settle) => (/** @type {Foreign} */ value) => {
    if (isResolved) return;
    isResolved = true;
    mayHaveLosers ||= settle === created.reject;
    // The code after `allSettled` would otherwise take a stopped helper for a failed one.
    const sources = isOfStop ? created.sources : members;
    created.isAborted ||= isStopped(created) && sources.some((it) => it.isAborted);
    settle.call(created, value);
  };
  const resolve = once(created.resolve);
  created.callbacks = [resolve, once(created.reject)];
  if (kind === "constructed") resolvedBy.set(resolve, created);
  created.run(() => {
    constructedPromise = created;
    executor(...created.callbacks);
    members = [...created.sources];
  });
  return created.native.promise;
}

/** Replaces the functions of `Promise` for the rest of the request. */
function trackPromises() {
  for (const name of /** @type {const} */ (["race", "any", "all", "allSettled"])) {
    /** @type {Code} */
    const original = NativePromise[name];
    NativePromise[name] = (/** @type {Foreign} */ iterable) => {
      // An iterator can run code of the service, which is no part of the executor.
      const members = [...iterable];
      return constructTracked(name.startsWith("all") ? "all" : "race", (resolve, reject) =>
        nativeThen.call(original.call(NativePromise, members), resolve, reject),
      );
    };
  }
  NativePromise.resolve = (/** @type {Foreign} */ value = undefined) =>
    value instanceof Step ? value.then(identity) : nativeResolve(value);
  // oxlint-disable-next-line unicorn/no-thenable -- A promise is thenable already.
  NativePromise.prototype.then = trackedThen;
  NativePromise.prototype.finally = trackedFinally;
  globalThis.Promise = new Proxy(NativePromise, {
    construct: (_, [executor], target) =>
      Object.setPrototypeOf(constructTracked("constructed", executor), target.prototype),
  });
}
