// @ts-check
// Gives `Date` the results of Node. Replayed code of edition 2026 keeps those of release 0.3.0,
// even a failure, because stored rows and journals depend on them. `legacy/dates.rs` selects them.

/** The stack traces of the calls at the top level that differ from Node. @type {Set<unknown>} */
const differences = new Set();
root.DateDifferences = () => [...differences];

function noteDifference() {
  if (schema) differences.add(String(new Error().stack));
}

/** Returns true if the running code keeps a result that differs from Node. */
function keepsDifference() {
  const isKept = host.DateRules() === "released";
  if (isKept) noteDifference();
  return isKept;
}

/** @param {string} name @param {(day: string, time: string) => string} format */
function correctFormat(name, format) {
  const { [name]: released, toUTCString } = dates;
  dates[name] = function () {
    // A feature of edition 2026 may look up a key that `apply` has built from `toString()`.
    const isKept = keepsDifference() || (name === "toString" && host.DateRules() !== "node");
    if (isKept) return released.call(this);
    const text = toUTCString.call(this);
    if (text === "Invalid Date") return text;
    const [weekday, day, month, year, time] = text.split(/,? /);
    const zone = "GMT+0000 (Coordinated Universal Time)";
    return format(`${weekday} ${month} ${day} ${year}`, `${time} ${zone}`);
  };
}

correctFormat("toDateString", (day) => day);
correctFormat("toTimeString", (_, time) => time);
correctFormat("toString", (day, time) => `${day} ${time}`);

/** Old code may test for the method, or define it. @param {string} name @param {Code} method */
function addMethod(name, method) {
  if (schema?.edition === 2026) return;
  Object.defineProperty(dates, name, {
    configurable: true,
    get: () => (keepsDifference() ? undefined : method),
    set(value) {
      Object.defineProperty(this, name, { value, writable: true, configurable: true });
    },
  });
}

addMethod("getYear", /** @this {Date} */ function () {
  return this.getUTCFullYear() - 1900;
});
addMethod("setYear", /** @this {Date} */ function (value) {
  const year = Math.trunc(value);
  return this.setUTCFullYear(year >= 0 && year < 100 ? 1900 + year : year);
});
dates.getTimezoneOffset = function () {
  return this instanceof SystemDate && Number.isNaN(this.getTime()) && !keepsDifference() ? NaN : 0;
};

/** All rules agree on these texts, so they need no module. */
const PLAIN_DATE = /^[1-9]\d{3}-\d\d-[0-2]\d(T([01]\d|2[0-3])(:[0-5]\d){2}(\.\d{3})?Z)?$/;
/** The times that this request has read only through the correction. @type {Set<number>} */
const correctedTimes = new Set();
const { parse: parseReleasedDate } = Date;

Date.parse = (value) => {
  const text = String(value);
  if (PLAIN_DATE.test(text)) return parseReleasedDate(text);
  const dateRules = host.DateRules();
  if (dateRules === "released") return parseInOldCode(text);
  const { isUnambiguous, parse } = load("node_dates");
  const millis = parse(text);
  if (dateRules === "node") return millis;
  const released = parseReleasedDate(text);
  // A program may rely on the rejection of "1.2.30", and on each form that it could read.
  if (Number.isNaN(millis) || !isUnambiguous(text)) return released;
  if (Number.isNaN(released)) correctedTimes.add(millis);
  return Number.isNaN(released) ? millis : released;
};

/** @param {string} text */
function parseInOldCode(text) {
  const released = parseReleasedDate(text);
  if (!schema && correctedTimes.size === 0) return released;
  const millis = load("node_dates").parse(text);
  if (!Object.is(millis, released)) noteDifference();
  // The feature has accepted the text, so its `apply` expects no NaN.
  if (Number.isNaN(released) && correctedTimes.has(millis)) host.RejectDate();
  return released;
}
