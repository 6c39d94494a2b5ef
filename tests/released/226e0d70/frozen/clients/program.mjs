// Uses the npm package. The arguments are the URL of a node, an empty tenant, and an API key.
// @ts-check
import assert from "node:assert/strict";
import { ClubClient, Refused } from "club-client";

const [url, tenant, token] = process.argv.slice(2);
const client = new ClubClient({ urls: [url], tenant, token, timeoutMs: 60000 });

await assert.rejects(client.signUp({ email: "no address" }), Refused);
const { id } = await client.signUp({ email: "ann@club.example" });

// An erasure updates a watch.
const emails = [];
for await (const { email } of client.watch("getMember", { id })) {
  emails.push(email);
  if (!email) break;
  assert.equal(await client.leave({ id }), true);
}
assert.deepEqual(emails, ["ann@club.example", ""]);

// The variable of this path has its own name in JSON.
await assert.rejects(client.getAccount({ every: "day" }), { code: "NOT_FOUND" });

await client.visit({ name: "pool" });
assert.equal((await client.getVisits({ name: "pool" })).count, 1);

const offer = {
  name: "clubs/1/offers/2",
  price: { currencyCode: "EUR", units: "12", nanos: 500000000 },
  lastDay: { year: 2030, month: 1, day: 31 },
  discount: { value: "0.5" },
  title: "Spring",
  extra: { a: [null] },
  choices: [1, "a"],
  result: { type: "a", self: "b", gen: "c", userID: "d" },
};
const updated = await client.updateOffer({ offer, updateMask: "title,lastDay" });
assert.deepEqual(updated, { ...offer, tags: ["title", "last_day"] });

// This request fits no URL.
const name = `clubs/1/offers/${"x".repeat(40000)}`;
assert.equal((await client.updateOffer({ offer: { name } })).name, name);
