// @ts-check
// Adds the tables to the transaction.

class Scan extends /** @type {Foreign} */ (Iterator) {
  #selection;
  #isReversed = false;
  /** @type {number | undefined} */
  #cursor;
  /** @type {Foreign} */
  #after;

  /** @param {[table: number, index: number, values: Foreign[], range: Foreign[]]} selection */
  constructor(...selection) {
    super();
    this.#selection = selection;
  }

  /** @returns {IteratorResult<Foreign, undefined>} */
  next() {
    this.#cursor ??= host.Scan(...this.#selection, this.#isReversed, this.#after);
    const value = host.Next(this.#selection[0], 0, this.#cursor);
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

  #checkIsUnused() {
    if (this.#cursor) throw new Error("call reverse(), after() and page() before the first row");
  }
}

/** @param {number} table @param {Accessor} accessor @returns {Code} */
function accessor(table, [, kind, index, count]) {
  if (kind === "Get") return (...key) => host.Get(table, index, key);
  if (kind === "IsComplete") return () => host.IsComplete(table, index);
  return (...values) => {
    const { from, after, through, before, ...other } = kind === "Range" ? values[count] : [];
    for (const name in other) {
      throw new Error(`a range has from, after, through and before, but no ${name}`);
    }
    values.length = count;
    return new Scan(table, index, values, [from, after, through, before, kind === "Range"]);
  };
}

// A table hides a function of the same name. A later function then breaks no stored bundle.
schema?.tables.forEach(([name, accessors], position) => {
  /** @type {Record<string, Code>} */
  const table = {
    put: (row) => host.Put(position, 0, row),
    update(...key) {
      const changes = key.pop();
      host.Update(position, 0, key, changes, Object.keys(changes ?? {}));
    },
    delete: (...key) => host.Delete(position, 0, key),
  };
  for (const it of accessors) table[it[0]] = accessor(position, it);
  Object.assign(tx, { [name]: table });
});
