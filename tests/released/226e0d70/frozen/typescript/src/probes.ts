// Describes runtime 2. The fixtures have the responses of the release.

import { query, seconds, time } from "#onebox";
import { Probe } from "#schema";

declare const process: { env: { NODE_ENV: string } };

// The bundle stores the lookups of the top level.
const PRICE = new Intl.NumberFormat("de-DE", { style: "currency", currency: "EUR" }).format(1234.5);

const names = (value: unknown) => Object.getOwnPropertyNames(value ?? {}).sort();

/** Lists each member of an object, with its own members and those of its instances. */
function describe(scope: object): string[] {
  // The object `onebox` is the API, which can grow.
  return names(scope)
    .filter((name) => name !== "onebox")
    .map((name) => {
      const value = Reflect.get(scope, name);
      return `${name}: ${names(value)}; ${names(value?.prototype)}`;
    });
}

const parts: Record<string, () => unknown> = {
  // Old code can test for a global, so an added one also changes the runtime.
  globals: () => [...describe(globalThis), ...describe(Intl)],
  urls() {
    const url = new URL("../a b?z=1&y=ä#top", "https://ann:pw@Club.example:8443/x/y");
    url.searchParams.append("x", "1 2");
    url.searchParams.sort();
    const pairs = [...new URLSearchParams("a=1&a=%C3%A4+b")];
    return [url, url.origin, url.pathname, pairs, URL.canParse("a"), URL.parse("a")];
  },
  encodings() {
    const bytes = new TextEncoder().encode("a€");
    const cut = new TextDecoder().decode(bytes.subarray(0, 2));
    return [[...bytes], cut, btoa("ä"), atob("5A=="), new DOMException("a", "DataCloneError").code];
  },
  values: () => [
    [...structuredClone(new Map([[1, new Date(0)]]))],
    `${time("2030-01-31T12:00:00.123456789Z")} ${seconds(0.000001)}`,
    process.env.NODE_ENV,
  ],
  // New locale data is unlikely to change these results.
  intl: () => [
    PRICE,
    new Intl.DateTimeFormat("en-GB", { timeZone: "America/New_York", dateStyle: "long" }).format(0),
    new Intl.RelativeTimeFormat("en").format(-2, "day"),
    new Intl.ListFormat("en").format(["a", "b"]),
    new Intl.PluralRules("en").select(1),
    new Intl.Locale("de-AT").region,
    Intl.getCanonicalLocales("EN-us"),
  ],
  // The field would change this value, so the request fails.
  inexact: () => new Set([1]),
};

query(Probe, (_, { part }) => ({ value: parts[part]() }));
