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

/** @param {Settled} result */
function unwrapped(result) {
  if (result.length !== 1) throw new FlowError(result);
  return result[0];
}

class Step {
  /** @param {Wait["poll"]} poll */
  constructor(poll) {
    /** @type {Settled | undefined} */
    let result;
    this.poll = () => (result ??= poll());
  }

  /** @param {Code} [resolved] @param {Code} [rejected] */
  // oxlint-disable-next-line unicorn/no-thenable -- A promise would begin to wait at once.
  then(resolved, rejected) {
    const settled = new Promise((settle) => waits.push({ poll: this.poll, settle }));
    return settled.then(unwrapped).then(resolved, rejected);
  }

  /** @param {Code} rejected */
  catch(rejected) {
    return this.then(undefined, rejected);
  }

  /** @param {string} method @param {Code} request */
  undoWith(method, request) {
    flow.compensate(() =>
      this.then(
        (response) => flow.call(method, request(response)),
        (error) => error.isOutcomeUnknown && api.refuse("UNKNOWN", "a call may have taken effect"),
      ),
    );
    return this;
  }
}

/** @param {bigint} number @param {string} [method] */
function resultOf(number, method) {
  return new Step(() => host.Result(number, method));
}

/** A promise would continue after it has lost a race. @param {unknown} step */
function checkIsStep(step) {
  if (step instanceof Step) return;
  throw new Error("within() and first() take steps of the flow, and no promises");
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
  call: (method, request, it) => resultOf(host.Call(method, request, it?.tenant), method),
  transact: (name, type, work) => unwrapped(host.Transact(name, work ?? type, work && type)),
  record(type, event) {
    flow.transact(host.PublicName(type).split(".").pop(), () => host.Record(type, event));
  },
  sleep: (duration) => resultOf(host.Sleep(duration)),
  sleepUntil: (time) => resultOf(host.Sleep(undefined, time)),
  signal(type) {
    host.ExpectSignal(type);
    return new Step(() => host.TakeSignal(type));
  },
  within(duration, step) {
    checkIsStep(step);
    const sleep = flow.sleep(duration);
    return new Step(() => step.poll() ?? (sleep.poll() && DEADLINE));
  },
  first(steps) {
    Object.values(steps).forEach(checkIsStep);
    return new Step(() => {
      for (const name in steps) {
        const result = steps[name].poll();
        if (result) return result.length === 1 ? [{ [name]: result[0] ?? true }] : result;
      }
    });
  },
  compensate: (undo) => host.Compensate(compensations.push(undo) - 1),
  failure() {
    const failed = host.Failure();
    return failed && new FlowError(failed);
  },
  continueAs(method, request) {
    host.ContinueAs(method, request);
    waits = [];
    return new Promise(() => {});
  },
};

/** Runs the function or a compensation. Earlier waits never end. @param {Code} code */
async function drive(code) {
  waits = [];
  try {
    host.Complete(await code());
  } catch (error) {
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
root.Begin = (position, request) => {
  // A refusal would end each open run, and skip its compensations.
  if (!methods[position]) throw new Error("the pushed code does not implement this workflow");
  drive(() => methods[position](flow, request));
};
root.Undo = (number) => drive(() => compensations[number](flow));
root.Advance = () => {
  if (crash) throw crash[0];
  return waits.some((wait, position) => {
    const result = wait.poll();
    if (result) waits.splice(position, 1)[0].settle(result);
    return result;
  });
};
