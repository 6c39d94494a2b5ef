// @ts-check
// `Intl.Collator` and `localeCompare`.
//
// `host.Compare` returns nothing in code that must repeat its results in a later build. Such code
// compares with lookups, which are stored. Its `localeCompare` without arguments compares code
// points, because stored bundles and waiting runs have no lookups for that call.

const { choice, joinTag, lookUp, optional, publish, resolveLocale } = load("intl_options");

const SENSITIVITIES = ["variant", "base", "accent", "case"];
const CASES = ["upper", "lower", "false"];
const DEFAULTS = JSON.stringify({ locale: "en-US", sensitivity: "variant" });

/** @param {Foreign} value */
const flag = (value) => (value === undefined ? undefined : Boolean(value));

const Collator = publish(
  class Collator {
    #locale;
    #numeric;
    #settings;
    #compare;

    /** @param {Foreign} locales @param {Foreign} options */
    constructor(locales, options = {}) {
      choice(options, "usage", ["sort"]);
      const { base, inTag } = (this.#locale = resolveLocale(locales, options));
      this.#numeric = flag(options.numeric) ?? inTag.kn === "";
      const co = options.collation?.toString().toLowerCase() ?? inTag.co;
      const kf = optional(options, "caseFirst", CASES) ?? inTag.kf;
      const settings = (this.#settings = {
        locale: joinTag(base, { co, kf, kn: this.#numeric ? "" : undefined }),
        sensitivity: choice(options, "sensitivity", SENSITIVITIES),
        ignorePunctuation: flag(options.ignorePunctuation),
      });
      const json = JSON.stringify(settings);
      this.#compare = (/** @type {Foreign} */ left, /** @type {Foreign} */ right) => {
        const one = `${left}`.toWellFormed();
        const other = `${right}`.toWellFormed();
        return host.Compare(json, one, other) ?? lookUp({ compare: [settings, one, other] });
      };
    }

    get compare() {
      return this.#compare;
    }

    resolvedOptions() {
      const { ignorePunctuation, collation, caseFirst } = lookUp({ collator: this.#settings });
      const { base, inTag } = this.#locale;
      const numeric = this.#numeric;
      // The locale keeps each keyword that has taken effect.
      const used = Object.entries({ co: collation, kf: caseFirst, kn: numeric ? "" : "false" });
      const kept = used.filter(([key, value]) => inTag[key] === value);
      const locale = joinTag(base, Object.fromEntries(kept));
      const [usage, sensitivity] = ["sort", this.#settings.sensitivity];
      return { locale, usage, sensitivity, ignorePunctuation, collation, numeric, caseFirst };
    }
  },
);

/** The collator of the last call with arguments. A sort repeats them for each comparison. */
let last = { key: "", compare: /** @type {Foreign} */ (undefined) };

/**
 * @param {Code} original The method of QuickJS.
 * @param {Foreign} one @param {Foreign[]} values
 */
function localeCompare(original, one, values) {
  const other = values[0];
  if (one === undefined || one === null) return original.call(one, other);
  const locales = values[1];
  if (locales === undefined && values[2] === undefined) {
    const order = host.Compare(DEFAULTS, `${one}`.toWellFormed(), `${other}`.toWellFormed());
    return order ?? original.call(one, other);
  }
  const { usage, collation, caseFirst, sensitivity, numeric, ignorePunctuation } = values[2] ?? {};
  const key = `${locales} ${usage} ${collation} ${caseFirst} ${sensitivity} ${numeric} \
    ${ignorePunctuation}`;
  if (last.key !== key) last = { key, compare: new Collator(locales, values[2]).compare };
  return last.compare(one, other);
}

export { Collator, localeCompare };
