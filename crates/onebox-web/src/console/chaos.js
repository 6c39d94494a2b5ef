// The page Chaos of the demo: causes faults under load, and shows their effect on the clients.

import { demo, operate } from "./api.js";
import { problem } from "./cluster.js";
import { action, badge, card, count, duration, h, note, terms, toolbar } from "./view.js";

export const refreshMs = 300;
const FAULT_SECONDS = 8;
/** The chart shows at most the last minute. */
const WINDOW_MS = 60_000;

let run, pendingProblems;
let [problems, fault] = [[], { until: 0 }];

export async function render() {
  if (run?.phase !== "done") {
    run = await demo().catch(() => Promise.reject(new Error("The demo has ended.")));
  }
  const isRunning = run.phase === "running";
  if (isRunning) {
    pendingProblems ??= operate("GetCluster")
      .then(cluster => (problems = cluster.problems), () => (problems = []))
      .finally(() => (pendingProblems = null));
  }
  const ended = !isRunning && "the load is not running";
  const refusal = ended || (Date.now() < fault.until && "another fault is still active");
  const counter = id => {
    const value = (run.outcome ?? run.count)?.[id];
    return value == null ? "–" : h("span", { id, class: value ? "bad" : "good" }, count(value));
  };
  return [
    terms("figures", {
      Acknowledged: h("span", { id: "acknowledged" }, count(run.acknowledged)),
      Lost: counter("lost"),
      Doubled: counter("doubled"),
      "Longest pause": duration(1_000 * run.longestPause),
      "Leaders killed": h("span", { id: "kills" }, run.kills.length),
    }),
    toolbar(
      action("Kill the leader", { refusal, tone: "danger" }, () => demo("/leader", "DELETE")),
      action("Cut a link", { refusal }, () => inject("cutLink", "a link is cut")),
      action("Fill a disk", { refusal }, () => inject("fullDisk", "a disk is full")),
      action("Slow down a disk", { refusal }, () => inject("slowDisk", "a disk is slow")),
      run.offersSurge && action("Send a surge", { refusal }, surge),
      action("End and check", { refusal: ended }, () => demo("/load", "DELETE"))),
    card([`${run.service} on three nodes`, phase()], chart(),
      toolbar(["leader", "follower", "starting", "dead"].map(role => badge(role, role)))),
    isRunning && problems.map(problem),
    note(`Each fault hits the leader, for ${FAULT_SECONDS} seconds at most. The demo compares the `,
      "counts of the clients and the service every second. At the end it checks each write."),
  ];
}

function phase() {
  if (run.outcome) {
    const { lost, doubled, areReplicasEqual } = run.outcome;
    if (!areReplicasEqual) return badge("the replicas differ", "bad");
    return lost || doubled ? badge("failed", "bad") : badge("every write took effect once", "good");
  }
  if (run.phase !== "running") return badge(run.phase);
  if (Date.now() < fault.until) return badge(fault.text, "warn");
  return badge(`${count(run.now / 1_000)} s of ${count(run.duration / 1_000)} s`);
}

async function inject(kind, text) {
  const [leader, follower] = ["leader", "follower"].map(role => {
    const node = run.nodes.find(({ roles }) => roles.at(-1)[1] === role);
    if (!node) throw new Error(`there is no ${role} at the moment; try again`);
    return `http://${node.address}`;
  });
  const idOf = async origin => (await operate("GetCluster", { origin })).node;
  const targets = kind === "cutLink"
    ? [[leader, await idOf(follower)], [follower, await idOf(leader)]]
    : [[leader]];
  await Promise.all(targets.map(([origin, node]) =>
    operate("InjectFault", { origin, node, fault: kind, seconds: String(FAULT_SECONDS) })));
  fault = { text, until: Date.now() + 1_000 * FAULT_SECONDS };
}

async function surge() {
  await demo("/surge", "PUT");
  fault = { text: "a surge arrives", until: Date.now() + 1_000 * FAULT_SECONDS };
}

function chart() {
  const [LEFT, RATE, WAIT, LANES, BOTTOM] = [56, 170, 280, 300, 378];
  const width = document.querySelector(".chart")?.clientWidth ?? 900;
  const end = Math.max(run.now, run.phase === "running" ? 15_000 : 1_000);
  const start = Math.max(end - WINDOW_MS, 0);
  const x = ms => LEFT + (Math.max(ms - start, 0) / (end - start)) * (width - LEFT);
  const box = (kind, from, to, y, height) => to > start && h("rect",
    { class: kind, x: x(from), y, width: Math.max(x(to) - x(from) - 1, 0.6), height, rx: 2 });
  const label = (y, text) => h("text", { x: LEFT - 8, y: y + 4, "text-anchor": "end" }, text);
  const grid = (y, text) => [h("path.grid", { d: `M${LEFT} ${y}H${width}` }), label(y, text)];

  // The last sample is not complete.
  const samples = Array.from({ length: run.now / run.sampleMillis }, (_, at) => ({
    at: at * run.sampleMillis,
    rate: ((run.rate[at] ?? 0) * 1_000) / run.sampleMillis,
    wait: run.waits[at] ?? 0,
  })).filter(({ at }) => at >= start);
  const step = 50 * Math.ceil(Math.max(1, ...samples.map(({ rate }) => rate)) / 150);
  const rateY = rate => RATE - (46 * rate) / step;
  // A logarithmic scale from 1 ms to 10 s.
  const waitHeight = ms => 14 * Math.min(Math.log10(Math.max(ms, 1)), 4);
  const curve = `M${samples.map(({ at, rate }) => `${x(at)} ${rateY(rate)}`).join("L")}`;
  const tick = [1e3, 2e3, 5e3, 1e4].find(tick => x(start + tick) - LEFT > 60) ?? 2e4;
  const ticks = Array.from({ length: end / tick + 1 }, (_, at) => at * tick);

  const viewBox = `0 0 ${width} ${BOTTOM + 20}`;
  return h("svg.chart", { viewBox, role: "img", "aria-label": "Writes, waits and roles over time" },
    h("text.name", { y: 12 }, "Writes per second"),
    h("text.name", { y: RATE + 36 }, "Longest wait of a client"),
    [0, 1, 2, 3].map(line => grid(rateY(line * step), count(line * step))),
    [1, 100, 10_000].map(ms => grid(WAIT - waitHeight(ms), duration(1_000 * ms))),
    run.kills.map(({ pause }) => box("pause", ...pause, 32, BOTTOM - 40)),
    samples.length > 1 &&
      [h("path.area", { d: `${curve}V${RATE}H${LEFT}` }), h("path.rate", { d: curve })],
    samples.map(({ at, wait }) =>
      box("wait", at, at + run.sampleMillis, WAIT - waitHeight(wait), waitHeight(wait))),
    run.nodes.map(({ name, roles }, lane) => [
      label(LANES + 26 * lane + 8, name),
      roles.map(([from, role], at) =>
        box(role, from, roles[at + 1]?.[0] ?? run.now, LANES + 26 * lane, 16)),
    ]),
    ticks.filter(at => at >= start).map(at =>
      h("text", { x: x(at), y: BOTTOM + 12, "text-anchor": "middle" }, `${at / 1_000} s`)));
}
