import { z } from "zod";
import { ORDERS, TEXTS } from "../inputs.mjs";

const order = z.object({ name: z.string().min(1), count: z.int().positive() });
const rules = [z.url(), z.email(), z.base64(), z.ipv6(), z.uuid(), z.emoji(), z.iso.datetime()];

export default [
  () => rules.map((rule) => TEXTS.map((it) => rule.safeParse(it).success)),
  () => ORDERS.map((it) => order.safeParse(it).error?.issues),
  () => z.coerce.date().parse("2030-01-31"),
  () => z.toJSONSchema(order),
];
