import Joi from "joi";
import { ORDERS, TEXTS } from "../inputs.mjs";

const order = Joi.object({ name: Joi.string().required(), count: Joi.number().integer() });
const text = Joi.string();
const rules = [text.uri(), text.email({ tlds: false }), text.ip(), text.base64(), text.isoDate()];

export default [
  () => rules.map((rule) => TEXTS.map((it) => rule.validate(it).error?.message)),
  () => ORDERS.map((it) => order.validate(it, { abortEarly: false }).error?.details),
  () => Joi.date().validate("2030-01-31").value,
];
