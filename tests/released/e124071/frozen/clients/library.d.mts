// The types of the client of library.v1.Library, generated from its schema. Do not edit.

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
  | ({ type: "library.v1.UnknownBook" } & UnknownBook)
  | ({ type: "library.v1.IsbnTaken" } & IsbnTaken)
  | ({ type: "library.v1.AlreadyLent" } & AlreadyLent)
  | ({ type: "library.v1.CodeUnknown" } & CodeUnknown)
  | ({ type: "library.v1.CodeInvalidArgument" } & CodeInvalidArgument)
  | ({ type: "library.v1.CodeDeadlineExceeded" } & CodeDeadlineExceeded)
  | ({ type: "library.v1.CodePermissionDenied" } & CodePermissionDenied)
  | ({ type: "library.v1.CodeResourceExhausted" } & CodeResourceExhausted)
  | ({ type: "library.v1.CodeAborted" } & CodeAborted)
  | ({ type: "library.v1.CodeOutOfRange" } & CodeOutOfRange)
  | ({ type: "library.v1.CodeUnimplemented" } & CodeUnimplemented)
  | ({ type: "library.v1.CodeInternal" } & CodeInternal)
  | ({ type: "library.v1.CodeUnavailable" } & CodeUnavailable)
  | ({ type: "library.v1.CodeDataLoss" } & CodeDataLoss)
  | ({ type: "library.v1.CodeUnauthenticated" } & CodeUnauthenticated);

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

export class LibraryClient {
  constructor(options?: ClientOptions);
  /**
   * Adds a book.
   */
  addBook(request: AddBookRequest, options?: CallOptions): Promise<AddBookResponse>;
  /**
   * Changes the title of a book.
   */
  rename(request: RenameRequest, options?: CallOptions): Promise<RenameResponse>;
  /**
   * Lists all books, or those of an author.
   */
  listBooks(request?: ListBooksRequest, options?: CallOptions): Promise<ListBooksResponse>;
  /**
   * Sends a book to another tenant.
   */
  donate(request: DonateRequest, options?: CallOptions): Promise<DonateResponse>;
  /**
   * Lends a book, and sets a timer for its fine. A script of the tenant can choose the period.
   */
  lend(request: LendRequest, options?: CallOptions): Promise<LendResponse>;
  /**
   * Ends a loan, and cancels its timer.
   */
  giveBack(request: GiveBackRequest, options?: CallOptions): Promise<GiveBackResponse>;
  /**
   * Lists the loans.
   */
  listLoans(request?: ListLoansRequest, options?: CallOptions): Promise<ListLoansResponse>;
  /**
   * Installs the script of the hook `lend`.
   */
  setRule(request?: SetRuleRequest, options?: CallOptions): Promise<SetRuleResponse>;
  /**
   * Sends a fine for a loan to the service `billing`.
   */
  fine(request: FineRequest, options?: CallOptions): Promise<FineResponse>;
  /**
   * Counts an audit. With `every`, it schedules further audits instead.
   */
  audit(request?: AuditRequest, options?: CallOptions): Promise<AuditResponse>;
  /**
   * Returns all counters, and the contents of the canvas.
   */
  getSummary(request?: GetSummaryRequest, options?: CallOptions): Promise<GetSummaryResponse>;
  /**
   * Signs a card for a member. A prepared call.
   */
  enroll(request?: EnrollRequest, options?: CallOptions): Promise<EnrollResponse>;
  /**
   * Counts a visit in the canvas. Only a function implements the method.
   */
  visit(request?: VisitRequest, options?: CallOptions): Promise<VisitResponse>;
  /**
   * Returns the fee for a book. A function can replace the code in Rust.
   */
  quote(request: QuoteRequest, options?: CallOptions): Promise<QuoteResponse>;
  /**
   * Replaces the motto in the canvas.
   */
  engrave(request?: EngraveRequest, options?: CallOptions): Promise<EngraveResponse>;
}

export type Genre = "GENRE_UNSPECIFIED" | "GENRE_NOVEL" | "GENRE_SCIENCE";

export interface AddBookRequest {
  isbn: string;
  title?: string;
  author?: string;
  pages?: number;
  tags?: Array<string>;
  genre?: Genre;
  details?: DetailsInput;
}

export interface AuditRequest {
  every?: string /* 90s */;
}

export interface Card {
  salt?: string /* base64 */;
  signature?: string /* base64 */;
}

/**
 * Has a field of each remaining kind.
 */
export interface DetailsInput {
  size?: DetailsSizeInput;
  ratings?: Record<string, string | number | bigint>;
  cover?: string /* base64 */;
  isSigned?: boolean;
  shelfMark?: string | number | bigint;
  donor?: string;
  priceCents?: number;
}

export interface DetailsSizeInput {
  width?: number;
  height?: number;
}

export interface DonateRequest {
  tenant?: string;
  book: AddBookRequest;
}

export interface EngraveRequest {
  motto?: string;
}

export interface EnrollRequest {
  member?: string;
  pin?: string;
  prepared?: Card;
}

export interface FineRequest {
  book: string | number | bigint;
}

export interface GetSummaryRequest {
}

export interface GiveBackRequest {
  book: string | number | bigint;
}

export interface LendRequest {
  book: string | number | bigint;
  member?: string;
}

export interface ListBooksRequest {
  author?: string;
}

export interface ListLoansRequest {
}

export interface NoteFineRequest {
  book?: string | number | bigint;
  response?: billingv1ChargeResponse;
  refusal?: string;
  reason?: string;
}

export interface QuoteRequest {
  isbn: string;
}

export interface RenameRequest {
  book: string | number | bigint;
  title?: string;
}

export interface SetRuleRequest {
  script?: string;
}

export interface VisitRequest {
  book?: string | number | bigint;
}

export interface billingv1ChargeResponse {
  debt?: string | number | bigint;
}

export interface billingv1Paid {
  member?: string;
  cents?: string | number | bigint;
}

export interface AddBookResponse {
  book: string;
}

export interface AlreadyLent {
  member: string;
}

export interface AuditResponse {
}

export interface Book {
  id: string;
  isbn: string;
  title: string;
  author: string;
  genre: Genre;
  details?: Details;
  pages: number;
}

export interface CodeAborted {
}

export interface CodeDataLoss {
}

export interface CodeDeadlineExceeded {
}

export interface CodeInternal {
}

export interface CodeInvalidArgument {
}

export interface CodeOutOfRange {
}

export interface CodePermissionDenied {
}

export interface CodeResourceExhausted {
}

export interface CodeUnauthenticated {
}

export interface CodeUnavailable {
}

export interface CodeUnimplemented {
}

/**
 * No feature uses these refusals, which have the remaining codes.
 */
export interface CodeUnknown {
}

/**
 * Has a field of each remaining kind.
 */
export interface Details {
  size?: DetailsSize;
  ratings: Record<string, string>;
  cover: string /* base64 */;
  isSigned?: boolean;
  shelfMark: string;
  donor?: string;
  priceCents?: number;
}

export interface DetailsSize {
  width: number;
  height: number;
}

export interface DonateResponse {
}

export interface EngraveResponse {
}

export interface EnrollResponse {
  isNew: boolean;
  signature: string /* base64 */;
}

export interface FineResponse {
}

export interface GetSummaryResponse {
  counters: Record<string, string>;
  visits: string;
  motto: string;
}

export interface GiveBackResponse {
}

export interface IsbnTaken {
  isbn: string;
}

export interface LendResponse {
  due?: string /* 2026-12-24T18:00:00Z */;
}

export interface ListBooksResponse {
  books: Array<Book>;
}

export interface ListLoansResponse {
  loans: Array<Loan>;
}

export interface Loan {
  book: string;
  member: string;
  due?: string /* 2026-12-24T18:00:00Z */;
}

export interface NoteFineResponse {
}

export interface NotePaymentResponse {
}

export interface QuoteResponse {
  cents: string;
}

export interface RenameResponse {
}

export interface SetRuleResponse {
}

export interface UnknownBook {
  book: string;
}

export interface VisitResponse {
  visits: string;
}
