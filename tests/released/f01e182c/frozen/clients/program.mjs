// Uses the npm package. The arguments are the URL of a node, an empty tenant, and an API key.
// @ts-check
import assert from "node:assert/strict";
import { Refused, RentalClient, Unavailable } from "rental-client";
import { ClientProvider, useClient, useLivePages, useLiveQuery, useMutation } from "rental-client/react";
import { createElement } from "react";
import { renderToStaticMarkup } from "react-dom/server";

const [url, tenant, apiKey] = process.argv.slice(2);
const options = { urls: [url], tenant, timeoutMs: 60000 };
const client = new RentalClient({ ...options, token: async () => apiKey, reads: "own" });

for (const name of "aabc") await client.addTool({ name, shelf: "a", power: "POWER_HAND" }, { key: name });
const names = [];
for await (const tool of client.items("listTools", { shelf: "a", pageSize: 2 })) names.push(tool.name);
assert.deepEqual(names, ["c", "b", "a"]);
const sizes = [];
for await (const page of client.pages("listTools", { shelf: "a", pageSize: 2 })) sizes.push(page.tools.length);
assert.deepEqual(sizes, [2, 1]);

await assert.rejects(client.addTool({ name: "a" }), (error) => {
  assert.ok(!(error instanceof Unavailable) && error instanceof Refused);
  return error.refusal?.type === "rental.v1.NameTaken";
});
await assert.rejects(client.addTool({ name: "a saw" }), { code: "INVALID_ARGUMENT", field: "name" });

const email = "ann@rental.example";
const { id } = await new RentalClient(options).signUp({ email, password: "right" });
const { token } = await new RentalClient(options).logIn({ email, password: "right" });
assert.equal((await new RentalClient({ ...options, token }).getMe({})).email, email);

// An erasure updates a watch.
const emails = [];
for await (const customer of client.watch("getCustomer", { id })) {
  emails.push(customer.email);
  if (!customer.email) break;
  await client.leave({ id });
}
assert.deepEqual(emails, [email, ""]);

const list = client.watchPages("listTools", { shelf: "a", pageSize: 2 });
for await (const { items, hasMore } of list) {
  assert.equal(items.length, hasMore ? 2 : 3);
  if (!hasMore) break;
  list.loadMore();
}

/** @type {string | undefined} */
let after = undefined;
for (const name of "ab") {
  for await (const event of client.watchEvents({ types: ["ToolAdded"], after })) {
    assert.equal(event.data.name, name);
    after = String(event.id);
    break;
  }
}

await Promise.all(Array.from({ length: 20 }, () => client.count({ name: "a" })));
assert.equal((await client.getCounter({ name: "a" })).value, 20);

const price = { currencyCode: "EUR", units: "12", nanos: 500000000 };
const offer = { name: "shops/1/offers/2", price, extra: { a: [null] }, isNew: false, length: 1.5, year: 2020 };
const updated = await client.updateOffer({ offer, updateMask: "price,isNew" });
assert.deepEqual(updated, { ...offer, ratings: {}, tags: ["price", "is_new"] });

// A render on a server shows the state of the hooks before their first result.
function Tools() {
  assert.equal(useClient(), client);
  const { data, error, isLoading, isConnected } = useLiveQuery("getCounter", { name: "a" });
  assert.deepEqual([data?.value, error, isLoading, isConnected], [undefined, undefined, true, false]);
  const { items, hasMore, loadMore } = useLivePages("listTools", { pageSize: 2 });
  const { mutate, isPending } = useMutation("addTool");
  return [items.length, hasMore, typeof loadMore, typeof mutate, isPending].join(" ");
}
const page = createElement(ClientProvider, { client, user: "ann" }, createElement(Tools));
assert.equal(renderToStaticMarkup(page), "0 false function function false");
