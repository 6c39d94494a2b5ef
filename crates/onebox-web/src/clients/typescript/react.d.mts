// The types of the React hooks for SERVICE_NAME, generated from its schema. Do not edit.

import type { ReactElement, ReactNode } from "react";
import type { CallOptions, ClientArguments, ClientItems, ClientMethods, ClientQueryName, SERVICE_CLASSClient } from "./index.mjs";

export interface LiveStatus {
  /** A `Refused` while the request is refused, or a `TypeError` if it cannot be sent. */
  error: Error | undefined;
  /** True until the first result, and from `loadMore` until its result. */
  isLoading: boolean;
  /** While this is false, the data can be outdated. */
  isConnected: boolean;
}

/** With `null`, the hook sends no request. */
export type LiveArguments<Name extends keyof ClientMethods> = {} extends ClientMethods[Name]["request"]
  ? [request?: ClientMethods[Name]["request"] | null]
  : [request: ClientMethods[Name]["request"] | null];

/** Passes a client to the hooks. They drop their data and connections when `client` or `user` changes. */
export function ClientProvider(properties: { client: SERVICE_CLASSClient; user: string | number | null; children?: ReactNode }): ReactElement;

/** Returns the client of the provider. */
export function useClient(): SERVICE_CLASSClient;

/** Returns the current response of a read-only method. Equal requests share a connection. */
export function useLiveQuery<Name extends ClientQueryName>(
  name: Name,
  ...request: LiveArguments<Name>
): LiveStatus & { data: ClientMethods[Name]["response"] | undefined };

/** Returns the current first items of a list: `pageSize` of them, and as many more for each `loadMore`. */
export function useLivePages<Name extends keyof ClientItems>(
  name: Name,
  ...request: LiveArguments<Name>
): LiveStatus & { items: readonly ClientItems[Name][]; hasMore: boolean; loadMore: () => void };

/** Returns a function that calls a method, and the state of its latest call. */
export function useMutation<Name extends keyof ClientMethods>(name: Name): {
  /** Rejects like the method of the client. A caller that shows `error` can ignore the promise. */
  mutate: (...rest: ClientArguments<Name, CallOptions>) => Promise<ClientMethods[Name]["response"]>;
  isPending: boolean;
  data: ClientMethods[Name]["response"] | undefined;
  error: Error | undefined;
};
