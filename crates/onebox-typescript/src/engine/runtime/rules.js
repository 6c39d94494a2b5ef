// @ts-check
// Adds conversions and compaction rules, for a schema that declares some. `schema.rules` keeps
// those that have no code yet.

/** @type {Record<string, Map<string, Foreign>>} */
const rules = { convert: new Map(), compact: new Map() };

for (const role in rules) {
  api[role] = (type, code) => {
    if (!schema) throw new Error(`call ${role}() at the top level of a file`);
    if (rules[role].has(type)) throw new Error(`${role}(${type}) occurs twice`);
    const position = schema.rules.findIndex((slot) => slot[0] === type && slot[2] === role);
    if (position < 0) undeclaredRule(type);
    schema.rules.splice(position, 1);
    rules[role].set(type, code);
  };
}

root.SetField = (object, name, value) =>
  Object.defineProperty(object, name, { value, enumerable: true, writable: true });

/** The old row has no type, so only this check finds a misspelled field. */
root.ConvertRow = (type, row) => {
  const convert = rules.convert.get(type);
  if (typeof convert !== "function") throw new Error(`convert(${type}) needs a function`);
  const old = new Proxy(row, {
    get(_, name) {
      if (typeof name === "symbol" || name in row) return row[name];
      throw new Error(`the old row has no field ${name}, only ${Object.keys(row).join(", ")}`);
    },
  });
  const result = convert(old);
  // A function without `return` would drop all rows.
  if (result === undefined) throw new Error(`convert(${type}) must return a row, or [] for none`);
  return [result === old ? row : result].flat();
};

/** @param {number} stage @param {Foreign[]} key @returns {Record<string, Code>} */
function groupOf(stage, ...key) {
  return {
    last: (type) => host.Group("last", stage, key, type),
    push: (type, event) => host.Group("push", stage, key, type, event),
    keepOnly(type, event) {
      host.Group("clear", stage, key);
      host.Group("push", stage, key, type, event);
    },
    clear: () => host.Group("clear", stage, key),
  };
}

root.Compact = (type, event, version) => {
  const rule = rules.compact.get(type);
  rule?.({ group: groupOf, version: () => version }, event);
  return Boolean(rule);
};
