// The types of the client of payments.v1.Payments, generated from its schema. Do not edit.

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
export type ClientTokenSource = () => string | null | undefined | Promise<string | null | undefined>;

/** Like `ClientOptions`, but `token` can be a function. */
export interface ClientLoginOptions extends globalThis.Omit<ClientOptions, "token"> {
  token?: string | ClientTokenSource;
}

export interface ClientPageOptions {
  signal?: AbortSignal;
  /** Replaces `timeoutMs` of the client, for each page. */
  timeoutMs?: number;
}

export interface ClientWatchOptions {
  /** Ends the loop, without an error. */
  signal?: AbortSignal;
  /** The time for the first connection. After that, a watch connects again without a limit. */
  timeoutMs?: number;
  /** The time without any bytes after which a connection counts as broken. Default: 40000. */
  silenceMs?: number;
  /** Called when the watch gains or loses its connection. */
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
export interface ClientLivePages<Item> extends AsyncIterable<{ items: Item[]; hasMore: boolean }> {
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
  signal?: AbortSignal;
  /** Two requests with the same key take effect once. Default: a random key for each call. */
  key?: string;
  /** Replaces `timeoutMs` of the client. */
  timeoutMs?: number;
}

/** An error that the service declares. */
export type Refusal = 
  | ({ type: "payments.v1.AccountIsFrozen" } & AccountIsFrozen)
  | ({ type: "payments.v1.UnknownDispute" } & UnknownDispute)
  | ({ type: "payments.v1.ReferenceIsTaken" } & ReferenceIsTaken);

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

export class PaymentsClient {
  constructor(options?: ClientLoginOptions);
  /**
   * Adds a note of the caller.
   */
  addNote(request?: AddMemoRequest, options?: CallOptions): Promise<Note>;
  /**
   * Lists the notes of the caller, newest first.
   */
  listNotes(request?: ListNotesRequest, options?: CallOptions): Promise<ListNotesResponse>;
  /**
   * Begins a payment.
   */
  pay(request: PayRequest, options?: CallOptions): Promise<PayResponse>;
  /**
   * Returns a payment.
   */
  getPayment(request: GetPaymentRequest, options?: CallOptions): Promise<Payment>;
  /**
   * Lets the provider check a card.
   */
  checkCard(request: CheckCardRequest, options?: CallOptions): Promise<CardCheckRun>;
  /**
   * Returns a run of CheckCard.
   */
  getCardCheck(request: GetCardCheckRequest, options?: CallOptions): Promise<CardCheckRun>;
  /**
   * Adds 1 to a counter.
   */
  count(request: CountRequest, options?: CallOptions): Promise<Counter>;
  /**
   * Returns a counter.
   */
  getCounter(request: GetCounterRequest, options?: CallOptions): Promise<Counter>;
  /**
   * Counts an account three times, and then the counter `done`.
   */
  tally(request: TallyRequest, options?: CallOptions): Promise<CounterRun>;
  /**
   * Returns a run of Tally.
   */
  getTally(request: GetTallyRequest, options?: CallOptions): Promise<CounterRun>;
  /**
   * Holds a payout until its approval, for at most two days.
   */
  payout(request: PayoutRequest, options?: CallOptions): Promise<CounterRun>;
  /**
   * Returns a run of Payout.
   */
  getPayout(request: GetPayoutRequest, options?: CallOptions): Promise<CounterRun>;
  /**
   * Lets a payout continue.
   */
  approvePayout(request: ApprovePayoutRequest, options?: CallOptions): Promise<ApprovePayoutResponse>;
  /**
   * Freezes or thaws an account. A frozen account can neither hold nor release a payout.
   */
  setFreeze(request: SetFreezeRequest, options?: CallOptions): Promise<Freeze>;
  /**
   * Sleeps, and then counts the counter `reminded`.
   */
  remind(request: RemindRequest, options?: CallOptions): Promise<CounterRun>;
  /**
   * Returns a dispute.
   */
  getDispute(request: GetDisputeRequest, options?: CallOptions): Promise<Dispute>;
  /**
   * Replaces the metadata of a dispute.
   */
  annotateDispute(request: AnnotateDisputeRequest, options?: CallOptions): Promise<Dispute>;
  /**
   * Releases the amounts that the provider holds on a card.
   */
  releaseHolds(request: ReleaseHoldsRequest, options?: CallOptions): Promise<ReleaseRun>;
  /**
   * Returns a run of ReleaseHolds.
   */
  getRelease(request: GetReleaseRequest, options?: CallOptions): Promise<ReleaseRun>;

  /** Yields the responses of a method with pages, up to the last page. */
  pages<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientPageOptions>): AsyncGenerator<ClientMethods[Name]["response"], void>;
  /** Yields the items of all pages. */
  items<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientPageOptions>): AsyncGenerator<ClientItems[Name], void>;
  /** Yields the response of a read-only method, and each new response. */
  watch<Name extends ClientQueryName>(name: Name, ...rest: ClientArguments<Name, ClientQueryOptions>): AsyncGenerator<ClientMethods[Name]["response"], void>;
  /** Watches the first page of a list, and further pages after `loadMore`. */
  watchPages<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientQueryOptions>): ClientLivePages<ClientItems[Name]>;
  /** Yields each event of these types once, in order. A token needs the role `events`. */
  watchEvents<Name extends keyof ClientEvents>(options: ClientEventOptions & { types: readonly [Name, ...Name[]] }): AsyncGenerator<ClientEvents[Name], void>;
  watchEvents(options?: ClientEventOptions & { types?: readonly (keyof ClientEvents | `onebox.${string}`)[] }): AsyncGenerator<ClientEvents[keyof ClientEvents] | ClientEvent<`onebox.${string}`>, void>;
}

export interface ClientMethods {
  addNote: { request: AddMemoRequest; response: Note };
  listNotes: { request: ListNotesRequest; response: ListNotesResponse };
  pay: { request: PayRequest; response: PayResponse };
  getPayment: { request: GetPaymentRequest; response: Payment };
  checkCard: { request: CheckCardRequest; response: CardCheckRun };
  getCardCheck: { request: GetCardCheckRequest; response: CardCheckRun };
  count: { request: CountRequest; response: Counter };
  getCounter: { request: GetCounterRequest; response: Counter };
  tally: { request: TallyRequest; response: CounterRun };
  getTally: { request: GetTallyRequest; response: CounterRun };
  payout: { request: PayoutRequest; response: CounterRun };
  getPayout: { request: GetPayoutRequest; response: CounterRun };
  approvePayout: { request: ApprovePayoutRequest; response: ApprovePayoutResponse };
  setFreeze: { request: SetFreezeRequest; response: Freeze };
  remind: { request: RemindRequest; response: CounterRun };
  getDispute: { request: GetDisputeRequest; response: Dispute };
  annotateDispute: { request: AnnotateDisputeRequest; response: Dispute };
  releaseHolds: { request: ReleaseHoldsRequest; response: ReleaseRun };
  getRelease: { request: GetReleaseRequest; response: ReleaseRun };
}

export type ClientQueryName =
  | "listNotes"
  | "getPayment"
  | "getCardCheck"
  | "getCounter"
  | "getTally"
  | "getPayout"
  | "getDispute"
  | "getRelease";

export interface ClientItems {
  listNotes: ListNotesResponse["notes"][number];
}

export interface ClientEvents {
  "Counted": ClientEvent<"payments.v1.Counted", ClientEventData.Counted>;
  "PaymentBegun": ClientEvent<"payments.v1.PaymentBegun", ClientEventData.PaymentBegun>;
  "PaymentEnded": ClientEvent<"payments.v1.PaymentEnded", ClientEventData.PaymentEnded>;
  "DisputeReported": ClientEvent<"payments.v1.DisputeReported", ClientEventData.DisputeReported>;
  "DisputeAnnotated": ClientEvent<"payments.v1.DisputeAnnotated", ClientEventData.DisputeAnnotated>;
  "PayoutApproved": ClientEvent<"payments.v1.PayoutApproved", ClientEventData.PayoutApproved>;
  "FreezeSet": ClientEvent<"payments.v1.FreezeSet", ClientEventData.FreezeSet>;
  "SeatHeld": ClientEvent<"payments.v1.SeatHeld", ClientEventData.SeatHeld>;
  "DebitSettled": ClientEvent<"payments.v1.DebitSettled", ClientEventData.DebitSettled>;
  "BookingEnded": ClientEvent<"payments.v1.BookingEnded", ClientEventData.BookingEnded>;
  "NoteAdded": ClientEvent<"payments.v1.NoteAdded", ClientEventData.NoteAdded>;
}

export namespace ClientEventData {
export interface BookingEnded {
  reference: string;
  isConfirmed: boolean;
}

export interface Counted {
  name: string;
}

export interface DebitSettled {
  reference: string;
}

export interface DisputeAnnotated {
  id: string;
  metadata?: { [name: string]: unknown };
}

export interface DisputeObject {
  id: string;
  charge: string;
  amount: string;
  created?: string /* 2026-12-24T18:00:00Z */;
  metadata?: { [name: string]: unknown };
}

export interface DisputeReported {
  dispute?: DisputeObject;
  isClosed: boolean;
}

export interface FreezeSet {
  account: string;
  isFrozen: boolean;
}

export interface NoteAdded {
  id: string;
  author: string;
  text: string;
}

export interface PaymentBegun {
  payment: string;
  amount: string;
}

export interface PaymentEnded {
  payment: string;
  charge: string;
  refusal: string;
  reason: string;
}

export interface PayoutApproved {
  run: string;
}

export interface SeatHeld {
  reference: string;
  run: string;
}
}

export type NoticeType = "OTHER_NOTICE" | "CHARGE_DISPUTE_CREATED" | "CHARGE_DISPUTE_CLOSED";

export type Priority = "NORMAL";

export interface AddMemoRequest {
  text?: string;
}

export interface AnnotateDisputeRequest {
  id: string;
  metadata?: { [name: string]: unknown };
}

export interface ApprovePayoutRequest {
  run: string | number | bigint;
}

export interface BookRequest {
  /**
   * Identifies the debit at the provider, among those of all tenants. Use a UUID.
   */
  reference: string;
  /**
   * The longest wait for the settlement.
   */
  patience: string /* 90s */;
}

export interface Charge {
  id?: string;
}

export interface ChargeRepliedRequest {
  payment?: string | number | bigint;
  response?: Charge;
  refusal?: string;
  reason?: string;
}

export interface CheckCardRequest {
  card: string;
}

export interface CountRequest {
  name: string;
}

export interface DisputeData {
  object?: DisputeObject;
}

/**
 * The part of the provider's JSON that the service needs.
 */
export interface DisputeNotice {
  type?: NoticeType;
  data?: DisputeData;
}

export interface DisputeObject {
  id?: string;
  charge?: string;
  amount?: string | number | bigint;
  created?: string | Date;
  metadata?: { [name: string]: unknown };
}

export interface GetCardCheckRequest {
  run: string | number | bigint;
}

export interface GetCounterRequest {
  name: string;
}

export interface GetDisputeRequest {
  id: string;
}

export interface GetPaymentRequest {
  id: string | number | bigint;
}

export interface GetPayoutRequest {
  run: string | number | bigint;
}

export interface GetReleaseRequest {
  run: string | number | bigint;
}

export interface GetTallyRequest {
  run: string | number | bigint;
}

export interface ListNotesRequest {
  pageSize?: number;
  pageToken?: string;
}

export interface PayRequest {
  amount: string | number | bigint;
  /**
   * The provider's token for the card.
   */
  card: string;
}

export interface PayoutNotice {
  type: string;
}

export interface PayoutRequest {
  account: string;
}

export interface ReleaseHoldsRequest {
  card: string;
}

export interface RemindRequest {
  after: string /* 90s */;
}

export interface SetFreezeRequest {
  account: string;
  isFrozen?: boolean;
}

export interface SettlementNotice {
  reference?: string;
}

export interface SponsorshipNotice {
  event?: string;
}

export interface TallyRequest {
  account: string;
  /**
   * Each step is a call of Count, and not a transaction of the workflow.
   */
  byCalls?: boolean;
}

export interface AccountIsFrozen {
  account: string;
}

export interface ApprovePayoutResponse {
  wasOpen: boolean;
}

export interface BookingRun {
  run: string;
  done: boolean;
  response?: Debit;
  refusal: string;
}

export interface CardCheck {
  isValid: boolean;
}

export interface CardCheckRun {
  run: string;
  done: boolean;
  response?: CardCheck;
  refusal: string;
  reason: string;
}

export interface ChargeRepliedResponse {
}

export interface Counter {
  name: string;
  value: string;
}

export interface CounterRun {
  run: string;
  done: boolean;
  response?: Counter;
  refusal: string;
  reason: string;
}

export interface Debit {
  id: string;
}

export interface Dispute {
  id: string;
  charge: string;
  amount: string;
  created?: string /* 2026-12-24T18:00:00Z */;
  metadata?: { [name: string]: unknown };
  isClosed: boolean;
  /**
   * The number of webhooks about this dispute.
   */
  notices: number;
}

export interface Freeze {
  account: string;
  isFrozen: boolean;
}

export interface Hold {
  id: string;
  notes: Array<{ [name: string]: unknown }>;
}

/**
 * The provider responds with a JSON array.
 */
export interface Holds {
  holds: Array<Hold>;
}

export interface ListNotesResponse {
  notes: Array<Note>;
  nextPageToken: string;
}

export interface Note {
  id: string;
  author: string;
  text: string;
  priority: Priority;
}

export interface PayResponse {
  payment: string;
}

export interface Payment {
  id: string;
  amount: string;
  done: boolean;
  /**
   * The provider's id, after a success.
   */
  charge: string;
  /**
   * After DEADLINE_EXCEEDED and UNKNOWN, the card may have been charged.
   */
  refusal: string;
  reason: string;
}

export interface Received {
}

export interface ReferenceIsTaken {
}

export interface ReleaseRun {
  run: string;
  done: boolean;
  response?: Holds;
  refusal: string;
  reason: string;
}

export interface UnknownDispute {
  id: string;
}
