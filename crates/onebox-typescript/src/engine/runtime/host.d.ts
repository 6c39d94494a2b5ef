// The types between the runtime and its host. The files of this folder are joined into the body of
// one function, whose parameters are `host` and `description`. `operation.rs` lists the functions.

/** A value of the service's own code. The host checks it against the schema. */
type Foreign = any;
type Code = (...values: Foreign[]) => Foreign;

/** The name of the request or event, the name for errors, and the function that registers code. */
type Slot = [type: string, name: string, role: string];
type Accessor = [name: string, kind: string, index: number, count: number];
type Description = {
  methods: Slot[];
  prepared: Slot[];
  events: Slot[];
  rules: Slot[];
  tables: [string, Accessor[]][];
};

type Failed = [refusal: string, reason: string, isOutcomeUnknown: boolean, number: number];
type Settled = [value: Foreign] | Failed;
/** `arrival` returns the entry of the input that would settle `poll`, or Infinity. */
type Pollable = { poll: () => Settled | undefined; arrival: () => number };
/** `error` has the line that has asked for the signal. */
type Signal = { type: string; error: Error };
type Wait = Pollable & {
  settle: (result: Settled) => void;
  isCall: boolean;
  isSleep: boolean;
  signals: Signal[];
  owner?: TrackedPromise;
};

declare const host: Record<string, Code>;
declare const description: string;
