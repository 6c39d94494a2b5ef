// @ts-check
// `Intl.DateTimeFormat`, and the `toLocale…` methods of `Date`.

const { WIDTHS, defined, lookUp, optional, publish, resolveLocale, toParts, toText, unsupported } =
  load("intl_options");

const NUMERIC = ["numeric", "2-digit"];
const STYLES = ["full", "long", "medium", "short"];
const FIELDS = Object.entries({
  weekday: WIDTHS,
  era: WIDTHS,
  year: NUMERIC,
  month: [...NUMERIC, ...WIDTHS],
  day: NUMERIC,
  hour: NUMERIC,
  minute: NUMERIC,
  second: NUMERIC,
  fractionalSecondDigits: [1, 2, 3],
  timeZoneName: ["short", "long", "shortOffset", "longOffset", "shortGeneric", "longGeneric"],
  dateStyle: STYLES,
  timeStyle: STYLES,
});
const DATE = { year: "numeric", month: "numeric", day: "numeric" };
const TIME = { hour: "numeric", minute: "numeric", second: "numeric" };

/** @type {Code} */
const hasDate = (it) => it.weekday || it.year || it.month || it.day || it.dateStyle;
/** @type {Code} */
const hasTime = (it) =>
  it.hour || it.minute || it.second || it.fractionalSecondDigits || it.timeStyle;

/** @param {Foreign} options */
function readFields(options) {
  if (options.dayPeriod !== undefined) unsupported("the option dayPeriod");
  optional(options, "formatMatcher", ["best fit", "basic"]);
  /** @type {Foreign} */
  const fields = {};
  for (const [name, allowed] of FIELDS) {
    if (options[name] !== undefined) fields[name] = optional(options, name, allowed);
  }
  const [first] = Object.keys(fields);
  if ((fields.dateStyle || fields.timeStyle) && !first.endsWith("Style")) {
    throw new TypeError(`the option ${first} excludes dateStyle and timeStyle`);
  }
  return hasDate(fields) || hasTime(fields) ? fields : { ...DATE, ...fields };
}

/** @param {Foreign} options @returns {string} */
function readZone({ timeZone = "UTC" }) {
  const [, hours, minutes = "00"] = /^([+-][01]\d)(?::?([0-5]\d))?$/.exec(timeZone) ?? [];
  if (hours) return `${hours}:${minutes}`;
  return timeZone === "UTC" ? timeZone : lookUp({ zone: String(timeZone) });
}

/** ICU4X writes the fraction into the part of the seconds. @param {string[]} pair */
function splitFraction(pair) {
  const match = pair[0] === "second" && /^(.+)([.,٫])(.+)$/.exec(pair[1]);
  if (!match) return [pair];
  return ["second", "literal", "fractionalSecond"].map((type, at) => [type, match[at + 1]]);
}

const DateTimeFormat = publish(
  class DateTimeFormat {
    #locale;
    #zone;
    #fields;
    #cycle;
    /** @type {{ pattern: string, hourCycle?: string } | undefined} */
    #found;

    /** @param {Foreign} locales @param {Foreign} options */
    constructor(locales, options = {}) {
      this.#locale = resolveLocale(locales, options, ["calendar", "hourCycle", "numberingSystem"]);
      const { calendar } = this.#locale;
      if (calendar !== "gregory" && calendar !== "iso8601") {
        unsupported(`the calendar ${calendar}`, 'pass calendar: "gregory"');
      }
      this.#cycle = optional(this.#locale, "hourCycle", ["h11", "h12", "h23"]);
      if (options.hour12 !== undefined) this.#cycle = options.hour12 ? "c12" : "h23";
      this.#zone = readZone(options);
      this.#fields = readFields(options);
    }

    get format() {
      // V8 replaces the narrow space before AM, because scripts parse such times.
      return (/** @type {Foreign} */ date) => toText(this.#parts(date)).replaceAll("\u202f", " ");
    }

    /** @param {Foreign} date */
    formatToParts(date) {
      return this.#parts(date);
    }

    formatRange() {
      unsupported("formatRange", "format both ends");
    }

    formatRangeToParts() {
      unsupported("formatRangeToParts", "format both ends");
    }

    resolvedOptions() {
      const { locale, calendar, numberingSystem } = this.#locale;
      const hourCycle = hasTime(this.#fields) && this.#find().hourCycle;
      const clock = { timeZone: this.#zone, hourCycle, hour12: hourCycle && hourCycle !== "h23" };
      return defined({ locale, calendar, numberingSystem, ...clock, ...this.#fields });
    }

    #find() {
      this.#found ??= load("intl_patterns").findPattern(this.#locale.base, this.#cycle, this.#fields);
      return /** @type {{ pattern: string, hourCycle?: string }} */ (this.#found);
    }

    /** @param {Foreign} date */
    #parts(date = Date.now()) {
      const millis = Math.trunc(date);
      if (!(Math.abs(millis) <= 8.64e15)) throw new RangeError("Invalid time value");
      const { pattern } = this.#find();
      const pairs = lookUp({ date: { locale: this.#locale.tag, pattern, zone: this.#zone, millis } });
      return toParts(this.#fields.fractionalSecondDigits ? pairs.flatMap(splitFraction) : pairs);
    }
  },
);

/** @param {string} method @param {Date} date @param {Foreign} locales @param {Foreign} options */
function formatDate(method, date, locales, options = {}) {
  const millis = Date.prototype.getTime.call(date);
  if (isNaN(millis)) return "Invalid Date";
  const showsDate = method !== "toLocaleTimeString";
  const showsTime = method !== "toLocaleDateString";
  if (!showsDate && options.dateStyle) throw new TypeError(`${method} takes no dateStyle`);
  if (!showsTime && options.timeStyle) throw new TypeError(`${method} takes no timeStyle`);
  const isComplete = (showsDate && hasDate(options)) || (showsTime && hasTime(options));
  const all = isComplete ? options : { ...options, ...(showsDate && DATE), ...(showsTime && TIME) };
  return new DateTimeFormat(locales, all).format(millis);
}

export { DateTimeFormat, formatDate };
