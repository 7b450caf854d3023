// SPDX-License-Identifier: Apache-2.0
// The tables on which the user has a privilege.
import { badge, empty, h, heading, link, muted } from "./dom.js";
import { bytes, count, time } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { tableHref } from "./url.js";

export const fullName = ({ db, table }) => `${db}.${table}`;
export const tableLink = (table, params) => link(tableHref(table, params), fullName(table));

export const storedSize = (table) =>
  `${table.unreported_replicas > 0 ? "≥ " : ""}${bytes(table.stored_bytes)}`;

export function replicaBadge(table) {
  const { replicas_offline: offline, replicas_behind: lagging, tablets_low } = table;
  if (table.tablets_unreadable > 0) return badge("bad", "Loads and reads fail");
  if (table.tablets_without_quorum > 0) return badge("bad", "No quorum: loads fail");
  if (offline > 0) return badge("warn", `${count(offline)} offline`);
  if (lagging > 0) return badge("warn", `${count(lagging)} lagging`);
  return tablets_low > 0 ? badge("warn", "Under-replicated") : badge("good", "Healthy");
}

const COLUMNS = [
  ["Table", tableLink],
  ["Key model", (table) => muted(table.key_model)],
  ["Replicas", replicaBadge],
  ["Rows loaded", (table) => count(table.rows), "number"],
  ["Size of all replicas", storedSize, "number"],
  ["Version", (table) => table.version, "number"],
  ["Last change", (table) => time(table.changed_us), "number"],
];

export function tablesPage(view) {
  async function render() {
    const { tables, tables_left_off: leftOff } = await view.api.call(["_tables"]);
    if (tables.length === 0) {
      const command = h("code", "tidegate load db.table FILE --create");
      return view.session.admin
        ? empty("No tables yet", ["Create one from a file with ", command])
        : empty("No tables", "You have no privilege on any table. Ask an administrator for one.");
    }
    tables.sort((a, b) => fullName(a).localeCompare(fullName(b)));
    return pagedGrid(view, tables, { columns: COLUMNS, text: fullName, leftOff });
  }
  return [
    heading("Tables", filterField(view, "Filter by name")),
    h("div.card", view.panel(render, { live: true })),
  ];
}
