// The globals of the runtime beyond the language. Each build writes this file. Do not edit.

// A project with the library "dom" has `onmessage`, and keeps the variables of that library.

interface URLClass {
  new (url: string | URL, base?: string | URL): URL;
  canParse(url: string | URL, base?: string | URL): boolean;
  parse(url: string | URL, base?: string | URL): URL | null;
}

type Query = string | Record<string, string> | Iterable<readonly string[]>;
type Decoding = { fatal?: boolean; ignoreBOM?: boolean };

declare global {
  interface URL {
    href: string;
    protocol: string;
    username: string;
    password: string;
    host: string;
    hostname: string;
    port: string;
    pathname: string;
    search: string;
    hash: string;
    readonly origin: string;
    readonly searchParams: URLSearchParams;
    toJSON(): string;
  }
  var URL: typeof globalThis extends { onmessage: unknown; URL: infer T }
    ? T
    : URLClass;

  interface URLSearchParams {
    readonly size: number;
    get(name: string): string | null;
    getAll(name: string): string[];
    has(name: string, value?: string): boolean;
    append(name: string, value: string): void;
    set(name: string, value: string): void;
    delete(name: string, value?: string): void;
    sort(): void;
    forEach(visit: (value: string, name: string, all: URLSearchParams) => void): void;
    keys(): IteratorObject<string, undefined>;
    values(): IteratorObject<string, undefined>;
    entries(): IteratorObject<[string, string], undefined>;
    [Symbol.iterator](): IteratorObject<[string, string], undefined>;
  }
  var URLSearchParams: typeof globalThis extends { onmessage: unknown; URLSearchParams: infer T }
    ? T
    : new (query?: Query) => URLSearchParams;

  interface TextEncoder {
    readonly encoding: string;
    encode(text?: string): ReturnType<typeof Uint8Array.of>;
    encodeInto(text: string, target: Uint8Array): { read: number; written: number };
  }
  var TextEncoder: typeof globalThis extends { onmessage: unknown; TextEncoder: infer T }
    ? T
    : new () => TextEncoder;

  interface TextDecoder {
    readonly encoding: string;
    readonly fatal: boolean;
    readonly ignoreBOM: boolean;
    decode(bytes?: ArrayBufferLike | ArrayBufferView, options?: { stream?: boolean }): string;
  }
  var TextDecoder: typeof globalThis extends { onmessage: unknown; TextDecoder: infer T }
    ? T
    : new (label?: string, how?: Decoding) => TextDecoder;

  interface DOMException extends Error {
    readonly code: number;
  }
  var DOMException: typeof globalThis extends { onmessage: unknown; DOMException: infer T }
    ? T
    : new (message?: string, name?: string) => DOMException;

  /** Works in features, in workflows and in the step `prepare`. */
  interface Crypto {
    randomUUID(): `${string}-${string}-${string}-${string}-${string}`;
    getRandomValues<T extends ArrayBufferView>(array: T): T;
  }
  var crypto: typeof globalThis extends { onmessage: unknown; crypto: infer T }
    ? T
    : Crypto;

  function atob(base64: string): string;
  function btoa(latin1: string): string;
  function structuredClone<T>(value: T, options?: { transfer?: ArrayBuffer[] }): T;
}

export type { URLClass };
