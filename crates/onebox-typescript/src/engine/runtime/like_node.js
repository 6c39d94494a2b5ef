// @ts-check
// Follows Node in two places where the standard leaves the result open, and libraries rely on it.

const { sort: systemSort } = Array.prototype;

// `(a, b) => a > b ? -1 : 1` is inconsistent for equal items. Node passes the later item first.
Array.prototype.sort = function (compare) {
  if (typeof compare !== "function" || !Array.isArray(this) || this.includes(undefined)) {
    return systemSort.call(this, compare);
  }
  const items = [...this];
  const order = systemSort.call([...items.keys()], (one, other) =>
    one > other ? compare(items[one], items[other]) : -compare(items[other], items[one]),
  );
  for (let at = 0; at < items.length; at++) this[at] = items[order[at]];
  return this;
};
Array.prototype.toSorted = function (compare) {
  return Array.from(this).sort(compare);
};

const { parse: parseCommonDate } = Date;
Date.parse = (value) => {
  const text = String(value).trim();
  if (TEXT_TIME.test(text) && !load("written_dates").PRINTED.test(text)) return NaN;
  const millis = parseCommonDate(text);
  return Number.isNaN(millis) ? systemParse(load("written_dates").withZone(text)) : millis;
};
