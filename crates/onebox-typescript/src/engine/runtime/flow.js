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
/** The forgotten calls, which a cancelled run awaits again. @type {Set<unknown>} */
const awaitedByRun = new Set();
/** `continueAs` waits for forgotten calls. Signals belong to the new run meanwhile. */
let isContinuing = false;
/** Nothing is stored or sent before the first wait of a run that continues no other. */
let hasWaited = false;
let isCancelled = false;
/** The result of the function, once it has returned. @type {[Foreign] | undefined} */
let returnedByFunction;
/** A waiting cancellation overrides `continueAs`. @type {Code | undefined} */
let revokeContinuation;
/** Counts the calls of `drive`. Only the newest one reports its result. */
let driveCount = 0;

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
  const cause = causeOf(error);
  return cause instanceof FlowError || cause instanceof Refusal;
}

/** Returns the first bug of `Promise.any`, or its first failure. @type {Code} */
function causeOf(error) {
  if (!(error instanceof AggregateError)) return error;
  const causes = error.errors.map(causeOf);
  const bug = causes.find((it) => !isFailureOfRun(it));
  return bug ?? causes.find((it) => it instanceof Abort) ?? causes[0] ?? error;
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
  if (steps.length === 1) return steps[0].poll() ? 0 : -1;
  const arrivals = steps.map((step) => step.arrival());
  const first = Math.min(...arrivals);
  return first < Infinity ? arrivals.indexOf(first) : -1;
}

/** @param {Settled} result */
function unwrapped(result) {
  if (result.length !== 1) throw result === STOPPED ? new Abort() : new FlowError(result);
  return result[0];
}

class Step {
  isAwaited = false;
  isCall = false;
  isSleep = false;
  /** @type {Signal[]} */
  signals = [];
  /** The code has accepted that the step fails, or ends after the function. */
  isDetached = false;
  /** @type {string | undefined} */
  tenant;
  /** The entry of its call. @type {bigint | undefined} */
  call;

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
    const { poll, arrival, isCall, isSleep, signals } = this;
    return new NativePromise((settle) =>
      waits.push({ poll, arrival, settle, isCall, isSleep, signals, owner }),
    );
  }

  /** @param {Code} [resolved] @param {Code} [rejected] */
  // oxlint-disable-next-line unicorn/no-thenable -- A promise would begin to wait at once.
  then(resolved, rejected) {
    return trackedThen.call(this, resolved, rejected);
  }

  /** @param {Code} rejected */
  catch(rejected) {
    this.isDetached = true;
    return this.then(undefined, rejected);
  }

  /** @param {string} method @param {Code} request */
  undoWith(method, request) {
    const undo = () =>
      this.then(
        (response) => flow.call(method, request(response), this),
        (error) => error.isOutcomeUnknown && api.refuse("UNKNOWN", "a call may have taken effect"),
      );
    flow.compensate(undo, this.call);
    return this;
  }
}

/** @param {bigint} number @param {string} [method] */
function resultOf(number, method) {
  const step = new Step(
    () => host.Result(number, method),
    () => host.ResultArrival(number),
  );
  step.isSleep = method === undefined;
  return step;
}

/** A promise would continue after it has lost a race. @param {unknown} step */
function checkIsStep(step) {
  if (step instanceof Step) return;
  throw new Error("within() and first() take steps of the flow, and no promises");
}

/** @param {Step[]} steps @param {(winner: number, result: Settled) => Settled} finish */
function race(steps, finish) {
  for (const step of steps) step.isDetached = true;
  // A wait that has not begun must not hide the result of a call that is sent.
  if (steps.some((step) => step.isCall)) {
    const never = () => undefined;
    steps = steps.map((step) => (step instanceof AbortedStep ? new Step(never, never) : step));
  }
  const poll = () => {
    const winner = earliest(steps);
    const result = steps[winner]?.poll();
    return result && finish(winner, result);
  };
  const raced = new Step(poll, () => Math.min(...steps.map((step) => step.arrival())));
  if (steps.some((step) => begunCalls.includes(step))) begunCalls.push(raced);
  raced.isCall = steps.some((step) => step.isCall);
  raced.signals = steps.flatMap((step) => step.signals);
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
  keepEffects: host.KeepEffects,
  call(method, request, how) {
    const number = host.Call(method, request, how?.tenant);
    const step = resultOf(number, method);
    step.call = number;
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
    const step = new Step(
      () => host.TakeSignal(type),
      () => (isContinuing ? undefined : host.SignalArrival(type)),
    );
    step.signals = [{ type, error: new Error(CONTESTED_SIGNAL) }];
    return step;
  },
  within(duration, step) {
    checkIsStep(step);
    const sleep = host.Sleep(duration);
    host.MarkDeadline(sleep);
    return race([step, resultOf(sleep)], (winner, result) => {
      host.DropSleep(sleep);
      return winner === 0 ? result : DEADLINE;
    });
  },
  first(steps) {
    Object.values(steps).forEach(checkIsStep);
    const names = Object.keys(steps);
    return race(Object.values(steps), (winner, result) =>
      result.length === 1 ? [{ [names[winner]]: result[0] ?? true }] : result,
    );
  },
  compensate: (undo, call) =>
    host.Compensate(compensations.push(undo) - 1, typeof call === "bigint" ? call : undefined),
  failure() {
    // The run can still complete, so no `finally` block must undo its work.
    const failed = mayStillComplete() ? undefined : host.Failure();
    // This code may now undo the work, so the run must not complete any more.
    hasCutWork ||= !!failed;
    return failed && new FlowError(failed);
  },
  continueAs(method, request) {
    const begin = () => {
      if (isCancelled) throw new RevokedContinuation();
      host.ContinueAs(method, request);
      const dropped = waits.splice(0);
      return new NativePromise((_, reject) => {
        revokeContinuation = () => {
          waits.push(...dropped);
          revokeContinuation = undefined;
          reject(new RevokedContinuation());
        };
      });
    };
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
    if (step && !step.isDetached && !step.isAwaited) awaitedByRun.add(step);
    if (awaitedByRun.has(step)) await step;
  }
  for (const error of host.Rejections()) {
    if (isFailureOfRun(error) && !earlier.includes(error)) throw error;
  }
}

/** Settles when all promises have reacted to the inputs so far, and to the expected steps. */
function afterReactions() {
  return new Step(
    () => [undefined],
    () => (waits.some(isExpectedCall) || waits.some(isExpectedSleep) ? undefined : Number.MAX_VALUE),
  );
}

/** Returns true if the end of the function must wait for the result. @param {Wait} wait */
function isExpectedCall({ isCall, owner }) {
  return isCall && !!owner && !isStopped(owner) && !owner.isBareCatch() && !hasLost(owner);
}

/** Returns true for the sleep of a forgotten helper. @param {Wait} wait */
function isExpectedSleep({ isSleep, owner }) {
  return isSleep && !!owner && !isStopped(owner) && !hasLost(owner) && !isUnobserved(owner);
}

/**
 * Runs the function, its cancellation or a compensation.
 * @param {Code} code @param {Code} [end]
 */
async function drive(code, end = host.Complete) {
  const number = ++driveCount;
  begunCalls = [];
  isContinuing = false;
  try {
    const earlier = host.Rejections();
    const returned = code(flow);
    const main = unsettled.get(returned);
    if (main) main.isMain = true;
    const result = await returned;
    if (number === 1) returnedByFunction = [result];
    if (number === driveCount) await finishCalls(earlier);
    if (number !== driveCount) return;
    if (unsettled.size > 0) await stopCode({ hasFailed: false });
    end(result);
  } catch (thrown) {
    const error = causeOf(thrown);
    if (number !== driveCount && isFailureOfRun(error)) return;
    // A wait in a `finally` block would commit the steps of a request that is refused.
    const mustStop = hasWaited && unsettled.size > 0 && isFailureOfRun(error);
    if (mustStop) await stopCode({ hasFailed: true });
    if (cutsCleanup(error) && compensationErrors.has(code)) crash = [compensationErrors.get(code)];
    else if (error instanceof Refusal) host.Refuse(error.type, error.detail);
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
root.Begin = (position, request, isContinued) => {
  // A refusal would end each open run, and skip its compensations.
  if (!methods[position]) throw new Error("the pushed code does not implement this workflow");
  hasWaited = isContinued;
  trackPromises();
  guardSteps();
  api.runAsync = runStoppable;
  makeFlowErrorsErrors();
  drive(() => methods[position](flow, request));
};
root.Undo = (number) => {
  // Earlier waits never end, but a compensation can await the promise of an earlier call.
  waits = waits.filter((it) => it.isCall);
  drive(compensations[number]);
};
root.Advance = () => {
  if (crash) throw crash[0];
  if (mayHaveLosers) withdrawLosers();
  if (advanceStop()) return true;
  const open = stopCount > 0 ? waits.filter((it) => it.isCall || !isOfStoppedCode(it)) : waits;
  const wait = open[earliest(open)];
  const result = wait?.poll();
  if (result) waits.splice(waits.indexOf(wait), 1)[0].settle(result);
  if (wait) return true;
  if (open.length === 0 && !revokeContinuation) throw deadlock();
  hasWaited = true;
  return false;
};
