// A user's program for Node. Arguments: the URL of a node, and the keys of two tenants.
import assert from "node:assert/strict";
import { once } from "node:events";
import { InventoryClient } from "inventory-client";

setTimeout(() => assert.fail("the program hangs"), 180_000).unref();
const [urls, ann, bob] = process.argv.slice(2);
const nextTokens: string[] = [];
const client = new InventoryClient({ urls, token: async () => nextTokens.shift() ?? ann });

async function next<T>(results: AsyncIterator<T>, holds: (value: T) => boolean = () => true): Promise<T> {
  const { done, value } = await results.next();
  assert(!done);
  return holds(value) ? value : next(results, holds);
}

// A rejected token is replaced, and a batch contains the calls of one user.
const skus = Array.from({ length: 1100 }, (_, number) => `sku-${number}`);
nextTokens.push("ob_1_2");
await client.listReports();
const { products } = await client.addProducts({ skus });
nextTokens.push(ann, ann, bob, bob);
await Promise.all(["a", "b", "c", "d"].map((name) => client.addLocations({ locations: [{ name }] })));
const { locations } = await client.listLocations({ location: 0 });
assert.deepEqual(locations.map(({ name }) => name).sort(), ["a", "b"]);
const location = locations[0].id;

const [listed, sizes]: [string[], number[]] = [[], []];
for await (const product of client.items("listProducts")) listed.push(product.sku);
for await (const page of client.pages("listProducts", { pageSize: 500 })) sizes.push(page.products.length);
assert.deepEqual([listed, sizes], [skus, [500, 500, 100]]);

// A live list that exceeds the largest page gets rows at both ends.
const stock = (product: string) => client.updateStock({ location, product, change: 1 });
await Promise.all(products.slice(1, -1).map(stock));
const stop = new AbortController();
const { signal } = stop;
const list = client.watchPages("getStock", { location, pageSize: 600 }, { signal });
const prefixes = list[Symbol.asyncIterator]();
async function expectPrefix(expected: string[], hasMore: boolean): Promise<void> {
  const prefix = await next(prefixes, ({ items }) => items.length === expected.length);
  assert.deepEqual([prefix.items.map((item) => item.product), prefix.hasMore], [expected, hasMore]);
}
await expectPrefix(products.slice(1, 601), true);
assert.deepEqual([list.loadMore(), list.loadMore()], [true, false]);
await expectPrefix(products.slice(1, -1), false);
await stock(products[0]);
await expectPrefix(products.slice(0, -1), false);
await stock(products[1099]);
await expectPrefix(products, false);

// A query is refused until its report exists.
await assert.rejects(client.watch("getReport", { name: "all" }).next(), { code: "NOT_FOUND" });
const onRefused = () => client.defineReport({ name: "all", locations: [location] }, { key: "all" });
const report = client.watch("getReport", { name: "all" }, { signal, onRefused });
assert.equal((await next(report)).lines[0].onHand, "1100");

// Events happen while the watch has no connection.
const onConnection = () => client.addProducts({ skus: ["before"] }, { key: "before" });
const events = client.watchEvents({ types: ["ProductAdded"], after: "now", signal, onConnection });
assert.equal((await next(events)).data.sku, "before");
console.log("restart");
await once(process.stdin, "data");
await client.addProducts({ skus: ["during"] });
assert.equal((await next(events)).data.sku, "during");
await stock(products[0]);
await next(report, ({ lines }) => lines[0].onHand === "1101");
await next(prefixes, ({ items }) => items[0].onHand === "2");
const waiting = [events.next(), report.next(), prefixes.next()];
stop.abort();
assert((await Promise.all(waiting)).every(({ done }) => done));

nextTokens.push("ob_1_2");
for await (const event of client.watchEvents()) {
  if (event.type === "inventory.v1.ProductAdded" && event.data.sku === "during") break;
}
await assert.rejects(new InventoryClient({ urls, token: bob }).watchEvents().next(), { code: "PERMISSION_DENIED" });
await assert.rejects(new InventoryClient({ urls, token: () => null }).watch("listReports").next(), { code: "UNAUTHENTICATED" });
// @ts-expect-error A write cannot be watched.
assert.throws(() => client.watch("addProducts"), /read-only method: .*getStock/);
// @ts-expect-error The method has no pages.
assert.throws(() => client.items("getReport", { name: "all" }), /method with pages/);
// @ts-expect-error The request needs a location.
assert.throws(() => client.watch("getStock"), /location/);
// The program ends only if no watch has left a timer or a connection.
console.log("done");
