// SPDX-License-Identifier: Apache-2.0
// The health of nodes and replicas, and the load charts.
import { loadCharts } from "./charts.js";
import { badge, card, grid, h, heading, link, muted, stat } from "./dom.js";
import { bytes, count, duration, plural } from "./format.js";
import { stuckReason } from "./transactions.js";
import { pageHref } from "./url.js";

export function overviewPage(view) {
  // Two panels show the status. They share a request when they refresh together.
  let pending;
  const status = () => (pending ??= fetchStatus(view.api).finally(() => (pending = null)));
  return [
    heading("Overview"),
    view.panel(async () => summary(await status()), { live: true }),
    loadCharts(view),
    view.panel(async () => nodeCards(await status()), { live: true }),
  ];
}

/** Without a leader, only the coordinators are known. */
async function fetchStatus(api) {
  const { coordinators, cluster } = await api.call(["cluster"]);
  if (!cluster) return { coordinators };
  const [nodes, open, jobs] = await Promise.all([
    api.call(["nodes"]),
    api.call(["_transactions"]),
    api.sql("SHOW ROUTINE LOAD"),
  ]);
  return { coordinators, ...nodes, ...open, jobs };
}

const sum = (items, name) => items.reduce((total, item) => total + item[name], 0);

function liveness(name, nodes) {
  const down = nodes.filter((node) => !node.alive).length;
  const note = down > 0 ? badge("bad", `${down} down`) : badge("good", "All live");
  return stat(name, `${nodes.length - down} of ${nodes.length}`, nodes.length > 0 && note);
}

function replicaHealth({ nodes, tablets_low, tablets_moving, replicas_behind }) {
  const offline = sum(
    nodes.filter((node) => !node.alive),
    "tablets",
  );
  if (offline > 0) return badge("bad", `${count(offline)} offline`);
  if (tablets_low > 0) return badge("warn", `${plural(tablets_low, "tablet")} under-replicated`);
  if (tablets_moving > 0) return badge("info", `${count(tablets_moving)} moving`);
  if (replicas_behind > 0) return badge("warn", `${count(replicas_behind)} lagging`);
  return badge("good", "All healthy");
}

function jobHealth(jobs) {
  const paused = jobs.filter((job) => job.State === "PAUSED").length;
  const retrying = jobs.filter((job) => job.OtherMsg).length;
  if (paused > 0) return badge("warn", `${paused} paused`);
  if (retrying > 0) return badge("warn", `${retrying} retrying`);
  return badge("good", "All running");
}

function summary(status) {
  const { coordinators, nodes, transactions, transactions_left_off, jobs } = status;
  if (!nodes) return null; // the banner says why
  const stuck = transactions.filter(stuckReason).length;
  const live = nodes.filter((node) => node.alive);
  return h(
    "div.stats",
    liveness("Coordinators", coordinators),
    liveness("Participants", nodes),
    stat("Replicas", count(sum(nodes, "tablets")), replicaHealth(status)),
    stat(
      "Open transactions",
      link(pageHref(["transactions"]), count(transactions.length + transactions_left_off)),
      stuck > 0 ? badge("warn", `${count(stuck)} stuck`) : badge("good", "None stuck"),
    ),
    jobs.length > 0 &&
      stat("Routine Loads", link(pageHref(["jobs"]), count(jobs.length)), jobHealth(jobs)),
    stat(
      "Free disk space",
      bytes(sum(live, "disk_free_bytes")),
      muted(`of ${bytes(sum(live, "disk_total_bytes"))}`),
    ),
  );
}

function participantStatus(node) {
  if (!node.alive) {
    return [badge("bad", "Down"), muted(` last heartbeat ${duration(node.silent_ms * 1000)} ago`)];
  }
  return [
    node.state === "active" ? badge("good", "Live") : badge("info", node.state),
    node.waits_for_txn && h("p.hint", `Waits for transaction ${node.waits_for_txn}`),
    node.placement_error && h("p.hint", `Gets no new replicas: ${node.placement_error}`),
  ];
}

function disk({ disk_free_bytes: free, disk_total_bytes: total }) {
  const meter = { value: (1 - free / total).toFixed(2), high: 0.9, "aria-label": "Disk used" };
  return total > 0 && [h("meter", meter), `${bytes(free)} free`];
}

const freeSpace = (node) => [
  node.disk_full && [badge("bad", "Full"), " "],
  `${bytes(node.disk_free_bytes)} free`,
];

const PARTICIPANT_COLUMNS = [
  ["ID", (node) => node.id],
  ["Address", (node) => [node.http, node.zone && muted(` · ${node.zone}`)]],
  ["Status", participantStatus],
  ["Replicas", (node) => count(node.tablets), "number"],
  ["Lagging", (node) => (node.behind > 0 ? badge("warn", count(node.behind)) : 0), "number"],
  ["Running loads", (node) => node.alive && count(node.live_loads), "number"],
  ["Disk", disk, "number"],
];

const COORDINATOR_COLUMNS = [
  ["ID", (node) => node.id],
  ["Address", (node) => node.http],
  ["Status", (node) => (node.alive ? badge("good", "Live") : badge("bad", "Down"))],
  ["Role", (node) => node.alive && (node.leads ? badge("info", "Leader") : "Follower")],
  ["Term", (node) => node.term, "number"],
  ["Applied log index", (node) => node.alive && count(node.applied_index), "number"],
  ["Disk", (node) => node.alive && freeSpace(node), "number"],
];

const nodeCards = ({ coordinators, nodes }) => [
  nodes && card("Participants", grid(nodes, PARTICIPANT_COLUMNS)),
  card("Coordinators", grid(coordinators, COORDINATOR_COLUMNS)),
];
