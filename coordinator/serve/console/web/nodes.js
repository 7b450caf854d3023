// SPDX-License-Identifier: Apache-2.0
// The lists of participants and coordinators, and the page of one node.
import { activityCharts } from "./charts.js";
import { badge, card, empty, facts, grid, h, heading, link, muted } from "./dom.js";
import { recentEvents } from "./events.js";
import { bytes, count, duration } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { fullName, tableLink } from "./tables.js";
import { nodeHref } from "./url.js";

export const isSlow = (node) => node.alive && (node.verdict ?? "ok") !== "ok";

function liveness(node) {
  if (!node.alive) return badge("bad", "Down");
  if (node.disk_full) return badge("bad", "Disk full");
  if (!isSlow(node)) return badge("good", "Live");
  return badge("warn", node.verdict[0].toUpperCase() + node.verdict.slice(1).replace("_", " "));
}

const measured = (name) => (node) => node.alive && node[name] > 0 && duration(node[name]);
const TIMES = [
  ["Sync", measured("sync_us"), "number"],
  ["Round trip", measured("round_trip_us"), "number"],
];

function participantStatus(node) {
  if (!node.alive) return [liveness(node), muted(` silent for ${duration(node.silent_ms * 1000)}`)];
  return [
    liveness(node),
    node.state !== "active" && [" ", badge("info", node.state)],
    node.waits_for_txn && h("p.hint", `Waits for transaction ${node.waits_for_txn}`),
    node.placement_error && h("p.hint", `Gets no new replicas: ${node.placement_error}`),
  ];
}

/** Coordinators report no total. A node is full at its reserve, which a meter would not show. */
function disk({ alive, disk_full: isFull, disk_free_bytes: free, disk_total_bytes: total }) {
  const meter = { value: (1 - free / total).toFixed(2), high: 0.9, "aria-label": "Disk used" };
  return alive && [total > 0 && !isFull && h("meter", meter), `${bytes(free)} free`];
}

const address = (node) => [node.http, node.zone && muted(` · ${node.zone}`)];
const version = (node) => node.version || (node.alive && muted("not reported"));

const COLUMNS = {
  participant: [
    ["Address", address],
    ["Status", participantStatus],
    ["Version", version],
    ["Replicas", (node) => count(node.tablets), "number"],
    ["Lagging", (node) => (node.behind > 0 ? badge("warn", count(node.behind)) : 0), "number"],
    ["Running loads", (node) => node.alive && count(node.live_loads), "number"],
    ...TIMES,
    ["Disk", disk, "number"],
  ],
  coordinator: [
    ["Address", address],
    ["Status", liveness],
    ["Version", version],
    ["Role", (node) => node.alive && (node.leads ? badge("info", "Leader") : "Follower")],
    ["Term", (node) => node.term, "number"],
    ["Applied log index", (node) => node.alive && count(node.applied_index), "number"],
    ...TIMES,
    ["Disk", disk, "number"],
  ],
};

const TITLES = { participant: "Participant", coordinator: "Coordinator" };

export function nodesCard(role, nodes) {
  const name = (node) => link(nodeHref(role, node.id), `${TITLES[role]} ${node.id}`);
  return card(`${TITLES[role]}s`, grid(nodes, [["Node", name, "lead"], ...COLUMNS[role]]));
}

async function summary(api, role, id) {
  const { nodes, coordinators } = await api.call([role === "participant" ? "nodes" : "cluster"]);
  const node = (nodes ?? coordinators).find((it) => String(it.id) === id);
  if (!node) return empty(`There is no ${role} ${id}`, "It may have been dropped.");
  return facts({
    ...Object.fromEntries(COLUMNS[role].map(([title, cell]) => [title, cell(node)])),
    "RPC address": node.rpc,
    "Highest feature level": node.feature_level || null,
  });
}

async function tablesOf(view, id) {
  const { tablets, tablets_left_off: leftOff } = await view.api.call(["_replicas"]);
  const tables = new Map();
  for (const { db, table, in_recycle_bin: isDropped, replicas } of tablets) {
    const replica = replicas.find((it) => String(it.participant) === id);
    if (!replica) continue;
    const key = JSON.stringify([db, table, isDropped]);
    const sums = tables.get(key) ?? { db, table, isDropped, replicas: 0, lagging: 0, alone: 0 };
    sums.replicas++;
    sums.lagging += replica.standing !== "good";
    sums.alone += replicas.every((it) => (it === replica) === (it.standing === "good"));
    tables.set(key, sums);
  }
  if (tables.size + leftOff === 0) return empty("No replicas");
  const warning = (name) => (it) => (it[name] > 0 ? badge("warn", count(it[name])) : 0);
  const columns = [
    [
      "Table",
      (it) => (it.isDropped ? [fullName(it), muted(" in the recycle bin")] : tableLink(it)),
      "wrap lead",
      fullName,
    ],
    ["Replicas", (it) => count(it.replicas), "number", (it) => it.replicas],
    ["Lagging", warning("lagging"), "number", (it) => it.lagging],
    ["Only up-to-date copy", warning("alone"), "number", (it) => it.alone],
  ];
  return pagedGrid(view, [...tables.values()], { columns, text: fullName, leftOff });
}

export function nodePage(view) {
  const [, role, id] = view.path;
  if (!Object.hasOwn(TITLES, role)) return empty("No such page", "Choose one of the pages above.");
  return [
    heading(`${TITLES[role]} ${id}`),
    card(
      "State",
      view.panel(() => summary(view.api, role, id), { live: true }),
    ),
    role === "participant" && [
      activityCharts(view, id),
      card(
        "Tables",
        view.panel(() => tablesOf(view, id)),
        filterField(view, "Filter by name"),
      ),
    ],
    recentEvents(view, `${role}:${id}`),
  ];
}
