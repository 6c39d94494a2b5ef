// @ts-check
// The object `Intl`. Each class loads at its first use.

const { lookUp, tagsOf, unsupported } = load("intl_options");

const Intl = {
  [Symbol.toStringTag]: "Intl",
  /** @type {Code} */
  getCanonicalLocales: (locales) => [
    ...new Set(Array.from(tagsOf(locales), (locale) => lookUp({ locale }).tag)),
  ],
  /** @type {Code} */
  supportedValuesOf(key) {
    if (key === "calendar") return ["gregory", "iso8601"];
    return key === "timeZone" ? lookUp({ zones: null }) : unsupported(`supportedValuesOf("${key}")`);
  },
};

for (const [name, module] of Object.entries({
  Collator: "intl_collator",
  DateTimeFormat: "intl_dates",
  ListFormat: "intl_phrases",
  Locale: "intl_locale",
  NumberFormat: "intl_numbers",
  PluralRules: "intl_phrases",
  RelativeTimeFormat: "intl_phrases",
})) {
  Object.defineProperty(Intl, name, {
    configurable: true,
    get: () => load(module)[name],
    set(value) {
      Object.defineProperty(this, name, { value, writable: true, configurable: true });
    },
  });
}

/**
 * Executes a method of a built-in type that takes locales.
 * @param {string} name @param {Code} original The method of QuickJS, which ignores them.
 * @param {Foreign} value @param {Foreign[]} values
 */
function callLocalized(name, original, value, values) {
  if (name === "localeCompare") return load("intl_collator").localeCompare(original, value, values);
  // For a date with another prototype, QuickJS would use the zone of the machine.
  if (value instanceof Date || /Date|Time/.test(name)) {
    return load("intl_dates").formatDate(name, value, ...values);
  }
  if (Array.isArray(value)) return value.map((it) => it?.toLocaleString(...values)).join();
  if (name === "toLocaleString") return load("intl_numbers").NumberFormat(...values).format(value);
  // These languages have their own rules for upper and lower case.
  if (/^(az|el|lt|tr)\b/i.test(tagsOf(values[0])[0])) unsupported(`${name}("${values[0]}")`);
  return original.call(value);
}

export { Intl, callLocalized };
