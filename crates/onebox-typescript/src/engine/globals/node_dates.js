// @ts-check
// Parses a date as Node does with TZ=UTC: first as much as fits ISO 8601, and then the rest by the
// legacy rules of V8, which assign each number to the time, the zone or the day.

const MONTHS = "jan feb mar apr may jun jul aug sep oct nov dec".split(" ");
const US_ZONES = { edt: -4, est: -5, cdt: -5, cst: -6, mdt: -6, mst: -7, pdt: -7, pst: -8 };
const ZONE_HOURS = new Map(Object.entries({ ut: 0, utc: 0, z: 0, gmt: 0, ...US_ZONES }));
const ISO_DAY =
  /^(\d{4}|(?!-0{6})[+-]\d{6})(?!\d)(?:-(?:(0[1-9]|1[0-2])(?!\d)(?:-(?:(0[1-9]|[12]\d|3[01])(?!\d))?)?)?)?/;
const ISO_TIME = /^t(\d\d):(\d\d)(?::(\d\d)(?:\.(\d+))?)?(?:z|([+-])([01]\d|2[0-3]):?([0-5]\d))?$/;
const TOKEN = /\d+|(?:(?!\s)[A-\uffff])+|[^]/g;
const MILLIS_MAX = 8.64e15;

/** Returns milliseconds since 1970, or NaN. @param {string} written */
function parse(written) {
  const text = written.split("\0")[0].replace(/[A-Z]+/g, (it) => it.toLowerCase());
  const [start = "", ...day] = ISO_DAY.exec(text) ?? [];
  const rest = text.slice(start.length);
  const parser = new Parser(day.filter(Boolean).map(Number), rest);
  const isIso = /\d$/.test(start) && (!rest || parser.peek() === "t");
  if (!(isIso ? parser.readIsoTime(rest) : parser.readTokens())) return NaN;
  const millis = parser.startOfDay(isIso) + parser.millisOfDay() - parser.offsetMillis();
  return Math.abs(millis) <= MILLIS_MAX ? millis : NaN;
}

/** Each method `read…` returns false for an invalid text. */
class Parser {
  /** Hour, minute, second and millisecond. @type {number[]} */
  time = [];
  /** @type {{ sign?: number, hours?: number, minutes?: number }} */
  zone = {};
  namedMonth = 0;
  half = "";

  /** @param {number[]} day @param {string} rest */
  constructor(day, rest) {
    this.day = day;
    this.hasNumber = day.length > 0;
    this.tokens = tokensOf(rest).reverse();
  }

  peek() {
    return this.tokens.at(-1) ?? "";
  }

  /** Consumes the next token if it matches. Returns "" otherwise. @param {RegExp} form */
  take(form) {
    return (form.test(this.peek()) && this.tokens.pop()) || "";
  }

  /** @param {string} text */
  readIsoTime(text) {
    const match = ISO_TIME.exec(text);
    if (!match) return !text;
    const [, hour, minute, second = 0, fraction = "0", sign, hours = 0, minutes = 0] = match;
    this.time = [hour, minute, second, millisOf(fraction)].map(Number);
    this.zone = { sign: sign === "-" ? -1 : 1, hours: Number(hours), minutes: Number(minutes) };
    return hour !== "24" || Number(fraction) === 0;
  }

  readTokens() {
    for (let token; (token = this.tokens.pop()); ) if (!this.readToken(token)) return false;
    return true;
  }

  /** @param {string} token */
  readToken(token) {
    if (/\d/.test(token)) return this.readNumber(numberOf(token));
    if (token.trim() >= "A") return this.readWord(token);
    const isUtc = this.zone.hours === 0 && this.zone.minutes === 0;
    if ("+-".includes(token) && (isUtc || this.time.length)) return this.readOffset(token);
    return !(this.hasNumber && "+-)".includes(token));
  }

  /** @param {number} number */
  readNumber(number) {
    const { day, time, zone } = this;
    this.hasNumber = true;
    if (this.take(/:/)) {
      if (this.take(/:/)) return time.push(number, 0) === 2;
      this.take(/\./);
      return time.push(number) <= 4;
    }
    const continuesTime = number < [0, 60, 60, 1_000, 0][time.length];
    if (this.take(/\./) && continuesTime) {
      const fraction = this.take(/\d/);
      this.time = [...time, number, millisOf(fraction), 0].slice(0, 4);
      return fraction !== "";
    }
    if (zone.hours !== undefined && zone.minutes === undefined && number < 60) {
      zone.minutes = number;
      return true;
    }
    if (continuesTime) {
      this.time = [...time, number, 0, 0].slice(0, 4);
      return /^[\sz+-]?$/.test(this.peek());
    }
    this.take(/-/);
    return day.push(number) <= 3;
  }

  /** @param {string} word */
  readWord(word) {
    const month = MONTHS.indexOf(word.slice(0, 3)) + 1;
    const hours = ZONE_HOURS.get(word);
    if (/^[ap]m$/.test(word) && this.time.length) {
      this.half = word;
    } else if (month) {
      this.namedMonth = month;
      this.take(/-/);
    } else if (hours !== undefined && this.hasNumber) {
      this.zone = { sign: -1, hours: -hours, minutes: 0 };
    } else {
      return !this.hasNumber && !/\d/.test(this.peek());
    }
    return true;
  }

  /** @param {string} symbol */
  readOffset(symbol) {
    const digits = this.take(/\d/);
    const number = numberOf(digits);
    const sign = symbol === "-" ? -1 : 1;
    this.hasNumber = true;
    if (this.peek() === ":") this.zone = { sign, hours: number };
    else if (!digits || digits.length > 4) return false;
    else if (digits.length <= 2) this.zone = { sign, hours: number, minutes: 0 };
    else this.zone = { sign, hours: Math.floor(number / 100), minutes: number % 100 };
    return true;
  }

  /** @param {boolean} isIso */
  startOfDay(isIso) {
    const [first = NaN, second = 1, third = 1] = this.day;
    const isYearFirst = isIso || !(first >= 1 && first <= 31);
    let [year, month, day] = isYearFirst ? [first, second, third] : [third, first, second];
    if (this.namedMonth) {
      month = this.namedMonth;
      [year, day] = isYearFirst ? [first, second] : [second, first];
    }
    if (!isIso && year >= 0 && year < 100) year += year < 50 ? 2000 : 1900;
    if (month < 1 || month > 12 || day < 1 || day > 31) return NaN;
    return new Date(0).setUTCFullYear(year, month - 1, day);
  }

  millisOfDay() {
    const [written = 0, minute = 0, second = 0, millis = 0] = this.time;
    if ((this.half && written > 12) || minute > 59 || second > 59 || millis > 999) return NaN;
    const hour = this.half ? (written % 12) + (this.half === "pm" ? 12 : 0) : written;
    const total = ((hour * 60 + minute) * 60 + second) * 1_000 + millis;
    return total <= 86_400_000 ? total : NaN;
  }

  offsetMillis() {
    const { sign = 1, hours = 0, minutes = 0 } = this.zone;
    return sign * (hours * 60 + minutes) * 60_000;
  }
}

/** A comment in parentheses becomes the one token "(". @param {string} text */
function tokensOf(text) {
  const tokens = [];
  let depth = 0;
  for (const token of text.match(TOKEN) ?? []) {
    if (depth === 0) tokens.push(token);
    if (token === "(") depth++;
    else if (token === ")" && depth > 0) depth--;
  }
  return tokens;
}

/** V8 reads nine significant digits. @param {string} digits */
function numberOf(digits) {
  return Number(digits.replace(/^0+/, "").slice(0, 9));
}

/** @param {string} fraction The digits after the point. */
function millisOf(fraction) {
  return Math.floor((numberOf(fraction) * 1_000) / 10 ** Math.min(fraction.length, 9));
}

export { parse };
