// @ts-check
// A provider that accepts each charge after a delay. GET returns its numbers.
// Usage: node provider.mjs HOST:PORT MILLISECONDS

import { createServer } from "node:http";

const [host, port] = process.argv[2].split(":");
const latency = Number(process.argv[3]);
/** @type {Set<string>} */
const keys = new Set();
const calls = { answered: 0, open: 0, openMax: 0 };

createServer((request, response) => {
  response.setHeader("content-type", "application/json");
  if (request.method === "GET") {
    response.end(JSON.stringify({ ...calls, keys: keys.size }));
    return;
  }
  request.resume();
  calls.openMax = Math.max(calls.openMax, ++calls.open);
  setTimeout(() => {
    const key = String(request.headers["idempotency-key"]);
    keys.add(key);
    calls.open--;
    calls.answered++;
    response.end(JSON.stringify({ id: key }));
  }, latency);
}).listen({ host, port: Number(port), backlog: 4096 });
process.stdin.resume().on("end", () => process.exit());
