import currency from "currency.js";
import { AMOUNTS } from "../inputs.mjs";

export default [
  () => AMOUNTS.map((it) => currency(Number(it)).multiply(1.19).distribute(3)),
  () => currency("1.234,56", { symbol: "€", separator: ".", decimal: "," }).add(0.1).format(),
];
