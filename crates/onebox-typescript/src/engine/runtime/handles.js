// @ts-check
// The handles that `apply` and the body of a workflow receive in place of personal values.
//
// Such code runs again later, when the value can be erased. It may therefore only pass a handle on.

/** @returns {never} */
function misuseHandle() {
  throw new TypeError(
    "this code can only pass a personal value on; compare or convert it in a feature, or in " +
      "flow.transact with tx.openPersonal()",
  );
}

class Handle {
  #stored;
  #owner;

  /**
   * @param {Foreign} stored
   * @param {string} owner is empty for a value from before its mark.
   */
  constructor(stored, owner) {
    this.#stored = stored;
    this.#owner = owner;
    // To a deep comparison or a hash, all objects without a property are equal.
    Object.defineProperty(this, "value", { enumerable: true, get: misuseHandle });
  }

  get [Symbol.toStringTag]() {
    return "onebox.Handle";
  }

  /** @param {Foreign} value */
  static is(value) {
    return typeof value === "object" && value !== null && #stored in value;
  }

  /** @param {Foreign} value */
  static content(value) {
    return Handle.is(value) ? value.#stored : undefined;
  }

  /**
   * Returns true if the clear value of a handle could equal another value that is not this handle.
   * @param {Foreign} value
   * @param {Foreign} other
   */
  static mayEqual(value, other) {
    if (!Handle.is(value)) return false;
    if (!Handle.is(other)) return typeof other === "string" && other !== "";
    return value.#owner !== "" && other.#owner !== "" && value.#owner !== other.#owner;
  }
}

// `handle.length` or `handle.startsWith` would otherwise be `undefined`.
const textMembers = ["length", "0", ...Object.getOwnPropertyNames(String.prototype)];
for (const name of [...textMembers, Symbol.toPrimitive, Symbol.iterator]) {
  if (name !== "constructor") Object.defineProperty(Handle.prototype, name, { get: misuseHandle });
}

// A line of the log omits the values, and keeps the rest of its message.
let isLogging = false;
Object.defineProperty(Handle.prototype, "toJSON", {
  get: () => (isLogging ? () => "(personal)" : misuseHandle()),
});
const logs = /** @type {Foreign} */ (globalThis).console;
for (const name of Object.keys(logs)) {
  const write = logs[name];
  /** @type {Code} */
  logs[name] = (...values) => {
    isLogging = true;
    write(...values);
    isLogging = false;
  };
}

/** Returns a value that selects a group or a `case` by its identity. @type {Code} */
const keyOf = (value) => (Handle.is(value) ? misuseHandle() : value);

/** These functions compare by identity, and would silently miss an equal value. */
function guardSearches() {
  /** @type {[Foreign, string[]][]} */
  const searches = [
    [Array.prototype, ["includes", "indexOf", "lastIndexOf"]],
    [Map.prototype, ["get", "has", "set", "delete"]],
    [Set.prototype, ["add", "has", "delete"]],
  ];
  for (const [prototype, names] of searches) {
    for (const name of names) {
      const search = prototype[name];
      /** @type {Code} */
      prototype[name] = function (...values) {
        if (Handle.is(values[0])) misuseHandle();
        return Reflect.apply(search, this, values);
      };
    }
  }
  const { is } = Object;
  Object.is = (a, b) => is(a, b) || differ(a, b);
  const { groupBy } = Map;
  /** @type {Foreign} */ (Map).groupBy = /** @type {Code} */ (
    (items, select) => groupBy.call(Map, items, (item, at) => keyOf(select(item, at)))
  );
}

/** Equal tokens share a handle, so `===` in unchecked code works within one person. */
const handles = new Map();

/** Returns false for two values that are not identical, unless that could be wrong. @type {Code} */
const differ = (a, b) => (Handle.mayEqual(a, b) || Handle.mayEqual(b, a)) && misuseHandle();

// The build passes the comparisons of the script to these functions.
/** @type {Code} */
api.isSame = (a, b) => a === b || (handles.size > 0 && differ(a, b));
/** @type {Code} */
api.isAlike = (a, b) => a == b || (handles.size > 0 && differ(a, b));
api.keyOf = keyOf;

root.ToHandle = (stored, owner) => {
  // The guards slow down each `Map`, so a request without handles has none.
  if (handles.size === 0) guardSearches();
  const key = typeof stored === "string" ? stored : `[${stored.join()}`;
  if (!handles.has(key)) handles.set(key, Object.freeze(new Handle(stored, owner)));
  return handles.get(key);
};
root.FromHandle = Handle.content;
tx.openPersonal ??= (handle) => host.OpenPersonal(Handle.content(handle) ?? handle);
