// @ts-check
// The conversions of JSON, times, durations and amounts. They reject each value that they would change.

/** Names the class of an object that is neither plain nor an array. @type {Code} */
root.ClassOf = (value) => {
  const prototype = Object.getPrototypeOf(value);
  if (!prototype || prototype === Object.prototype || Array.isArray(value)) return undefined;
  return `${value[Symbol.toStringTag] ?? value.constructor?.name}`;
};

/** Lists the own properties whose values a message could lose. @type {Code} */
root.DataKeysOf = (object) =>
  Object.keys(object).filter((it) => object[it] !== undefined && typeof object[it] !== "function");

/** Returns the JSON, or a list with the first problem. */
root.ToJson = (whole) => {
  /** @type {string[] | undefined} */
  let problem;
  const json = JSON.stringify(whole, function (key, value) {
    const type = typeof value;
    if (type === "string" || type === "boolean" || Number.isFinite(value)) return value;
    let found;
    if (value === null) found = this[key] !== null && "an invalid date";
    else if (value === undefined) found = Array.isArray(this) && "undefined";
    else if (type === "object") found = root.ClassOf(value)?.replace(/^/, "an instance of ");
    else found = type === "number" ? `${value}` : `a ${type}`;
    if (!found) return value;
    problem ??= [key ? `has ${found} at ${JSON.stringify(key)}` : `is ${found}`];
  });
  return problem ?? json;
};

api.time = (date) => {
  // `Date` would guess the meaning of "01-02-03 12:00".
  const millis = typeof date === "string" ? parseStandardDate(date) : +new Date(date ?? NaN);
  const text = typeof date === "string" ? date.trim() : "";
  // `Date` turns February 30 into a day of March, and drops the digits after the milliseconds.
  const [day] = /^\d{4}-\d\d-\d\d/.exec(text) ?? [];
  if (Number.isNaN(millis) || (day && !new Date(day).toJSON().startsWith(day))) {
    throw new RangeError(`${date} is no time; use a text like "2030-01-31T12:00:00Z"`);
  }
  const [, rest = ""] = /\.\d{3}(\d{1,6})/.exec(text) ?? [];
  return BigInt(millis) * 1_000_000n + BigInt(rest.padEnd(6, "0"));
};

for (const kind of ["decimal", "money"]) {
  const names = ["of", "add", "subtract", "multiply", "divide", "round", "compare"];
  /** @type {Record<string, Code>} */
  const functions = {};
  for (const name of kind === "money" ? [...names, "amount"] : names) {
    functions[name] = (...values) => load("amounts").calculate(kind, name, values);
  }
  Object.assign(api, { [kind]: functions });
}

for (const name of ["seconds", "minutes", "hours", "days"]) {
  const nanos = api[name](1);
  api[name] = (count) => {
    if (typeof count === "bigint") return count * nanos;
    if (!Number.isFinite(count)) throw new RangeError(`${name}() takes a finite number`);
    const whole = Math.trunc(count);
    return BigInt(whole) * nanos + BigInt(Math.round((count - whole) * Number(nanos)));
  };
}
