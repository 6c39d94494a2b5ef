// Uses the globals of the web platform. Node and onebox must return the same lines.

const PARTS = "href origin protocol username password host hostname port pathname search hash";
const parts = (url) => PARTS.split(" ").map((name) => url[name]);
const bytes = (...values) => new Uint8Array(values);
const each = (inputs, run) => inputs.map((input) => () => run(input));
const UUID = /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/;

const URLS = [
  "HTTPS://ann:p%40ss@Shop.Example:443/a/../b c?q=ä ö#x y",
  "https://müller.example/straße",
  "http://[2001:db8:0:0::1]:8080",
  "http://0xc0.0.2.1\\a",
  "mailto:ann@shop.example",
  "postgres://db.example:5432/shop",
  " https://shop.example/\ud800\n",
  "https://shop.example:65536",
  "https://a b.example",
  "/relative",
  undefined,
];
const CHANGES = [
  { protocol: "http", port: 80, username: "a@b", password: ":" },
  { host: "other.example:81", pathname: "a?b", search: "?a b", hash: "#" },
  { hostname: "ö.example", port: "none", search: "" },
  { href: "none" },
  { origin: "https://other.example" },
];

const DATES = [
  "2030/1/31",
  "2030/01/31 23:59:58",
  "Jan 31, 2030 12:05 AM",
  "Thursday, January 31, 2030, 12:05 pm EST",
  "31 Jan 2030",
  "Thu, 31 Jan 2030 09:00:00 +0100",
  "2030/13/01",
  "Jan 32, 2030",
  "Thu Jan 31 2030 09:00:00 GMT+0100 (Central European Standard Time)",
  "Sat, 01 Jan 10000 00:00:00 GMT",
  "Thu Jan 32 2030 09:00:00 GMT",
  "Thu, 31 Jan 2030 25:61:00 GMT",
  "2030-01-31 12:00:00 UTC",
  "2030-01-31 13:00:00.123456 +0100",
  "2030-1-31",
  "2030.1.31 9:05 pm GMT-8",
  "Thu, 31 Jan 2030 12:00:00 +0000 (UTC)",
  "Thu Jan  3 12:00:00 PST 2030",
  "31-Jan-2030",
  "January 2030",
  "1/31/2030 12:00 EST",
  "2030-1-31 13:00 pm",
  "2030-01-31 12:00 CET",
  "2030-1-31T12:00",
  "soon",
];
const DATE_METHODS = Object.getOwnPropertyNames(Date.prototype)
  .filter((it) => /^(get|set|to(?!Temporal))/.test(it))
  .sort();
const ORDERS = [
  (a, b) => (a % 3) - (b % 3),
  (a, b) => (a % 3 > b % 3 ? -1 : 1),
  () => -1,
  undefined,
];

const cases = [
  ...each(DATES, (text) => new Date(text)),
  ...each(["+2400", "+0199"], (it) => new Date(`3 Jan 2030 10:00 ${it}`).getFullYear() === +it),
  () => new Date("Thu Jan 03 2030 10:00:00 GMT+0199").getFullYear() === 199,
  ...each([0, 1896091200999, -6e13, -1e14, 8e15, NaN], (millis) => [
    new Date(millis).toDateString(),
    new Date(millis).toTimeString(),
    new Date(millis).getTimezoneOffset(),
  ]),
  // No method reads the zone of the machine.
  ...each(DATE_METHODS, (name) =>
    new Date(1896127200999)[name](name.startsWith("set") ? 3 : "en-US"),
  ),
  () => Date.prototype.toLocaleTimeString.call(Object.setPrototypeOf(new Date(0), null), "en-US"),
  ...each(ORDERS, (order) => [...Array(40).keys()].toSorted(order)),
  ...each(URLS, (url) => parts(new URL(url))),
  ...each(URLS, (url) => [URL.canParse(url), URL.canParse(url, "none")]),
  ...each(["../x", "//b.example", "?q", ""], (it) => new URL(it, new URL("https://a.example/b/c"))),
  ...each(CHANGES, (change) => parts(Object.assign(new URL("https://a.example:8/?q"), change))),
  ...each(["?a=1&a=2+3&&b&=%zz%ff", "??a", { a: "~ *&ü" }, new Map([[1, 2]]), [["a"]]], (given) => {
    const query = new URLSearchParams(given);
    return [[...query], `${query}`, query.size, query.get("a"), query.getAll("a"), query.has("b")];
  }),
  () => {
    const url = new URL("https://a.example/?z=1&a=2&z=3&b=4&b=5");
    const query = url.searchParams;
    query.set("z", "x y");
    query.delete("b", "4");
    query.append("a", "1");
    query.sort();
    const sorted = url.href;
    url.search = "n=1";
    const read = [...query.keys(), ...query.values()];
    query.delete("n");
    return [sorted, read, url.href];
  },
  ...each(["", "a\0ä€😀", "\ud800", undefined], (text) => [...new TextEncoder().encode(text)]),
  ...each([0, 4, 5, 9], (size) => new TextEncoder().encodeInto("a😀ä", new Uint8Array(size))),
  ...each([undefined, bytes(97, 0).buffer, bytes(1, 97, 255).subarray(1), "a"], (data) =>
    new TextDecoder().decode(data),
  ),
  ...each([{}, { ignoreBOM: true }, { fatal: true }], (options) =>
    new TextDecoder("utf8", options).decode(bytes(0xef, 0xbb, 0xbf, 97, 0xc3)),
  ),
  ...each(["latin1", "UTF-16", "none"], (label) =>
    new TextDecoder(label).decode(bytes(0xe4, 0x20)),
  ),
  () => {
    const decoder = new TextDecoder();
    const texts = [97, 0xc3, 0xa4, 0xc3].map((it) => decoder.decode(bytes(it), { stream: true }));
    return [texts, decoder.decode(), decoder.decode(bytes(98))];
  },
  ...each(["", "YQ==", "YR", " /+\n8= ", "YQ=", "Y", "-_==", "YQ==YQ==", "===="], (it) => atob(it)),
  ...each(["", "a", "\0ÿ", "€", 12], (text) => btoa(text)),
  () => {
    const all = { at: new Date(5), big: 7n, text: /a/gi, list: [-0] };
    all.data = bytes(1, 2).subarray(1);
    all.map = new Map([[all, new Set([all.list])]]);
    all.error = new RangeError("far", { cause: all.at });
    const copy = structuredClone(all);
    const { at, big, text, list, data, map, error } = copy;
    const links = [list === all.list, map.get(copy).has(list), error.cause === at];
    return [at, `${big} ${text} ${error} ${data} ${data.byteOffset}`, links];
  },
  ...each([() => 1, Symbol.iterator, new WeakMap(), Object("a"), null], (it) =>
    structuredClone([it]),
  ),
  () => structuredClone(JSON.parse('{"__proto__":{"a":1}}')),
  () => {
    const { buffer } = bytes(1);
    return [structuredClone(buffer, { transfer: [buffer] }).byteLength, buffer.byteLength];
  },
  () => {
    const ids = Array.from({ length: 50 }, () => crypto.randomUUID());
    return new Set(ids.filter((id) => UUID.test(id))).size;
  },
  () => {
    const numbers = new BigUint64Array(3);
    crypto.getRandomValues(numbers.subarray(1, 2));
    return Array.from(numbers, Boolean);
  },
  ...each([new Float32Array(1), new Uint8Array(65_537), bytes()], (it) =>
    crypto.getRandomValues(it),
  ),
];

function outcome(run) {
  try {
    return JSON.stringify(run());
  } catch (error) {
    return `throws ${error.name}`;
  }
}

export const lines = () => cases.map((run, number) => `${number}: ${outcome(run)}\n`).join("");
