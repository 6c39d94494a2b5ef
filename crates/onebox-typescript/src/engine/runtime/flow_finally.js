// @ts-check
// Stops the code of a run. The build turns each async function into a generator, whose `return`
// runs the `finally` blocks and no `catch`. See `project/async_functions.rs`.
//
// Invariant: code that began before a stop continues only inside of a `finally` block.

/** The second round stops the helpers that the `finally` blocks of the first have left behind. */
const STOP_ROUNDS = 2;
/** @type {Failed} */
const STOPPED = ["ABORTED", "the run has stopped the code of this promise", true, -1];

let stopCount = 0;
/** Present while stopped functions unwind. @type {Code | undefined} */
let finishStop;

/** @param {TrackedPromise} promise */
function isStopped(promise) {
  return promise.stopsAtBirth < stopCount && !promise.blocks.some((it) => it.isOpen);
}

/** Returns the `finally` blocks around the running code. @returns {FinallyBlock[]} */
function openBlocks() {
  return runningPromise?.blocks.filter((it) => it.isOpen) ?? [];
}

/** One execution of a `finally` block. Stored bundles call its methods. */
class FinallyBlock {
  isOpen = true;
  owner = runningPromise;
  /** @type {typeof crash} */
  bug;

  constructor() {
    if (this.owner) this.owner.blocks = [...openBlocks(), this];
  }

  /** @param {Foreign} error */
  fail(error) {
    if (!isFailureOfRun(error)) this.bug = [error];
    throw error;
  }

  /** Returns true if the function must return, so that no outer `catch` or loop resumes it. */
  end() {
    this.isOpen = false;
    if (!this.owner || !isStopped(this.owner)) return false;
    crash ??= this.bug;
    return true;
  }
}

/** Runs an async function. @param {() => Generator} begin */
function runStoppable(begin) {
  const task = new TrackedPromise();
  task.run(() => {
    const generator = begin();
    let awaits = 0;
    const proceed = (/** @type {IteratorResult<Foreign>} */ { done, value }) => {
      const number = ++awaits;
      if (done) {
        task.unwind = undefined;
        if (!isStopped(task)) task.resolve(value);
        return;
      }
      // The result of an interrupted `await` must not resume a `finally` block.
      task.follow(
        value,
        (result) => number === awaits && proceed(generator.next(result)),
        (error) => number === awaits && proceed(generator.throw(error)),
      );
    };
    task.unwind = () => proceed(generator.return(undefined));
    proceed(generator.next());
  });
  return task.native.promise;
}

/** @this {Foreign} @param {Foreign} [cleanUp] */
function trackedFinally(cleanUp) {
  function* guard(/** @type {Foreign} */ promise) {
    try {
      return /** @type {unknown} */ (yield promise);
    } finally {
      const block = new FinallyBlock();
      try {
        yield cleanUp?.();
      } catch (error) {
        block.fail(error);
      } finally {
        block.end();
      }
    }
  }
  return runStoppable(() => guard(this));
}

/** Stops all unfinished code, and waits for its `finally` blocks. */
async function stopCode() {
  for (let round = 0; round < STOP_ROUNDS && unsettled.size > 0; round++) {
    stopCount++;
    await new NativePromise((resolve) => (finishStop = resolve));
  }
  unsettled.clear();
}

/** Unwinds the innermost stopped functions. Returns false if a stop needs an input to proceed. */
function advanceStop() {
  if (!finishStop) return false;
  const earlier = [...unsettled.values()].filter((it) => it.stopsAtBirth < stopCount);
  if (earlier.length === 0) {
    finishStop();
    finishStop = undefined;
    return true;
  }
  const functions = new Set(earlier.filter((it) => it.unwind));
  const awaitsHelper = (/** @type {TrackedPromise} */ caller) =>
    [...caller.withSources()].some((it) => it !== caller && functions.has(it));
  const ready = earlier.filter((it) => isStopped(it) && !(it.unwind && awaitsHelper(it)));
  for (const it of ready.reverse()) {
    it.pausedWait = undefined;
    if (it.unwind) it.run(it.unwind);
    else {
      // A `finally` block that awaits this promise would otherwise wait forever.
      nativeThen.call(it.native.promise, undefined, () => {});
      it.reject(new FlowError(STOPPED));
    }
  }
  return ready.length > 0;
}

api.beginFinally = () => new FinallyBlock();
root.CleanUp = () => {
  isCancelled = true;
  finishStop = undefined;
  revokeContinuation?.();
  drive(() => void stopCount++);
};
