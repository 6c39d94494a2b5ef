// Checks the console's table of articles. Arguments: Chromium, and the URL of a node with one article.
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [executablePath, url] = process.argv.slice(2);
const { chromium } = createRequire(import.meta.url)("playwright-core");

const browser = await chromium.launch({ executablePath });
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 600 } });
  page.setDefaultTimeout(60_000);
  await page.goto(`${url}/console#data?table=articles`);
  const cell = (field) => page.locator(`td[data-label=${field}] bdi`);
  const lines = async (field) => Math.round((await cell(field).boundingBox()).height / 19);
  assert.match(await cell("body").innerText(), /^.{80}…$/);
  assert.deepEqual([await lines("slug"), await lines("createdAt")], [1, 1]);
  assert.ok((await lines("title")) <= 2 && (await lines("body")) <= 4);
  if (process.env.CONSOLE_SCREENSHOTS) await page.screenshot({ path: `${process.env.CONSOLE_SCREENSHOTS}/articles.png` });
  await page.getByRole("link", { name: "History" }).click();
  await page.getByText("Very carefully. ".repeat(99).trim()).first().waitFor();
} finally {
  await browser.close();
}
