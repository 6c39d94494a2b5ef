// The API of onebox for a service. Each build writes this file. Do not edit.

import "./outside.js";
import type { $Handle, $HasHandles, $OtherNames, $PersonKind } from "./schema.ts";
import type { $Reads, $SealedReads, $Writes } from "./schema.ts";

declare const types: unique symbol;
type Constant<Kind, T, Response = unknown> = string & { readonly [types]: [Kind, T, Response] };

// The types of the constants in "#schema".
export type Message<T> = Constant<string, T>;
export type Event<T> = Constant<"event", T>;
export type Refusal<T> = Constant<"refusal", T>;
export type Method<Request, Response> = Constant<"method", Request, Response>;
export type Endpoint<Request, Response> = Constant<"endpoint", Request, Response>;
export type Hook<Given, Result> = Constant<"hook", Given, Result>;
export type Converted<Row, NewRows> = Constant<"converted", Row, NewRows>;
export type FromRows<Row> = Constant<"from rows", Row>;
export type Callable<Request, Response> = Constant<"method" | "endpoint", Request, Response>;

/** Nanoseconds since 1970, in UTC. */
export type Timestamp = bigint;
/** Nanoseconds. */
export type Duration = bigint;
/** `google.type.Decimal`. */
export type Decimal = { value: string };
/** `google.type.Money`. */
export type Money = { currencyCode: string; units: bigint; nanos: number };
/** A `Decimal`, an integer, or a text like "1.19". An absent value is 0. */
export type Exact = Partial<Decimal> | string | bigint | number | undefined;
/** Exact arithmetic. A function throws a `RangeError` if an operand is malformed, or no result exists. */
interface Arithmetic<Operand, Result> {
  add(one: Operand, other: Operand): Result;
  subtract(one: Operand, other: Operand): Result;
  multiply(amount: Operand, factor: Exact): Result;
  /** Rounds a half away from zero: a `Decimal` to 18 places, and `Money` to 9. */
  divide(amount: Operand, divisor: Exact): Result;
  /** Rounds a half away from zero. */
  round(amount: Operand, places: number): Result;
  compare(one: Operand, other: Operand): -1 | 0 | 1;
}
/** Any JSON object. */
export type Struct = Record<string, unknown>;
/** Any JSON value, including `null`. */
export type Value = unknown;

declare const personal: unique symbol;
/**
 * The value of a personal field, as a feature or a query reads it. It is empty after an erasure. Of
 * the stored fields, only the marked ones accept it.
 */
export type Personal<T> = T & { readonly [personal]?: [T] };
/** Lets a field without the mark store a personal value. No erasure removes this copy. */
export const withoutMark = <T extends string | Uint8Array>(value: T) => value as ValueOf<T>;
/** A personal value in code that runs again later. That code can only pass it on. */
export interface Handle<T> {
  readonly [types]: ["handle", T];
}
/** A message as `apply` and the body of a workflow see it: with a handle for each personal value. */
export type Sealed<T> = $HasHandles extends true ? WithHandles<T> : T;
type WithHandles<T> = T extends unknown
  ? typeof personal extends keyof T
    ? $Handle<ValueOf<T>>
    : T extends Uint8Array
      ? T
      : T extends Map<infer Key, infer Value>
        ? Map<Key, WithHandles<Value>>
        : T extends object
          ? { [Field in keyof T]: WithHandles<T[Field]> }
          : T
  : never;
type ValueOf<T> = T extends string ? string : Uint8Array;
/** The id of a person. The kind is optional while the schema has only one. */
export type Person = [id: bigint | number | string | Uint8Array, ...kind: $PersonKind];

/**
 * The terms of a login. It lasts 30 days by default, and at most 400. With several kinds of persons, a
 * user is `KIND:ID`. Only the one `bareKind` uses bare ids.
 */
export type Login = { roles?: readonly string[]; lifetime?: Duration; bareKind?: [...$PersonKind, never][0] };

/** A message that the code writes. An omitted field has its default. */
export type Input<T> = NoInfer<Partly<T>>;
type Partly<T> = T extends string | Uint8Array
  ? typeof personal extends keyof T
    ? ValueOf<T> | $Handle<ValueOf<T>>
    : T
  : Composed<T>;
type Composed<T> = T extends (infer Item)[]
  ? readonly Partly<Item>[]
  : T extends Map<infer Key, infer Value>
    ? ReadonlyMap<Key, Partly<Value>>
    : T extends object
      ? { [Field in keyof T]?: Partly<T[Field]> | Inherited<Field> } & Copied<Renamed<T>>
      : T;
/** The fields of a message, by the other names that they have or had. */
type Renamed<T> = {
  [Field in keyof T & keyof $OtherNames as Exclude<$OtherNames[Field], keyof T>]: Field;
};
/** An object with one of the other names would lose a value. */
type Copied<Fields> = [keyof Fields] extends [never]
  ? unknown
  : { [Other in keyof Fields]?: `this message has the field as ${Fields[Other] & string}` };
/** An object that omits a field like `constructor` inherits a function of that name. */
type Inherited<Field> = (typeof Object.prototype)[Field & keyof typeof Object.prototype];

/** A row that the code writes. It names every field, and an absent one as `undefined`. */
export type WholeRow<Row> = Copied<Renamed<Row>> & AllFields<Row>;
type AllFields<Row> = { [Field in keyof Row]: Partly<Row[Field]> };
type Changes<Row, Given> = object & {
  [Field in keyof Given]: Field extends keyof Row
    ? Partly<Row[Field]> | (Field extends ReceivedField<Given> ? Omitted<Given[Field]> : never)
    : Field extends typeof received
      ? unknown
      : never;
};
type Omitted<Value> = [Value] extends [undefined] ? never : undefined;

declare const received: unique symbol;
/** An event, its messages and their spread copies have no property for an absent field. */
type Received<T> = T &
  Spreadable<T> & { [Field in keyof T as MessageField<T, Field>]?: Spreadable<T[Field] & {}> };
type Spreadable<T> = { readonly [received]?: keyof T };
type ReceivedField<Given> = Given[typeof received & keyof Given];
/** The check of handles gives them the type `void`. */
type MessageField<T, Field extends keyof T> = T[Field] extends Scalar | void
  ? never
  : [undefined, T[Field]] extends [T[Field], object | undefined]
    ? Field
    : never;

/** The argument for a stored message. `Given` is the type of the object that the code passes. */
type Stored<T, Given, Accepted = Input<T>> = Checked<
  Given,
  Composed<T>,
  Accepted,
  Leaks<Given, T> | Losses<Given, T>
>;
/** Like `Stored`, for a message that may leave the service with any personal value. */
type Sent<T, Given> = Checked<Given, Composed<T>, Input<T>, Losses<Given, T>>;
/** Like `Stored`, for a row. `Accepted` demands its fields. */
type Written<Row, Given, Accepted> = Checked<
  Given,
  Accepted,
  Accepted,
  Leaks<Given, Row> | NestedLosses<Given, Row, []>
>;
/**
 * `Accepted`, or the texts of the problems. The last branch only lets TypeScript infer `Given`. In
 * a generic helper that passes its input on, `Given` is identical to `Generic`.
 */
type Checked<Given, Generic, Accepted, Problems> = [Given] extends [unknown]
  ? (<X>() => X extends Given ? 1 : 2) extends <X>() => X extends Generic ? 1 : 2
    ? Accepted
    : [Problems] extends [never]
      ? Accepted
      : NoInfer<`${Problems & string}`>
  : Given & NoInfer<Accepted>;

/** The search in a message ends at this depth, because messages can be recursive. */
type IsOpaque<Given, Depth extends 0[]> = 0 extends 1 & Given
  ? true
  : Depth["length"] extends 6
    ? true
    : false;
type NoData = undefined | ((...values: never[]) => unknown);
type Scalar = string | number | bigint | boolean | Uint8Array | Handle<unknown> | NoData;
type Items<Item> = readonly Item[] | ReadonlyMap<unknown, Item>;
type ItemOf<T> = T extends Items<infer Item> ? Item : unknown;
type FieldOf<T, Field> = Field extends keyof T ? NonNullable<T[Field]> : unknown;

/** Describes each personal value that a field without the mark would keep. */
type Leaks<Given, T, Path extends string = "", Depth extends 0[] = []> = $HasHandles extends false
  ? never
  : IsOpaque<Given, Depth> extends true
    ? never
    : Given extends Scalar
      ? typeof personal extends Exclude<keyof Given, keyof T>
        ? `${Path} would keep a personal value after an erasure: ${LeakRemedy}`
        : never
      : Given extends Items<unknown>
        ? Leaks<ItemOf<Given>, ItemOf<T>, Path, [...Depth, 0]>
        : {
            [Field in StoredKeys<Given, T>]: Leaks<
              Given[Field],
              FieldOf<T, Field>,
              Path extends "" ? Field : `${Path}.${Field}`,
              [...Depth, 0]
            >;
          }[StoredKeys<Given, T>];
type LeakRemedy = "mark the field personal, or pass withoutMark(value)";
/** A JSON value stores all properties. */
type StoredKeys<Given, T> = keyof Given & string & (unknown extends T ? string : keyof T);

/** Describes each field that an object lacks while it has a surplus property, as after a rename. */
type Losses<Given, T, Depth extends 0[] = []> =
  IsOpaque<Given, Depth> extends true
    ? never
    : Given extends Scalar
      ? never
      : Given extends Items<unknown>
        ? Losses<ItemOf<Given>, ItemOf<T>, [...Depth, 0]>
        :
            | `${Surplus<Given, T>} is no field, and ${Missing<Given, T>} is missing: ${LossRemedy}`
            | NestedLosses<Given, T, Depth>;
type NestedLosses<Given, T, Depth extends 0[]> = {
  [Field in keyof Given & keyof T]: Losses<Given[Field], FieldOf<T, Field>, [...Depth, 0]>;
}[keyof Given & keyof T];
type Surplus<Given, T> = string &
  keyof { [It in Exclude<keyof Given, keyof T> as [Given[It]] extends [NoData] ? never : It]: 0 };
type Missing<Given, T> = string & Exclude<keyof T, keyof Given>;
type LossRemedy = "set each missing field, or omit the surplus property";

/** Rejects a returned object with a field that the message lacks, or with a loss inside a field. */
type Exactly<Given, T> = Given & { [Field in Exclude<keyof Given, keyof T>]: never } & NoInfer<
  Checked<Given, Partly<T>, unknown, Given extends unknown ? NestedLosses<Given, T, []> : never>
>;

export type Code =
  | "INVALID_ARGUMENT"
  | "DEADLINE_EXCEEDED"
  | "NOT_FOUND"
  | "ALREADY_EXISTS"
  | "PERMISSION_DENIED"
  | "RESOURCE_EXHAUSTED"
  | "FAILED_PRECONDITION"
  | "ABORTED"
  | "OUT_OF_RANGE"
  | "UNIMPLEMENTED"
  | "UNAVAILABLE"
  | "UNAUTHENTICATED";
/** The refusal of a call or a run: one of a schema, a code, or the status of an endpoint. */
export type RefusalName = Refusal<unknown> | Code | "UNKNOWN" | `http.${number}`;

/** Rows in the order of an index. It has `toArray()`, `map()`, `find()` and the like. */
export interface Scan<Row> extends IteratorObject<Row, undefined> {
  reverse(): Scan<Row>;
  /** Skips all rows up to the position of this one, which need not exist. */
  after(row: Input<Row>): Scan<Row>;
  /** Returns up to 1,000 rows. A size of 0 means 50. The last page has an empty token. */
  page(pageSize: number, pageToken: string): { rows: Row[]; nextPageToken: string };
  /** Counts the rows without reading them. */
  count(): number;
  /** Adds up a field without building the rows. An absent value adds nothing. */
  sum<Field extends NumberField<Row>>(field: Field): NonNullable<Row[Field]>;
}
type NumberField<Row> = keyof Row &
  { [Field in keyof Row]-?: NonNullable<Row[Field]> extends number | bigint ? Field : never }[keyof Row];

/** `from` and `through` include their value. `after` and `before` exclude it. */
export type Range<T> = { from?: T; after?: T; through?: T; before?: T };

export interface Writes<Row, Key extends unknown[]> {
  /** Inserts a row, or replaces the whole row with the same key. */
  put<Given>(row: Written<Row, Given, WholeRow<Row>>): void;
  delete(...key: Key): void;
}

export interface Updates<Row, Key extends unknown[]> {
  /** Changes the named fields of a row, which must exist. `undefined` makes a field absent. */
  update<Given>(...values: [...key: Key, changes: Written<Row, Given, Changes<Row, Given>>]): void;
}

export interface Caller {
  readonly name: string;
  readonly roles: readonly string[];
  hasRole(role: string): boolean;
  /** Returns the sender of a message or of a followed event. */
  service(): { service: string; tenant: string } | undefined;
}

/** Read access to the rows of one tenant. Features, queries and `apply` all have it. */
export interface Tables extends $Reads {
  /** Returns the log time. */
  now(): Timestamp;
  /** Returns the active version of `apply`. */
  version(): number;
}

/** The access of `apply`. Its rows have handles, also in a helper that takes `Tables`. */
export type Rows = $Writes & $SealedReads & Tables;

/** The functions of a finished migration, which never run. Delete them with the replaced table. */
export interface Conversion<Row, NewRows> {
  convert(row: Sealed<Row>): unknown;
  restore(rows: Sealed<NewRows>): unknown;
}

/** The compacted stream of one tenant, while a rule runs. */
export interface Compactor {
  /** The stream has the groups by stage, from 0 to 255, and then by key. */
  group(stage: number, ...key: (string | bigint | number | boolean | Uint8Array)[]): Group;
  /** Returns the version of `apply` with which the event was recorded. */
  version(): number;
}

/** The events with one stage and one key. */
export interface Group {
  last<T>(type: Event<T>): Sealed<T> | undefined;
  push<T, Given = unknown>(type: Event<T>, event: Stored<T, Given>): void;
  keepOnly<T, Given = unknown>(type: Event<T>, event: Stored<T, Given>): void;
  clear(): void;
}

/** The access of a query. */
export interface Reader extends Tables {
  caller(): Caller;
  /** Runs a method with the option `sql` for this caller. In a feature, it sees the recorded events. */
  select<T, R>(method: Method<T, R> & Sql, request: Input<T>): R;
}

/** A method with the option `sql`. */
export type Sql = { readonly sql: true };

/** A method that lacks the option `timer`. */
export type NoTimer = {
  readonly timer: "give the method option (onebox.method) = { timer: { key: ['FIELD'] } }";
};
/** A method with these fields in the option `timer`. */
export type TimerKey<Key> = { readonly timerKey: Key };
/** A method that a timer can execute. */
type Timed<T, Key> = Method<T, unknown> & { readonly timer?: "declared"; readonly timerKey?: Key };
/** The default of an omitted field would select another timer. */
type WithKey<T, Key> = Input<T> & NoInfer<{ [Field in Key & string]: unknown }>;
/** After an outage, a timer with `catchUp` fires for each missed time, and otherwise once. */
type Missed = { catchUp: boolean };
type Repetition = { every?: Duration } & Partial<Missed>;
export type Weekday = `${"mon" | "tues" | "wednes" | "thurs" | "fri" | "satur" | "sun"}day`;
/** Local times, such as `at: "09:30"`. A month that lacks a day uses its last day. */
export type Calendar = { at: string; timeZone: string } & (
  | { every: "day" }
  | { every: "week"; on: Weekday | readonly Weekday[] }
  | { every: "month"; on: number | readonly number[] }
);
/** The request that receives the result, in its fields `response` and `refusal`. */
type Reply<T, Given> = [
  Method<T, unknown>,
  Checked<Given, Composed<T>, Input<T>, Leaks<Given, T> | Losses<Given & FilledLater, T>>,
];
type FilledLater = { response: undefined; refusal: undefined; reason: undefined };
type Delivery<T, Given = unknown> = { tenant?: string; reply?: Reply<T, Given> };

/** Receives the refusal or the failure of a script. */
export type RefuseScript = (error: { isRefusal: boolean; reason: string }) => never;

/** The access of a feature. */
export interface Tx extends Reader {
  /** Records an event and applies it. Later reads see its rows. */
  record<T, Given = unknown>(type: Event<T>, event: Stored<T, Given>): void;
  /** Returns an id. The request must record it in a field with the option `new_id`. */
  newId(): bigint;
  /** Returns 64 bits. Anybody who can read the log can compute them. */
  random(): bigint;
  /** Executes a request later, exactly once. Replaces a timer with the same key. */
  schedule<T, Key = never, Given = unknown>(
    at: Timestamp,
    method: Timed<T, Key>,
    request: Stored<T, Given, WithKey<T, Key>>,
    how?: Repetition,
  ): void;
  /** Repeats a request, and returns its first time. Refuses an invalid zone, time or day. */
  scheduleOn<T, Key = never, Given = unknown>(
    after: Timestamp,
    calendar: Calendar,
    method: Timed<T, Key>,
    request: Stored<T, Given, WithKey<T, Key>>,
    how: Missed,
  ): Timestamp;
  /** Cancels the timer with the key of this request. */
  cancel<T, Key = never>(method: Timed<T, Key>, request: WithKey<T, Key>): void;
  /** Returns the time for which a timer has planned this request, also after a delay. */
  plannedFor(): Timestamp | undefined;
  /** Sends a message to this service or an imported one. The default is the same tenant. */
  send<T, R, Given = unknown, GivenReply = unknown>(
    method: Method<T, unknown>,
    request: Stored<T, Given>,
    how?: Delivery<R, GivenReply>,
  ): void;
  callEndpoint<T, R, Given = unknown, GivenReply = unknown>(
    call: Endpoint<T, unknown>,
    request: Sent<T, Given>,
    how: { reply: Reply<R, GivenReply> },
  ): void;
  /** Records an event, and passes it to a run. Returns false if the run has ended. */
  signalWorkflow<T, Given = unknown>(run: bigint, type: Event<T>, event: Stored<T, Given>): boolean;
  cancelWorkflow(run: bigint): boolean;
  /** Empties all personal fields of a person for ever, also in old events and backups. */
  erasePerson(...person: Person): void;
  isPersonErased(...person: Person): boolean;
  /** Begins a login under the id of a person. Return the result in a field with `login_token`. */
  logIn(user: Person[0], how?: Login): string;
  /** Ends the login of the caller. */
  logOut(): void;
  /** Ends all logins of a user. */
  endLogins(user: Person[0]): void;
  /** Returns the value behind a handle of the workflow, or `undefined` if its person is erased. */
  openPersonal<T>(handle: $Handle<T>): Personal<T> | undefined;
  /** Executes the next step of large work soon after this request. */
  continueWith<T, Given = unknown>(method: Method<T, unknown>, request: Stored<T, Given>): void;
  /** Runs `work`. If it throws, undoes its events, timers and messages, and throws the error. */
  runOrUndo<T>(work: (tx: Tx) => T): T;
  /** Discards the events of `work`. Returns `undefined` if it is too large for this request. */
  runAndDiscard<T>(work: (tx: Tx) => T): { value: T } | undefined;
  /** Halves `itemsMax` until a dry run of `work` fits, and then runs it. */
  runWithinBudget<T>(itemsMax: number, work: (tx: Tx, items: number) => T): T;
  /** Runs the script of the tenant. Returns `undefined` without a script or a result. */
  hook<T, R>(hook: Hook<T, R>, input: () => Input<T>, refuse?: RefuseScript): R | undefined;
  /** An empty source removes the script. */
  installScript(hook: Hook<unknown, unknown>, source: string, refuse?: RefuseScript): void;
}

declare const prepared: unique symbol;
/** A method whose request has a `prepared` field of this type. */
export type Prepared<T> = { readonly [prepared]: T };

/** Uses a key of the tenant that is in neither the log nor a backup. */
export interface Signer {
  /** Returns a MAC of 64 hexadecimal digits. */
  sign(text: string): string;
  /** Compares in constant time. */
  verify(text: string, signature: string): boolean;
}

/** The cost of Argon2id. Default: 19,456 KiB and 2 passes. */
export type PasswordCost = { memoryKib?: number; passes?: number };

export interface Secrets extends Signer {
  /** Returns a text with the cost, a new salt and the hash. */
  hashPassword(password: string, cost?: PasswordCost): string;
  /** Without a hash, it takes the time of `cost` and returns false. */
  verifyPassword(password: string, hash: string | undefined, cost?: PasswordCost): boolean;
}

/** The steps before and after a feature. Only the feature can refuse. */
export interface Preparation<Request, Response, Result, Read> {
  /** The message that `read` returns. */
  input?: Message<Read>;
  /** Lacks the secret fields. The rows can change before the feature runs. */
  read?(reader: Reader, request: Request): Input<Read>;
  /** Computes the `prepared` field. Only this step receives the secret fields. */
  prepare(request: Request, input: NoInfer<Read>, secrets: Secrets): Input<Result>;
  /** Returns a response that is not stored. Also runs for a repeated idempotency key. */
  finish?(response: Response, prepared: Result, signer: Signer): Input<Response>;
}

export interface Refused {
  /** The full name of the refusal, or its code. */
  readonly refusal: string;
  readonly reason: string;
  is(refusal: RefusalName): boolean;
}

/** The refusal of a step. A workflow that does not catch it fails with it. */
export interface FlowError extends Refused {
  /** The call may have taken effect. */
  readonly isOutcomeUnknown: boolean;
}

/** One wait of a workflow. Unlike a promise, it stops when it loses in `within` or `first`. */
export interface Step<T> extends PromiseLike<T> {
  readonly [types]: "step";
  catch<U>(rejected: (error: FlowError) => U | PromiseLike<U>): Promise<T | U>;
}

export interface CallStep<T> extends Step<T> {
  /** Calls another method of the same tenant if this call succeeds and the run fails. */
  undoWith<U, Given = unknown>(
    method: Callable<U, unknown>,
    request: (response: T) => Sent<U, Given>,
  ): Step<T>;
}

/** The access of a workflow. */
export interface Flow {
  id(): bigint;
  caller(): Caller;
  now(): Timestamp;
  newId(): bigint;
  random(): bigint;
  /** Begins a call at once. `await` returns its response, or throws a `FlowError`. */
  call<T, R, Given = unknown>(
    method: Callable<T, R>,
    request: Sent<T, Given>,
    how?: { tenant?: string },
  ): CallStep<Sealed<R>>;
  /** Runs `work` once, like a feature. It must not change an outer variable. */
  transact(name: string, work: (tx: Tx) => undefined | void): void;
  transact<T, Given = unknown>(
    name: string,
    result: Message<T>,
    work: (tx: Tx) => Stored<T, Given>,
  ): Sealed<T>;
  record<T, Given = unknown>(type: Event<T>, event: Stored<T, Given>): void;
  sleep(duration: Duration): Step<void>;
  sleepUntil(time: Timestamp): Step<void>;
  /** Waits for the next event of this type from `tx.signalWorkflow`. */
  signal<T>(type: Event<T>): Step<Sealed<T>>;
  /** Fails with DEADLINE_EXCEEDED if the step takes longer. */
  within<T>(duration: Duration, step: Step<T>): Step<T>;
  /** Returns an object with only the first result. The other steps consume no signal. */
  first<S extends Record<string, Step<unknown>>>(
    steps: S,
  ): Step<{ [Name in keyof S]?: Awaited<S[Name]> extends void ? true : Awaited<S[Name]> }>;
  /** Registers work for a failed or cancelled run. The newest runs first. */
  compensate(undo: () => unknown): void;
  /** Lets the effects so far stay, even if the run fails later, and drops the compensations. */
  keepEffects(): void;
  failure(): FlowError | undefined;
  /** Returns false if the run has passed this place with code that lacked this call. */
  hasChange(name: string): boolean;
  /** Begins the run again with an empty journal. With compensations, call `keepEffects` first. */
  continueAs<T, Given = unknown>(
    method: Method<T, unknown>,
    request: Stored<T, Given>,
  ): Promise<never>;
}

type Output<Response> = Response extends { response?: infer T } ? T : never;

/** A spec before its request. A user is `"ann"`, `"ann [clerk]"`, or `""` without a token. */
export interface Given<Request, Response> {
  about(markdown: string): this;
  given<T>(type: Event<T>, event: Input<T>, ...more: Input<T>[]): this;
  givenErased(...person: Person): this;
  givenRequest<T>(method: Method<T, unknown>, request: Input<T>): this;
  givenRequestBy<T>(user: string, method: Method<T, unknown>, request: Input<T>): this;
  givenResponse<T, R>(call: Callable<T, R>, request: Input<T>, response: Input<R>): this;
  givenRefusal<T>(call: Callable<T, unknown>, request: Input<T>, refusal: RefusalName): this;
  /** Default: 2020-01-01T00:00:00Z. */
  at(time: Timestamp): this;
  /** Lets time pass. Due timers fire. */
  after(duration: Duration): this;
  tenant(name: string): this;
  asUser(user: string): this;
  sentBy(service: string, tenant: string): this;
  nextId(id: bigint): this;
  when(request: Input<Request>): When<Response>;
}

export interface When<Response> {
  returns(response: Input<Response>): Spec;
  refused<T>(type: Refusal<T>, fields: Input<T>): Spec;
  refused(code: Code): Spec;
}

/** A complete spec. It expects exactly the listed effects, in their order. */
export interface Spec {
  records<T>(type: Event<T>, event: Input<T>, ...more: Input<T>[]): Spec;
  schedules<T>(at: Timestamp, method: Method<T, unknown>, request: Input<T>, how?: Repetition): Spec;
  schedulesOn<T>(
    first: Timestamp,
    calendar: Calendar,
    method: Method<T, unknown>,
    request: Input<T>,
    how?: { catchUp?: boolean },
  ): Spec;
  installs(hook: Hook<unknown, unknown>, source: string): Spec;
  erases(...person: Person): Spec;
  /** The response of a spec has the text `"token"` for the result of `logIn`. */
  logsIn(user: Person[0], how?: Login): Spec;
  /** Expects `logOut` or `endLogins`. */
  logsOut(user: Person[0]): Spec;
  cancels<T>(method: Method<T, unknown>, request: Input<T>): Spec;
  sends<T, R>(method: Method<T, unknown>, request: Input<T>, how?: Delivery<R>): Spec;
  /** Expects an outside call, or any call of a workflow. */
  calls<T>(call: Callable<T, unknown>, request: Input<T>, how?: { tenant?: string }): Spec;
  thenResponse<T, R>(call: Callable<T, R>, request: Input<T>, response: Input<R>): Spec;
  thenRefusal<T>(call: Callable<T, unknown>, request: Input<T>, it: RefusalName, why?: string): Spec;
  thenRequest<T>(method: Method<T, unknown>, request: Input<T>): Spec;
  thenRequestBy<T>(user: string, method: Method<T, unknown>, request: Input<T>): Spec;
  thenWait(duration: Duration): Spec;
  completes<R>(workflow: Method<unknown, R>, output: Input<Output<R>>): Spec;
  fails(workflow: Method<unknown, unknown>, refusal: RefusalName): Spec;
  parks(workflow: Method<unknown, unknown>): Spec;
}

export interface Random {
  below(bound: number): number;
  oneIn(times: number): boolean;
  choose<T>(items: readonly T[]): T | undefined;
}

export type Call = { readonly [types]: "call" };

export interface SentCall {
  is<T>(method: Callable<T, unknown>): this is { request: T };
  /** Lets an endpoint send a webhook. It can arrive early, late, and several times. */
  sendWebhook<T>(method: Method<T, unknown>, request: Input<T>): void;
}

export interface SuccessfulCall {
  readonly caller: Caller;
  is<T, R>(method: Method<T, R>): this is { request: T; response: R };
}

/** The requests and the invariants of one tenant in `simulate`. A check fails by throwing. */
export interface Workload {
  users?: string[];
  next(random: Random, caller: Caller): Call;
  /** A client has received a response. */
  succeeded?(call: SuccessfulCall): void;
  /** The log has another write. A timer has an empty response. */
  committed?(call: SuccessfulCall): void;
  /** Plays the other services and the endpoints. `undefined` and `refuse()` refuse the call. */
  respond?(call: SentCall, random: Random): object | undefined;
  /** Returns the next event of a followed service, as a call of its method. */
  followedEvent?(random: Random): Call | undefined;
  /** Returns true if a run may stay parked with this problem. */
  mayPark?(problem: string): boolean;
  checkState?(tables: Tables): void;
  /** Checks the last state, in which no message or call is under way. Runs may still wait. */
  checkEnd?(tables: Tables): void;
}

interface Api {
  /** Implements a method that records events. */
  feature<T, R, Given extends Partly<R>>(
    method: Method<T, R>,
    run: (tx: Tx, request: NoInfer<T>) => Exactly<Given, NoInfer<R>>,
  ): void;
  /** Implements the steps around a feature whose request has a `prepared` field. */
  prepare<T, R, Result, Read = undefined>(
    method: Method<T, R> & Prepared<Result>,
    steps: Preparation<NoInfer<T>, NoInfer<R>, NoInfer<Result>, Read>,
  ): void;
  /** Implements a read-only method. */
  query<T, R, Given extends Partly<R>>(
    method: Method<T, R>,
    run: (reader: Reader, request: NoInfer<T>) => Exactly<Given, NoInfer<R>>,
  ): void;
  /** Writes the rows of an event. The result must depend only on the event and on rows. */
  apply<T>(type: Event<T>, run: (rows: Rows, event: NoInfer<Received<Sealed<T>>>) => void): void;
  /** Computes the rows of a table with `from_rows`. `old` has the fields of the running version. */
  convert<T, Old = any>(
    row: FromRows<T>,
    run: (old: Old) => NoInfer<WholeRow<T> | WholeRow<T>[]>,
  ): void;
  /** Has no effect, because the migration is finished. */
  convert<T, N>(row: Converted<T, N>, conversion: NoInfer<Conversion<T, N>>): void;
  /** The rule of an event with the option `compact`. An event that it adds to no group is dropped. */
  compact<T>(type: Event<T>, rule: (stream: Compactor, event: NoInfer<Sealed<T>>) => void): void;
  workflow<T, R, Given = unknown>(
    method: Method<T, R>,
    run: (flow: Flow, request: NoInfer<Sealed<T>>) => Promise<Sent<Output<R>, Given>>,
    options?: { retention?: Duration },
  ): void;
  /** Ends the request, and undoes its events. */
  refuse<T>(type: Refusal<T>, fields: Input<T>): never;
  refuse(code: Code, message: string): never;
  /** Describes a `refuse()` or a `FlowError`, and throws other errors. */
  asRefusal(error: unknown): Refused;
  isFlowError(error: unknown): error is FlowError;
  specs<T, R>(method: Method<T, R>, list: (spec: (name: string) => Given<T, R>) => Spec[]): void;
  workload(create: () => Workload): void;
  call<T>(method: Method<T, unknown>, request: Input<T>): Call;
  /** `list` names a method and the values that select its items, like `GetStock 7`. */
  pageTokens(list: string): { encode(position: bigint[]): string; decode(token: string): bigint[] };
  /** Converts a `Date`, or a text like "2030-01-31T12:00:00Z". */
  time(date: string | Date): Timestamp;
  toDate(time: Timestamp): Date;
  seconds(count: number | bigint): Duration;
  minutes(count: number | bigint): Duration;
  hours(count: number | bigint): Duration;
  days(count: number | bigint): Duration;
  decimal: Arithmetic<Exact, Decimal> & { of(number: Exact): Decimal };
  money: Arithmetic<Partial<Money> | undefined, Money> & {
    of(currency: string, amount: Exact): Money;
    amount(money: Partial<Money> | undefined): Decimal;
  };
}

declare const onebox: Api;

export const { feature, query, apply, workflow, specs, workload, call, pageTokens } = onebox;
export const { asRefusal, isFlowError, time, toDate, seconds, minutes, hours, days } = onebox;
export const { prepare, decimal, money } = onebox;
export const { convert, compact } = onebox;
// With this annotation, TypeScript treats the code after a call as unreachable.
export const refuse: Api["refuse"] = onebox.refuse;

/** Another spelling of a personal text is personal, too. */
type Respelled<Text> = typeof personal extends keyof Text ? Personal<string> : string;

declare global {
  interface String {
    normalize<Text>(this: Text, form?: string): Respelled<Text>;
    toLowerCase<Text>(this: Text): Respelled<Text>;
    toUpperCase<Text>(this: Text): Respelled<Text>;
    trim<Text>(this: Text): Respelled<Text>;
  }
  interface Console {
    /** `onebox dev` prints the values. */
    log(...values: unknown[]): void;
  }
  var console: Console;
}
