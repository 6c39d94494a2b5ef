// Drives page.tsx. Arguments: Chromium, the URL of a node, and the keys of two tenants.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const [executablePath, url, ann, bob] = process.argv.slice(2);
const { chromium } = createRequire(import.meta.url)("playwright-core");
const served = await (await fetch(`${url}/web/client.mjs`)).text();
const { InventoryClient } = await import(`data:text/javascript,${encodeURIComponent(served)}`);

// Returns a function that changes the stock of one of 20 products.
async function prepare(token, prefix) {
  const client = new InventoryClient({ urls: url, token });
  await client.addProducts({ skus: Array.from({ length: 20 }, (_, number) => prefix + number) });
  const { locations } = await client.addLocations({ locations: [{ name: "shelf" }] });
  for await (const { products } of client.watch("listProducts")) {
    return (number, change = number) => client.updateStock({ location: locations[0].id, product: products[number].id, change });
  }
}
const [stockOfAnn, stockOfBob] = [await prepare(ann, "p"), await prepare(bob, "q")];
await Promise.all([...[2, 4, 6, 8, 10].map((number) => stockOfAnn(number)), stockOfBob(19)]);

const html = '<!doctype html><main></main><script src="/bundle.js"></script>';
const site = createServer((request, response) => response.end(request.url === "/" ? html : readFileSync("bundle.js")));
await once(site.listen(0, "127.0.0.1").unref(), "listening");
const browser = await chromium.launch({ executablePath });
const page = await browser.newPage();
const [failures, renders, streams] = [[], [], new Set()];
page.setDefaultTimeout(60_000);
page.on("pageerror", (error) => failures.push(error.message));
page.on("console", (line) => {
  if (line.type() === "debug") renders.push(line.text());
  else if (line.type() === "error" && !line.text().startsWith("Failed to load")) failures.push(line.text());
});
page.on("request", (request) => request.headers().accept === "text/event-stream" && streams.add(request));
const lists = [];
page.on("request", (request) => lists.push(new URL(request.url()).searchParams.getAll("path")));
for (const end of ["requestfailed", "requestfinished"]) page.on(end, (request) => streams.delete(request));
const shows = (...given) => page.waitForFunction(([selector, text]) => document.querySelector(selector)?.textContent === text, given);
const button = (name) => page.getByRole("button", { name });
try {
  await page.goto(`http://127.0.0.1:${site.address().port}/#${new URLSearchParams({ url, ann, bob })}`);
  await shows("#stock", "2 4");
  await shows("#products", "p0;p0;p1;p2;p3;p4;p5;;?;");
  assert(lists.some((paths) => paths.length > 4), "the queries share a connection");
  assert(lists.every((paths) => paths.filter((path) => path.endsWith("/p0")).length <= 1));
  await button("Load more").click();
  await shows("#stock", "2 4 6 8");
  await Promise.all([stockOfAnn(1), stockOfAnn(5), button("Load more").click()]);
  await shows("#stock", "1 2 4 5 6 8");
  await stockOfAnn(2, -2);
  await shows("#stock", "1 4 5 6 8 10");

  // The page has more queries than the browser has connections.
  await button("Add").click();
  await shows("output", "1");
  await shows("#products", "p0;p0;p1;p2;p3;p4;p5;;new;");
  await button("Add").click();
  await shows("output", "Refused");

  renders.length = 0;
  console.log("restart");
  await once(process.stdin, "data");
  await stockOfAnn(3);
  await shows("#stock", "1 3 4 5 6 8");
  assert(renders.includes("connected false"));
  if (process.env.CONSOLE_SCREENSHOTS) await page.screenshot({ path: `${process.env.CONSOLE_SCREENSHOTS}/react.png` });

  await button("Log in as bob").click();
  await shows("#stock", "19");
  await shows("#products", "?;?;?;?;?;?;?;;?;");
  await shows("output", "");
  assert.equal(await button("Load more").count(), 0);
  assert(!renders.includes("bob sees a product"));
  assert([...streams].every((request) => request.headers().authorization === `Bearer ${bob}`));
  assert.deepEqual(failures, []);
  console.log("done");
} catch (error) {
  console.error(await page.innerText("body"), failures);
  throw error;
} finally {
  await browser.close();
}
