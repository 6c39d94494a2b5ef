// @ts-check
// The structured clone algorithm of HTML.

const ERRORS = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];
const WITH_HIDDEN_STATE = /^(Promise|Symbol|Weak(Map|Set)|URL(SearchParams)?|Generator)$|Iterator/;

/** @param {Foreign} value @param {{ transfer?: ArrayBuffer[] }} [options] */
function structuredClone(value, options) {
  const copy = clone(value, new Map());
  for (const buffer of options?.transfer ?? []) buffer.transfer(0);
  return copy;
}

/** @param {Foreign} value @param {Map<object, object>} copies @returns {Foreign} */
function clone(value, copies) {
  if (typeof value === "function" || typeof value === "symbol") reject(typeof value);
  if (Object(value) !== value || value[Symbol.toStringTag] === "onebox.Handle") return value;
  if (copies.has(value)) return copies.get(value);
  const inner = (/** @type {Foreign} */ it) => clone(it, copies);
  const builtIn = beginBuiltIn(value, inner);
  const copy = builtIn ?? (Array.isArray(value) ? Object.assign([], { length: value.length }) : {});
  copies.set(value, copy);
  if (value instanceof Map) value.forEach((item, key) => copy.set(inner(key), inner(item)));
  if (value instanceof Set) value.forEach((item) => copy.add(inner(item)));
  const hidden = value instanceof Error ? ["stack", "cause"].filter((it) => it in value) : [];
  // An assignment to `__proto__` would change the prototype.
  const flags = { writable: true, configurable: true, enumerable: !builtIn };
  for (const key of builtIn ? hidden : Object.keys(value)) {
    Object.defineProperty(copy, key, { value: inner(value[key]), ...flags });
  }
  return copy;
}

/**
 * Copies a built-in object without its members. Returns `undefined` for arrays and other objects.
 * @param {Foreign} value @param {Code} inner @returns {Foreign}
 */
function beginBuiltIn(value, inner) {
  if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return undefined;
  const tag = Object.prototype.toString.call(value).slice(8, -1);
  if (WITH_HIDDEN_STATE.test(tag)) reject(tag);
  if (value instanceof Date) return new Date(value.getTime());
  if (value instanceof RegExp) return new RegExp(value);
  if (value instanceof Map) return new Map();
  if (value instanceof Set) return new Set();
  if (value instanceof ArrayBuffer) return value.slice(0);
  if (value instanceof SharedArrayBuffer) return value;
  if (value instanceof Error) {
    return new (ERRORS.find((it) => it.name === value.name) ?? Error)(value.message);
  }
  if (ArrayBuffer.isView(value)) {
    const length = Reflect.get(value, "length") ?? value.byteLength;
    return new (Reflect.get(globalThis, tag))(inner(value.buffer), value.byteOffset, length);
  }
  const isBoxed = ["BigInt", "Boolean", "Number", "String"].includes(tag);
  return isBoxed ? Object(value.valueOf()) : undefined;
}

/** @param {string} kind */
function reject(kind) {
  throw new (load("exception").DOMException)(`cannot clone a ${kind}`, "DataCloneError");
}

export { structuredClone };
