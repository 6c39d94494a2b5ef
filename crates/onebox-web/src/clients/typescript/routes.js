// @ts-check
// Puts the fields of a request into the path, the query string and the body of a route.

// Common proxies refuse a longer URL.
const URL_CHARS_MAX = 8000;

/**
 * @typedef {{ field: string[], pattern: string }} PathVariable For example `book.name=books/*`.
 *
 * @typedef {object} Route
 * @property {string} verb
 * @property {(string | PathVariable)[]} path
 * @property {string} [body] The field that is the body, or `*` for all fields.
 * @property {string} [response] The only field of the response that the route returns.
 * @property {string[]} [nested] The query parameters like `filter.author`.
 * @property {string[]} [untyped] The fields with any JSON, which has no form in a URL.
 */

/**
 * Returns the first route for whose path the request has values.
 * @param {string} name
 * @param {Route[]} routes
 * @param {any} request
 */
export function chooseRoute(name, routes, request) {
  const problems = [];
  for (const route of routes) {
    const unfit = pathVariables(route).find((variable) => !pathText(variable, request));
    if (!unfit) return route;
    const wanted = unfit.pattern === "*" ? 'other than "", "." and ".."' : `like ${unfit.pattern}`;
    problems.push(`${unfit.field.join(".")}: the path of ${name} needs a value ${wanted}`);
  }
  throw new TypeError(problems.join(", or "));
}

/**
 * Returns undefined if the route cannot carry the whole request or the whole response.
 * @param {Route} route
 * @param {any} request
 */
export function routeTarget(route, request) {
  const { verb, body, nested = [], untyped = [] } = route;
  const elsewhere = [body, ...pathVariables(route).map(({ field }) => field.join("."))];
  const query = new URLSearchParams();
  /** @type {(prefix: string, fields: object) => boolean} */
  const addAll = (prefix, fields) =>
    Object.entries(fields).every(([key, value]) => {
      const name = prefix + key;
      if (elsewhere.includes(name)) return true;
      if (untyped.includes(name)) return false;
      if (value === null) return !prefix || nested.includes(name);
      if (typeof value === "object" && !Array.isArray(value)) return Object.keys(value).length > 0 && addAll(`${name}.`, value);
      const items = [value].flat();
      if (items.some((item) => typeof item === "object") || (prefix && !nested.includes(name))) return false;
      for (const item of items) query.append(name, item);
      return true;
    });
  if (route.response || (body !== "*" && !addAll("", request))) return undefined;
  const parts = route.path.map((part) => (typeof part === "string" ? part : pathText(part, request)));
  const path = parts.join("") + (String(query) && `?${query}`);
  const rest = Object.fromEntries(Object.entries(request).filter(([name]) => !elsewhere.includes(name)));
  const text = body && JSON.stringify(body === "*" ? rest : (ownField(request, body) ?? null));
  return path.length > URL_CHARS_MAX ? undefined : { verb, path, body: text };
}

/** @param {Route} route */
function pathVariables(route) {
  return route.path.flatMap((part) => (typeof part === "string" ? [] : [part]));
}

/** @type {(message: any, name: string) => any} */
const ownField = (message, name) => Object.getOwnPropertyDescriptor(message ?? {}, name)?.value;

/**
 * Returns the encoded value of a variable, or "" if the value does not fit.
 * @param {PathVariable} variable
 * @param {any} request
 */
function pathText({ field, pattern }, request) {
  const value = field.reduce(ownField, request) ?? "";
  if (typeof value === "object") return "";
  const segments = pattern === "*" ? [String(value)] : String(value).split("/");
  const parts = pattern.split("/");
  const surplus = Math.max(segments.length - parts.length + 1, 0);
  const wanted = parts.flatMap((part) => (part === "**" ? Array(surplus).fill("*") : [part]));
  // fetch would resolve dots as a relative path.
  const fits = segments.every((it, index) => !["", ".", ".."].includes(it) && [it, "*"].includes(wanted[index]));
  return fits && segments.length === wanted.length ? segments.map(encodeURIComponent).join("/") : "";
}
