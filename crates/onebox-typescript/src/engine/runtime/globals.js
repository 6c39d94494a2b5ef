// @ts-check
// Adds the globals of the web platform. Their code in the folder `globals` loads at its first use.

/** @type {Record<string, Foreign>} */
const modules = {};

/** Returns the exports of a module. @param {string} name @returns {Foreign} */
function load(name) {
  return (modules[name] ??= host.Load(name)(host, load));
}

/** @param {string} module @param {string[]} names */
function provide(module, ...names) {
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
