// @ts-check
// Recognizes the form of `toString()` and `toUTCString()`, which can have any year and a comment.

const MONTH = "(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6}";
// QuickJS would take a number outside of its range for another part.
const DAY = String.raw`(?:0?[1-9]|[12]\d|3[01])`;
const TIME = String.raw`(?:[01]?\d|2[0-3])(?::[0-5]\d){1,2}|24:00:00`;
const ZONE = String.raw`GMT(?:[+-](?:[01]\d|2[0-3])[0-5]\d)?`;
const PRINTED = new RegExp(
  String.raw`^\S+ (?:${MONTH} ${DAY}|${DAY} ${MONTH}) \d+ (?:${TIME}) ${ZONE}(?: |$)`,
  "i",
);

export { PRINTED };
