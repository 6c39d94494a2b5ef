// The types of the client of club.v1.Club, generated from its schema. Do not edit.

export interface ClientOptions {
  /** The addresses of the nodes. If one does not answer, the client asks the next one. Default: the
   * origin of the web page, or http://127.0.0.1:8080. */
  urls?: string | string[];
  /** The tenant. Default: `default`. */
  tenant?: string;
  /** An API key or a JWT. */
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
  | ({ type: "club.v1.AddressTaken" } & AddressTaken);

/** The service refused the request, or the request is invalid. It had no effect. */
export class Refused extends Error {
  /** The gRPC code, for example `NOT_FOUND`. */
  readonly code: string;
  /** The typed error, unless the request itself is invalid. */
  readonly refusal?: Refusal;
  /** The invalid field. */
  readonly field?: string;
}

/** No node answered in time. A change may have taken effect: repeat it with the same `key`. */
export class Unavailable extends Error {
  readonly key: string;
}

export class ClubClient {
  constructor(options?: ClientLoginOptions);
  /**
   * Adds a member with an unused address.
   */
  signUp(request?: SignUpRequest, options?: CallOptions): globalThis.Promise<Member>;
  /**
   * Returns a member.
   */
  getMember(request: GetMemberRequest, options?: CallOptions): globalThis.Promise<Member>;
  /**
   * Erases a member. Returns false if the member was erased already.
   */
  leave(request: LeaveRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufBoolValue>;
  /**
   * Sends a mail to a member, and then counts a visit of the place `welcome`.
   */
  welcome(request?: WelcomeRequest, options?: CallOptions): globalThis.Promise<WelcomeRun>;
  /**
   * Returns a run of Welcome.
   */
  getWelcome(request: GetWelcomeRequest, options?: CallOptions): globalThis.Promise<WelcomeRun>;
  /**
   * Lets a run of Welcome continue.
   */
  confirm(request: ConfirmRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Bills a member at noon of each day, each Monday, or each last day of a month.
   */
  subscribe(request: SubscribeRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Returns the bills of a period.
   */
  getAccount(request: GetAccountRequest, options?: CallOptions): globalThis.Promise<Account>;
  /**
   * Counts a visit.
   */
  visit(request: VisitRequest, options?: CallOptions): globalThis.Promise<GoogleProtobufEmpty>;
  /**
   * Returns the visits of a place.
   */
  getVisits(request: GetVisitsRequest, options?: CallOptions): globalThis.Promise<Visits>;
  /**
   * Returns the offer, with the paths of the mask as its tags.
   */
  updateOffer(request: UpdateOfferRequest, options?: CallOptions): globalThis.Promise<Offer>;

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
  signUp: { request: SignUpRequest; response: Member };
  getMember: { request: GetMemberRequest; response: Member };
  leave: { request: LeaveRequest; response: GoogleProtobufBoolValue };
  welcome: { request: WelcomeRequest; response: WelcomeRun };
  getWelcome: { request: GetWelcomeRequest; response: WelcomeRun };
  confirm: { request: ConfirmRequest; response: GoogleProtobufEmpty };
  subscribe: { request: SubscribeRequest; response: GoogleProtobufEmpty };
  getAccount: { request: GetAccountRequest; response: Account };
  visit: { request: VisitRequest; response: GoogleProtobufEmpty };
  getVisits: { request: GetVisitsRequest; response: Visits };
  updateOffer: { request: UpdateOfferRequest; response: Offer };
}

export type ClientQueryName =
  | "getMember"
  | "getWelcome"
  | "getAccount"
  | "getVisits";

export interface ClientItems {
}

export interface ClientEvents {
  "SignedUp": ClientEvent<"club.v1.SignedUp", ClientEventData.SignedUp>;
  "Confirmed": ClientEvent<"club.v1.Confirmed", ClientEventData.Confirmed>;
  "Billed": ClientEvent<"club.v1.Billed", ClientEventData.Billed>;
  "Visited": ClientEvent<"club.v1.Visited", ClientEventData.Visited>;
}

export namespace ClientEventData {
export interface Billed {
  id: string;
  period: string;
  email: string;
}

export interface Confirmed {
}

export interface Details {
  photo: string /* base64 */;
  phones: globalThis.Array<string>;
  answers: globalThis.Record<string, string>;
}

export interface SignedUp {
  id: string;
  email: string;
  details?: Details;
  locker: string;
  nickname: string;
}

export interface Visited {
  name: string;
  count: number;
}
}

export interface BillRequest {
  id?: string | number | bigint;
  period?: string;
  email?: string;
}

export interface ConfirmRequest {
  run: string | number | bigint;
}

export interface DetailsInput {
  photo?: string /* base64 */;
  phones?: globalThis.Array<string>;
  answers?: globalThis.Record<string, string>;
}

export interface GetAccountRequest {
  every: string;
}

export interface GetMemberRequest {
  id: string | number | bigint;
}

export interface GetVisitsRequest {
  name: string;
}

export interface GetWelcomeRequest {
  run: string | number | bigint;
}

export interface LeaveRequest {
  id: string | number | bigint;
}

export interface OfferInput {
  name?: string;
  tags?: globalThis.Array<string>;
  price?: GoogleTypeMoneyInput;
  lastDay?: GoogleTypeDateInput;
  discount?: GoogleTypeDecimalInput;
  title?: string;
  extra?: unknown;
  choices?: unknown[];
  result?: ResultInput;
}

export interface ResultInput {
  type?: string;
  self?: string;
  gen?: string;
  userID?: string;
}

export interface SignUpRequest {
  email?: string;
  details?: DetailsInput;
  locker?: string;
}

export interface SubscribeRequest {
  id: string | number | bigint;
  period?: string;
}

export interface UpdateOfferRequest {
  offer: OfferInput;
  updateMask?: string /* title,author.lastName */;
}

export interface VisitRequest {
  name: string;
}

export interface WelcomeRequest {
  id?: string | number | bigint;
  needsConfirmation?: boolean;
}

/**
 * A day in the calendar, without a time zone. An unknown part is 0.
 */
export interface GoogleTypeDateInput {
  year?: number;
  month?: number;
  day?: number;
}

/**
 * An exact number.
 */
export interface GoogleTypeDecimalInput {
  /**
   * The number as a text, like "-12.50".
   */
  value?: string;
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

export interface Account {
  period: string;
  bills: number;
  email: string;
}

export interface AddressTaken {
}

export interface Details {
  photo: string /* base64 */;
  phones: globalThis.Array<string>;
  answers: globalThis.Record<string, string>;
}

export interface Mail {
  id: string;
}

export interface Member {
  id: string;
  email: string;
  details?: Details;
  locker: string;
}

export interface Offer {
  name: string;
  tags: globalThis.Array<string>;
  price?: GoogleTypeMoney;
  lastDay?: GoogleTypeDate;
  discount?: GoogleTypeDecimal;
  title?: string;
  extra?: unknown;
  choices?: unknown[];
  result?: Result;
}

export interface Result {
  type: string;
  self: string;
  gen: string;
  userID: string;
}

export interface Visits {
  count: number;
  /**
   * The table that has the count.
   */
  source: string;
}

export interface WelcomeRun {
  run: string;
  done: boolean;
  response?: Mail;
  refusal: string;
}

export type GoogleProtobufBoolValue = boolean;

export interface GoogleProtobufEmpty {
}

/**
 * A day in the calendar, without a time zone. An unknown part is 0.
 */
export interface GoogleTypeDate {
  year: number;
  month: number;
  day: number;
}

/**
 * An exact number.
 */
export interface GoogleTypeDecimal {
  /**
   * The number as a text, like "-12.50".
   */
  value: string;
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
