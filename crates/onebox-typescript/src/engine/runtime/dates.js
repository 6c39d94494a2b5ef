// @ts-check
// Gives `Date` the results of Node.
//
// Invariant: a replay never stores another value than the first execution. `host.CheckDate` therefore
// stops a version of `apply` from before an upgrade, wherever that version had another result.

/** @param {string} name @param {(day: string, time: string) => string} format */
function defineFormat(name, format) {
  const { toUTCString } = dates;
  dates[name] = function () {
    const text = toUTCString.call(this);
    host.CheckDate(`${name}()`);
    if (text === "Invalid Date") return text;
    const [weekday, day, month, year, time] = text.split(/,? /);
    const zone = "GMT+0000 (Coordinated Universal Time)";
    return format(`${weekday} ${month} ${day} ${year}`, `${time} ${zone}`);
  };
}

defineFormat("toDateString", (day) => day);
defineFormat("toTimeString", (_, time) => time);
defineFormat("toString", (day, time) => `${day} ${time}`);

dates.getYear = function () {
  host.CheckDate("getYear()");
  return this.getUTCFullYear() - 1900;
};
dates.setYear = function (/** @type {number} */ value) {
  host.CheckDate("setYear()");
  const year = Math.trunc(value);
  return this.setUTCFullYear(year >= 0 && year < 100 ? 1900 + year : year);
};
dates.getTimezoneOffset = function () {
  if (!(this instanceof SystemDate && Number.isNaN(this.getTime()))) return 0;
  host.CheckDate("getTimezoneOffset() of an invalid date");
  return NaN;
};

const ISO_DATE = /^(?!-0{6})(\d{4}|[+-]\d{6})(-(?!00)\d\d){0,2}$/;
const ISO_TIME = /^([-+\d]+)[T ](\d\d:[\d:.]+)(?:Z|([+-]\d\d):?(\d\d)?)?$/i;
const TEXT_TIME = /^\w{3},? \w+ \w+ \d+ [\d:]{8} GMT([+-]\d{4})?( \(.*\))?$/;
/** Both parsers agree on these texts, so they need no module. */
const PLAIN_DATE = /^[1-9]\d{3}-\d\d-[0-2]\d(T([01]\d|2[0-3])(:[0-5]\d){2}(\.\d{3})?Z)?$/;
const { parse: systemParse } = SystemDate;

/**
 * Reads only the forms of the standard. QuickJS would read others in the zone of the machine.
 * @param {string} written @returns {number}
 */
function parseStandardDate(written) {
  const text = written.trim();
  const [, day, time, hours = "+00", minutes = "00"] = ISO_TIME.exec(text) ?? [];
  if (ISO_DATE.test(day)) return systemParse(`${day}T${time}${hours}:${minutes}`);
  const isPrinted = TEXT_TIME.test(text) && load("printed_dates").PRINTED.test(text);
  return isPrinted || ISO_DATE.test(text) ? systemParse(text) : NaN;
}

SystemDate.parse = (/** @type {Foreign} */ value) => {
  const text = String(value);
  const standard = parseStandardDate(text);
  if (PLAIN_DATE.test(text)) return standard;
  const millis = load("node_dates").parse(text);
  if (!Object.is(millis, standard)) host.CheckDate("parse() of a text in another form than ISO 8601");
  return millis;
};
