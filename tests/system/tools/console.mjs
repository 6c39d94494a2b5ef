// Clicks through the console of `demo`, and of a node that requires a token.
// Arguments: the binary of the inventory, and Chromium.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";

import { testDocs } from "./console_docs.mjs";

const HOSTILE = `<img src=x onerror="alert(1)">`;
const [executablePath, binary] = process.argv.slice(2);
const screenshots = process.env.CONSOLE_SCREENSHOTS;
const { chromium } = createRequire(import.meta.url)("playwright-core");
const browser = await chromium.launch({ executablePath });
const page = await browser.newPage({ reducedMotion: "reduce", timezoneId: "Asia/Kolkata" });
const [errors, children, data] = [[], [], mkdtempSync(join(tmpdir(), "console-"))];
page.setDefaultTimeout(60_000);
page.on("pageerror", error => errors.push(error.message));
page.on("console", line => /Security Policy/.test(line.text()) && errors.push(line.text()));
page.on("request", request => {
  if (new URL(request.url()).hostname !== "127.0.0.1") errors.push(request.url());
});

const click = (role, name) => page.getByRole(role, { name, exact: true }).first().click();
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const open = name => click("link", name).then(() => see("h1", name));

async function enter(label, text) {
  await page.getByLabel(label).fill(text);
  await page.keyboard.press("Enter");
}

/** Checks that the page fits a phone and contains no markup of a tenant. Saves its screenshots. */
async function inspect(name, { fullPage } = {}) {
  assert.equal(await page.locator("img").count(), 0, name);
  for (const [size, width] of [["phone", 390], ["desktop", 1280]]) {
    await page.setViewportSize({ width, height: 860 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), name);
    for (const colorScheme of screenshots ? ["dark", "light"] : []) {
      await page.emulateMedia({ colorScheme });
      await page.waitForTimeout(400);
      const path = join(screenshots, `${name}-${size}-${colorScheme}.png`);
      await page.screenshot({ path, fullPage });
    }
  }
}

/** Starts a process. Returns the origin from its first line that matches. */
function start(program, words, pattern, variables) {
  const child = spawn(program, words, { env: { ...process.env, ...variables } });
  children.push([child, once(child, "exit")]);
  return new Promise((resolve, reject) => {
    child.on("exit", code => reject(new Error(`${words} exited with ${code}`)));
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on("line", line => {
        console.error(line);
        if (pattern.test(line)) resolve(`http://${line.match(/127\.0\.0\.1:\d+/)}`);
      });
    }
  });
}

const client = (origin, headers) => (path, body, method = "POST") => fetch(origin + path, {
  method, body: JSON.stringify(body), headers: { "Content-Type": "application/json", ...headers },
});

async function testDemo() {
  const words = ["demo", "--manual", "--duration", "5m", "--rate", "20"];
  const origin = await start(binary, words, /Live page/);
  await page.goto(origin);
  await see("#acknowledged", /[1-9]/);
  const { nodes } = await (await fetch(`${origin}/timeline`)).json();
  const send = client(`http://${nodes[0].address}`);
  await testData(send);
  await testLookup();
  await testSubscriptions(send);
  await testTenants(send);
  await testDocs({ page, click, see, inspect }, `http://${nodes[0].address}`);
  await page.goto(origin);

  await open("Chaos");
  await click("button", "Kill the leader");
  await see("#kills", /^1$/);
  const before = await page.locator("#acknowledged").textContent();
  await page.waitForFunction(old => window.acknowledged.textContent !== old, before);
  await inspect("chaos");
  await click("button", "Send a surge");
  await see(".badge", "a surge arrives");
  await click("button", "End and check");
  await see(".badge", "every write took effect once");
  assert.deepEqual(await page.locator("#lost, #doubled").allTextContents(), ["0", "0"]);
}

async function testData(send) {
  await send("/v1/locations", { locations: [{ name: HOSTILE }] });
  await open("Data");
  await see("td", HOSTILE);
  await see(".tabs a", /^products4$/);
  await inspect("data");
  await click("link", /^balances/);
  await see("th", "onHand");
  await enter("Search", "location=1");
  await see(".note", "Rows searched");
  await click("link", "History");
  await see("ins");
  await inspect("history");
  await click("link", "UpdateStock");
  await see("td", "StockUpdated");
  await see(".bodies pre", '"change"');
  await see(".bodies pre", '"onHand"');
  await see("time", /\d UTC\+05:30$/);
  await inspect("request");

  await send("/v1/products", { skus: ["GPU"] });
  await open("Requests");
  await click("link", "Failed");
  await see("td", "ALREADY_EXISTS");
  await inspect("requests");
  await click("link", "AddProducts");
  await see(".spans", "execution");
  await see(".bodies pre", /"skus": \[\s+"GPU"/);
  await see(".bodies pre", "ALREADY_EXISTS");
  await inspect("trace");

  await open("Events");
  await see("td", "StockUpdated");
  await inspect("events");
  await click("link", "Next page");
  await see("a", "First page");
  // This event is older than the page.
  await enter("Filter", "onerror");
  await see("td", HOSTILE);
  await send("/v1/locations", { locations: [{ name: `${HOSTILE}2` }] });
  await see("tbody tr:first-child", `${HOSTILE}2`);
  assert.equal(await page.locator("tbody tr").count(), 2);
}

async function testLookup() {
  await open("Data");
  await click("link", "Descending");
  await see("tbody tr:first-child", `${HOSTILE}2`);
  await click("link", "parent, name");
  await enter("parent", "none");
  await see("[role=alert]", "field parent: use a whole number");
  await enter("parent", "0");
  await see(".note", "Rows with these values");
  await enter("name", HOSTILE);
  await see(".note", /Rows with these values: 1$/);
  assert.deepEqual(await page.locator("td[data-label=name]").allTextContents(), [HOSTILE]);
  await inspect("lookup");

  // A table with a count of several steps would take too long to fill.
  const steps = { "": { count: 100_000, next: "01" }, "01": { count: 7, next: null } };
  const isCount = url => /\/count\?table=reports(&|$)/.test(url.href);
  await page.route(isCount, route =>
    route.fulfill({ json: steps[new URL(route.request().url()).searchParams.get("from") ?? ""] }));
  await page.reload();
  await click("link", /^reports ?100,000\+$/);
  await see(".tabs a", /^reports100,007$/);
  await page.unroute(isCount);
}

async function testSubscriptions(send) {
  const receiver = createServer((_, response) => response.writeHead(400).end(HOSTILE)).unref();
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${receiver.address().port}/hook`;
  await send("/onebox/v1/subscriptions/mails", { url }, "PUT");
  const parking = { url, types: ["ProductAdded"], start: "beginning", parkAfter: 1 };
  await send("/onebox/v1/subscriptions/search", parking, "PUT");
  await open("Subscriptions");
  await click("link", "4");
  await see("h2", "Parked events of search");
  await inspect("subscriptions");
  const ordered = { ...parking, parkAfter: 0, orderBy: "sku" };
  await send("/onebox/v1/subscriptions/sync", ordered, "PUT");
  await click("link", "4 failing");
  await see("h2", "Failing values of sync");
  await see("tr", /sync.*by sku, 16 at once/);
  await send("/onebox/v1/subscriptions/sync:pause", {});
  await send("/onebox/v1/subscriptions/search:pause", {});
  await open("Cluster");
  await see(".problem", "The webhook mails of the tenant default fails");
  await see(".map g.leader");
  await see(".legend", /calls [1-9]/);
  await see(".legend", /p99 \d/);
  await see(".plot", /refused 0\.[1-9]/);
  await inspect("cluster");
  await open("Subscriptions");
  await click("button", "Pause");
  await see("tr", /mails.*paused/);
}

async function testTenants(send) {
  await send("/onebox/v1/tenants", { name: "acme" });
  await open("Tenants");
  await see("td", "default");
  await inspect("tenants");
  // A slow machine cannot produce a given rate.
  const use = (name, busyShare) =>
    ({ name, partition: 0, busyShare, requestsPerSecond: 1_000 * busyShare, queued: 0 });
  const json = { tenants: [use("acme", 0.9), use("default", 0.1)] };
  await open("Cluster");
  await page.route("**/usage", route => route.fulfill({ json }));
  await see(".problem", "The tenant acme causes 90 %");
  await page.unroute("**/usage");
}

/** Uses the ledger, because the inventory has no timers. */
async function testLoginAndTimers() {
  const ledger = join(dirname(binary), "ledger");
  const words = ["serve", "--dev", "--stop-at-end-of-input", "--listen", "127.0.0.1:0", "--data", data];
  const settings = { ONEBOX_GATEWAY_AUTHENTICATION: "required", ONEBOX_TRACE_SLOW_MS: "0" };
  const origin = await start(ledger, words, /serving/, settings);
  const create = ["keys", "create", "ann", "--role", "admin", "--role", "events", "--at", data];
  const [token] = String(execFileSync(ledger, create)).match(/ob_\w+/);
  const send = client(origin, { Authorization: `Bearer ${token}` });
  const accounts = ["bank", "ann"].map(id => ({ id, currency: "EUR", mayBeNegative: true }));
  // A node accepts a new key from its next heartbeat on.
  while ([401, 503].includes((await send("/v1/accounts", { accounts })).status));
  await send("/v1/transfers", { id: "rent", from: "ann", to: "bank", amount: 9, hold: "86400s" });

  await page.goto(`${origin}/console`);
  await enter("Token", "ob_wrong");
  await see("[role=alert]", "unknown");
  await inspect("login");
  await enter("Token", token);
  await click("button", "Drain");
  await see("dialog", "would not be a majority");
  await inspect("refusal");
  await click("button", "Close");
  assert.equal(await page.getByRole("link", { name: "Chaos" }).count(), 0);
  await assert.rejects(page.evaluate(() => (document.body.innerHTML = "<b>")), /TrustedHTML/);
  await open("Timers");
  await see("td", "rent");
  await inspect("timers");
  await click("button", "Cancel");
  await click("button", "Confirm");
  await see(".empty");

  // This request is older than the recording, so its messages come from the log.
  await open("Requests");
  await page.locator("tr", { hasText: "OK" }).getByRole("link", { name: "Transfer" }).click();
  await see("td", "rent");
  await see(".bodies pre", '"hold": "86400s"');
}

try {
  await testDemo();
  await testLoginAndTimers();
  assert.deepEqual(errors, []);
} catch (error) {
  console.error(errors, await page.locator("body").innerText());
  throw error;
} finally {
  await browser.close();
  for (const [child] of children) child.kill();
  await Promise.all(children.map(([, exit]) => exit));
  rmSync(data, { recursive: true });
}
