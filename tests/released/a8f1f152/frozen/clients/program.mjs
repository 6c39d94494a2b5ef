// Uses the npm package. The arguments are the URL of a node, an empty tenant, and an API key.
// @ts-check
import assert from "node:assert/strict";
import { PaymentsClient, Refused, Unavailable } from "payments-client";
import { ClientProvider, useClient, useLivePages, useLiveQuery, useMutation } from "payments-client/react";
import { createElement } from "react";
import { renderToStaticMarkup } from "react-dom/server";

const [url, tenant, apiKey] = process.argv.slice(2);
const token = async () => apiKey;
const client = new PaymentsClient({ urls: [url], tenant, token, reads: "own", timeoutMs: 60000 });

for (const text of "aabc") await client.addNote({ text }, { key: text });
assert.equal((await client.listNotes({})).notes[0].author, "ann");
const items = [];
for await (const note of client.items("listNotes", { pageSize: 2 })) items.push(note.text + note.priority);
assert.deepEqual(items, ["cNORMAL", "bNORMAL", "aNORMAL"]);
const sizes = [];
for await (const page of client.pages("listNotes", { pageSize: 2 })) sizes.push(page.notes.length);
assert.deepEqual(sizes, [2, 1]);

await assert.rejects(client.annotateDispute({ id: "d", metadata: { a: [1] } }), (error) => {
  assert.ok(!(error instanceof Unavailable) && error instanceof Refused);
  return error.refusal?.type === "payments.v1.UnknownDispute";
});

const stop = new AbortController();
const seen = new Set();
for await (const { value } of client.watch("getCounter", { name: "a" }, {
  signal: stop.signal,
  timeoutMs: 60000,
  silenceMs: 60000,
  onConnection: (isConnected) => void seen.add(isConnected),
  onRefused: () => void client.count({ name: "a" }, { key: "first" }),
})) {
  seen.add(Number(value));
  if (Number(value) === 2) stop.abort();
  else await client.count({ name: "a" }, { key: "second" });
}
assert.ok([true, 1, 2].every((it) => seen.has(it)));

const list = client.watchPages("listNotes", { pageSize: 2 });
for await (const { items, hasMore } of list) {
  assert.equal(items.length, hasMore ? 2 : 3);
  if (!hasMore) break;
  list.loadMore();
}

/** @type {string | undefined} */
let after = undefined;
for (const text of "ab") {
  for await (const event of client.watchEvents({ types: ["NoteAdded"], after })) {
    assert.equal(event.data.text, text);
    after = String(event.id);
    break;
  }
}

const { run } = await client.tally({ account: "t", byCalls: true });
for await (const { done, response } of client.watch("getTally", { run })) {
  if (!done) continue;
  assert.equal(Number(response?.value), 3);
  break;
}

// A render on a server shows the state of the hooks before their first result.
function Notes() {
  assert.equal(useClient(), client);
  const { data, error, isLoading, isConnected } = useLiveQuery("getCounter", { name: "a" });
  assert.deepEqual([data?.value, error, isLoading, isConnected], [undefined, undefined, true, false]);
  const { items, hasMore, loadMore } = useLivePages("listNotes", { pageSize: 2 });
  const { mutate, isPending } = useMutation("addNote");
  return [items.length, hasMore, typeof loadMore, typeof mutate, isPending].join(" ");
}
const page = createElement(ClientProvider, { client, user: "ann" }, createElement(Notes));
assert.equal(renderToStaticMarkup(page), "0 false function function false");
