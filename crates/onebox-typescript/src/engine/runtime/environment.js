// @ts-check
// Replaces the built-in objects whose results depend on the machine: the clock is log time, the
// time zone is UTC, and random numbers come from the seed of the request.

/** @type {Foreign} */
const SystemDate = Date;
const { parse: systemParse, prototype: dates } = SystemDate;

SystemDate.now = () => Number(host.Now() / 1_000_000n);
const ISO_DATE = /^(?!-0{6})(\d{4}|[+-]\d{6})(-(?!00)\d\d){0,2}$/;
const ISO_TIME = /^([-+\d]+)[T ](\d\d:[\d:.]+)(?:Z|([+-]\d\d):?(\d\d)?)?$/i;
const TEXT_TIME = /^\w{3},? \w+ \w+ \d+ [\d:]{8} GMT([+-]\d{4})?( \(.*\))?$/;
// QuickJS would read other forms in the zone of the machine.
SystemDate.parse = (/** @type {Foreign} */ value) => {
  const text = String(value).trim();
  const [, day, time, hours = "+00", minutes = "00"] = ISO_TIME.exec(text) ?? [];
  if (ISO_DATE.test(day)) return systemParse(`${day}T${time}${hours}:${minutes}`);
  return ISO_DATE.test(text) || TEXT_TIME.test(text) ? systemParse(text) : NaN;
};
for (const part of "FullYear Month Date Day Hours Minutes Seconds Milliseconds".split(" ")) {
  dates[`get${part}`] = dates[`getUTC${part}`];
  if (part !== "Day") dates[`set${part}`] = dates[`setUTC${part}`];
}
function localFormat() {
  throw new Error("a Date has no local formats; use toISOString()");
}
for (const name of ["Date", "Time", "Locale", "LocaleDate", "LocaleTime"]) {
  dates[`to${name}String`] = localFormat;
}
delete dates.getYear;
delete dates.setYear;
dates.toString = dates.toUTCString;
dates.getTimezoneOffset = () => 0;
dates.constructor = globalThis.Date = new Proxy(SystemDate, {
  apply: () => new Date().toString(),
  construct(_, values, target) {
    let [value] = values;
    if (values.length !== 1) value = values.length ? SystemDate.UTC(...values) : SystemDate.now();
    if (Object(value) === value) value = value.valueOf();
    const isText = typeof value === "string" || Object(value) === value;
    return Reflect.construct(SystemDate, [isText ? SystemDate.parse(value) : value], target);
  },
});

Math.random = () => Number(host.Random() >> 11n) / 2 ** 53;

// Nothing can wait. QuickJS would take a lock, which a call at its time limit would never release.
Atomics.notify = () => 0;

// QuickJS would follow a long chain of helpers without a check of the stack.
const helpers = Object.getPrototypeOf([].values().drop(0));
const nextOfHelper = helpers.next;
helpers.next = function () {
  return nextOfHelper.call(this);
};

/** @type {Code} */
function log(...values) {
  /** @type {Code} */
  const plain = (_, it) => (typeof it === "bigint" ? `${it}` : it instanceof Map ? [...it] : it);
  const isData = (/** @type {Foreign} */ it) => typeof it === "object" && !(it instanceof Error);
  const texts = values.map((it) => {
    try {
      return isData(it) ? JSON.stringify(it, plain) : String(it);
    } catch (error) {
      return `[${error}]`;
    }
  });
  host.Log(texts.join(" ").toWellFormed());
}
Object.assign(globalThis, { console: { log, debug: log, info: log, warn: log, error: log } });
