// Uses the shop and its console through a proxy with TLS, and runs the identity provider of the node.
// Arguments: Chromium, the modules of oidc-provider, the proxy's certificate, the URLs of the proxy,
// the node and the provider, and a key with the roles admin, events and staff.
import assert from "node:assert/strict";
import { generateKeyPairSync, hash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const [executablePath, modules, certificate, proxy, node, issuer, key] = process.argv.slice(2);
const require = createRequire(import.meta.url);
const { default: Provider } = await import(require.resolve("oidc-provider", { paths: [modules] }));

const provider = new Provider(issuer, {
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  clients: [{ client_id: "console", token_endpoint_auth_method: "none", redirect_uris: [`${proxy}/console`] }],
  clientBasedCORS: (_context, origin) => origin === proxy,
  features: {
    resourceIndicators: {
      defaultResource: () => "urn:shop",
      useGrantedResource: () => true,
      getResourceServerInfo: () => ({ scope: "", audience: "shop", accessTokenFormat: "jwt" }),
    },
  },
}).listen(new URL(issuer).port, "127.0.0.1");
await once(provider, "listening");

// Chromium caches nothing with Playwright's `ignoreHTTPSErrors` or `route`, so flags replace both.
const publicKey = new X509Certificate(readFileSync(certificate)).publicKey.export({ type: "spki", format: "der" });
const args = [
  `--ignore-certificate-errors-spki-list=${hash("sha256", publicKey, "base64")}`,
  `--host-resolver-rules=MAP ${new URL(proxy).hostname} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
  "--no-proxy-server",
];
const browser = await require("playwright-core").chromium.launch({ executablePath, args });

const click = (page, name) => page.getByRole("button", { name }).click();
const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor().catch(async () => {
  assert.fail(`${page.url()} lacks ${selector} with "${hasText}": ${await page.innerText("body")}`);
});
const notify = (name, text) => post("/notices", { reader: `customer:${name}`, text });
const notices = (page) => page.locator("li").allTextContents();

/** Opens a page with its own cookies and its own cache. */
async function open(path) {
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(proxy + path);
  return page;
}

async function post(path, body) {
  const headers = { authorization: `Bearer ${key}`, "content-type": "application/json" };
  const response = await fetch(node + path, { method: "POST", headers, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

async function logIn(page, name) {
  await page.getByLabel("Name").fill(name);
  await page.getByLabel("Password").fill("secret");
  await click(page, "Log in");
  await see(page, "li", `for ${name}`);
}

/** Reads twice, the second time with a preference for a stored response of any age. */
function read(page, caching) {
  return page.evaluate(async (path) => {
    const replies = [];
    for (const cache of ["default", "force-cache"]) {
      const response = await globalThis.get(path, cache);
      const [id, modified] = ["onebox-request-id", "last-modified"].map((name) => response.headers.get(name));
      replies.push({ id, modified, status: response.status, text: (await response.json()).text });
    }
    return replies;
  }, `/notice?${new URLSearchParams({ caching })}`);
}

/** Checks what the current user reads. `carrier` is absent for a stranger. */
async function expectNotice(page, expected, carrier) {
  for (const caching of ["", "public, max-age=3600"]) {
    const [replies, place] = [await read(page, caching), `${expected} at ${page.url()} with "${caching}"`];
    for (const { text, modified } of replies) {
      assert.deepEqual([text, modified], [expected, "Sat, 01 Jan 2000 00:00:00 GMT"], place);
    }
    // A repeated request id comes from the cache, and so also proves that the cache is on.
    const isStored = replies[0].id === replies[1].id;
    if (caching) assert.equal(isStored, carrier !== "cookie", `the cache for ${place}`);
    else if (carrier) assert.ok(!isStored, `the cache keeps ${place}`);
  }
}

async function testUsers(carrier) {
  const [ann, bob] = [`ann-${carrier}`, `bob-${carrier}`];
  for (const name of [ann, bob]) {
    await post("/users", { name, password: "secret" });
    await notify(name, `for ${name}`);
  }
  const [shared, other] = await Promise.all([open(`/web/?${carrier}`), open(`/web/?${carrier}`)]);

  await expectNotice(shared, "no notice");
  await logIn(shared, ann);
  const cookies = (await shared.context().cookies()).map(({ secure, httpOnly }) => secure && httpOnly);
  assert.deepEqual(cookies, carrier === "cookie" ? [true] : []);
  await expectNotice(shared, `for ${ann}`, carrier);
  // This login replaces the first one without a logout.
  await logIn(shared, bob);
  await expectNotice(shared, `for ${bob}`, carrier);
  await click(shared, "Log out");
  await see(shared, "[role=status]", "logged out");
  await expectNotice(shared, "no notice");

  await Promise.all([logIn(shared, ann), logIn(other, bob)]);
  await notify(ann, "before the ban");
  await see(shared, "li", "before the ban");
  await post("/bans", { name: ann });
  await notify(ann, "after the ban");
  await notify(bob, "still welcome");
  await see(other, "li", "still welcome");
  await see(shared, "[role=alert]", "LOGIN_ENDED");
  assert.deepEqual(await notices(shared), [`for ${ann}`, "before the ban"]);
  assert.deepEqual(await notices(other), [`for ${bob}`, "still welcome"]);
  // A public method treats the cookie of an ended login as absent, and refuses such a header.
  const [{ status, text }] = await read(shared, "");
  assert.deepEqual([status, text], carrier === "cookie" ? [200, "no notice"] : [401, undefined]);

  await notify(bob, `again for ${bob}`);
  await logIn(shared, bob);
  await expectNotice(shared, `again for ${bob}`, carrier);
  await other.close();
  return shared;
}

/** Expects the rows that only an administrator may read, and none after the logout. */
async function useConsole(page) {
  await page.getByRole("link", { name: "Data", exact: true }).click();
  await page.getByRole("link", { name: /^notices/ }).click();
  await see(page, "td", "after the ban");
  await click(page, "Log out");
  await page.getByLabel("Token").waitFor();
  assert.doesNotMatch(await page.content(), /after the ban/);
}

async function testConsole(page) {
  await page.goto(`${proxy}/console`);
  await page.getByLabel("Token").fill(key);
  await page.keyboard.press("Enter");
  await useConsole(page);

  await click(page, /provider/i);
  await page.locator("[name=login]").fill("root");
  await page.locator("[name=password]").fill("any");
  await click(page, "Sign-in");
  await click(page, "Continue");
  await useConsole(page);
}

try {
  // The console must work beside the cookie of a customer.
  await Promise.all([testUsers("header"), testUsers("cookie").then(testConsole)]);
} finally {
  await browser.close();
  provider.close();
  provider.closeAllConnections();
}
