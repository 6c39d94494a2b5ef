// @ts-check
// Stops the code of a run. The build turns each async function into a generator, whose `return`
// runs the `finally` blocks and no `catch`. See `async_functions.rs` in `onebox-javascript`.
//
// Invariant: stopped code ends only at an `await`. Outside of cleanup it begins no wait, and after
// a cancellation no call. Cleanup finishes, or parks the run.

/** The second round stops the helpers that the `finally` blocks of the first have left behind. */
const STOP_ROUNDS = 2;
/** Ends a loop that awaits its steps through a promise that nothing tracks. */
const SKIPPED_STEPS_MAX = 100;
const CUT_CLEANUP =
  "this cleanup awaits a helper that the run has stopped, and would skip its remaining steps; " +
  "write `await helper.catch(() => {})`, or call the helper again in the cleanup";
/** @type {Failed} */
const STOPPED = ["ABORTED", "the run has stopped the code of this promise", true, -1];

/** The failure of a promise whose code the stop has cut short. */
class Abort extends FlowError {
  constructor() {
    super(STOPPED);
  }
}

class RevokedContinuation extends Abort {}

/** @param {unknown} error */
function cutsCleanup(error) {
  return causeOf(error) instanceof Abort && !(error instanceof RevokedContinuation);
}

/** Each has the line of `flow.compensate`. @type {Map<Code, Error>} */
const compensationErrors = new Map();
let stopCount = 0;
/** The stop has kept code from a step for which the end of the function would have waited. */
let hasCutWork = false;
/** Present while stopped code ends. @type {{ finish: Code, awaitsCalls: boolean } | undefined} */
let currentStop;
/** Also has those whose handler has turned the `Abort` into a value. @type {Set<unknown>} */
const abortedPromises = new Set();

/** @param {TrackedPromise} promise */
function isStopped(promise) {
  return promise.stopsAtBirth < stopCount && !promise.blocks.some((it) => it.isOpen);
}

/** @param {Wait} wait */
function isOfStoppedCode({ owner }) {
  return !!owner && isStopped(owner);
}

/** @param {TrackedPromise} promise */
function noteCut(promise) {
  hasCutWork ||= !hasLost(promise) && !isUnobserved(promise);
}

/** Returns true if the running code continues after a cancellation as it would without one. */
function mayStillComplete() {
  const isOnItsWay = !!returnedByFunction || !runningPromise?.isAborted;
  return isCancelled && !!currentStop && !hasCutWork && isOnItsWay;
}

/** Returns true if the running code can take no step at all. */
function isMuted() {
  return !!runningPromise?.isAborted && isStopped(runningPromise);
}

/** Returns true if stopped code may begin a step. @param {string} name @param {Foreign[]} values */
function mayBegin(name, values) {
  if (isMuted()) return false;
  if (name === "within") return values[1]?.isCall;
  return name === "call" && !isCancelled && !!currentStop && runningPromise?.mayCall;
}

/** Keeps the steps of stopped code from the host, for the rest of the request. */
function guardSteps() {
  const immediate = ["transact", "compensate"];
  const waiting = ["call", "sleep", "sleepUntil", "signal", "within", "continueAs"];
  for (const name of [...immediate, ...waiting]) {
    const take = flow[name];
    flow[name] = (...values) => {
      if (runningPromise) runningPromise.hasTakenStep = true;
      if (runningPromise && isStopped(runningPromise) && waiting.includes(name)) {
        if (mayBegin(name, values)) return take(...values);
        runningPromise.skippedSteps++;
        noteCut(runningPromise);
        // A retry loop would catch an exception forever.
        return new AbortedStep();
      }
      if (isMuted()) throw new Abort();
      if (name === "compensate") compensationErrors.set(values[0], new Error(CUT_CLEANUP));
      return take(...values);
    };
  }
}

/** Stands for a call or a wait that has not begun. */
class AbortedStep extends Step {
  constructor() {
    super(
      () => STOPPED,
      () => 0,
    );
  }

  undoWith() {
    return this;
  }
}

/**
 * Returns true if stopped code may react to a result. A limiter or a lock frees its slot in a
 * callback, or in a function for which nothing waits. Both therefore receive an `Abort`.
 * @param {TrackedPromise} promise @param {unknown} awaited @param {unknown} error
 */
function admitResult(promise, awaited, error) {
  const isAbort = abortedPromises.has(awaited) || causeOf(error) instanceof Abort;
  if (!isAbort && !promise.isAborted && promise.skippedSteps < SKIPPED_STEPS_MAX) return true;
  promise.isAborted = true;
  if (promise.unwind) {
    if (promise.hasHandledAbort || promise.hasTakenStep || isAwaited(promise)) return false;
  } else if (promise.hasHandledAbort) {
    promise.reject(error);
    return false;
  }
  promise.hasHandledAbort = true;
  return true;
}

/**
 * Returns true if the run or a function waits for a promise.
 * @param {TrackedPromise} promise @returns {boolean}
 */
function isAwaited(promise) {
  const isExecutor = (/** @type {TrackedPromise} */ it) =>
    it === promise.creator && it.kind === "constructed";
  return (
    promise.isMain ||
    promise.consumers.some((it) => !isExecutor(it) && (it.unwind || isAwaited(it)))
  );
}

/** Returns the cleanup blocks around the running code. @returns {CleanupBlock[]} */
function openBlocks() {
  return runningPromise?.blocks.filter((it) => it.isOpen) ?? [];
}

/** One execution of a `finally` block. Stored bundles call its methods. */
class CleanupBlock {
  isOpen = true;
  /** False if only `await helper` remains. */
  hasWork = true;
  owner = runningPromise;
  /** @type {typeof crash} */
  bug;

  constructor() {
    if (this.owner) this.owner.blocks = [...openBlocks(), this];
  }

  /** @param {Foreign} error @param {Error} [cut] Has the line, if the caller has none. */
  fail(error, cut) {
    // An outer block can still catch the error.
    if (cutsCleanup(error) && this.hasWork && openBlocks().length === 1) {
      crash ??= [cut ?? new Error(CUT_CLEANUP)];
    }
    if (!isFailureOfRun(error)) this.bug = [error];
    throw error;
  }

  /** Returns true if the function must return, so that no outer `catch` or loop resumes it. */
  end() {
    this.isOpen = false;
    if (!this.owner?.isAborted || !isStopped(this.owner)) return false;
    crash ??= this.bug;
    return true;
  }
}

/** Runs an async function. @param {() => Generator} begin @param {"function" | "finally"} kind */
function runStoppable(begin, kind = "function") {
  const task = new TrackedPromise(kind);
  task.run(() => {
    const generator = begin();
    const proceed = (/** @type {IteratorResult<Foreign>} */ { done, value }) => {
      if (done) {
        task.unwind = undefined;
        return task.isAborted ? task.reject(new Abort()) : task.resolve(value);
      }
      task.follow(
        value,
        (result) => proceed(generator.next(result)),
        (error) => proceed(generator.throw(error)),
      );
    };
    task.unwind = () => proceed(generator.return(undefined));
    proceed(generator.next());
  });
  return task.native.promise;
}

/** @this {Foreign} @param {Foreign} [cleanUp] */
function trackedFinally(cleanUp) {
  const cut = new Error(CUT_CLEANUP);
  function* guard(/** @type {Foreign} */ promise) {
    try {
      return /** @type {unknown} */ (yield promise);
    } finally {
      const block = new CleanupBlock();
      try {
        yield cleanUp?.();
      } catch (error) {
        block.fail(error, cut);
      } finally {
        block.end();
      }
    }
  }
  return runStoppable(() => guard(this), "finally");
}

/** Stops all unfinished code, and waits for its end. @param {{ hasFailed: boolean }} options */
async function stopCode({ hasFailed }) {
  for (let round = 0; round < STOP_ROUNDS && unsettled.size > 0; round++) {
    stopCount++;
    for (const it of unsettled.values()) it.mayCall = hasFailed && !isCancelled && !hasLost(it);
    await new NativePromise((finish) => (currentStop = { finish, awaitsCalls: hasFailed }));
  }
}

/** Takes the next action of a stop. Returns false if the stop needs an input to proceed. */
function advanceStop() {
  if (!currentStop) return stopCount > 0 && abortWaits();
  const isObserved = (/** @type {Wait} */ { owner }) =>
    owner && !owner.isAborted && !owner.isBareCatch() && !isUnobserved(owner);
  const calls = waits.filter((it) => it.isCall && isOfStoppedCode(it));
  if (currentStop.awaitsCalls && hasWaited && calls.some(isObserved)) return false;
  if (abortWaits()) return true;

  const functions = [...unsettled.values()].filter((it) => it.unwind);
  const stopped = functions.filter(isStopped);
  const awaitsHelper = (/** @type {TrackedPromise} */ caller) =>
    [...caller.withSources()].some((it) => it !== caller && it.unwind && !it.isSettled);
  const innermost = stopped.filter((it) => !awaitsHelper(it));
  if (unwindAll(innermost.filter((it) => it.isAborted))) return true;

  const isCleaningUp = functions.some((it) => it.isCleaningUp());
  if (waits.some((it) => (isCleaningUp ? !isOfStoppedCode(it) : isExpectedCall(it)))) return false;
  // These functions wait for a lost call, or for a promise that only stopped code could settle.
  if (unwindAll(innermost)) return true;
  if (isCleaningUp) return false;
  currentStop.finish();
  currentStop = undefined;
  return true;
}

/** Fails the sleeps and signals of stopped code. Returns false if it has none. */
function abortWaits() {
  const isAborted = (/** @type {Wait} */ it) => !it.isCall && isOfStoppedCode(it);
  const aborted = waits.filter(isAborted);
  waits = waits.filter((it) => !isAborted(it));
  for (const { owner, isSleep, settle } of aborted) {
    if (owner && (isSleep || !returnedByFunction)) noteCut(owner);
    settle(STOPPED);
  }
  return aborted.length > 0;
}

/** @param {TrackedPromise[]} functions */
function unwindAll(functions) {
  for (const it of functions.toReversed()) {
    it.isAborted = true;
    waits = waits.filter((wait) => wait.owner !== it);
    if (it.unwind) it.run(it.unwind);
  }
  return functions.length > 0;
}

/** Runs an async function outside of a run, where nothing stops it. */
api.runAsync = async (/** @type {() => Generator} */ begin) => {
  const generator = begin();
  let next = generator.next();
  while (!next.done) {
    let result;
    try {
      result = await next.value;
    } catch (error) {
      next = generator.throw(error);
      continue;
    }
    next = generator.next(result);
  }
  return next.value;
};
api.beginFinally = () => new CleanupBlock();
root.CleanUp = () => {
  isCancelled = true;
  revokeContinuation?.();
  const forgottenCalls = begunCalls;
  const isComplete = () => !!returnedByFunction && !hasCutWork;
  const stop = async () => {
    await stopCode({ hasFailed: true });
    if (isComplete()) begunCalls.push(...forgottenCalls);
  };
  drive(stop, () =>
    isComplete() ? host.Complete(returnedByFunction?.[0]) : host.Refuse("ABORTED", "cancelled"),
  );
};
