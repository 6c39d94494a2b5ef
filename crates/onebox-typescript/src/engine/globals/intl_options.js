// @ts-check
// The parts that the classes of `Intl` share: lookups, options and locales.
//
// The default locale and UTC need no lookup until a value is formatted, because `apply` cannot look
// anything up, and libraries read these defaults for each date.

/**
 * @typedef {{ tag: string, isSupported: boolean, numberingSystem: string, calendar: string,
 *   maximal: string, minimal: string, firstDay: number, weekend: number[] }} LocaleInfo
 */

const DEFAULT_LOCALE = "en-US";
const DEFAULTS = { isSupported: true, numberingSystem: "latn", calendar: "gregory" };
const WIDTHS = ["long", "short", "narrow"];
/** @type {Record<string, string>} The options that a tag can contain. */
const KEYS = { calendar: "ca", hourCycle: "hc", numberingSystem: "nu" };

/** Calls the crate `onebox-intl`. @param {object} lookup @returns {Foreign} */
function lookUp(lookup) {
  const { value, error } = JSON.parse(host.Intl(JSON.stringify(lookup)));
  if (error) throw new RangeError(error);
  return value;
}

/** @param {string} what @param {string} [advice] @returns {never} */
function unsupported(what, advice = "see docs/reference/intl.md") {
  throw new RangeError(`onebox does not support ${what}; ${advice}`);
}

/** @param {Foreign} options @param {string} name @param {Foreign[]} allowed @returns {Foreign} */
function optional(options, name, allowed) {
  const value = options[name];
  if (value === undefined) return undefined;
  const found = allowed.find((it) => `${it}` === `${value}`);
  if (found !== undefined) return found;
  throw new RangeError(`the option ${name} cannot be ${value}; use ${allowed.join(", ")}`);
}

/** @type {typeof optional} The first allowed value is the default. */
const choice = (options, name, allowed) => optional(options, name, allowed) ?? allowed[0];

/** @param {object} object @returns {Foreign} */
const defined = (object) => JSON.parse(JSON.stringify(object));

/** @param {string} tag @returns {Omit<LocaleInfo, "maximal" | "minimal" | "firstDay" | "weekend">} */
function describe(tag) {
  return tag === DEFAULT_LOCALE || tag === "en" ? { tag, ...DEFAULTS } : lookUp({ locale: tag });
}

/** @param {Foreign} locales @returns {string[]} */
function tagsOf(locales = []) {
  const isSingle = typeof locales === "string" || locales[Symbol.toStringTag] === "Intl.Locale";
  return isSingle ? [String(locales)] : Array.from(locales, String);
}

/** Splits a canonical tag. @param {string} tag @returns {[string, Record<string, string>]} */
function splitTag(tag) {
  const keywords = /-u((?:-\w{2,})+)/.exec(tag)?.[1].matchAll(/-(\w\w)\b((?:-\w{3,})*)/g) ?? [];
  const pairs = Array.from(keywords, ([, key, value]) => [key, value.slice(1)]);
  return [tag.replace(/-\w-.*/, ""), Object.fromEntries(pairs)];
}

/** @param {string} base @param {Record<string, string | undefined>} keywords */
function joinTag(base, keywords) {
  const words = Object.entries(keywords).filter((it) => it[1] !== undefined);
  return words.length ? [base, "u", ...words.flat().filter(Boolean)].join("-") : base;
}

/**
 * Selects the first supported locale. In the result, `locale` is for `resolvedOptions`, and `tag`
 * for lookups.
 * @param {Foreign} locales @param {Foreign} options @param {string[]} names Options from `KEYS`.
 */
function resolveLocale(locales, options, names = []) {
  optional(options, "localeMatcher", ["best fit", "lookup"]);
  // "default" and "fullwide" are no languages, but widespread ways to request the default.
  const tags = tagsOf(locales).map((it) => it.replace(/^(default|fullwide)$/, DEFAULT_LOCALE));
  const found =
    (tags.length ? tags : [DEFAULT_LOCALE]).map(describe).find((it) => it.isSupported) ??
    unsupported(`the locale ${tags}`, `add a fallback, as in ["${tags[0]}", "en"]`);
  const [base, inTag] = splitTag(found.tag);
  /** @type {Record<string, string>[]} */
  const [kept, chosen] = [{}, {}];
  for (const name of names) {
    const key = KEYS[name];
    chosen[key] = options[name]?.toString().toLowerCase() ?? inTag[key];
    if (chosen[key] === inTag[key]) kept[key] = inTag[key];
  }
  const { ca: calendar = found.calendar, hc: hourCycle, nu } = chosen;
  const tag = joinTag(base, { nu });
  const { numberingSystem } = !nu || nu === found.numberingSystem ? found : describe(tag);
  if (nu && nu !== numberingSystem) unsupported(`the numberingSystem ${nu}`);
  return { locale: joinTag(base, kept), base, inTag, tag, calendar, hourCycle, numberingSystem };
}

/** @param {string[][]} pairs */
const toParts = (pairs) => pairs.map(([type, value]) => ({ type, value }));

/** @param {{ value: string }[]} parts */
const toText = (parts) => parts.map((it) => it.value).join("");

/** @param {Foreign} locales */
function supportedLocalesOf(locales) {
  const supported = tagsOf(locales).map(describe).filter((it) => it.isSupported);
  return [...new Set(supported.map((it) => it.tag))];
}

/** Completes a class of `Intl`. Scripts also call it without `new`. @param {Foreign} Class */
function publish(Class) {
  const tag = { value: `Intl.${Class.name}`, configurable: true };
  Object.defineProperty(Class.prototype, Symbol.toStringTag, tag);
  Class.supportedLocalesOf = supportedLocalesOf;
  return new Proxy(Class, { apply: (_, __, values) => new Class(...values) });
}

export {
  KEYS, WIDTHS, choice, defined, joinTag, lookUp, optional, publish, resolveLocale, splitTag,
  tagsOf, toParts, toText, unsupported,
};
