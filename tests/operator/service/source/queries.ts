// Queries that depend on the version, on the time, and on the amount of data.
import { query } from "#onebox";
import { GetVersion, Survey } from "#schema";
import { version } from "./version.ts";

query(GetVersion, () => ({ version: JSON.stringify(version) }));

// The cost grows with a counter, and exceeds the limit of memory from the value 3 on.
query(Survey, (reader, { name, dueMs }) => {
  const value = reader.counters.get(name)?.value ?? 0n;
  new Uint8Array(400 ** Number(value)).fill(1);
  return { value, isDue: Date.now() >= dueMs };
});
