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
provide("url", "URL", "URLSearchParams");
Object.assign(globalThis, { self: globalThis });
provided.push("self");
