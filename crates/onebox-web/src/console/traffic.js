// @ts-check
// The charts of rate, errors and latency.

import { card, count, duration, h, note, zone } from "./view.js";

/**
 * @typedef {object} Interval
 * @property {string} time
 * @property {number} calls
 * @property {number} refused
 * @property {number} failed
 * @property {number | null} p50Micros
 * @property {number | null} p99Micros
 *
 * @typedef {{ intervalMicros: number, intervals: Interval[], missingNodes: string[] }} Traffic
 * @typedef {{ name: string, tone: string, value: (interval: Interval) => number | null }} Series
 */

/** The charts show the shortest of these periods that contains all calls. */
const PERIOD_SECONDS = [60, 300, 900];
/** The height of a chart in its own units. Each interval has the width 1. */
const HEIGHT = 100;

/**
 * @param {Traffic} traffic
 * @returns {Element}
 */
export function charts({ intervalMicros, intervals: all, missingNodes }) {
  const seconds = intervalMicros / 1e6;
  const lengths = PERIOD_SECONDS.map(period => period / seconds);
  const length = lengths.find(length => all.slice(0, -length).every(({ calls }) => !calls));
  const intervals = all.slice(-(length ?? all.length));
  const missing = missingNodes.length;
  return h("div.stack", {},
    h("div.traffic", {},
      chart("Rate", intervals, perSecond, [
        { name: "calls", tone: "leader", value: ({ calls }) => calls / seconds },
      ]),
      chart("Errors", intervals, perSecond, [
        { name: "refused", tone: "warn", value: ({ refused }) => refused / seconds },
        { name: "failed", tone: "bad", value: ({ failed }) => failed / seconds },
      ]),
      chart("Latency", intervals, duration, [
        { name: "p50", tone: "good", value: ({ p50Micros }) => p50Micros },
        { name: "p99", tone: "leader", value: ({ p99Micros }) => p99Micros },
      ])),
    missing > 0 && note(`The charts lack the calls of ${missing} node${missing > 1 ? "s" : ""}.`));
}

/**
 * @param {string} title
 * @param {Interval[]} intervals
 * @param {(value: number) => string} format
 * @param {Series[]} series
 * @returns {Element}
 */
function chart(title, intervals, format, series) {
  const greatest = Math.max(...series.flatMap(({ value }) => intervals.map(it => value(it) ?? 0)));
  const [top, width] = [roundUp(greatest), intervals.length - 1];
  /** @type {(value: number | null) => string} */
  const text = value => (value === null ? "–" : format(value));
  /** @type {(interval: Interval) => string} */
  const summary = interval => [clock(interval),
    ...series.map(({ name, value }) => `${name} ${text(value(interval))}`)].join(", ");
  return card([title, series.map(({ name, tone, value }) =>
    h("span.legend", { class: tone }, `${name} `, h("b", {}, text(value(intervals[width])))))],
  h("div", {},
    h("small", {}, greatest ? format(top) : "none"),
    h("svg.plot", {
      viewBox: `0 0 ${width} ${HEIGHT}`, preserveAspectRatio: "none",
      role: "img", "aria-label": `${title} at ${summary(intervals[width])}`,
    },
    [0, HEIGHT / 2, HEIGHT].map(y => h("path.grid", { d: `M0 ${y}H${width}` })),
    series.map(({ tone, value }) =>
      h("path.series", { class: tone, d: line(intervals.map(value), top) })),
    intervals.map((interval, at) =>
      h("rect", { x: at - 0.5, width: 1, height: HEIGHT }, h("title", {}, summary(interval))))),
    h("div.axis", {}, [0, width].map(at => h("small", {}, clock(intervals[at]))))));
}

/**
 * Returns a path that has a gap at each missing value. A value between two gaps is a dot.
 * @param {(number | null)[]} values
 * @param {number} top
 * @returns {string}
 */
function line(values, top) {
  return values.map((value, at) => {
    if (value === null) return "";
    const point = `${at} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
    return at === 0 || values[at - 1] === null ? `M${point}h0` : `L${point}`;
  }).join("");
}

/**
 * Returns the next of 1, 2, 5, 10, 20 and so on.
 * @param {number} value
 * @returns {number}
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return power * ([1, 2, 5].find(factor => factor * power >= value) ?? 10);
}

/** @type {(rate: number) => string} */
const perSecond = rate => `${rate < 10 ? Number(rate.toFixed(1)) : count(rate)}/s`;

/** @type {(interval: Interval) => string} */
const clock = ({ time }) => `${new Date(time).toLocaleTimeString("sv")} ${zone(new Date(time))}`;
