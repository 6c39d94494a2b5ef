// Uses the JavaScript client. The arguments are the URL of a node, and the name of an empty tenant.
import assert from "node:assert/strict";
import { LibraryClient, Refused, Unavailable } from "./library.mjs";

const [url, tenant] = process.argv.slice(2);
const paths = [];
const logged = (address, options) => {
  paths.push(new URL(address).pathname);
  return fetch(address, options);
};
const client = new LibraryClient({ urls: [url], tenant, reads: "own", timeoutMs: 60000, fetch: logged });

const emma = { isbn: "11", title: "Ema", pages: 400, genre: "GENRE_NOVEL", details: { ratings: { ann: -1 } } };
const { book } = await client.addBook(emma, { key: "emma" });
assert.deepEqual(await client.addBook(emma, { key: "emma" }), { book });
await client.rename({ book, title: "Emma" });
const [stored] = (await client.listBooks({ author: "" })).books;
assert.deepEqual([stored.title, stored.genre, Number(stored.details.ratings.ann)], ["Emma", "GENRE_NOVEL", -1]);

const { due } = await client.lend({ book, member: "ann" });
assert.ok(new Date(due) > new Date());
await assert.rejects(client.lend({ book, member: "bob" }), (error) => {
  assert.ok(error instanceof Refused && !(error instanceof Unavailable));
  assert.equal(error.code, "FAILED_PRECONDITION");
  assert.deepEqual([error.refusal.type, error.refusal.member], ["library.v1.AlreadyLent", "ann"]);
  return true;
});
await client.giveBack({ book });
await assert.rejects(client.addBook({ isbn: "x", pages: 1 }), { code: "INVALID_ARGUMENT", field: "isbn" });

await Promise.all(Array.from({ length: 20 }, () => client.audit({})));
assert.ok(paths.includes("/onebox/v1/calls"), "overlapping writes share a stream");
for (const reads of ["latest", "own", "any"]) {
  const summary = await new LibraryClient({ urls: url, tenant, reads }).getSummary({});
  assert.equal(Number(summary.counters.audits), 20);
}
