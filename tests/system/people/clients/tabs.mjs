// Watches a mock node without TLS from many tabs. Arguments: Chromium, and the file of the client.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";

const [executablePath, file] = process.argv.slice(2);
const { chromium } = createRequire(import.meta.url)("playwright-core");
const PAGE = `<script type="module">
  import { InventoryClient } from "/client.mjs";
  Object.assign(window, { client: new InventoryClient(), seen: {}, stops: {} });
  window.watch = async (name) => {
    const log = (seen[name] = []), { signal } = (stops[name] = new AbortController());
    const options = { signal, onConnection: (state) => log.push(state), onRefused: (error) => log.push(error.code) };
    for await (const result of client.watch("getReport", { name }, options)) log.push(result);
  };
</script>`;
const DENIED = '{"status":403,"code":"DENIED"}';
// The names that each open response watches.
const streams = new Map();
let version = 1;
let isOld = false;
const blockOf = (name, id) => `id: ${id}\n${name === "secret" ? `event: refused\ndata: ${DENIED}` : `data: "${name}${version}"`}\n\n:\n\n`;
const node = createServer(({ url, headers }, response) => {
  const head = (status, type = "application/json") => response.writeHead(status, { "Content-Type": type });
  if (url === "/") return head(200, "text/html").end(PAGE);
  if (url === "/client.mjs") return head(200, "text/javascript").end(readFileSync(file));
  const paths = new URLSearchParams(url.split("?")[1]).getAll("path");
  const names = (paths.length ? paths : [url]).map((path) => path.split("/").pop());
  if (paths.length && isOld) return head(404).end();
  if (url.endsWith("/secret")) return head(403).end(DENIED);
  if (headers.accept !== "text/event-stream") return head(200).end(`"${names}${version}"`);
  streams.set(response.on("close", () => streams.delete(response)), names);
  head(200, headers.accept).write(names.map(blockOf).join(""));
});
await once(node.listen(0, "127.0.0.1").unref(), "listening");

async function until(read, expected) {
  for (const end = Date.now() + 60_000; String(await read()) !== expected; await setTimeout(10)) {
    assert(Date.now() < end, `expected ${expected}, found ${await read()}`);
  }
}
const carries = (sizes) => until(() => [...streams.values()].map((names) => names.length).sort(), sizes);
const saw = (tab, name, log) => until(() => tab.evaluate(`seen.${name}`), log);
const watch = (tab, names) => tab.evaluate((names) => names.forEach(window.watch), [...names]);
const browser = await chromium.launch({ executablePath });
const context = await browser.newContext();
async function open() {
  const tab = await context.newPage();
  await tab.goto(`http://127.0.0.1:${node.address().port}/`);
  await watch(tab, "abcde");
  await saw(tab, "e", `true,e${version}`);
  return tab;
}
try {
  // Other watches begin, fail and end without an outage or a duplicate.
  const tab = await open();
  await watch(tab, ["secret"]);
  await saw(tab, "secret", "true,DENIED");
  await tab.evaluate("stops.a.abort()");
  await carries("4");
  version++;
  for (const [response, names] of streams) response.write(`id: 0\nevent: waiting\ndata: {}\n\n${names.map(blockOf).join("")}`);
  await saw(tab, "b", "true,b1,false,true,b2");

  // A hidden tab polls.
  const hide = (value) => Object.defineProperty(document, "hidden", { value, configurable: true }).dispatchEvent(new Event("visibilitychange"));
  await tab.evaluate(hide, true);
  await carries("");
  version++;
  await saw(tab, "e", "true,e1,e2,e3");
  await tab.evaluate(hide, false);
  await carries("4");

  // An older node gets a stream for each watch.
  isOld = true;
  for (const response of streams.keys()) response.end();
  await carries("1,1,1,1");
  await saw(tab, "e", "true,e1,e2,e3,false,true");
  await tab.close();
  isOld = false;

  const first = await open();
  await watch(first, Array(60).keys());
  await carries("1,64");
  await Promise.all(Array.from({ length: 6 }, open));
  assert.equal(await first.evaluate("client.getReport({ name: 'x' })"), "x3");
} finally {
  await browser.close();
}
