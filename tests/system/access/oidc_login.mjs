// Runs the console's login module of a node, fills in the provider's forms, and prints the token.
import assert from "node:assert/strict";

const origin = process.argv[2];
const [storage, cookies, plainFetch] = [new Map(), new Map(), fetch];
const visit = (url) => {
  globalThis.location = Object.assign(new URL(url, globalThis.location), { assign: visit });
};
globalThis.fetch = (url, options) => plainFetch(new URL(url, location), options);
globalThis.history = { replaceState: (_state, _title, url) => visit(url) };
globalThis.sessionStorage = {
  getItem: (key) => storage.get(key) ?? null,
  setItem: (key, value) => storage.set(key, value),
  removeItem: (key) => storage.delete(key),
};

async function load(options) {
  const headers = { cookie: [...cookies.values()].join("; ") };
  const response = await fetch(location, { ...options, headers, redirect: "manual" });
  for (const cookie of response.headers.getSetCookie()) {
    cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
  }
  if (response.headers.has("location")) return visit(response.headers.get("location"));
  const page = await response.text();
  assert(response.ok, page);
  const prompt = page.match(/name="prompt" value="(\w+)"/)[1];
  const body = new URLSearchParams({ prompt, login: "ann", password: "any" });
  await load({ method: "POST", body });
}

visit(`${origin}/console#events`);
const source = await (await fetch("/console/login.js")).text();
const login = await import(`data:text/javascript,${encodeURIComponent(source)}`);
assert(await login.isAvailable());
assert.equal(await login.finishLogin(), null);
await login.beginLogin();
while (location.origin !== origin) await load();
const reply = location.href;
visit(reply.replace("state=", "state=forged"));
assert.equal(await login.finishLogin(), null);
visit(reply);
console.log(await login.finishLogin());
assert.deepEqual([location.href, storage.size], [`${origin}/console#events`, 0]);
