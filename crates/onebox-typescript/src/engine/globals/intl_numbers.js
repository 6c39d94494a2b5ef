// @ts-check
// `Intl.NumberFormat`.

const { choice, defined, lookUp, publish, resolveLocale, toText, unsupported } = load("intl_options");
const { readDigits, resolvedDigits, toDecimal } = load("intl_digits");

const UNITS = "year month week day hour minute second millisecond microsecond nanosecond".split(" ");
/** @type {Record<string, string[]>} A number with the same sign and plural form, and the part. */
const NOT_FINITE = {
  NaN: ["0", "nan", "NaN"],
  Infinity: ["100", "infinity", "∞"],
  "-Infinity": ["-100", "infinity", "∞"],
};
/** Spaces and marks of direction around a part are literals. */
const PADDED = /^([\s\u061c\u200e\u200f]*)(.*?)([\s\u061c\u200e\u200f]*)$/;

/** @param {Foreign} options @returns {Record<string, string>} */
function readStyle(options) {
  const style = choice(options, "style", ["decimal", "currency", "percent", "unit"]);
  if (style === "decimal" || style === "percent") return { style };
  if (options[style] === undefined) throw new TypeError(`the style ${style} needs a ${style}`);
  if (style === "unit") {
    const unitDisplay = choice(options, "unitDisplay", ["short", "long", "narrow"]);
    return { style, unit: choice(options, "unit", UNITS), unitDisplay };
  }
  if (!/^[a-z]{3}$/i.test(options.currency)) {
    throw new RangeError(`the option currency cannot be ${options.currency}; use a code like EUR`);
  }
  return {
    style,
    currency: String(options.currency).toUpperCase(),
    currencyDisplay: choice(options, "currencyDisplay", ["symbol", "narrowSymbol", "code", "name"]),
    currencySign: choice(options, "currencySign", ["standard", "accounting"]),
  };
}

/** @param {Foreign} options */
function readNotation(options) {
  const notation = choice(options, "notation", ["standard", "compact"]);
  const isCompact = notation === "compact";
  const { useGrouping: given = isCompact ? "min2" : "auto" } = options;
  const useGrouping = given === true ? "always" : given || false;
  return {
    useGrouping: choice({ useGrouping }, "useGrouping", ["auto", "always", "min2", false]),
    notation,
    compactDisplay: isCompact ? choice(options, "compactDisplay", ["short", "long"]) : undefined,
    signDisplay: choice(options, "signDisplay", ["auto", "always", "exceptZero", "negative", "never"]),
  };
}

/** @param {string[][]} pairs */
function separateLiterals(pairs) {
  /** @type {{ type: string, value: string }[]} */
  const parts = [];
  /** @param {string} type @param {string} value */
  const add = (type, value) => {
    const last = parts.at(-1);
    if (last?.type === type) last.value += value;
    else if (value) parts.push({ type, value });
  };
  for (const [type, text] of pairs) {
    const [, before = "", value = text, after = ""] = (type !== "group" && PADDED.exec(text)) || [];
    add("literal", before);
    add(type, value);
    add("literal", after);
  }
  return parts;
}

const NumberFormat = publish(
  class NumberFormat {
    #locale;
    /** @type {Foreign} */
    #options;
    #digits;

    /** @param {Foreign} locales @param {Foreign} options */
    constructor(locales, options = {}) {
      this.#locale = resolveLocale(locales, options, ["numberingSystem"]);
      this.#options = { ...readStyle(options), ...readNotation(options) };
      const { style, currency } = this.#options;
      const fraction = currency ? lookUp({ currencyDigits: currency }) : 0;
      this.#digits = readDigits(options, [fraction, currency || style === "percent" ? fraction : 3]);
    }

    get format() {
      return (/** @type {Foreign} */ value) => toText(this.#parts(value));
    }

    /** @param {Foreign} value */
    formatToParts(value) {
      return this.#parts(value);
    }

    formatRange() {
      unsupported("formatRange", "format both ends");
    }

    formatRangeToParts() {
      unsupported("formatRangeToParts", "format both ends");
    }

    resolvedOptions() {
      const { locale, numberingSystem } = this.#locale;
      return defined({ locale, numberingSystem, ...this.#options, ...resolvedDigits(this.#digits) });
    }

    /** @param {Foreign} given */
    #parts(given) {
      const decimal = toDecimal(given);
      const [value, ...special] = NOT_FINITE[decimal] ?? [decimal];
      const options = this.#options;
      /** @type {[string, string[][], string, string[] | null]} */
      const [pattern, digits, currency, sign] = lookUp({
        number: { locale: this.#locale.tag, value, digits: this.#digits, options },
      });
      const words = options.unit ? "unit" : options.currency ? "literal" : "percentSign";
      const named = digits.map(([type, text]) => [type === "literal" ? "compact" : type, text]);
      /** @type {Record<string, string[][]>} */
      const values = {
        "{0}": special.length ? [special] : named,
        "{1}": [["currency", currency]],
        "{-}": sign ? [sign] : [],
      };
      return separateLiterals(pattern.split(/(\{.\})/).flatMap((it) => values[it] ?? [[words, it]]));
    }
  },
);

export { NumberFormat };
