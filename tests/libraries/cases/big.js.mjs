import Big from "big.js";
import { AMOUNTS } from "../inputs.mjs";

export default [
  () => AMOUNTS.map((it) => new Big(it).times("1.19").round(2, Big.roundHalfEven)),
  () => AMOUNTS.map((it) => new Big(it).abs().div(3).sqrt()),
];
