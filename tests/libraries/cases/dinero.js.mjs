import { allocate, dinero, multiply, toDecimal } from "dinero.js";

const price = dinero({ amount: 123_457, currency: { code: "EUR", base: 10, exponent: 2 } });
const inLocale = (locale) =>
  toDecimal(price, ({ value, currency }) =>
    Number(value).toLocaleString(locale, { style: "currency", currency: currency.code }),
  );

export default [
  () => allocate(price, [1, 1, 1]).map((it) => toDecimal(it)),
  () => multiply(price, { amount: 119, scale: 2 }),
  () => ["de-DE", "en-US", "fr-FR"].map(inLocale),
];
