// @ts-check
// Tracks which promise of a run waits for which, so that the losers of a race can pause.
//
// Invariant: the graph depends only on the code and on the order of the inputs, so each replay
// pauses the same waits.

const NativePromise = Promise;
const nativeThen = Promise.prototype.then;
const nativeResolve = Promise.resolve.bind(Promise);

/** @type {Map<unknown, TrackedPromise>} By their promises, the oldest first. */
const unsettled = new Map();
/** The promise whose callback or async function is running. @type {TrackedPromise | undefined} */
let runningPromise;
/** The promise whose executor is running. @type {TrackedPromise | undefined} */
let constructedPromise;
/** A run without a race saves the search for losers. */
let mayHaveLosers = false;

class TrackedPromise {
  /** @type {TrackedPromise[]} */
  sources = [];
  /** @type {TrackedPromise[]} */
  consumers = [];
  /** @type {Wait | undefined} */
  pausedWait;
  /** The remaining sources lose when this promise settles. */
  isRace = false;
  /** `loser.catch(…)` alone does not resume the loser. */
  isCatch = false;
  /** Only an async function has it. @type {(() => void) | undefined} */
  unwind;
  stopsAtBirth = stopCount;

  constructor() {
    /** Its own `finally` blocks, and those that have created it. @type {FinallyBlock[]} */
    this.blocks = openBlocks();
    /** @type {PromiseWithResolvers<Foreign>} */
    this.native = NativePromise.withResolvers();
    unsettled.set(this.native.promise, this);
    constructedPromise?.dependOn(this);
  }

  /** @param {Foreign} value */
  resolve(value) {
    if (value instanceof Step || value instanceof NativePromise) {
      this.follow(value, this.resolve, this.reject);
    } else if (unsettled.delete(this.native.promise)) this.native.resolve(value);
  }

  /** @param {Foreign} error */
  reject(error) {
    if (unsettled.delete(this.native.promise)) this.native.reject(error);
  }

  /** Waits for any value. @param {Foreign} value @param {Code} resolved @param {Code} rejected */
  follow(value, resolved, rejected) {
    const source = unsettled.get(value);
    this.sources = [];
    if (source) this.dependOn(source);
    nativeThen.call(
      value instanceof Step ? nativeThen.call(value.wait(this), unwrapped) : nativeResolve(value),
      (result) => isStopped(this) || this.run(resolved, result),
      (error) => isStopped(this) || this.run(rejected, error),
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

  /** Also resumes the paused waits of the source. @param {TrackedPromise} source */
  dependOn(source) {
    this.sources.push(source);
    source.consumers.push(this);
    for (const it of source.withSources()) {
      if (it.pausedWait) waits.push(it.pausedWait);
      it.pausedWait = undefined;
    }
  }

  /** Returns this promise, and all for which it waits. */
  withSources() {
    /** @type {Set<TrackedPromise>} */
    const found = new Set([this]);
    for (const it of found) for (const source of it.sources) found.add(source);
    return found;
  }

  /** Returns true if only decided races wait for this promise. */
  hasLost() {
    /** @type {TrackedPromise[]} */
    const open = [this];
    const seen = new Set();
    // The newest consumer comes first, because a deadline in a loop has many decided races.
    for (let it = open.pop(); it; it = open.pop()) {
      if (seen.has(it) || (it.isRace && !unsettled.has(it.native.promise))) continue;
      seen.add(it);
      if (it !== this && isBareCatch(it)) continue;
      if (it.consumers.every(isBareCatch)) return false;
      if (it.blocks.some((block) => block.isOpen && block.owner === it)) return false;
      open.push(...it.consumers);
    }
    return true;
  }
}

/** @param {TrackedPromise} promise */
function isBareCatch(promise) {
  return promise.isCatch && promise.consumers.length === 0;
}

/** Removes the waits of losers and of stopped code. A loser still receives the result of a call. */
function pauseLosers() {
  waits = waits.filter((wait) => {
    const { owner } = wait;
    if (owner && isStopped(owner)) return false;
    if (wait.isCall || !owner?.hasLost()) return true;
    owner.pausedWait = wait;
    return false;
  });
}

/** @this {Foreign} @param {Foreign} [resolved] @param {Foreign} [rejected] */
function trackedThen(resolved, rejected) {
  const next = new TrackedPromise();
  next.isCatch = typeof resolved !== "function";
  next.follow(
    this,
    (value) => next.resolve(next.isCatch ? value : resolved(value)),
    (error) => (typeof rejected === "function" ? next.resolve(rejected(error)) : next.reject(error)),
  );
  return next.native.promise;
}

/**
 * Like `new Promise`. The result waits for the promises that the executor creates.
 * @param {Code} executor @param {{ isRace: boolean }} options
 */
function constructTracked(executor, { isRace }) {
  const created = new TrackedPromise();
  created.isRace = isRace;
  mayHaveLosers ||= isRace;
  let isResolved = false;
  const once = (/** @type {Code} */ settle) => (/** @type {Foreign} */ value) => {
    if (isResolved) return;
    isResolved = true;
    created.sources = [];
    settle.call(created, value);
  };
  created.run(() => {
    constructedPromise = created;
    executor(once(created.resolve), once(created.reject));
  });
  return created.native.promise;
}

/** Replaces the functions of `Promise` for the rest of the request. */
function trackPromises() {
  for (const name of /** @type {const} */ (["race", "any", "all", "allSettled"])) {
    /** @type {Code} */
    const original = NativePromise[name];
    NativePromise[name] = (/** @type {Foreign} */ members) =>
      constructTracked(
        (resolve, reject) => nativeThen.call(original.call(NativePromise, members), resolve, reject),
        { isRace: name === "race" || name === "any" },
      );
  }
  NativePromise.resolve = (/** @type {Foreign} */ value = undefined) =>
    value instanceof Step ? value.then((it) => it) : nativeResolve(value);
  // oxlint-disable-next-line unicorn/no-thenable -- Both are thenable already.
  NativePromise.prototype.then = Step.prototype.then = trackedThen;
  NativePromise.prototype.finally = trackedFinally;
  globalThis.Promise = new Proxy(NativePromise, {
    construct: (_, [executor], target) =>
      Object.setPrototypeOf(constructTracked(executor, { isRace: true }), target.prototype),
  });
}
