// The types of the client of SERVICE_NAME, generated from its schema. Do not edit.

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
export type Refusal = REFUSAL_TYPES;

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

SERVICE_COMMENTexport class SERVICE_CLASSClient {
  constructor(options?: ClientLoginOptions);
METHOD_TYPES
  /** Yields the responses of a method with pages, up to the last page. */
  pages$<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientPageOptions>): globalThis.AsyncGenerator<ClientMethods[Name]["response"], void>;
  /** Yields the items of all pages. */
  items$<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientPageOptions>): globalThis.AsyncGenerator<ClientItems[Name], void>;
  /** Yields the response of a read-only method, and each new response. */
  watch$<Name extends ClientQueryName>(name: Name, ...rest: ClientArguments<Name, ClientQueryOptions>): globalThis.AsyncGenerator<ClientMethods[Name]["response"], void>;
  /** Watches the first page of a list, and further pages after `loadMore`. */
  watchPages$<Name extends keyof ClientItems>(name: Name, ...rest: ClientArguments<Name, ClientQueryOptions>): ClientLivePages<ClientItems[Name]>;
  /** Yields each event of these types once, in order. A token needs the role `events`. */
  watchEvents$<Name extends keyof ClientEvents>(options: ClientEventOptions & { types: readonly [Name, ...Name[]] }): globalThis.AsyncGenerator<ClientEvents[Name], void>;
  watchEvents$(options?: ClientEventOptions & { types?: readonly (keyof ClientEvents | `onebox.${string}`)[] }): globalThis.AsyncGenerator<ClientEvents[keyof ClientEvents] | ClientEvent<`onebox.${string}`>, void>;
}

NAME_TABLES

MESSAGE_TYPES
