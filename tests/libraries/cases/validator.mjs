import validator from "validator";
import { TEXTS } from "../inputs.mjs";

const rules = ["isURL", "isEmail", "isBase64", "isIP", "isUUID", "isIBAN", "isISO8601", "isDate"];

export default [
  () => rules.map((rule) => TEXTS.map((it) => validator[rule](it))),
  () => validator.normalizeEmail("Ann+x@Shop.Example"),
  () => validator.isDate("2030/01/31"),
  () => ["2030-01-31", "2030/01/31", "January 31, 2030 9:00 PM"].map((it) => validator.toDate(it)),
];
