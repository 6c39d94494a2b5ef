// @ts-check
// The steps of a workflow. Like a future in Rust, a step consumes a signal only while it is
// awaited.

/** @type {Wait[]} */
let waits = [];
/** @type {Code[]} */
const compensations = [];
/** @type {bigint[]} */
const retentions = [];
/** @type {[error: Foreign] | undefined} */
let crash;
/** The calls of the function, or of the running compensation. @type {Step[]} */
let begunCalls = [];
/** A promise may have lost a race, so the end of the function must not wait for it. */
let hasRacedPromises = false;
/** `continueAs` waits for forgotten calls. Signals belong to the new run meanwhile. */
let isContinuing = false;
/** A run keeps the rules of the format in which it began. */
let isOfFormat4 = false;
let isCancelled = false;
/** A waiting cancellation overrides `continueAs`. @type {Code | undefined} */
let revokeContinuation;
/** Counts the calls of `drive`. Only the newest one reports its result. */
let driveCount = 0;

for (const name of /** @type {const} */ (["race", "any"])) {
  /** @type {Code} */
  const original = Promise[name];
  Promise[name] = function (/** @type {Foreign} */ promises) {
    hasRacedPromises = true;
    return original.call(this, promises);
  };
}

class FlowError {
  /** @param {Failed} failed */
  constructor([refusal, reason, isOutcomeUnknown, number]) {
    this.refusal = refusal;
    this.reason = reason;
    this.isOutcomeUnknown = isOutcomeUnknown;
    /** The position of the error in the host. Negative for an error of the runtime. */
    this.number = number;
  }

  /** @param {string} type */
  is(type) {
    return this.refusal === host.PublicName(type);
  }
}

/** Returns false for a bug, which parks the run. @param {unknown} error */
function isFailureOfRun(error) {
  return error instanceof FlowError || error instanceof Refusal;
}

/** Only the prototype changes, because a real `Error` without a handler parks the run at once. */
function makeFlowErrorsErrors() {
  Object.setPrototypeOf(FlowError.prototype, Error.prototype);
  Object.defineProperties(FlowError.prototype, {
    name: { value: "FlowError", writable: true },
    message: {
      get() {
        return `${this.refusal}: ${this.reason}`;
      },
      set(value) {
        Object.defineProperty(this, "message", { value, writable: true });
      },
    },
  });
}

/** Returns the position of the step with the earliest input, or -1. @param {Pollable[]} steps */
function earliest(steps) {
  if (isOfFormat4 || steps.length === 1) return steps.findIndex((step) => step.poll());
  const arrivals = steps.map((step) => step.arrival());
  const first = Math.min(...arrivals);
  return first < Infinity ? arrivals.indexOf(first) : -1;
}

/** @param {Settled} result */
function unwrapped(result) {
  if (result.length !== 1) throw new FlowError(result);
  return result[0];
}

class Step {
  isAwaited = false;
  isCall = false;
  /** The code has accepted that the step fails, or ends after the function. */
  isDetached = false;
  /** @type {string | undefined} */
  tenant;

  /** @param {Pollable["poll"]} poll @param {() => number | undefined} arrival */
  constructor(poll, arrival) {
    /** @type {Settled | undefined} */
    let result;
    let entry = Infinity;
    this.arrival = () => (result ? entry : (entry = arrival() ?? Infinity));
    this.poll = () => (result ??= this.arrival() < Infinity ? poll() : undefined);
  }

  /** @param {TrackedPromise} [owner] @returns {Promise<Settled>} */
  wait(owner) {
    this.isAwaited = true;
    const { poll, arrival, isCall } = this;
    return new NativePromise((settle) => waits.push({ poll, arrival, settle, isCall, owner }));
  }

  /** `trackPromises` replaces this method. @param {Code} [resolved] @param {Code} [rejected] */
  // oxlint-disable-next-line unicorn/no-thenable -- A promise would begin to wait at once.
  then(resolved, rejected) {
    return untrackedThen(this, resolved, rejected);
  }

  /** @param {Code} rejected */
  catch(rejected) {
    this.isDetached = true;
    return this.then(undefined, rejected);
  }

  /** @param {string} method @param {Code} request */
  undoWith(method, request) {
    flow.compensate(() =>
      this.then(
        (response) => flow.call(method, request(response), host.HasUndoneLocally() ? {} : this),
        (error) => error.isOutcomeUnknown && api.refuse("UNKNOWN", "a call may have taken effect"),
      ),
    );
    return this;
  }
}

/** @param {bigint} number @param {string} [method] */
function resultOf(number, method) {
  return new Step(
    () => host.Result(number, method),
    () => host.ResultArrival(number),
  );
}

/** A promise would continue after it has lost a race. @param {unknown} step */
function checkIsStep(step) {
  if (step instanceof Step) return;
  throw new Error("within() and first() take steps of the flow, and no promises");
}

/** @param {Step[]} steps @param {(winner: number, result: Settled) => Settled} finish */
function race(steps, finish) {
  for (const step of steps) step.isDetached = true;
  const poll = () => {
    const winner = earliest(steps);
    const result = steps[winner]?.poll();
    return result && finish(winner, result);
  };
  const raced = new Step(poll, () => Math.min(...steps.map((step) => step.arrival())));
  if (steps.some((step) => begunCalls.includes(step))) begunCalls.push(raced);
  return raced;
}

/** @type {Settled} */
const DEADLINE = ["DEADLINE_EXCEEDED", "a deadline of the workflow has passed", true, -1];

/** @type {Record<string, Code>} */
const flow = {
  id: host.RunId,
  caller: () => callerOf(host.Caller()),
  now: host.Now,
  newId: host.NewId,
  random: host.Random,
  hasChange: host.HasChange,
  call(method, request, how) {
    const step = resultOf(host.Call(method, request, how?.tenant), method);
    step.tenant = how?.tenant;
    step.isCall = true;
    begunCalls.push(step);
    return step;
  },
  transact: (name, type, work) => unwrapped(host.Transact(name, work ?? type, work && type)),
  record(type, event) {
    flow.transact(host.PublicName(type).split(".").pop(), () => host.Record(type, event));
  },
  sleep: (duration) => resultOf(host.Sleep(duration)),
  sleepUntil: (time) => resultOf(host.Sleep(undefined, time)),
  signal(type) {
    host.ExpectSignal(type);
    return new Step(
      () => host.TakeSignal(type),
      () => (isContinuing ? undefined : host.SignalArrival(type)),
    );
  },
  within(duration, step) {
    checkIsStep(step);
    const sleep = host.Sleep(duration);
    const limited = race([step, resultOf(sleep)], (winner, result) => {
      host.DropSleep(sleep);
      return winner === 0 ? result : DEADLINE;
    });
    limited.isCall = step.isCall;
    return limited;
  },
  first(steps) {
    Object.values(steps).forEach(checkIsStep);
    const names = Object.keys(steps);
    return race(Object.values(steps), (winner, result) =>
      result.length === 1 ? [{ [names[winner]]: result[0] ?? true }] : result,
    );
  },
  compensate: (undo) => host.Compensate(compensations.push(undo) - 1),
  failure() {
    const failed = host.Failure();
    return failed && new FlowError(failed);
  },
  continueAs(method, request) {
    const begin = () => {
      if (isCancelled) throw new FlowError(STOPPED);
      host.ContinueAs(method, request);
      const dropped = waits.splice(0);
      return new NativePromise((_, reject) => {
        revokeContinuation = () => {
          waits.push(...dropped);
          reject(new FlowError(STOPPED));
        };
      });
    };
    if (isOfFormat4) return begin();
    isContinuing = true;
    return finishCalls([])
      .finally(() => (isContinuing = false))
      .then(begin);
  },
};

/**
 * Waits for the calls that the code has forgotten, and throws a failure that nothing has caught.
 * @param {Foreign[]} earlier The failures from before the code began.
 */
async function finishCalls(earlier) {
  // The list grows while forgotten async functions continue.
  for (let at = 0; at <= begunCalls.length; at++) {
    if (at === 0 || at === begunCalls.length) await afterReactions();
    const step = begunCalls[at];
    if (!step || step.isDetached) continue;
    if (!step.isAwaited) await step;
    else if (!hasRacedPromises && !step.poll()) await step.catch(() => {});
  }
  for (const error of host.Rejections()) {
    if (isFailureOfRun(error) && !earlier.includes(error)) throw error;
  }
}

/** Settles when all other promises have reacted to the inputs so far. */
function afterReactions() {
  return new Step(
    () => [undefined],
    () => Number.MAX_VALUE,
  );
}

/** Runs the function, its cancellation or a compensation. @param {Code} code */
async function drive(code) {
  const number = ++driveCount;
  begunCalls = [];
  isContinuing = false;
  try {
    const earlier = host.Rejections();
    const result = await code();
    if (!isOfFormat4) await finishCalls(earlier);
    if (unsettled.size > 0) await stopCode();
    host.Complete(result);
  } catch (error) {
    if (number !== driveCount) return;
    if (unsettled.size > 0 && isFailureOfRun(error)) await stopCode();
    if (error instanceof Refusal) host.Refuse(error.type, error.detail);
    else if (!(error instanceof FlowError)) crash = [error];
    else if (error.number < 0) host.Refuse(error.refusal, error.reason);
    else host.Fail(error.number);
  }
}

api.isFlowError = (error) => error instanceof FlowError;
const { asRefusal } = api;
api.asRefusal = (error) => (error instanceof FlowError ? error : asRefusal(error));
api.workflow = (method, code, options) => {
  retentions[register("workflow", method, code)] = options?.retention;
};
root.Retention = (position) => retentions[position] ?? api.days(7);
root.Begin = (position, request, isLegacy) => {
  // A refusal would end each open run, and skip its compensations.
  if (!methods[position]) throw new Error("the pushed code does not implement this workflow");
  isOfFormat4 = isLegacy && host.IsOfFormat4();
  if (!isLegacy) {
    trackPromises();
    api.runAsync = runStoppable;
  }
  if (!isOfFormat4) makeFlowErrorsErrors();
  drive(() => methods[position](flow, request));
};
root.Undo = (number) => {
  // Earlier waits never end.
  waits = [];
  drive(() => compensations[number](flow));
};
root.Advance = () => {
  if (crash) throw crash[0];
  if (unsettled.size > 0 && (mayHaveLosers || stopCount > 0)) pauseLosers();
  if (advanceStop()) return true;
  const position = earliest(waits);
  const result = waits[position]?.poll();
  if (result) waits.splice(position, 1)[0].settle(result);
  return position >= 0;
};
