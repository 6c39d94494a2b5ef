// Checks that an open console follows a push. Arguments: Chromium, the URL of a node, the generic
// server, and a bundle with another key and the event Erased.
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";

const [executablePath, url, server, bundle] = process.argv.slice(2);
const { chromium } = createRequire(import.meta.url)("playwright-core");

const browser = await chromium.launch({ executablePath });
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  const link = (name) => page.getByRole("link", { name, exact: true }).first();
  await page.goto(`${url}/console#events`);
  await link("Written").waitFor();
  const env = { ...process.env, ONEBOX_SERVICE: bundle };
  execFileSync(server, ["push", "--unchecked", "--name", "by-shelf", "--at", url], { env });
  await link("Erased").waitFor();

  await link("Versions").click();
  const row = page.locator("tr", { hasText: "by-shelf" });
  await row.locator("td[data-label=State]", { hasText: /^active$/ }).waitFor();
  await row.locator("td[data-label=Plan]", { hasText: "new key (shelf, id)" }).waitFor();
} finally {
  await browser.close();
}
