// @ts-check
// Replaces the built-in objects whose results depend on the machine: the clock is log time, the
// time zone is UTC, and random numbers come from the seed of the request.

/** @type {Foreign} */
const SystemDate = Date;
const { prototype: dates } = SystemDate;

SystemDate.now = () => Number(host.Now() / 1_000_000n);
for (const part of "FullYear Month Date Day Hours Minutes Seconds Milliseconds".split(" ")) {
  dates[`get${part}`] = dates[`getUTC${part}`];
  if (part !== "Day") dates[`set${part}`] = dates[`setUTC${part}`];
}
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
