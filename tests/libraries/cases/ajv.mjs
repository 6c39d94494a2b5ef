import Ajv from "ajv";
import { ORDERS } from "../inputs.mjs";

const properties = { name: { type: "string", pattern: "^\\p{L}+$" }, count: { type: "integer" } };
const schema = { type: "object", properties, required: ["name"] };
const validate = new Ajv({ allErrors: true }).compile(schema);

export default [
  () => ORDERS.map((it) => [validate(it), validate.errors]),
  () => new Ajv({ coerceTypes: true }).validate(schema, { name: "ä", count: "3" }),
];
