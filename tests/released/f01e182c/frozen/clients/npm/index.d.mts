// The types of the client of rental.v1.Rental, generated from its schema. Do not edit.

export interface ClientOptions {
  /** The addresses of the nodes. If one does not answer, the client asks the next one. Default: the
   * origin of the web page, or http://127.0.0.1:8080. */
  urls?: string | string[];
  /** The tenant. Default: `default`. */
  tenant?: string;
  /** An API key, a JWT or the token of a login. */
  token?: string;
  /** The time after which a request fails, with all retries. Default: 30000. */
  timeoutMs?: number;
  /** What a read must see: all earlier changes (`latest`, the default), all changes that this client
   * has seen or made (`own`, which any node answers), or any committed state (`any`). */
  reads?: "latest" | "own" | "any";
  /** Replaces the global function `fetch`. */
  fetch?: typeof fetch;
}

/** Returns the current token. The client calls it for each call and each connection of a watch, and
 * once more if a node rejects the token. */
export type ClientTokenSource = () => string | null | undefined | globalThis.Promise<string | null | undefined>;

/** Like `ClientOptions`, but `token` can be a function. */
export interface ClientLoginOptions extends globalThis.Omit<ClientOptions, "token"> {
  token?: string | ClientTokenSource;
}

export interface ClientPageOptions {
  signal?: globalThis.AbortSignal;
  /** Replaces `timeoutMs` of the client, for each page. */
  timeoutMs?: number;
}

export interface ClientWatchOptions {
  /** Ends the loop, without an error. */
  signal?: globalThis.AbortSignal;
  /** The time for the first connection. After that, a watch connects again without a limit. */
  timeoutMs?: number;
  /** The time without any bytes after which a connection counts as broken. Default: 40000. */
  silenceMs?: number;
  /** Called when the watch gains or loses its connection. A query that waits at the node counts as lost. */
  onConnection?: (isConnected: boolean, cause?: unknown) => void;
}

export interface ClientQueryOptions extends ClientWatchOptions {
  /** Receives refusals, and the watch goes on. By default, the loop throws them. */
  onRefused?: (error: Refused) => void;
}

export interface ClientEventOptions extends ClientWatchOptions {
  /** The id of an event, or `now`. By default, the first event is the oldest one. */
  after?: string;
}

/** The first items of a list, again after each change. One loop can read it. */
export interface ClientLivePages<Item> extends globalThis.AsyncIterable<{ items: Item[]; hasMore: boolean }> {
  /** Adds one page. Returns false if there is none, or if one is loading already. */
  loadMore(this: void): boolean;
}

/** A CloudEvent. */
export interface ClientEvent<Type = string, Data = unknown> {
  /** The value for `after` that continues after this event. */
  id: string;
  type: Type;
  data: Data;
  /** The tenant. */
  subject: string;
  /** The number of the event in its tenant. */
  sequence: string;
  time: string;
  source: string;
  method?: string;
  request?: string;
}

/** The request is optional if all its fields are. */
export type ClientArguments<Name extends keyof ClientMethods, Options> = {} extends ClientMethods[Name]["request"]
  ? [request?: ClientMethods[Name]["request"], options?: Options]
  : [request: ClientMethods[Name]["request"], options?: Options];

export interface CallOptions {
  /** Cancels the request. A change may have taken effect nevertheless. */
  signal?: globalThis.AbortSignal;
  /** Two requests with the same key take effect once. Default: a random key for each call. */
  key?: string;
  /** Replaces `timeoutMs` of the client. */
  timeoutMs?: number;
}

/** An error that the service declares. */
export type Refusal = 
  | ({ type: "rental.v1.AddressTaken" } & AddressTaken)
  | ({ type: "rental.v1.NameTaken" } & NameTaken);

/** The service refused the request, or the request is invalid. It had no effect. */
export class Refused extends Error {
  /** The gRPC code, for example `NOT_FOUND`. */
  readonly code: string;
  /** Details some errors of onebox, for example `LOGIN_ENDED`. */
  readonly reason?: string;
  /** The typed error, unless the request itself is invalid. */
  readonly refusal?: Refusal;
  /** The invalid field. */
  readonly field?: string;
}

/** No node answered in time. A change may have taken effect: repeat it with the same `key`. */
export class Unavailable extends Error {
  readonly key: string;
}

export class RentalClient {
  constructor(options?: ClientLoginOptions);
  /**
   * Adds a customer with an unused address, and logs that customer in.
   */
  signUp(request: SignUpRequest, options?: CallOptions): globalThis.Promise<Session>;
  /**
   * Logs a customer in.
   */
  logIn(request?: LogInRequest, options?: CallOptions): globalThis.Promise<Session>;
  /**
   * Ends the login of the caller.
   */
  logOut(request?: LogOutRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Returns the customer that has logged in.
   */
  getMe(request?: GetMeRequest, options?: CallOptions): globalThis.Promise<Profile>;
  /**
   * Returns a customer.
   */
  getCustomer(request: GetCustomerRequest, options?: CallOptions): globalThis.Promise<Profile>;
  /**
   * Erases a customer.
   */
  leave(request: LeaveRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Adds a clerk. Clerks have their own ids.
   */
  hire(request: HireRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Returns a clerk.
   */
  getClerk(request: GetClerkRequest, options?: CallOptions): globalThis.Promise<Clerk>;
  /**
   * Adds a tool with an unused name.
   */
  addTool(request: AddToolRequest, options?: CallOptions): globalThis.Promise<AddToolResponse>;
  /**
   * Lists the tools of a shelf, the newest first.
   */
  listTools(request?: ListToolsRequest, options?: CallOptions): globalThis.Promise<ListToolsResponse>;
  /**
   * Lists the tools with a tag, and adds up their fees.
   */
  findTools(request: FindToolsRequest, options?: CallOptions): globalThis.Promise<FindToolsResponse>;
  /**
   * Returns the offer, with the paths of the mask as its tags.
   */
  updateOffer(request: UpdateOfferRequest, options?: CallOptions): globalThis.Promise<Offer>;
  /**
   * Adds 1 to a counter.
   */
  count(request: CountRequest, options?: CallOptions): globalThis.Promise<Counter>;
  /**
   * Returns a counter.
   */
  getCounter(request: GetCounterRequest, options?: CallOptions): globalThis.Promise<Counter>;
  /**
   * Lists the counters.
   */
  listCounters(request?: ListCountersRequest, options?: CallOptions): globalThis.Promise<ListCountersResponse>;
  /**
   * Stores a note of the caller.
   */
  addNote(request?: AddNoteRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Sets the one reminder of a customer: after a delay, or else at noon of each last day of a month.
   */
  remind(request: RemindRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Charges a card.
   */
  pay(request?: PayRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Sends a mail to a customer, and counts the outcome.
   */
  rent(request?: RentRequest, options?: CallOptions): globalThis.Promise<RentRun>;
  /**
   * Returns a run of Rent.
   */
  getRent(request: GetRentRequest, options?: CallOptions): globalThis.Promise<RentRun>;
  /**
   * Lets a run continue.
   */
  confirm(request: ConfirmRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Uses a part of the API that no other feature needs.
   */
  probe(request: ProbeRequest, options?: CallOptions): globalThis.Promise<Report>;

  /** Yields the responses of a method with pages, up to the last page. */
  pages<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientPageOptions>): globalThis.AsyncGenerator<ClientMethods[Name]["response"], void>;
  /** Yields the items of all pages. */
  items<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientPageOptions>): globalThis.AsyncGenerator<ClientItems[Name], void>;
  /** Yields the response of a read-only method, and each new response. */
  watch<Name extends ClientQueryName>(name: Name, ...rest: ClientArguments<Name, ClientQueryOptions>): globalThis.AsyncGenerator<ClientMethods[Name]["response"], void>;
  /** Watches the first page of a list, and further pages after `loadMore`. */
  watchPages<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientQueryOptions>): ClientLivePages<ClientItems[Name]>;
  /** Yields each event of these types once, in order. A token needs the role `events`. */
  watchEvents<Name extends keyof ClientEvents>(options: ClientEventOptions & { types: readonly [Name, ...Name[]] }): globalThis.AsyncGenerator<ClientEvents[Name], void>;
  watchEvents(options?: ClientEventOptions & { types?: readonly (keyof ClientEvents | `onebox.${string}`)[] }): globalThis.AsyncGenerator<ClientEvents[keyof ClientEvents] | ClientEvent<`onebox.${string}`>, void>;
}

export interface ClientMethods {
  signUp: { request: SignUpRequest; response: Session };
  logIn: { request: LogInRequest; response: Session };
  logOut: { request: LogOutRequest; response: GoogleProtobufEmpty };
  getMe: { request: GetMeRequest; response: Profile };
  getCustomer: { request: GetCustomerRequest; response: Profile };
  leave: { request: LeaveRequest; response: GoogleProtobufEmpty };
  hire: { request: HireRequest; response: GoogleProtobufEmpty };
  getClerk: { request: GetClerkRequest; response: Clerk };
  addTool: { request: AddToolRequest; response: AddToolResponse };
  listTools: { request: ListToolsRequest; response: ListToolsResponse };
  findTools: { request: FindToolsRequest; response: FindToolsResponse };
  updateOffer: { request: UpdateOfferRequest; response: Offer };
  count: { request: CountRequest; response: Counter };
  getCounter: { request: GetCounterRequest; response: Counter };
  listCounters: { request: ListCountersRequest; response: ListCountersResponse };
  addNote: { request: AddNoteRequest; response: GoogleProtobufEmpty };
  remind: { request: RemindRequest; response: GoogleProtobufEmpty };
  pay: { request: PayRequest; response: GoogleProtobufEmpty };
  rent: { request: RentRequest; response: RentRun };
  getRent: { request: GetRentRequest; response: RentRun };
  confirm: { request: ConfirmRequest; response: GoogleProtobufEmpty };
  probe: { request: ProbeRequest; response: Report };
}

export type ClientQueryName =
  | "getMe"
  | "getCustomer"
  | "getClerk"
  | "listTools"
  | "findTools"
  | "getCounter"
  | "listCounters"
  | "getRent";

export interface ClientItems {
  listTools: ListToolsResponse["tools"][number];
  findTools: FindToolsResponse["tools"][number];
  listCounters: ListCountersResponse["counters"][number];
}

export interface ClientEvents {
  "SignedUp": ClientEvent<"rental.v1.SignedUp", ClientEventData.SignedUp>;
  "Hired": ClientEvent<"rental.v1.Hired", ClientEventData.Hired>;
  "ToolAdded": ClientEvent<"rental.v1.ToolAdded", ClientEventData.ToolAdded>;
  "Counted": ClientEvent<"rental.v1.Counted", ClientEventData.Counted>;
  "CounterDropped": ClientEvent<"rental.v1.CounterDropped", ClientEventData.CounterDropped>;
  "NoteAdded": ClientEvent<"rental.v1.NoteAdded", ClientEventData.NoteAdded>;
  "Confirmed": ClientEvent<"rental.v1.Confirmed", ClientEventData.Confirmed>;
}

export namespace ClientEventData {
export type Power = "POWER_UNSPECIFIED" | "POWER_HAND" | "POWER_BATTERY";

export interface Confirmed {
}

export interface Counted {
  name: string;
  by: number;
}

export interface CounterDropped {
  name: string;
}

export interface Hired {
  id: string;
  name: string;
  photo: string /* base64 */;
}

export interface NoteAdded {
  text: string;
  author: string;
}

export interface SignedUp {
  id: string;
  email: string;
  hash: string;
}

export interface ToolAdded {
  id: string;
  name: string;
  shelf: string;
  cents: number;
  tags: globalThis.Array<string>;
  power: Power;
  checkedAt?: string /* 2026-12-24T18:00:00Z */;
}
}

export type Power = "POWER_UNSPECIFIED" | "POWER_HAND" | "POWER_BATTERY";

export interface AddNoteRequest {
  text?: string;
}

export interface AddToolRequest {
  name: string;
  shelf?: string;
  cents?: number;
  tags?: globalThis.Array<string>;
  power?: Power;
  checkedAt?: string | globalThis.Date;
}

export interface Charge {
  id?: string;
}

export interface ChargeRepliedRequest {
  response?: Charge;
  refusal?: string;
}

export interface ConfirmRequest {
  run: string | number | bigint;
}

export interface CountRequest {
  name: string;
}

export interface FindToolsRequest {
  tag: string;
  pageSize?: number;
  pageToken?: string;
}

export interface GetClerkRequest {
  id: string | number | bigint;
}

export interface GetCounterRequest {
  name: string;
}

export interface GetCustomerRequest {
  id: string | number | bigint;
}

export interface GetMeRequest {
}

export interface GetRentRequest {
  run: string | number | bigint;
}

export interface HireRequest {
  id: string | number | bigint;
  name?: string;
  photo?: string /* base64 */;
}

export interface LeaveRequest {
  id: string | number | bigint;
}

export interface ListCountersRequest {
  pageSize?: number;
  pageToken?: string;
}

export interface ListToolsRequest {
  shelf?: string;
  pageSize?: number;
  pageToken?: string;
}

export interface LogInRequest {
  email?: string;
  password?: string;
  prepared?: Password;
}

export interface LogOutRequest {
}

export interface OfferInput {
  name?: string;
  tags?: globalThis.Array<string>;
  price?: GoogleTypeMoneyInput;
  extra?: { [name: string]: unknown };
  ratings?: globalThis.Record<string, string | number | bigint>;
  isNew?: boolean;
  length?: number;
  donor?: string;
  year?: number;
}

export interface Password {
  hash?: string;
}

export interface PayRequest {
  amount?: string | number | bigint;
  card?: string;
}

export interface ProbeFlowRequest {
  part?: string;
}

export interface ProbeRequest {
  part: string;
}

export interface ReceiveNoticeRequest {
  type?: string;
}

export interface RemindRequest {
  customer: string | number | bigint;
  topic?: string;
  delay?: string /* 90s */;
}

export interface RentRequest {
  customer?: string | number | bigint;
  needsConfirmation?: boolean;
}

export interface SendReminderRequest {
  customer?: string | number | bigint;
  topic?: string;
  email?: string;
}

export interface SignUpRequest {
  email?: string;
  password: string;
  prepared?: Password;
}

export interface UpdateOfferRequest {
  offer: OfferInput;
  updateMask?: string /* title,author.lastName */;
}

/**
 * An amount in one currency.
 */
export interface GoogleTypeMoneyInput {
  /**
   * The code in ISO 4217, like "EUR".
   */
  currencyCode?: string;
  /**
   * The part before the decimal point.
   */
  units?: string | number | bigint;
  /**
   * Billionths of a unit, with the sign of `units`.
   */
  nanos?: number;
}

export interface AddToolResponse {
  id: string;
}

export interface AddressTaken {
}

export interface Clerk {
  id: string;
  name: string;
  photo: string /* base64 */;
}

export interface Counter {
  name: string;
  value: number;
}

export interface FindToolsResponse {
  tools: globalThis.Array<ListedTool>;
  nextPageToken: string;
  cents: string;
}

export interface ListCountersResponse {
  counters: globalThis.Array<Counter>;
  nextPageToken: string;
}

export interface ListToolsResponse {
  tools: globalThis.Array<ListedTool>;
  nextPageToken: string;
}

export interface ListedTool {
  id: string;
  name: string;
}

export interface NameTaken {
  id: string;
}

export interface Offer {
  name: string;
  tags: globalThis.Array<string>;
  price?: GoogleTypeMoney;
  extra?: { [name: string]: unknown };
  ratings: globalThis.Record<string, string>;
  isNew?: boolean;
  length: number;
  donor?: string;
  year?: number;
}

export interface ProbeRun {
  run: string;
  done: boolean;
  response?: Report;
  refusal: string;
  reason: string;
}

export interface Profile {
  id: string;
  email: string;
}

export interface RentRun {
  run: string;
  done: boolean;
  response?: Report;
  refusal: string;
}

export interface Report {
  text: string;
}

export interface Session {
  id: string;
  token: string;
}

export interface GoogleProtobufEmpty {
}

/**
 * An amount in one currency.
 */
export interface GoogleTypeMoney {
  /**
   * The code in ISO 4217, like "EUR".
   */
  currencyCode: string;
  /**
   * The part before the decimal point.
   */
  units: string;
  /**
   * Billionths of a unit, with the sign of `units`.
   */
  nanos: number;
}
