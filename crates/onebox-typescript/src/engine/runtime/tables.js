// @ts-check
// Adds the tables to the transaction.

class Scan extends /** @type {Foreign} */ (Iterator) {
  #selection;
  #isReversed = false;
  /** @type {number | undefined} */
  #cursor;
  /** @type {Foreign} */
  #after;

  /** @param {[table: number, index: number, values: Foreign[], range?: Foreign[]]} selection */
  constructor(selection) {
    super();
    this.#selection = selection;
  }

  /** @returns {IteratorResult<Foreign, undefined>} */
  next() {
    const it = this.#selection;
    this.#cursor ??= host.Scan(it[0], it[1], it[2], it[3], this.#isReversed, this.#after);
    const value = host.Next(it[0], 0, this.#cursor);
    return value ? { done: false, value } : { done: true, value };
  }

  reverse() {
    this.#checkIsUnused();
    this.#isReversed = !this.#isReversed;
    return this;
  }

  /** @param {Foreign} row */
  after(row) {
    this.#checkIsUnused();
    this.#after = row;
    return this;
  }

  page(size = 0, token = "") {
    this.#checkIsUnused();
    const order = [this.#isReversed, this.#after];
    const [rows, nextPageToken] = host.Page(...this.#selection, ...order, size, token);
    return { rows, nextPageToken };
  }

  count() {
    this.#checkIsUnused();
    return host.Count(...this.#selection, this.#isReversed, this.#after);
  }

  /** @param {string} field */
  sum(field) {
    this.#checkIsUnused();
    return host.Sum(...this.#selection, this.#isReversed, this.#after, field);
  }

  #checkIsUnused() {
    if (this.#cursor) throw new Error("call the functions of a scan before its first row");
  }
}

// QuickJS builds the shapes of a literal again each time, unless an object still has them.
Object.assign(Scan, { shapes: [{ done: false }, { done: false, value: 0 }, new Scan([0, 0, []])] });

/** @param {number} table @param {Accessor} accessor @returns {Code} */
function accessor(table, [, kind, index, count]) {
  // The host receives eight arguments. An array for the key would cost as much as a small row.
  if (kind === "Get" && count <= 6) return host.Get.bind(undefined, table, index);
  if (kind === "Get") return (...key) => host.Get(table, index, key);
  if (kind === "IsComplete") return () => host.IsComplete(table, index);
  return (...values) => {
    const range = kind === "Range" ? boundsOf(values[count]) : undefined;
    values.length = count;
    return new Scan([table, index, values, range]);
  };
}

/** @param {Foreign} range @returns {Foreign[]} */
function boundsOf({ from, after, through, before, ...other }) {
  for (const name in other) {
    throw new Error(`a range has from, after, through and before, but no ${name}`);
  }
  return [from, after, through, before];
}

// A table hides a function of the same name. A later function then breaks no stored bundle.
schema?.tables.forEach(([name, accessors], position) => {
  /** @type {Record<string, Code>} */
  const table = {
    put: host.Put.bind(undefined, position, 0),
    update: (...keyAndChanges) => host.Update(position, 0, keyAndChanges),
    delete: (...key) => host.Delete(position, 0, key),
  };
  for (const it of accessors) table[it[0]] = accessor(position, it);
  Object.assign(tx, { [name]: table });
});
