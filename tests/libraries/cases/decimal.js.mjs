import Decimal from "decimal.js";
import { AMOUNTS, distinct } from "../inputs.mjs";

export default [
  () => AMOUNTS.map((it) => new Decimal(it).times("1.19").toFixed(2, Decimal.ROUND_HALF_EVEN)),
  () => AMOUNTS.map((it) => new Decimal(it).abs().pow("0.25").ln()),
  () => distinct(() => `${Decimal.clone({ crypto: true }).random().toFixed()}`, /^0\.\d+$/),
];
