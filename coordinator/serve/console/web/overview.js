// SPDX-License-Identifier: Apache-2.0
// The health of nodes and replicas, the charts, and recent events.
import { activityCharts } from "./charts.js";
import { badge, h, heading, link, muted, stat } from "./dom.js";
import { recentEvents } from "./events.js";
import { bytes, count, plural } from "./format.js";
import { isSlow, nodesCard } from "./nodes.js";
import { stuckReason } from "./transactions.js";
import { pageHref } from "./url.js";

export function overviewPage(view) {
  async function render() {
    const status = await fetchStatus(view.api);
    return [
      summary(status),
      status.nodes && nodesCard("participant", status.nodes),
      nodesCard("coordinator", status.coordinators),
    ];
  }
  return [
    heading("Overview"),
    view.panel(render, { live: true }),
    activityCharts(view),
    recentEvents(view),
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
  const slow = nodes.filter(isSlow).length;
  const speed = slow > 0 ? badge("warn", `${slow} slow`) : badge("good", "All live");
  const note = down > 0 ? badge("bad", `${down} down`) : speed;
  return stat(name, `${nodes.length - down} of ${nodes.length}`, nodes.length > 0 && note);
}

function replicaHealth({ nodes, tablets_low, tablets_moving, replicas_behind }) {
  const replicasOn = (condition) => sum(nodes.filter(condition), "tablets");
  const offline = replicasOn((node) => !node.alive);
  const full = replicasOn((node) => node.disk_full);
  if (offline > 0) return badge("bad", `${count(offline)} offline`);
  if (full > 0) return badge("bad", `${count(full)} on full disks`);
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

/** A total would hide the one disk that is full. */
function diskSpace(nodes) {
  const full = nodes.filter((node) => node.disk_full).length;
  const least = Math.min(...nodes.map((node) => node.disk_free_bytes));
  const note = full > 0 ? badge("bad", `${plural(full, "node")} full`) : muted("on any node");
  return stat("Least free disk space", bytes(least), note);
}

function summary(status) {
  const { coordinators, nodes, transactions, transactions_left_off, jobs } = status;
  if (!nodes) return null; // the banner says why
  const stuck = transactions.filter(stuckReason).length;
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
    diskSpace([...coordinators, ...nodes].filter((node) => node.alive)),
  );
}
