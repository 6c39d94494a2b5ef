// Posts the webhooks of six providers to nodes of examples/providers/webhooks. The providers' own
// libraries make or check the signatures, except for PayPal.
// Arguments: a port for the server of certificates, and the URLs of the nodes.

import assert from "node:assert/strict";
import { createHmac, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { gzipSync } from "node:zlib";

const require = createRequire(import.meta.url);
const [port, ...nodes] = process.argv.slice(2);
const { env } = process;
const NOON = "2024-05-06T12:00:00Z";
const NOON_SECONDS = Date.parse(NOON) / 1000;
const DAY = 86_400;
const now = () => Math.floor(Date.now() / 1000);
let node;

async function post({ path, body, headers }) {
  const all = { "Content-Type": "application/json", ...headers };
  const response = await fetch(node + path, { method: "POST", body, headers: all });
  const type = response.headers.get("Content-Type");
  const repeated = response.headers.get("Onebox-Repeated");
  return { status: response.status, text: await response.text(), type, repeated };
}

async function executes(request, text = "{}", type = "application/json") {
  assert.deepEqual(await post(request), { status: 200, text, type, repeated: null });
  assert.deepEqual(await post(request), { status: 200, text, type, repeated: "true" });
}

async function repeats(request) {
  const { status, repeated, text } = await post(request);
  assert.deepEqual([status, repeated], [200, "true"], text);
}

async function fails(request, status, words) {
  const response = await post(request);
  assert(response.status === status && response.text.includes(words), response.text);
}

const read = async (path) => (await fetch(node + path)).json();
const changed = (request, old, text) => ({ ...request, body: request.body.replace(old, text) });

async function has(name, state, reports, at = NOON) {
  const subject = await read(`/v1/subjects/${encodeURIComponent(name)}`);
  assert.deepEqual({ at: null, ...subject }, { name, state, reports, at });
}

async function stripe() {
  const { webhooks } = require("stripe");
  const signed = (body) => {
    const options = { payload: body, secret: env.STRIPE_SIGNING_SECRET };
    const headers = { "Stripe-Signature": webhooks.generateTestHeaderString(options) };
    return { path: "/webhooks/stripe", body, headers };
  };
  // JSON.stringify escapes the half of an emoji, which is not valid Unicode.
  const data = { object: { id: "ch_1", description: "cut \ud83d" } };
  const event = { id: "evt_1", type: "charge.succeeded", created: NOON_SECONDS, data };
  await executes(signed(JSON.stringify(event, null, 2)));
  await repeats(signed(JSON.stringify({ ...event, pending_webhooks: 1 })));
  await fails(signed(JSON.stringify({ ...event, id: "\ud83d" })), 400, "the field `id`");
  await fails(signed(JSON.stringify([event])), 400, "the option `events`");
  await fails(signed(JSON.stringify({ id: "evt_2", payload: event })), 400, "no field matches");
  await has("ch_1", "charge.succeeded", 1);
}

async function adyen() {
  const validator = new (require("@adyen/api-library/lib/src/utils/hmacValidator").default)();
  const name = "Zoë: 7\\1";
  const item = (eventCode, more) => {
    const fields = {
      amount: { value: 0, currency: "EUR" },
      eventCode,
      eventDate: "2024-05-06T14:00:00+02:00",
      merchantAccountCode: "Shop",
      merchantReference: name,
      pspReference: "7914073381342284",
      success: "true",
      ...more,
    };
    const hmacSignature = validator.calculateHmac(fields, env.ADYEN_HMAC_KEY);
    return { NotificationRequestItem: { ...fields, additionalData: { hmacSignature } } };
  };
  const batch = (...notificationItems) => ({
    path: "/webhooks/adyen",
    body: JSON.stringify({ live: "false", notificationItems }),
  });
  const [failed, paid] = [item("AUTHORISATION", { success: "false" }), item("AUTHORISATION")];
  const refund = item("REFUND", { originalReference: "1" });
  await fails(changed(batch(paid, refund), "REFUND", "CAPTURE"), 401, "no secret");
  await fails(changed(batch(paid), "hmacSignature", "other"), 401, "additionalData.hmacSignature");
  await fails(batch(item("CAPTURE", { original_reference: "2" })), 401, "another spelling");
  await fails(batch(), 401, "no event");
  await fails(batch(refund, failed), 404, "1 of 2 events failed");
  await has(name, "failed", 1);
  await executes(batch(failed, paid, paid, refund), "[accepted]", "text/plain");
  await repeats(batch(item("AUTHORISATION", { eventDate: "2024-05-07T09:00:00+02:00" })));
  await has(name, "REFUND", 3);

  const body = JSON.stringify({ eventId: "Q1", type: "recurring.token.created", createdAt: NOON });
  const headers = { HmacSignature: validator.calculateHmac(body, env.ADYEN_TOKENS_HMAC_KEY) };
  await executes({ path: "/webhooks/adyen-tokens", body, headers });
  await has("Q1", "recurring.token.created", 1);
}

async function paypal() {
  const fetched = [];
  const server = createServer((request, response) => {
    const name = request.url.split("/").at(-1);
    const isDown = name === "next" && !fetched.includes(name);
    fetched.push(name);
    if (name === "moved") response.writeHead(302, { Location: "first" }).end();
    else if (isDown || !existsSync(`${name}.pem`)) response.writeHead(503).end();
    else response.end(readFileSync(`${name}.pem`) + readFileSync("expired.pem"));
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  const signed = (id, { key = "first", file = key, age = 0, to = env.PAYPAL_WEBHOOK_ID } = {}) => {
    const event = { id, event_type: "PAYMENT.CAPTURE.COMPLETED", create_time: NOON };
    const body = JSON.stringify({ ...event, summary: "7 €", resource: { id: "8F" } });
    const time = new Date((now() - age) * 1000).toISOString().replace(".000", "");
    // The trailer of gzip begins with the CRC-32 of the data.
    const parts = [randomUUID(), time, to, gzipSync(body).subarray(-8).readUInt32LE()];
    const signature = sign("sha256", Buffer.from(parts.join("|")), readFileSync(`${key}.key`));
    const headers = {
      "PAYPAL-AUTH-ALGO": "SHA256withRSA",
      "PAYPAL-CERT-URL": `http://127.0.0.1:${port}/v1/notifications/certs/${file}`,
      "PAYPAL-TRANSMISSION-ID": parts[0],
      "PAYPAL-TRANSMISSION-SIG": signature.toString("base64"),
      "PAYPAL-TRANSMISSION-TIME": time,
    };
    return { path: "/webhooks/paypal", body, headers };
  };
  await Promise.all([executes(signed("WH-1")), executes(signed("WH-2"))]);
  await repeats(signed("WH-1", { age: 3 * DAY }));
  await fails(signed("WH-3", { key: "next" }), 503, "cannot use the certificate");
  await executes(signed("WH-3", { key: "next" }));
  await fails(changed(signed("WH-4"), "8F", "9F"), 401, "no secret");
  for (const [options, status, words] of [
    [{ age: 5 * DAY }, 401, "age_seconds_max"],
    [{ age: -DAY }, 401, "webhook_tolerance_seconds"],
    [{ to: "ANOTHERMERCHANT" }, 401, "no secret"],
    [{ file: "next" }, 401, "no secret"],
    [{ file: "expired" }, 401, "has expired"],
    [{ file: "moved" }, 503, "302"],
    ...["../first", "%2e%2e/first", "a/first", "first?a", "..", ""].map((file) => {
      return [{ file }, 401, "certificate_urls"];
    }),
  ]) {
    await fails(signed("WH-4", options), status, words);
  }
  assert.deepEqual(fetched, ["first", "next", "next", "expired", "moved"]);
  await has("8F", "PAYMENT.CAPTURE.COMPLETED", 3);
  await once(server.close(), "close");
}

async function shopify() {
  require("@shopify/shopify-api/adapters/web-api");
  const { shopifyApi, LogSeverity } = require("@shopify/shopify-api");
  const { webhooks } = shopifyApi({
    apiKey: "test",
    apiSecretKey: env.SHOPIFY_CLIENT_SECRET,
    apiVersion: "2025-10",
    hostName: "127.0.0.1",
    isEmbeddedApp: false,
    logger: { level: LogSeverity.Error },
  });
  const signed = async (topic, eventId, id, hour = "08") => {
    const body = `{"id":${id},"shopDomain":"b","updated_at":"2024-05-06T${hour}:00:00-04:00"}`;
    const hmac = createHmac("sha256", env.SHOPIFY_CLIENT_SECRET).update(body);
    const headers = {
      "X-Shopify-API-Version": "2025-10",
      "X-Shopify-Hmac-Sha256": hmac.digest("base64"),
      "X-Shopify-Shop-Domain": "a.myshopify.com",
      "X-Shopify-Topic": topic,
      "X-Shopify-Webhook-Id": randomUUID(),
      ...(eventId && { "X-Shopify-Event-Id": eventId }),
    };
    const rawRequest = new Request(node, { method: "POST", headers });
    assert((await webhooks.validate({ rawBody: body, rawRequest })).valid);
    return { path: "/webhooks/shopify", body, headers };
  };
  const id = "820982911946154508";
  await executes(await signed("orders/create", "e1", id));
  await repeats(await signed("orders/create", "e1", id));
  await executes(await signed("orders/paid", "e1", id));
  await executes(await signed("orders/paid", "e1", "2"));
  await executes(await signed("orders/updated", null, id, "07"));
  await fails(changed(await signed("orders/paid", "e2", id), id, "3"), 401, "no secret");
  await has(`${id}@a.myshopify.com`, "orders/paid", 2);
}

async function twilio() {
  const library = require("twilio/lib/webhooks/webhooks");
  const path = "/webhooks/twilio";
  const signed = (fields, { base = "https://shop.example", to = path, algorithm } = {}) => {
    const key = algorithm ? env.TWILIO_SHARED_KEY : env.TWILIO_AUTH_TOKEN;
    const headers = {
      "Content-Type": "application/x-www-form-urlencoded",
      "I-Twilio-Idempotency-Token": randomUUID(),
      "X-Twilio-Signature": library.getExpectedTwilioSignature(key, base + to, fields, algorithm),
    };
    const pairs = Object.entries(fields).flatMap(([name, it]) => [it].flat().map((v) => [name, v]));
    return { path: to, body: String(new URLSearchParams(pairs)), headers };
  };
  const accepts = (request, text = "<Response/>") => executes(request, text, "text/xml");
  const sent = { SmsStatus: "sent", MessageSid: "SM1", To: "+15005550006", ToCity: "" };
  await accepts(signed(sent));
  await repeats(signed({ To: "", ...sent }, { base: "https://shop.example:443" }));
  await accepts(signed({ ...sent, SmsStatus: "delivered", Tag: ["b", "a", "b"], a: "1" }));
  await has("SM1", "delivered", 2, null);
  const message = signed({ MessageSid: "SM2", Body: " 1+1=2 & 100% 👍\n" });
  await accepts(message, "<Response><Message>Thank you</Message></Response>");
  await fails(changed(message, "SM2", "SM3"), 401, "no secret");
  await fails(changed(message, "SM2", "%FF"), 401, "not UTF-8");
  await fails(signed({ a: Array(1001).fill("1") }), 401, "more than 1000 fields");
  await fails(signed(sent, { base: node }), 401, "no secret");

  await post({ path: "/onebox/v1/tenants", body: '{"name":"acme"}' });
  const acme = { base: "https://shop.example/api", to: `${path}?tenant=acme` };
  await accepts(signed(sent, acme));
  await fails({ ...signed(sent), path: acme.to }, 401, "no secret");

  const body = JSON.stringify({ MessageSid: "SM4", SmsStatus: "read" });
  const to = `${path}?bodySHA256=${library.getExpectedBodyHash(body)}`;
  await accepts({ ...signed({}, { to }), body });
  await fails(changed({ ...signed({}, { to }), body }, "SM4", "SM5"), 401, "differs from its hash");
  await fails({ ...signed({}), body }, 401, "post a form");
  await has("SM4", "read", 1, null);

  const call = { to: "/webhooks/twilio-calls?order=A%207", algorithm: "HMAC_SHA256" };
  const Timestamp = "Mon, 06 May 2024 12:00:00 +0000";
  await accepts(signed({ CallStatus: "ringing", CallDuration: "", Timestamp }, call));
  await accepts(signed({ CallStatus: "completed", CallDuration: "9", Timestamp }, call));
  await has("A 7", "completed after 9 s", 2);
}

async function sendgrid() {
  const { EventWebhook, EventWebhookHeader: names } = require("@sendgrid/eventwebhook");
  const request = (events, time, signatureOf) => {
    const body = `${JSON.stringify(events)}\r\n`;
    const headers = { [names.SIGNATURE()]: signatureOf(time + body), [names.TIMESTAMP()]: time };
    return { path: "/webhooks/sendgrid", body, headers };
  };
  const signatureOf = (text) => sign("sha256", Buffer.from(text), readFileSync("ec.key"));
  const batch = (events) => request(events, `${now()}`, (it) => signatureOf(it).toString("base64"));
  const event = (sg_event_id, more) => {
    return { sg_event_id, sg_message_id: "m", event: "open", timestamp: NOON_SECONDS, ...more };
  };
  const first = batch([event("a", { category: ["x", "y"] }), event("b", { category: "receipt" })]);
  const library = new EventWebhook();
  const key = library.convertPublicKeyToECDSA(readFileSync("ec.pub", "utf8"));
  assert(library.verifySignature(key, first.body, ...Object.values(first.headers)));
  await executes(first);
  await has("m", "receipt open", 2);
  await fails(changed(first, "\r\n", ""), 401, "no secret");
  const mixed = [event("b"), event("c", { timestamp: "soon" }), event("d")];
  await fails(batch(mixed), 400, "event 2: ");
  await executes(batch([event("d"), event("c"), event(), event(undefined, { ip: "::1" })]));
  await has("m", "open", 6);

  const many = Array.from({ length: 300 }, (_, at) => event(`n${at}`, { category: `${at}` }));
  await executes(batch(many));
  await has("m", "299 open", 306);
  await fails(batch(Array.from({ length: 10_001 }, () => ({}))), 400, "more than 10000 events");
  await fails(batch(event("e")), 400, "no list of objects");
  assert.equal((await post(batch([]))).status, 200);

  // SendGrid has signed this event in 2020. The node accepts the signature, and rejects its age.
  const dropped = {
    email: "hello@world.com",
    event: "dropped",
    reason: "Bounced Address",
    sg_event_id: "ZHJvcC0xMDk5NDkxOS1MUnpYbF9OSFN0T0doUTRrb2ZTbV9BLTA",
    sg_message_id: "LRzXl_NHStOGhQ4kofSm_A.filterdrecv-p3mdw1-756b745b58-kmzbl-18-5F5FC76C-9.0",
    "smtp-id": "<LRzXl_NHStOGhQ4kofSm_A@ismtpd0039p1iad1.sendgrid.net>",
    timestamp: 1600112492,
  };
  const published = () =>
    "MEUCIGHQVtGj+Y3LkG9fLcxf3qfI10QysgDWmMOVmxG0u6ZUAiEAyBiXDWzM+uOe5W0JuG+luQAbPIqHh89M15TluLtE" +
    "ZtM=";
  await fails(request([dropped], "1600112502", published), 401, "age_seconds_max");
}

async function openapi() {
  const { paths } = await read("/openapi.json");
  const [form, batch] = ["twilio", "sendgrid"].map((name) => paths[`/webhooks/${name}`].post);
  assert.deepEqual(Object.keys(form.requestBody.content), ["application/x-www-form-urlencoded"]);
  assert.deepEqual(Object.keys(form.responses[200].content), ["text/xml"]);
  assert.equal(batch.requestBody.content["application/json"].schema.type, "array");
}

for (node of nodes) {
  console.log(node);
  for (const check of [stripe, adyen, paypal, shopify, twilio, sendgrid, openapi]) await check();
}
