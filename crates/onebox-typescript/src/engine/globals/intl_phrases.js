// @ts-check
// `Intl.RelativeTimeFormat`, `Intl.PluralRules` and `Intl.ListFormat`.

const { WIDTHS, choice, defined, lookUp, publish, resolveLocale, toParts, toText, unsupported } =
  load("intl_options");
const { readDigits, resolvedDigits, toDecimal } = load("intl_digits");

const RelativeTimeFormat = publish(
  class RelativeTimeFormat {
    #locale;
    #options;

    /** @param {Foreign} locales @param {Foreign} options */
    constructor(locales, options = {}) {
      this.#locale = resolveLocale(locales, options, ["numberingSystem"]);
      const style = choice(options, "style", WIDTHS);
      this.#options = { style, numeric: choice(options, "numeric", ["always", "auto"]) };
    }

    /** @param {Foreign} count @param {Foreign} units */
    format(count, units) {
      return toText(this.formatToParts(count, units));
    }

    /** @param {Foreign} count @param {Foreign} units */
    formatToParts(count, units) {
      if (!isFinite(count)) throw new RangeError(`a relative time cannot be ${count}`);
      const unit = String(units).replace(/s$/, "");
      // ICU4X has the word "today" only for a positive zero.
      const value = toDecimal(this.#options.numeric === "auto" ? +count || 0 : +count);
      const lookup = { locale: this.#locale.tag, value, digits: readDigits({}), unit };
      const parts = toParts(lookUp({ relativeTime: { ...lookup, ...this.#options } }));
      for (const part of parts) if (part.type !== "literal") part.unit = unit;
      return parts;
    }

    resolvedOptions() {
      const { locale, numberingSystem } = this.#locale;
      return { locale, ...this.#options, numberingSystem };
    }
  },
);

const PluralRules = publish(
  class PluralRules {
    #options;

    /** @param {Foreign} locales @param {Foreign} options */
    constructor(locales, options = {}) {
      choice(options, "notation", ["standard"]);
      const { locale } = resolveLocale(locales, options);
      const type = choice(options, "type", ["cardinal", "ordinal"]);
      this.#options = { locale, type, digits: readDigits(options) };
    }

    /** @param {Foreign} count */
    select(count) {
      if (!isFinite(Number(count))) return "other";
      return lookUp({ plural: { ...this.#options, value: toDecimal(count) } })[0];
    }

    selectRange() {
      unsupported("selectRange");
    }

    resolvedOptions() {
      const { locale, type, digits } = this.#options;
      const [, pluralCategories] = lookUp({ plural: { ...this.#options, value: "0" } });
      return defined({ locale, type, ...resolvedDigits(digits), pluralCategories });
    }
  },
);

const ListFormat = publish(
  class ListFormat {
    #options;

    /** @param {Foreign} locales @param {Foreign} options */
    constructor(locales, options = {}) {
      const { locale } = resolveLocale(locales, options);
      const type = choice(options, "type", ["conjunction", "disjunction", "unit"]);
      this.#options = { locale, type, style: choice(options, "style", WIDTHS) };
    }

    /** @param {Iterable<string>} [items] */
    format(items) {
      return toText(this.formatToParts(items));
    }

    /** @param {Iterable<string>} items */
    formatToParts(items = []) {
      return toParts(lookUp({ list: { ...this.#options, items: [...items] } }));
    }

    resolvedOptions() {
      return { ...this.#options };
    }
  },
);

export { ListFormat, PluralRules, RelativeTimeFormat };
