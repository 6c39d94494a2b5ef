import * as v from "valibot";
import { ORDERS, TEXTS } from "../inputs.mjs";

const order = v.object({ name: v.string(), count: v.pipe(v.number(), v.integer()) });
const rules = [v.url(), v.email(), v.base64(), v.ip(), v.isoTimestamp(), v.maxBytes(3)];

export default [
  () => rules.map((rule) => TEXTS.map((it) => v.is(v.pipe(v.string(), rule), it))),
  () => ORDERS.map((it) => v.safeParse(order, it)),
];
