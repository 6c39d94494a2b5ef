// @ts-check
// Fails a transaction that changes an outer variable, because a replay would lose the change.
// `watches.rs` in `onebox-javascript` adds the calls of `watch` and `watchClass` to the script.

{
  /** The values that one execution of a run compares. A line can use half of the remainder. */
  const VALUES_MAX = 20_000;
  /** The values that each transaction compares beyond that budget. */
  const VALUES_MIN = 16;

  /** @typedef {{ place: string, getters: Record<string, Code> }} Watch */
  /** @typedef {{ name: string, place: string, read: () => Foreign[], parts: Foreign[] }} Copy */

  /** @type {WeakMap<object, Watch>} */
  const watches = new WeakMap();
  /** The instances of other classes are skipped, because libraries keep caches in them. */
  const prototypes = new Set([null, Object.prototype]);
  /** Only code inside of a class can read its `#` fields. @type {Map<object, Code>} */
  const privateFields = new Map();
  /** Listing the keys of a large object is slow. @type {WeakMap<object, number>} */
  const keyCounts = new WeakMap();
  /** @type {Map<string, number>} */
  const valuesByPlace = new Map();
  const lookUpGetter = Reflect.get(Object.prototype, "__lookupGetter__");
  let valuesLeft = VALUES_MAX;
  let isWatching = false;

  api.watch = (work, place, getters, name) => {
    if (name !== undefined) Object.defineProperty(work, "name", { value: name });
    // A helper passes on a function that has the variables of its caller.
    if (isWatching && typeof work === "function" && !watches.has(work)) {
      watches.set(work, { place, getters });
    }
    return work;
  };
  api.watchClass = (type, readPrivateFields) => {
    prototypes.add(type.prototype);
    if (readPrivateFields) privateFields.set(type.prototype, readPrivateFields);
  };

  /** A variable throws before its declaration. @param {Code} getter */
  const readVariable = (getter) => {
    try {
      return [getter()];
    } catch {
      return [];
    }
  };

  /** Returns the size or the keys, and the first members. @param {Foreign} object @param {number} count */
  const readObject = (object, count) => {
    if (Array.isArray(object)) return [object.length].concat(object.slice(0, count));
    if (object instanceof SystemDate) return [object.getTime()];
    if (object instanceof Set) return [object.size, ...object.values().take(count)];
    if (object instanceof Map) {
      return [object.size, ...object.keys().take(count), ...object.values().take(count)];
    }
    if (ArrayBuffer.isView(object)) return Array.prototype.slice.call(object, 0, count);
    if (!prototypes.has(Object.getPrototypeOf(object))) return [];
    const keys = Object.keys(object);
    if (keys.length > VALUES_MIN) keyCounts.set(object, keys.length);
    /** @type {Foreign[]} */
    const parts = [keys.join()];
    for (let it = Object.getPrototypeOf(object); it; it = Object.getPrototypeOf(it)) {
      parts.push(...(privateFields.get(it)?.(object) ?? []));
    }
    for (let at = 0; at < keys.length && at < count; at++) {
      // A getter could have effects, or return a new object each time.
      parts.push(lookUpGetter.call(object, keys[at]) ?? object[keys[at]]);
    }
    return parts;
  };

  /** Copies the values that a function reaches, the nearest first. @param {Code} work */
  const copyValues = (work) => {
    const line = watches.get(work)?.place ?? "";
    const earlier = valuesByPlace.get(line) ?? 0;
    const budget = Math.max((valuesLeft - earlier) / 2, VALUES_MIN);
    // A long list must leave room for its items.
    const count = Math.max(budget >> 3, VALUES_MIN / 2);
    /** @type {Copy[]} */
    const copies = [];
    const seen = new Set();
    let used = 0;
    /** @param {string} name @param {string} place @param {Copy["read"]} read */
    const add = (name, place, read) => {
      const parts = read();
      used += parts.length + 1;
      copies.push({ name, place, read, parts });
    };
    /** @param {Foreign} value @param {string} name @param {string} place */
    const visit = (value, name, place) => {
      seen.add(value);
      const watch = watches.get(value);
      if (watch) {
        for (const [variable, getter] of Object.entries(watch.getters)) {
          add(variable, watch.place, () => readVariable(getter));
        }
      } else if ((keyCounts.get(value) ?? 0) <= budget) {
        add(name, place, () => readObject(value, count));
      }
    };
    visit(work, "", line);
    // The list grows during the loop, unless the budget has ended.
    for (const { name, place, parts } of budget > VALUES_MIN ? copies : copies.slice()) {
      for (let at = 0; at < parts.length && used < budget; at++) {
        const part = parts[at];
        const isObject = typeof part === "object" ? part !== null : typeof part === "function";
        // A handle never changes, and no `Set` accepts one.
        const isHandle = root.FromHandle?.(part) !== undefined;
        if (isObject && !isHandle && !seen.has(part)) visit(part, name, place);
      }
    }
    valuesByPlace.set(line, earlier + used);
    valuesLeft -= budget > VALUES_MIN ? used : 0;
    return copies;
  };

  /** @param {Copy[]} copies */
  const checkUnchanged = (copies) => {
    for (const { name, place, read, parts } of copies) {
      const now = read();
      let at = 0;
      while (at < now.length && (now[at] === parts[at] || Object.is(now[at], parts[at]))) at++;
      if (at === now.length) continue;
      throw new Error(
        `the function of flow.transact at ${place} changes the outer variable \`${name}\`, and a ` +
          "replay of the run would lose the change; return the value in a message of the schema, " +
          "or end that line with `// onebox-allow-change` if the change is harmless",
      );
    }
  };

  /** @param {Code} work @returns {Code} */
  const watched = (work) => (transaction) => {
    const copies = copyValues(work);
    try {
      return work(transaction);
    } finally {
      // The run can catch a refusal, and continue with the changed value.
      checkUnchanged(copies);
    }
  };

  const { Transact } = host;
  host.Transact = (name, work, type) =>
    Transact(name, watches.has(work) ? watched(work) : work, type);

  const { Begin } = root;
  root.Begin = (position, request, isContinued) => {
    isWatching = true;
    return Begin(position, request, isContinued);
  };
}
