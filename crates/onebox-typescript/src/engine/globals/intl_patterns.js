// @ts-check
// Finds the pattern for the options of `Intl.DateTimeFormat`. ICU4X has three lengths for each set
// of fields, so this file selects the nearest one, and then adjusts the width of each field.

const { lookUp, unsupported } = load("intl_options");

/** @type {Record<string, number>} */
const LETTERS = { numeric: 1, "2-digit": 2, short: 3, long: 4, narrow: 5 };
/** @type {Record<string, string>} */
const LENGTHS = { full: "Long", long: "Long", medium: "Medium", short: "Short" };
/** @type {Record<string, string>} */
const ZONES = {
  short: "SpecificShort",
  long: "SpecificLong",
  shortOffset: "LocalizedOffsetShort",
  longOffset: "LocalizedOffsetLong",
  shortGeneric: "GenericShort",
  longGeneric: "GenericLong",
};
/** @type {Record<string, string>} */
const CYCLES = { K: "h11", h: "h12", H: "h23" };
const TOKEN = /'[^']*'|([a-zA-Z])\1*/g;
/** @type {[RegExp, string][]} The numeric dates of CLDR 48 that differ from ICU4X's short ones. */
const NUMERIC_DATES = [
  [/^(en-(AU|MV|SG)|fr-BE|ga|it-CH)\b/, "dd/MM/y"],
  [/^(en-(BE|IE|IN)|es-(CO|GT|MX|PE)|id|ms|nl-BE|sw)\b/, "d/M/y"],
  [/^(da|de|et|nb|nn|no)\b/, "d.M.y"],
  [/^cs\b/, "d. M. y"],
  [/^en-NZ\b/, "d/MM/y"],
  [/^ja\b/, "y/M/d"],
  [/^nl\b/, "d-M-y"],
  [/^tr\b/, "dd.MM.y"],
];

/** @param {string} pattern */
const lettersOf = (pattern) => pattern.replace(/'[^']*'/g, "");

/** @param {string} short @param {string} locale */
function toNumeric(short, locale) {
  const [, numeric] = NUMERIC_DATES.find(([locales]) => locales.test(locale)) ?? [];
  if (!numeric) return short;
  return short
    .replace(/[yMd]+([-./ ]+[yMd]+){2}/, numeric)
    .replace(TOKEN, (it) => (/^(MM|dd)$/.test(it) && !numeric.includes(it) ? it[0] : it));
}

/** @param {string} locale @param {Foreign} fields @returns {string} */
function ofStyles(locale, { dateStyle, timeStyle }) {
  const date = dateStyle && (dateStyle === "full" ? "YMDE" : "YMD");
  const time = timeStyle && (timeStyle === "short" ? "Minute" : "Second");
  const zone = timeStyle === "full" ? ZONES.long : timeStyle === "long" ? ZONES.short : undefined;
  return lookUp({ pattern: { locale, length: LENGTHS[dateStyle ?? "medium"], date, time, zone } });
}

/**
 * A zone without a time takes the place of the time, because libraries split at that separator.
 * @param {Foreign} skeleton @returns {string}
 */
function ofSkeleton(skeleton) {
  const { locale, length, time, zone } = skeleton;
  if (time || !zone) return lookUp({ pattern: skeleton });
  const [whole, clock, name] = [
    { ...skeleton, time: "Minute", zone: "" },
    { locale, length, time: "Minute" },
    { locale, zone },
  ].map((pattern) => lookUp({ pattern }));
  return whole.includes(clock) ? whole.replace(clock, name) : lookUp({ pattern: skeleton });
}

/** @param {string} locale @param {Foreign} fields @returns {string} */
function ofFields(locale, fields) {
  const { weekday, era, year, month, day, hour, minute, second, fractionalSecondDigits } = fields;
  const date = [year && "Y", month && "M", day && "D", weekday && "E"].join("");
  const time = second ? "Second" : minute ? "Minute" : hour && "Hour";
  const zone = ZONES[fields.timeZoneName];
  const hasGap =
    !(time || zone ? /^((Y?M)?D)?E?$/ : /^(((Y?M)?D)?E?|Y?M?)$/).test(date) ||
    (era && !year) ||
    (hour ? second && !minute : time && (date || zone)) ||
    (fractionalSecondDigits && !second);
  if (hasGap) unsupported(`a date with only ${Object.keys(fields).join(", ")}`, "add the other fields");
  if (time && !hour) return minute && second ? "mm:ss" : minute ? "m" : "s";
  const skeleton = { locale, date, year: year && (era ? "WithEra" : "Full"), time, zone };
  /** @param {string} length @returns {string} */
  const find = (length) => ofSkeleton({ ...skeleton, length });
  if (month === "long") return find("Long");
  if (!(LETTERS[month] > 2)) return toNumeric(find("Short"), locale);
  const medium = find("Medium");
  return /MMM|LLL/.test(lettersOf(medium)) ? medium : find("Long");
}

/** @param {string} token @param {Foreign} fields */
function adjust(token, fields) {
  const [letter] = token;
  /** @param {string} option */
  const number = (option) => (option === "2-digit" ? letter + letter : token);
  if (letter === "y") return fields.year === "2-digit" ? "yy" : "y";
  if (letter === "G") return letter.repeat(LETTERS[fields.era] ?? 1);
  if ("Ec".includes(letter)) return letter.repeat(LETTERS[fields.weekday]);
  if ("ML".includes(letter)) {
    return token.length > 2 ? letter.repeat(LETTERS[fields.month]) : number(fields.month);
  }
  if (letter === "d") return number(fields.day);
  if (CYCLES[letter]) return fields.hour === "2-digit" ? letter + letter : token;
  const digits = fields.fractionalSecondDigits;
  return letter === "s" && digits ? `${token}.${"S".repeat(digits)}` : token;
}

/** @param {string} base @param {string | undefined} cycle @param {Foreign} fields */
function findPattern(base, cycle, fields) {
  const locale = cycle ? `${base}-u-hc-${cycle}` : base;
  const found =
    fields.dateStyle || fields.timeStyle
      ? ofStyles(locale, fields)
      : ofFields(locale, fields).replace(TOKEN, (token) => adjust(token, fields));
  const [hour = ""] = /[KhH]/.exec(lettersOf(found)) ?? [];
  return { pattern: found, hourCycle: CYCLES[hour] };
}

export { findPattern };
