// @ts-check
// Recognizes dates like "2030/01/31" and "January 31, 2030 9:00 PM".

const MONTH = "(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6}";
const WEEKDAY = "(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6}";
// QuickJS would take a number outside of its range for another part.
const YEAR = String.raw`[1-9]\d{3}`;
const TO_12 = "(?:0?[1-9]|1[0-2])";
const TO_31 = String.raw`(?:0?[1-9]|[12]\d|3[01])`;
const DAY = `${YEAR}/${TO_12}/${TO_31}|(?:${MONTH} ${TO_31}|${TO_31} ${MONTH}),? ${YEAR}`;
const TIME = String.raw`${TO_12}(?::[0-5]\d){1,2} [ap]m|(?:[01]?\d|2[0-3])(?::[0-5]\d){1,2}`;
const ZONE = String.raw`(?:GMT|UTC)?[+-](?:[01]\d|2[0-3])[0-5]\d|GMT|UTC|[ECMP][SD]T`;
const FORM = new RegExp(`^(?:${WEEKDAY},? )?(${DAY})(?:,? (${TIME}))?(?: (${ZONE}))?$`, "i");
// The form of `toString()` and `toUTCString()`, which can have any year and a comment.
const PRINTED = new RegExp(
  String.raw`^\S+ (?:${MONTH} ${TO_31}|${TO_31} ${MONTH}) \d+ (?:${TIME}|24:00:00) (?:${ZONE})(?: |$)`,
  "i",
);

/**
 * QuickJS would read a text without a zone in that of the machine. Returns "" for another form.
 * @param {unknown} text
 */
function withZone(text) {
  const [, day, time = "00:00", zone = "GMT"] = FORM.exec(String(text).trim()) ?? [];
  return day ? `${day} ${time} ${zone}` : "";
}

export { PRINTED, withZone };
