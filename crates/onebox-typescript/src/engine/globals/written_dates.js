// @ts-check
// Recognizes dates like "2030/01/31" and "January 31, 2030 9:00 PM".

const MONTH = "(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6}";
const WEEKDAY = "(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6}";
const DAY = String.raw`\d{4}/\d\d?/\d\d?|(?:${MONTH} \d\d?|\d\d? ${MONTH}),? \d{4}`;
const TIME = String.raw`\d\d?:\d\d(?::\d\d)?(?: [ap]m)?`;
const ZONE = String.raw`(?:GMT|UTC)?[+-]\d{4}|GMT|UTC|[ECMP][SD]T`;
const FORM = new RegExp(`^(?:${WEEKDAY},? )?(${DAY})(?:,? (${TIME}))?(?: (${ZONE}))?$`, "i");

/**
 * QuickJS would read a text without a zone in that of the machine. Returns "" for another form.
 * @param {unknown} text
 */
function withZone(text) {
  const [, day, time = "00:00", zone = "GMT"] = FORM.exec(String(text).trim()) ?? [];
  return day ? `${day} ${time} ${zone}` : "";
}

export { withZone };
