// The page Cluster: problems, the traffic, the map of the nodes, and their replicas.

import { isDemo, operate } from "./api.js";
import { hotTenants } from "./tenants.js";
import { charts } from "./traffic.js";
import {
  action, badge, bar, card, count, duration, h, note, table, terms, time, toolbar,
} from "./view.js";

const ACTIONS = {
  transfer: ["Make leader", "leads all partitions afterwards. Writes pause for a moment."],
  promote: ["Promote", "becomes a voter."],
  drain: ["Drain", "finishes its requests and exits. The console cannot start it again."],
  remove: ["Remove", "leaves the cluster. Fewer than three voters tolerate no failure."],
};

/** The last usage. The page does not wait for it, because it needs a leader. */
let usage = [];
let pendingUsage;

export async function render(_, schema) {
  pendingUsage ??= operate("GetUsage")
    .then(({ tenants }) => (usage = tenants), () => (usage = []))
    .finally(() => (pendingUsage = null));
  const [cluster, traffic] = await Promise.all([
    operate("GetCluster"),
    operate("GetTraffic").then(charts, error => note(`The charts are missing: ${error.message}`)),
  ]);
  const problems = [...cluster.problems, ...hotTenants(usage, schema.service)];
  const { nodes, partitions, health } = cluster;
  return [
    h("div.stack", {}, problems.map(problem),
      problems.length === 0 && health.isHealthy && h("div.problem.good", {},
        h("h3", {}, "No problems"),
        note("Every partition has a leader, and all nodes are current."))),
    traffic,
    h("div.overview", {},
      card("Map", map(cluster)),
      h("div.stack", {},
        terms("figures", {
          "Nodes up": `${nodes.filter(node => node.report).length} of ${nodes.length}`,
          "Log entries": count(partitions.reduce((sum, { committed }) => sum + committed, 0)),
          "Active version": cluster.activeVersion ?? "–",
        }),
        healthCard(health),
        cluster.plan?.moves.length > 0 && card("Replicas that move", moves(cluster)),
        card("Replicas", replicas(cluster)))),
    h("div.nodes", {}, nodes.map(node => nodeCard(cluster, node))),
  ];
}

export function problem({ isCritical, title, advice, command }) {
  return h("div.problem", { class: isCritical ? "bad" : "warn" },
    h("h3", {}, title), note(advice), h("code", {}, command));
}

function healthCard({ isHealthy, defects, hasArchive, restorableUntil }) {
  const more = defects.length > 1 ? ` (and ${defects.length - 1} more)` : "";
  const noMoment = hasArchive ? "no moment is known" : "no archive is set";
  return card("Health", terms("facts", {
    Cluster: isHealthy ? "healthy" : `not healthy: ${defects[0]}${more}`,
    Restorable: restorableUntil ? ["up to ", time(restorableUntil)] : noMoment,
  }));
}

const nameOf = node => (node.address.startsWith("unix:") ? "this machine" : node.address);

function roleOf(node, partitions) {
  if (!node.report) return "unreachable";
  if (partitions.some(({ leader }) => leader === node.id)) return "leader";
  if (partitions.some(({ voters }) => voters.includes(node.id))) return "follower";
  return node.report.placement && !partitions.some(it => holds(node, it)) ? "spare" : "learner";
}

const holds = (node, { voters, learners }) => [...voters, ...learners].includes(node.id);

/** Draws the move of a replica that is in progress, or next. */
function moving(places, partitions, { partition, from, to }) {
  const ends = [from ?? partitions[partition].leader, to];
  const [a, b] = ends.map(id => places.find(({ node }) => node.id === id));
  return a && b && h("g.move", {},
    h("path.link", { d: `M${a.x} ${a.y}L${b.x} ${b.y}` }),
    h("text", { x: b.x, y: b.y + (b.y < 0 ? -34 : 44) }, `receives partition ${partition}`));
}

function moves({ nodes, plan }) {
  const name = id => nodes.find(node => node.id === id)?.address || (id ?? "–");
  return table(plan.moves, {
    Partition: ({ partition }) => partition,
    From: ({ from }) => name(from),
    To: ({ to }) => name(to),
  });
}

function map({ nodes, partitions, problems, plan }) {
  const radius = nodes.length > 1 ? 34 * Math.max(nodes.length, 3) : 0;
  const places = nodes.map((node, at) => {
    const angle = (2 * Math.PI * at) / nodes.length;
    const role = roleOf(node, partitions);
    return { node, role, x: 1.25 * radius * Math.sin(angle), y: -radius * Math.cos(angle) };
  });
  const reaches = (from, to) => from.node.report?.connected.includes(to.node.id);
  const links = places.flatMap((a, at) => places.slice(at + 1).map(b => {
    const [from, to] = b.role === "leader" ? [b, a] : [a, b];
    const isUp = (reaches(a, b) ?? reaches(b, a)) && reaches(b, a) !== false;
    const d = `M${from.x} ${from.y}L${to.x} ${to.y}`;
    return h("path.link", { d, class: isUp ? from.role : "unreachable" });
  }));
  const boxes = places.map(({ node, role, x, y }) => {
    const led = partitions.filter(({ leader }) => leader === node.id).length;
    const name = nameOf(node).replace(/^(.{11}).{2,}(.{6})$/, "$1…$2");
    const hasProblem = problems.some(problem => problem.node === node.id);
    return h("g", { transform: `translate(${x} ${y})`, class: role },
      h("rect", { x: -76, y: -28, width: 152, height: 56, rx: 12 }),
      h("text.name", { y: -3 }, name),
      h("text", { y: 15 }, role, led > 0 && partitions.length > 1 && ` of ${led}`),
      hasProblem && h("circle.warn", { cx: 72, cy: -24, r: 7 }));
  });
  const [half, bottom] = [Math.max(1.25 * radius + 80, 200), Math.max(...places.map(({ y }) => y))];
  const viewBox = [-half, -radius - 52, 2 * half, radius + bottom + 104].join(" ");
  const move = plan?.moves[0] && moving(places, partitions, plan.moves[0]);
  return h("svg.map", { viewBox, role: "img", "aria-label": "Nodes and links" }, links, move, boxes);
}

function replicas({ nodes, partitions }) {
  const all = partitions.flatMap((partition, number) => nodes.map(node => ({
    ...node.report?.replicas[number], number, partition, node, role: roleOf(node, [partition]),
  })));
  const isPlaced = nodes.some(node => node.report?.placement);
  return table(all.filter(({ node, partition }) => !isPlaced || holds(node, partition)), {
    Partition: ({ number }) => number,
    Node: ({ node }) => nameOf(node),
    Role: ({ role }) => badge(role, role),
    Term: ({ term }) => term ?? "–",
    Lag: lag,
  });
}

function lag({ node, partition, applied, snapshot, isReady }) {
  if (!node.report) return "–";
  const [done, total] = snapshot ?? [applied, partition.committed];
  const missing = Math.max(total - done, 0);
  return [count(missing), snapshot && " rows", !isReady && missing > 0 && bar(done / total)];
}

function nodeCard(cluster, node) {
  const { report, id } = node;
  const most = field => Math.max(...report.replicas.map(replica => replica[field]));
  const button = ({ action: name, refusal }) => {
    const [text, effect] = ACTIONS[name];
    if (isDemo && name !== "transfer") refusal ??= "the demo needs all nodes; use the page Chaos";
    return action(text, { question: `The node ${nameOf(node)} ${effect}`, refusal },
      () => operate("ChangeMember", { action: name, node: id }));
  };
  return card([nameOf(node), id === cluster.node && badge("this node")],
    terms("facts", {
      Id: h("code", {}, id),
      ...(node.host && { Host: node.host }),
      ...(report?.placement?.zone && { Zone: report.placement.zone }),
      ...(report?.placement && {
        Partitions: cluster.partitions.flatMap((it, at) => (holds(node, it) ? [at] : [])).join(", ")
          || "none",
      }),
      ...(report && {
        Uptime: duration(report.uptimeMicros),
        "Disk sync": most("syncMicros") ? duration(most("syncMicros")) : "idle",
        Queued: count(most("queued")),
        Events: most("eventsMissing") ? `fetching ${count(most("eventsMissing"))} entries` : "all",
        Versions: `${[...new Set(report.versions)].join(" to ")}, onebox ${report.oneboxVersion}`,
      }),
    }),
    toolbar(node.actions.map(button)));
}
