// Uses of `Intl` whose results must be equal in Node.js and in onebox.

const DATES = ["2024-03-05T07:04:09.012Z", "2023-10-29T21:45:00Z"].map((it) => new Date(it));
const [N, TWO] = ["numeric", "2-digit"];
const DAY = { year: N, month: N, day: N };
const DATE_OPTIONS = [
  {},
  { year: N, month: TWO, day: TWO },
  { year: TWO, month: TWO, day: TWO },
  { year: N, month: "short", day: N },
  { year: N, month: "long", day: N },
  { year: N, month: "long", day: N, weekday: "long" },
  { year: N, month: "short", day: N, weekday: "short" },
  { year: N, month: "long" },
  { year: N, month: "short" },
  { year: N, month: TWO },
  { month: "long", day: N },
  { month: "short", day: N },
  { month: N, day: N },
  { month: "long" },
  { month: "short" },
  { weekday: "long" },
  { weekday: "short" },
  { year: N },
  { day: N },
  { hour: N },
  { hour: N, minute: N },
  { hour: N, minute: TWO },
  { hour: TWO, minute: TWO },
  { hour: N, minute: N, hour12: true },
  { hour: N, minute: N, hourCycle: "h23" },
  { hour: N, minute: N, second: N },
  { hour: TWO, minute: TWO, second: TWO, fractionalSecondDigits: 3 },
  { hour: TWO, minute: TWO, timeZoneName: "short" },
  { ...DAY, hour: N, minute: N, second: N },
  { ...DAY, month: "short", hour: N, minute: N },
  { ...DAY, month: "long", hour: TWO, minute: TWO },
  ...["full", "long", "medium", "short"].flatMap((it) => [
    { dateStyle: it },
    { timeStyle: it },
    { dateStyle: it, timeStyle: "short" },
  ]),
];
const NUMBERS = [1, -1234.505, 98765432.1];
const money = (currency, more) => ({ style: "currency", currency, ...more });
const NUMBER_OPTIONS = [
  {},
  { useGrouping: true },
  { style: "percent", maximumFractionDigits: 1 },
  { notation: "compact" },
  { notation: "compact", compactDisplay: "long" },
  { style: "unit", unit: "hour", unitDisplay: "long" },
  ...["EUR", "USD", "JPY", "CHF", "KWD"].map((it) => money(it)),
  ...["code", "name", "narrowSymbol"].map((it) => money("USD", { currencyDisplay: it })),
  money("EUR", { currencySign: "accounting" }),
  money("EUR", { signDisplay: "always", maximumFractionDigits: 0 }),
];

const shown = (parts) => parts.map((it) => `${it.type}(${it.value})`).join("");
const sorted = (object) => JSON.stringify(object, Object.keys(object).sort());

function* ofLocale(locale) {
  for (const options of DATE_OPTIONS) {
    const create = () => new Intl.DateTimeFormat(locale, { timeZone: "Europe/Berlin", ...options });
    yield [options, () => DATES.map(create().format)];
  }
  for (const options of NUMBER_OPTIONS) {
    yield [["number", options], () => NUMBERS.map(new Intl.NumberFormat(locale, options).format)];
  }
  const relative = new Intl.RelativeTimeFormat(locale, { numeric: "auto" });
  yield ["relative", () => [-1, -0, 5, 1.5].map((it) => relative.format(it, "days"))];
  yield ["plural", () => [0, 1, 2, 5, 1.5].map((it) => new Intl.PluralRules(locale).select(it))];
  yield ["list", () => new Intl.ListFormat(locale).format(["a", "b", "c"])];
  yield ["week", () => sorted(new Intl.Locale(locale).getWeekInfo())];
}

function* zones() {
  const time = new Intl.DateTimeFormat("en-US", { timeStyle: "short", timeZone: "UTC" });
  yield ["space", () => encodeURI(shown(time.formatToParts(0)))];
  const times = [1711846799999, 1711846800000, 1729990799999, 1729990800000, -3e12, -7e13, 8.64e15];
  const names = "Europe/Berlin america/new_york Asia/Kathmandu Australia/Lord_Howe Etc/GMT+5 UTC";
  for (const timeZone of names.split(" ")) {
    const clock = { ...DAY, era: "short", hour: N, minute: N, second: N, hourCycle: "h23", timeZone };
    const format = new Intl.DateTimeFormat("en-US", clock);
    yield [timeZone, () => times.map((it) => shown(format.formatToParts(it)))];
    for (const timeZoneName of ["short", "long", "shortOffset", "longOffset", "longGeneric"]) {
      const options = { timeZone, timeZoneName };
      yield [options, () => times.slice(0, 2).map(Intl.DateTimeFormat("en-US", options).format)];
    }
  }
}

function* digits() {
  const values = [0, -0, 0.125, -2.5, 1.005, 999999.9, 1e21, 1e-7, 2n ** 64n, ".10", NaN, -Infinity];
  const modes = "ceil floor expand trunc halfCeil halfFloor halfExpand halfTrunc halfEven".split(" ");
  for (const options of [
    ...modes.map((roundingMode) => ({ roundingMode, maximumFractionDigits: 0 })),
    ...["always", "exceptZero", "negative", "never"].map((signDisplay) => ({ signDisplay })),
    { minimumSignificantDigits: 2, maximumSignificantDigits: 3 },
    { maximumSignificantDigits: 2, maximumFractionDigits: 1, roundingPriority: "lessPrecision" },
    { minimumIntegerDigits: 3, useGrouping: false, numberingSystem: "deva" },
    { notation: "compact", maximumFractionDigits: 1 },
    { style: "percent" },
    { style: "unit", unit: "millisecond", unitDisplay: "narrow" },
    money("chf", { roundingIncrement: 5 }),
    money("USD", { trailingZeroDisplay: "stripIfInteger", currencySign: "accounting" }),
  ]) {
    const format = new Intl.NumberFormat("en", options);
    yield [options, () => values.map((it) => shown(format.formatToParts(it)))];
    yield [["resolved", options], () => sorted(format.resolvedOptions())];
  }
}

function methods() {
  const [date] = DATES;
  const tokyo = { timeZone: "Asia/Tokyo" };
  return Object.entries({
    date: () => [date.toLocaleString(), date.toLocaleDateString("de"), date.toLocaleTimeString([])],
    invalid: () => new Date(NaN).toLocaleString(),
    parsed: () => new Date(date.toLocaleString("en-US", tokyo)).toISOString(),
    month: () => date.toLocaleString("default", { month: "long" }),
    numbers: () => [1234.5, 10n ** 20n, null].toLocaleString("de"),
    exact: () => new Intl.NumberFormat().format("12345678901234567890.125"),
    defaults: () => sorted(Intl.DateTimeFormat().resolvedOptions()),
    tag: () => sorted(Intl.DateTimeFormat("en-u-hc-h23", { timeStyle: "short" }).resolvedOptions()),
    alias: () => Intl.DateTimeFormat("en", { timeZone: "us/eastern" }).resolvedOptions().timeZone,
    zones: () => Intl.supportedValuesOf("timeZone").includes("Europe/Oslo"),
    supported: () => Intl.NumberFormat.supportedLocalesOf(["xx", "DE-at", "iw"]),
    locale: () => `${new Intl.Locale("zh", { region: "TW", hourCycle: "h23" }).maximize()}`,
    badLocale: () => date.toLocaleString("de_DE"),
    badZone: () => date.toLocaleString("de", { timeZone: "Berlin" }),
    badStyle: () => date.toLocaleString("de", { dateStyle: "long", hour: N }),
    badDigits: () => (1).toLocaleString("de", { minimumFractionDigits: 3, maximumFractionDigits: 2 }),
    noCurrency: () => (1).toLocaleString("de", { style: "currency" }),
  });
}

const WORDS = `Zebra Äpfel Zoe anna Anna Birne Émile emile apricot Aerger Ärger Azur Öl Ol Åke Aal
  chata hora cena ñu nube oso ısı Isı isi İsi Straße strasse a-b ab a_b 10 9 a10 a9 côte coté ёж еж
  Яр άλφα 北京 上海 あ ア 가 😀 e\u0301 \u00e9`.split(/\s+/);

function orders() {
  const tags = "en de sv da cs es tr fr-CA ru zh ja ko th de-u-co-phonebk en-u-kn en-u-kf-upper";
  const options = [
    ...["base", "accent", "case"].map((sensitivity) => ({ sensitivity })),
    ...["phonebk", "pinyin"].map((collation) => ({ collation })),
    { numeric: true },
    { caseFirst: "upper" },
    { ignorePunctuation: true },
    { sensitivity: "none" },
  ];
  const all = [...tags.split(" ").map((it) => [it]), ...options.map((it) => ["de", it])];
  const sortedBy = (compare) => WORDS.toSorted(compare).join(" ");
  return [
    ["plain", () => sortedBy((a, b) => a.localeCompare(b))],
    ["values", () => ["b", "a", "A", 1, undefined, "\ud800"].map((it) => "a".localeCompare(it))],
    ["null", () => String.prototype.localeCompare.call(null, "a")],
    ...all.flatMap((values) => [
      [["sort", values], () => sortedBy(new Intl.Collator(...values).compare)],
      [["pair", values], () => ["A", "ä", "z"].map((it) => "ä".localeCompare(it, ...values))],
      [["options", values], () => sorted(Intl.Collator(...values).resolvedOptions())],
    ]),
  ];
}

/**
 * Returns one line for each sample of a group, which is a locale or the name of a function.
 * `GROUP/0` to `GROUP/7` select an eighth, which fits into one request of a debug build.
 */
export function results(selection) {
  const [group, eighth] = selection.split("/");
  const all = [...({ zones, digits, methods, orders }[group]?.() ?? ofLocale(group))];
  const samples = all.filter((_, at) => !eighth || Math.floor((8 * at) / all.length) === +eighth);
  return samples.map(([name, run]) => {
    const label = `${group} ${JSON.stringify(name).replaceAll('"', "")}`;
    try {
      return `${label} => ${[run()].flat().join(" | ")}`;
    } catch (error) {
      return `${label} => ${error.name}`;
    }
  });
}
