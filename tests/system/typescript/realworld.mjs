// Drives the page of the example `realworld`. Arguments: Chromium, the URL of a follower, and the
// process id of the leader. Prints the token of the ended login.
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [executablePath, url, leader] = process.argv.slice(2);
const { chromium } = createRequire(import.meta.url)("playwright-core");

const browser = await chromium.launch({ executablePath });
const failures = [];

async function open() {
  const page = await browser.newPage({ viewport: { width: 760, height: 460 } });
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => failures.push(error.message));
  await page.goto(`${url}/web/`);
  return page;
}

async function submit(page, button, fields) {
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label).fill(value);
  await page.getByRole("button", { name: button }).click();
}

const [page, visitor] = [await open(), await open()];
const account = { Email: "ann@x.test", Password: "right" };

async function publish(Title, total) {
  await submit(page, "Publish", { Title });
  for (const it of [page, visitor]) {
    await it.getByText(`${Title}, by ann`).waitFor();
    await it.getByText(`Articles: ${total}`).waitFor();
  }
}

try {
  await submit(page, "Sign up", { ...account, Username: "ann" });
  await page.getByText("Logged in as ann.").waitFor();
  assert.equal(await page.evaluate(() => document.cookie), "");
  await publish("<b>Before", 1);

  process.kill(Number(leader), "SIGKILL");
  await publish("After", 2);
  await page.reload();
  await page.getByText("Logged in as ann.").waitFor();
  await page.getByText("Articles: 2").waitFor();
  if (process.env.CONSOLE_SCREENSHOTS) await page.screenshot({ path: `${process.env.CONSOLE_SCREENSHOTS}/realworld.png` });

  // Another port is the same site, so the browser sends the cookie.
  await page.route("http://127.0.0.1:65000/", (route) => route.fulfill({ contentType: "text/html", body: "<p>" }));
  await page.goto("http://127.0.0.1:65000/");
  await page.evaluate(
    (to) => fetch(to, { method: "POST", credentials: "include", mode: "no-cors" }).catch(() => {}),
    `${url}/api/users/logout`,
  );
  await page.goto(`${url}/web/`);
  await page.getByText("Logged in as ann.").waitFor();

  // A login beside another write must still set its cookie.
  const name = await page.evaluate(async () => {
    const client = new (await import("./client.mjs")).ConduitClient();
    const user = { username: "bob", email: "bob@x.test", password: "right" };
    await Promise.all([client.follow({ username: "ann" }), client.register({ user })]);
    return (await client.getUser()).user.username;
  });
  assert.equal(name, "bob");

  const [{ value: token }] = await page.context().cookies();
  await page.getByRole("button", { name: "Log out" }).click();
  await submit(page, "Log in", account);
  await page.getByText("Logged in as ann.").waitFor();
  assert.deepEqual(failures, []);
  console.log(token);
} catch (error) {
  console.error(await page.innerText("body"), failures);
  throw error;
} finally {
  await browser.close();
}
