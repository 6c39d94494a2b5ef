import { date, number, object, string } from "yup";
import { ORDERS, TEXTS } from "../inputs.mjs";

const order = object({ name: string().required(), count: number().integer() });
const rules = [string().url(), string().email(), string().uuid(), string().datetime()];

export default [
  () => rules.map((rule) => TEXTS.map((it) => rule.isValidSync(it))),
  () => ORDERS.map((it) => order.isValidSync(it)),
  () => order.cast({ name: 1, count: "3" }),
  () => date().cast("2030-01-31 12:00"),
];
