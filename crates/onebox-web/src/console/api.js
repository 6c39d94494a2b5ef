// Calls the admin API. In the demo, reads continue at another node if a node is dead.

import { ROUTES } from "./routes.js";

export const TOKEN = "onebox-token";
export const isDemo = "demo" in document.body.dataset;
const READ_MS_MAX = 10_000;

/** The URL of this node, with the path under which a proxy serves it. */
export const NODE = new URL("..", import.meta.url).href.slice(0, -1);

/** The origins of the nodes. The first one receives the requests. */
const origins = isDemo ? (await demo()).nodes.map(node => `http://${node.address}`) : [NODE];

export async function demo(path = "/timeline", method = "GET") {
  return (await fetch(path, { method })).json();
}

/**
 * Executes an operation of the contract. `name` is the variable of its path. A command is sent
 * only once.
 * @type {(operation: string, fields?: any) => Promise<any>}
 */
export function operate(operation, { name, signal, ...request } = {}) {
  const [method, route] = ROUTES[operation].split(" ");
  const path = route.replace("{name}", encodeURIComponent(name));
  if (method === "GET") return get(path, request);
  const { tenant, origin = origins[0], ...fields } = request;
  return send(origin, path, tenant, { method, body: JSON.stringify(fields), signal });
}

/** Returns the JSON of a route below /onebox/v1/. Empty parameters are omitted, except in a map. */
export async function get(path, { tenant, origin, ...parameters } = {}) {
  const query = new URLSearchParams();
  for (const [name, values] of Object.entries(parameters)) {
    for (const value of [values].flat()) if (value || name.includes(".")) query.append(name, value);
  }
  if (query.size) path += `?${query}`;
  for (let attempt = 1; ; attempt++) {
    const tried = origin ?? origins[0];
    try {
      return await send(tried, path, tenant, { signal: AbortSignal.timeout(READ_MS_MAX) });
    } catch (error) {
      if (error.status || origin || attempt === origins.length) throw error;
      if (origins[0] === tried) origins.push(origins.shift());
    }
  }
}

/** Returns the results of all nodes that the page can reach. Fails if all fail. */
export async function atEachNode(call) {
  const results = await Promise.allSettled(origins.map(call));
  if (results.every(result => result.reason)) throw results[0].reason;
  return results.flatMap(result => result.value ?? []);
}

async function send(origin, path, tenant, options) {
  const [headers, token] = [{}, sessionStorage.getItem(TOKEN)];
  if (token) headers.Authorization = `Bearer ${token}`;
  if (tenant) headers["Onebox-Tenant"] = tenant;
  if (options.body) headers["Content-Type"] = "application/json";
  const url = `${origin}/onebox/v1/${path}`;
  const response = await fetch(url, { ...options, headers, cache: "no-store" }).catch(() => {
    throw new Error("The node does not respond. Wait, or open the console of another node.");
  });
  if (response.ok) return response.json();
  const { detail = response.statusText } = await response.json().catch(() => ({}));
  throw Object.assign(new Error(detail), { status: response.status });
}
