import { customAlphabet, nanoid } from "nanoid";
import { distinct } from "../inputs.mjs";

export default [
  () => distinct(nanoid, /^[\w-]{21}$/),
  () => distinct(customAlphabet("0123456789", 18), /^\d{18}$/),
];
