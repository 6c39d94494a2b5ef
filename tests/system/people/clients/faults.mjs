// Gives the client responses that a healthy node does not send.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { InventoryClient, Refused, Unavailable } from "inventory-client";

function stream(text, { size = Infinity, staysOpen = false } = {}) {
  const start = (body) => {
    const bytes = Buffer.from(text);
    for (let at = 0; at < bytes.length; at += size) body.enqueue(bytes.subarray(at, at + size));
    if (!staysOpen) body.close();
  };
  return new Response(new ReadableStream({ start }), { headers: { "Content-Type": "text/event-stream; charset=utf-8" } });
}

// Reads a watch until it has used all responses.
async function check(responses, start) {
  const [requests, results, stop] = [[], [], new AbortController()];
  const fetch = async (url, { signal, cache }) => {
    requests.push({ url: new URL(url), signal, isWatch: cache === "no-store" });
    return responses.shift() ?? stop.abort();
  };
  const client = new InventoryClient({ urls: ["http://127.0.0.1/a", "http://127.0.0.1/b"], fetch });
  for await (const result of start(client, stop.signal)) results.push(result);
  assert(requests.every(({ signal, isWatch }) => signal.aborted || !isWatch), "all connections are closed");
  return { urls: requests.map(({ url }) => url), results };
}

for (const { about, text, data, id } of JSON.parse(readFileSync("event_streams.json"))) {
  test(about, () => Promise.all([1, 2, 3, Infinity].map(async (size) => {
    const { urls, results } = await check([stream(text, { size })], (client, signal) => client.watchEvents({ signal }));
    assert.deepEqual([results, urls[1].searchParams.get("after")], [data, id]);
  })));
}

test("silence, errors of a proxy and a login page lead to the next node", async () => {
  const responses = [stream("data: 1\n\n", { staysOpen: true }), new Response("", { status: 502 }), new Response("", { status: 500 }), new Response("<html>"), stream("data: 1\n\ndata: 2\n\n")];
  const states = [];
  const options = { silenceMs: 50, onConnection: (state) => states.push(state) };
  const { urls, results } = await check(responses, (client, signal) => client.watch("listReports", {}, { ...options, signal }));
  assert.deepEqual([results, states], [[1, 2], [true, false, true, false]]);
  assert.equal(urls.map((url) => url.pathname[1]).join(""), "ababab");
});

test("only data ends the waiting of a query, and a repeated result is not yielded", async () => {
  const text = `data: 1\n\n${'event: waiting\ndata: {"detail":"busy"}\n\n:\n\n'.repeat(2)}data: 1\n\ndata: 2\n\n`;
  const states = [];
  const onConnection = (state, cause) => states.push(state || cause.message);
  const { results } = await check([stream(text)], (client, signal) => client.watch("listReports", {}, { onConnection, signal }));
  assert.deepEqual([results, states], [[1, 2], [true, "busy", true, "the node has ended the stream"]]);
});

test("a query with a body is polled", async () => {
  const { results } = await check([Response.json(1), Response.json(2)], (client, signal) => client.watch("quotePrice", {}, { signal }));
  assert.deepEqual(results, [1, 2]);
});

test("a refusal in a stream is thrown", async () => {
  await assert.rejects(check([stream("event: problem\ndata: {}\n\n")], (client) => client.watchPages("listProducts")), Refused);
});

test("the first connection backs off, and has a time limit", async () => {
  let attempts = 0;
  const client = new InventoryClient({ timeoutMs: 500, fetch: () => Promise.reject(new Error(`attempt ${++attempts}`)) });
  await assert.rejects(client.watchEvents().next(), Unavailable);
  assert(attempts <= 6, `${attempts} attempts`);
});

test("a token function that hangs does not block a call", async () => {
  const client = new InventoryClient({ timeoutMs: 10, token: () => new Promise(() => {}), fetch: assert.fail });
  await assert.rejects(client.listReports(), Unavailable);
});

test("an empty page is not the end, and a repeated page is an error", async () => {
  const page = (products, nextPageToken) => Response.json({ products, nextPageToken });
  const items = (client) => client.items("listProducts");
  assert.deepEqual((await check([page([], "a"), page([1])], items)).results, [1]);
  await assert.rejects(check([page([1], "a"), page([1], "a")], items), /same page/);
});

test("a write is repeated with a new token only for the same user", async () => {
  const jwt = (claims) => `e30.${Buffer.from(JSON.stringify({ sub: "ann???>>>", ...claims })).toString("base64url")}.x`;
  const write = (...tokens) => {
    const responses = [Response.json({ code: "UNAUTHENTICATED", detail: "expired" }, { status: 401 }), Response.json({ products: ["1"] })];
    return new InventoryClient({ token: () => tokens.shift(), fetch: async () => responses.shift() }).addProducts({ skus: ["a"] });
  };
  assert.deepEqual(await write(jwt({}), jwt({ exp: 2 })), { products: ["1"] });
  for (const other of [jwt({ sub: "bob" }), jwt({ iss: "other" }), jwt({ tenant: "other" }), "ob_1_2", null]) {
    await assert.rejects(write(jwt({}), other), { code: "UNAUTHENTICATED" });
  }
  await assert.rejects(write("ob_1_2", "ob_3_4"), { code: "UNAUTHENTICATED" });
});
