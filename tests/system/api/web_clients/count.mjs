// Adds 1 to the stock of a product WRITES times while the test kills the leader. Exits with an error
// if a request fails that a retry could have saved, or if the service counts differently.
//
//   node count.mjs URLS LOCATION PRODUCT WRITES

import assert from "node:assert/strict";
import { InventoryClient, Refused, Unavailable } from "./inventory.mjs";

const [urls, location, product, writes] = process.argv.slice(2);
const client = new InventoryClient({ urls: urls.split(","), reads: "own" });
let written = 0;

async function write() {
  while (written < Number(writes)) {
    written++;
    if (written === Math.floor(Number(writes) / 3)) console.log("a third is written");
    await client.updateStock({ location, product, change: 1 });
    // A read must see the write before it.
    const { items } = await client.getStock({ location });
    assert.ok(Number(items[0].onHand) > 0);
  }
}
await Promise.all(Array.from({ length: 8 }, write));
const { items } = await client.getStock({ location });
assert.equal(items[0].onHand, writes);

// The same key takes effect once.
const first = await client.updateStock({ location, product, change: 5 }, { key: "once" });
const second = await client.updateStock({ location, product, change: 5 }, { key: "once" });
assert.deepEqual(first, second);

await assert.rejects(client.updateStock({ location, product, change: -1_000_000 }), (error) => {
  assert.ok(error instanceof Refused);
  assert.equal(error.code, "FAILED_PRECONDITION");
  assert.equal(error.refusal.type, "inventory.v1.NotEnoughOnHand");
  assert.equal(error.refusal.product, product);
  return true;
});

// Overlapping calls share requests, and each call gets its own result.
let requests = 0;
const counting = new InventoryClient({ urls: urls.split(","), fetch: (...all) => (requests++, fetch(...all)) });
await counting.getStock({ location });
const changes = Array.from({ length: 200 }, (_, index) => (index % 2 ? -1_000_000 : 1));
const results = await Promise.allSettled(changes.map((change) => counting.updateStock({ location, product, change })));
assert.deepEqual(results.map(({ reason }) => reason instanceof Refused), changes.map((change) => change < 0));
assert.ok(requests < 20, `${requests} requests`);

const cancelled = new AbortController();
cancelled.abort(new Error("cancelled"));
await assert.rejects(client.getStock({ location }, { signal: cancelled.signal }), /cancelled/);

const nowhere = new InventoryClient({ urls: "http://127.0.0.1:1", timeoutMs: 200 });
await assert.rejects(nowhere.getStock({ location }), Unavailable);
console.log("done");
