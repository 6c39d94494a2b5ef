// Calls overloaded nodes, in simulated time.
import assert from "node:assert/strict";
import { mock } from "node:test";
import { InventoryClient } from "inventory-client";

mock.timers.enable({ apis: ["setTimeout", "Date"] });
const reply = (status, body, headers) => ({ status, ok: status === 200, headers: new Headers(headers), text: async () => JSON.stringify(body) });
const SHED = reply(429, { code: "RESOURCE_EXHAUSTED" }, { "Retry-After": "1" });
const LIMIT = reply(429, { code: "RESOURCE_EXHAUSTED" });
const UNKNOWN = reply(503, { code: "UNKNOWN" });
const UNAVAILABLE = reply(503, { code: "UNAVAILABLE" });
const DONE = reply(200, {});

// Starts `count` writes at once, and expects one outcome of all. Returns the times of the retries.
async function check(count, respond, expected) {
  const [start, times, outcomes] = [Date.now(), [], []];
  const fetch = async () => {
    times.push(Date.now() - start);
    return respond(times.at(-1), times.length - 1);
  };
  const client = new InventoryClient({ fetch, timeoutMs: 10_000 });
  for (let call = 0; call < count; call++) client.addProducts().then(() => outcomes.push("done"), (error) => outcomes.push(error.name));
  for (; outcomes.length < count; mock.timers.tick(20)) await new Promise(setImmediate);
  assert.deepEqual(new Set(outcomes), new Set([expected]));
  // The first write is a plain request, and the others are one batch.
  return times.slice(2);
}

const times = await check(500, () => SHED, "Unavailable");
assert(times[0] >= 1000 && times[99] > times[0], "retries wait for Retry-After, with jitter");
assert(times.length <= 200, `${times.length} retries exceed the budget`);
for (const failure of [SHED, UNAVAILABLE]) await check(500, (ms) => (ms < 3000 ? failure : DONE), "done");

// A rejected retry is a refusal only if no earlier attempt can have taken effect.
for (const later of [SHED, LIMIT, UNAVAILABLE, reply(429, {}, { "Retry-After": new Date().toUTCString() })]) {
  await check(3, (_, request) => (request < 2 ? UNKNOWN : later), "Unavailable");
}
for (const first of [SHED, UNAVAILABLE]) await check(1, (_, request) => (request ? LIMIT : first), "Refused");
await check(1, (_, request) => (request ? reply(429, { refusal: {} }) : UNKNOWN), "Refused");
