import BigNumber from "bignumber.js";
import { AMOUNTS } from "../inputs.mjs";

export default [
  () => AMOUNTS.map((it) => new BigNumber(it).times("1.19").toFormat(2)),
  () => AMOUNTS.map((it) => new BigNumber(it).div(7).pow(3).toString(16)),
];
