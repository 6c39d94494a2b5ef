// @ts-check
// Adds the globals of runtime 2. Their code is in the folder `globals`, and loads at its first use.

/** @type {Record<string, Foreign>} */
const modules = {};
/** @type {string[]} */
const provided = [];

/** Returns the exports of a module. @param {string} name @returns {Foreign} */
function load(name) {
  return (modules[name] ??= host.Load(name)(host, load));
}

/** @param {string} module @param {string[]} names */
function provide(module, ...names) {
  provided.push(...names);
  for (const name of names) {
    Object.defineProperty(globalThis, name, {
      configurable: true,
      get: () => load(module)[name],
      set(value) {
        Object.defineProperty(globalThis, name, { value, writable: true });
      },
    });
  }
}

provide("clone", "structuredClone");
provide("crypto", "crypto");
provide("encoding", "TextEncoder", "TextDecoder", "atob", "btoa");
provide("exception", "DOMException");
provide("intl", "Intl");
provide("url", "URL", "URLSearchParams");
Object.assign(globalThis, { self: globalThis });
provided.push("self");

/** @param {Foreign} object @param {string[]} names */
function localize(object, ...names) {
  for (const name of names) {
    const original = object[name];
    object[name] = function (/** @type {Foreign[]} */ ...values) {
      return load("intl").callLocalized(name, original, this, values);
    };
  }
}

Object.defineProperty(BigInt.prototype, "toLocaleString", { writable: true, configurable: true });
for (const type of [Array, BigInt, Number]) localize(type.prototype, "toLocaleString");
localize(dates, "toLocaleString", "toLocaleDateString", "toLocaleTimeString");
localize(String.prototype, "toLocaleLowerCase", "toLocaleUpperCase", "localeCompare");

const { parse: parseStandardDate } = Date;
Date.parse = (text) => {
  const millis = parseStandardDate(text);
  return isNaN(millis) ? load("intl").parseLocalDate(text) : millis;
};
