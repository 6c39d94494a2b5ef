// @ts-check
// `Intl.Locale`: the parts of a language tag, and the week of its region.

const { KEYS, joinTag, lookUp, splitTag, unsupported } = load("intl_options");

const SUBTAGS = /^([a-z]+)(?:-([A-Z][a-z]{3}))?(?:-([A-Z]{2}|\d{3})\b)?(?:-(.*))?$/;
/** The regions whose first week needs four days of the year, from CLDR 48. ICU4X lacks them. */
const FOUR_DAYS =
  "AD AN AT AX BE BG CH CZ DE DK EE ES FI FJ FO FR GB GF GG GI GP GR HU IE IM IS IT JE LI LT LU " +
  "MC MQ NL NO PL PT RE RU SE SJ SK SM VA";

/** @param {string} tag */
function subtagsOf(tag) {
  const [, language, script, region, variants] = SUBTAGS.exec(splitTag(tag)[0]) ?? [];
  return { language, script, region, variants };
}

class Locale {
  #info;

  /** @param {Foreign} tag @param {Foreign} options */
  constructor(tag, options = {}) {
    for (const name of ["caseFirst", "collation", "firstDayOfWeek", "numeric"]) {
      if (options[name] !== undefined) unsupported(`the option ${name} of Intl.Locale`);
    }
    const given = lookUp({ locale: String(tag) });
    const subtags = Object.entries(subtagsOf(given.tag)).map(([name, it]) => options[name] ?? it);
    const [, keywords] = splitTag(given.tag);
    for (const [name, key] of Object.entries(KEYS)) {
      keywords[key] = options[name] ?? keywords[key];
      Object.defineProperty(this, name, { value: keywords[key] });
    }
    const locale = joinTag(subtags.filter(Boolean).join("-"), keywords);
    this.#info = Object.keys(options).length ? lookUp({ locale }) : given;
    const parts = { ...subtagsOf(this.#info.tag), baseName: splitTag(this.#info.tag)[0] };
    for (const [name, value] of Object.entries(parts)) Object.defineProperty(this, name, { value });
  }

  get [Symbol.toStringTag]() {
    return "Intl.Locale";
  }

  get weekInfo() {
    return this.getWeekInfo();
  }

  getWeekInfo() {
    const { firstDay, weekend, maximal } = this.#info;
    const minimalDays = FOUR_DAYS.includes(subtagsOf(maximal).region) ? 4 : 1;
    return { firstDay, weekend: weekend.toSorted(), minimalDays };
  }

  maximize() {
    return new Locale(this.#info.maximal);
  }

  minimize() {
    return new Locale(this.#info.minimal);
  }

  toString() {
    return this.#info.tag;
  }
}

export { Locale };
