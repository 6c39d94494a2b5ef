import { decodeTime, isValid, monotonicFactory, ulid, ulidToUUID } from "ulid";
import { distinct } from "../inputs.mjs";

export default [
  () => [ulid, monotonicFactory()].map((create) => distinct(create, { test: isValid })),
  () => decodeTime(ulid(1e12)),
  () => ulidToUUID(ulid(1e12, () => 0.5)),
];
