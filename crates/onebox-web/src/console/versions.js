// The page Versions: the pushed versions of a TypeScript service, and the progress of a fill.

import { operate } from "./api.js";
import { badge, bar, card, count, h, note, shown, table, time } from "./view.js";

const FILL_TONES = { ready: "good", "lacks space": "bad", stopped: "bad", failed: "bad" };

export async function render() {
  const [list, { partitions }] =
    await Promise.all([operate("ListVersions"), operate("GetFillProgress")]);
  return h("div.stack", {},
    partitions.length > 0 && fill(partitions),
    card("Pushed versions", table(list.versions.toReversed(), {
      Version: ({ id }) => h("code", {}, id),
      State: version => [
        state(version, list),
        version.dependentData && note("No rollback because of ", shown(version.dependentData)),
      ],
      Name: ({ name }) => shown(name || "–"),
      Caller: ({ caller }) => shown(caller || "–"),
      Activated: ({ activatedAt }) => (activatedAt ? time(activatedAt) : "–"),
      Plan: ({ plan }) => (plan ? h("pre", {}, plan) : "–"),
    }, "The service has no pushed versions. A Rust service changes with its build.")));
}

function state({ id, activatedAt, tenants, latestInPartitions: reached }, list) {
  if (reached > 0 && reached < list.partitions) {
    return badge(`active in ${reached} of ${list.partitions} partitions`, "bad");
  }
  if (id === list.filling) return badge("filling");
  if (id === list.serving) return badge("active", "good");
  if (!activatedAt) return badge("inactive");
  return tenants.length ? [badge("trial", "good"), note(shown(tenants.join(", ")))] : badge("replaced");
}

function fill(partitions) {
  return card("Fill", table(partitions, {
    Partition: ({ partition }) => String(partition),
    Version: ({ version }) => h("code", {}, version),
    State: ({ state }) => badge(state, FILL_TONES[state]),
    "Ready tenants": ({ readyTenants, tenants }) => share(readyTenants, tenants),
    "Read rows": ({ readRows }) => count(readRows),
    "Replayed events": ({ replayedEvents, events }) => (events ? share(replayedEvents, events) : "–"),
  }), partitions.some(({ state }) => FILL_TONES[state] === "bad")
    && note("The page Cluster names the command that mends a stopped fill."));
}

const share = (part, whole) => [`${count(part)} of ${count(whole)}`, bar(whole ? part / whole : 1)];
