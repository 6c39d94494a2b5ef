import { v1, v3, v4, v5, v7, validate, version } from "uuid";
import { distinct } from "../inputs.mjs";

export default [
  () => [v1, v4, v7].map((create) => [version(create()), distinct(create, { test: validate })]),
  () => [v3("müller.example", v3.DNS), v5("müller.example", v5.DNS)],
  () => v7({ msecs: 1e12, random: new Uint8Array(16) }),
];
