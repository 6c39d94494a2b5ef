// @ts-check
// Follows Node in the order of `sort`, which the standard leaves open, and on which libraries rely.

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
