// Uses the page Workflows of the console. Arguments: Chromium, and the URL of a node on which run 1
// waits with a frozen account, and run 2 has completed.

import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [executablePath, url] = process.argv.slice(2);
const screenshots = process.env.CONSOLE_SCREENSHOTS;
const { chromium } = createRequire(import.meta.url)("playwright-core");
const browser = await chromium.launch({ executablePath });
const [page, errors] = [await browser.newPage(), []];
page.on("pageerror", error => errors.push(error.message));

const click = (role, name) => page.getByRole(role, { name, exact: true }).click();
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();

async function inspect(name) {
  assert.equal(await page.locator("img").count(), 0);
  for (const [size, width] of [["phone", 390], ["desktop", 1280]]) {
    await page.setViewportSize({ width, height: 860 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), size);
    const path = `${screenshots}/workflows-${name}-${size}.png`;
    if (screenshots) await page.screenshot({ path });
  }
}

try {
  await page.goto(`${url}/console#timers`);
  await see("td", "ends a sleep of run 1");
  assert.equal(await page.getByRole("button", { name: "Cancel" }).count(), 0);
  await click("link", "run 1");
  await see(".badge", "pending");
  await click("button", "Cancel");
  await click("button", "Confirm");
  await see(".problem", "account <img src=x> is frozen");
  await click("button", "Retry");
  await see("td", "retry");
  await inspect("run");
  await click("link", "All runs");
  await see(".badge", "completed");
  await inspect("list");
  await click("link", "2");
  await see("tr:has-text('result of')", "name paid-out");
  await page.goto(`${url}/console#workflows?state=parked`);
  await click("link", "1");
  await click("button", "Skip");
  await click("button", "Confirm");
  await see(".badge", "failed");
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
