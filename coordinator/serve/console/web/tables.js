// SPDX-License-Identifier: Apache-2.0
// The tables on which the user has a privilege.
import { badge, empty, h, heading, link, muted, tab } from "./dom.js";
import { bytes, count, plural, time } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { tableHref } from "./url.js";

export const fullName = ({ db, table }) => `${db}.${table}`;
export const tableLink = (table, params) => link(tableHref(table, params), fullName(table));

export const storedSize = (table) =>
  `${table.unreported_replicas > 0 ? "≥ " : ""}${bytes(table.stored_bytes)}`;

/** Returns a tone and a text. */
function healthOf(table) {
  const { replicas_offline: offline, replicas_behind: lagging } = table;
  if (table.tablets_unreadable > 0) return ["bad", "Loads and reads fail"];
  if (table.tablets_without_quorum > 0) return ["bad", "No quorum: loads fail"];
  if (offline > 0) return ["warn", `Works, ${plural(offline, "replica")} offline`];
  if (lagging > 0) return ["warn", `Works, ${plural(lagging, "replica")} lagging`];
  if (table.tablets_low + table.tablets_degraded > 0) return ["warn", "Works, under-replicated"];
  return ["good", "Healthy"];
}

export const replicaBadge = (table) => badge(...healthOf(table));

/** By tone, the worst first. */
const HEALTH = { bad: "Failing", warn: "Degraded", good: "Healthy" };
const rank = (table) => Object.keys(HEALTH).indexOf(healthOf(table)[0]);

const COLUMNS = [
  ["Table", tableLink, "wrap lead", fullName],
  ["Health", replicaBadge, null, rank],
  ["Key model", (table) => muted(table.key_model)],
  ["Rows loaded", (table) => count(table.rows), "number", (table) => table.rows],
  ["Size of all replicas", storedSize, "number", (table) => table.stored_bytes],
  ["Version", (table) => table.version, "number", (table) => table.version],
  ["Last change", (table) => time(table.changed_us), "number", (table) => table.changed_us],
];

function filtered(view, tables, leftOff) {
  const { health } = view.params;
  const having = (name) => tables.filter((it) => !name || HEALTH[healthOf(it)[0]] === name);
  const choice = (name) =>
    tab(
      view.href({ health: name, page: null }),
      [name ?? "All", " ", muted(count(having(name).length))],
      name === health,
    );
  return [
    h(
      "div.toolbar",
      h(
        "nav.choice",
        { "aria-label": "Health" },
        [undefined, ...Object.values(HEALTH)].map(choice),
      ),
    ),
    pagedGrid(view, having(health), { columns: COLUMNS, text: fullName, leftOff }),
  ];
}

export function tablesPage(view) {
  async function render() {
    const { tables, tables_left_off: leftOff } = await view.api.call(["_tables"]);
    if (tables.length === 0) {
      const command = h("code", "tidegate load db.table FILE --create");
      return view.session.admin
        ? empty("No tables yet", ["Create one from a file with ", command])
        : empty("No tables", "You have no privilege on any table. Ask an administrator for one.");
    }
    tables.sort((a, b) => rank(a) - rank(b) || fullName(a).localeCompare(fullName(b)));
    return filtered(view, tables, leftOff);
  }
  return [
    heading("Tables", filterField(view, "Filter by name")),
    h("div.card", view.panel(render, { live: true })),
  ];
}
