// SPDX-License-Identifier: Apache-2.0
// The rows of a version, its difference from the one before, and that of a precommitted transaction.
import { badge, empty, footer, grid, h, link, muted } from "./dom.js";
import { count, plural, shellWord } from "./format.js";

const PAGE_ROWS = 100;
const CHANGES_MAX = 1000; // a page of the feed exceeds its limit to finish a DUPLICATE key
const PREVIEW_CHARS = 200;
const NARROW = "Add a condition to see others.";

/** Control characters, zero-width spaces and direction overrides could disguise a value. */
const INVISIBLE = /([\p{Cc}\p{Bidi_Control}\u200b\ufeff]+)/u;
const ESCAPES = { "\t": "\\t", "\n": "\\n", "\r": "\\r" };
const escapeChar = (c) => ESCAPES[c] ?? `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;

export function visibleText(text) {
  const span = h("span");
  text.split(INVISIBLE).forEach((part, i) => {
    span.append(i % 2 === 0 ? part : muted([...part].map(escapeChar).join("")));
  });
  return span;
}

/** Shows a string or null. A long string expands on request. */
export function value(text) {
  if (text === null) return h("i.muted", "NULL");
  if (text.length <= PREVIEW_CHARS) return visibleText(text);
  const preview = visibleText(text.slice(0, PREVIEW_CHARS));
  const onclick = () => preview.replaceWith(visibleText(text));
  preview.append("… ", h("button", { onclick }, "Show all"));
  return preview;
}

export function valueColumns(names, rows, cell) {
  const isNumber = (text) => text === null || /^-?\d+(\.\d+)?(e[-+]?\d+)?$/.test(text);
  const style = (i) => (rows.every((row) => isNumber(row[i])) ? "value number" : "value");
  return names.map((name, i) => [name, (row) => cell(row, i), style(i)]);
}

async function scan(api, { db, table }, params) {
  const path = [db, table, "_scan"];
  const result = await api.rows(path, { ...params, format: "csv_with_names" }, 1 + PAGE_ROWS);
  return { ...result, names: result.rows.shift() };
}

// Without the id, reads refuse a version that an earlier table of the name had too.
const tableId = async (api, table) => (await scan(api, table, { limit: 1 })).tableId;

/** The first rows of a version, or of the latest one if `version` is undefined. */
export async function versionRows(view, table, version) {
  const { where } = view.params;
  const table_id = version === undefined ? undefined : await tableId(view.api, table);
  const params = { table_id, version, where, order: "key", limit: PAGE_ROWS + 1 };
  const { names, rows, truncated } = await scan(view.api, table, params).catch((error) => {
    // Not every table can be read in key order. Any other error occurs again.
    if (error.code !== 400 && error.code !== 503) throw error;
    params.order = "none";
    return scan(view.api, table, params);
  });
  const order = params.order === "key" ? " in key order" : "";
  if (rows.length === 0 && !truncated) {
    return empty("No rows", where ? "None matches the condition." : "This version is empty.");
  }
  const total = plural(rows.length, "row");
  return [
    grid(
      rows,
      valueColumns(names, rows, (row, i) => value(row[i])),
    ),
    footer(truncated ? `The first ${total}${order}. ${NARROW}` : total),
  ];
}

const FEED_FIELDS = ["_version", "_time_us", "_op"];
const operation = ([, , op]) => op.split(":")[0]; // such as "delete:restore"
const CHANGES = {
  insert: ["good", "inserted"],
  update_after: ["warn", "updated"],
  delete: ["bad", "deleted"],
};

const changed = (tag, text) => h(tag, text === "" ? h("i.muted", "empty") : value(text));

/** Shows rows of the feed. `totals` counts them in words. */
function changeGrid(names, rows) {
  // An update is a pair of rows, shown as one.
  const previous = new Map(rows.map((row, i) => [row, rows[i - 1]]));
  const changes = rows.filter((row) => operation(row) !== "update_before");
  function cell(row, i) {
    const old = operation(row) === "update_after" ? previous.get(row)[i] : row[i];
    return old === row[i] ? value(old) : [changed("del", old), " → ", changed("ins", row[i])];
  }
  const columns = [
    ["Change", (row) => badge(...CHANGES[operation(row)]), "narrow"],
    ...valueColumns([...FEED_FIELDS, ...names], rows, cell).slice(FEED_FIELDS.length),
  ];
  const totals = Object.entries(CHANGES).map(
    ([op, [, verb]]) => `${count(changes.filter((row) => operation(row) === op).length)} ${verb}`,
  );
  return { element: grid(changes, columns), totals: totals.join(", ") };
}

export async function versionChanges(view, { db, table }, version) {
  const { where, token } = view.params;
  const table_id = await tableId(view.api, { db, table });
  const start = token ? { token } : { table_id, after: version - 1 };
  const condition = where && { where, narrow: true };
  const form = { mode: "net", before: true, limit: PAGE_ROWS };
  const params = { ...start, until: version, ...condition, ...form };
  // The feed renames a column if it is called _op or the like.
  const [{ names }, { rows, truncated, next }] = await Promise.all([
    scan(view.api, { db, table }, { table_id, version, limit: 1 }),
    view.api.rows([db, table, "_changes"], params, CHANGES_MAX),
  ]);
  if (rows.length === 0 && !truncated && !next && !token) {
    if (where) return empty("No changed row matches", "Neither its old nor its new values do.");
    return empty("No rows changed", `They are the same as in version ${version - 1}.`);
  }
  const { element, totals } = changeGrid(names, rows);
  return [
    element,
    footer(
      `${totals}${next || token || truncated ? " on this page" : ""}.`,
      truncated && ` It is too large to show in full. ${NARROW}`,
      token && link(view.href({ token: null }), "First page"),
      next && link(view.href({ token: next }), "Next page"),
    ),
  ];
}

/** The first changes that the transaction would make to the table if it committed now. */
export async function precommitChanges(api, { db, table }, txn_id) {
  const params = { txn_id, mode: "net", before: true, limit: 2 * PAGE_ROWS + 1 };
  const [{ names }, { rows, truncated }] = await Promise.all([
    scan(api, { db, table }, { txn_id, limit: 1 }),
    api.rows([db, table, "_changes"], params, params.limit),
  ]);
  if (rows.length === 0 && !truncated) {
    return empty("No difference", "The transaction would leave the rows as they are.");
  }
  // An update is two rows, so a change ends at any row other than an update_before.
  const ends = rows.flatMap((row, i) => (operation(row) === "update_before" ? [] : [i + 1]));
  const shown = rows.slice(0, ends.slice(0, PAGE_ROWS).at(-1) ?? 0);
  const { element, totals } = changeGrid(names, shown);
  if (!truncated && shown.length === rows.length) return [element, footer(`${totals}.`)];
  const command = `tidegate diff ${shellWord(`${db}.${table}`)} --txn ${txn_id}`;
  const note = h("span", `Only the first changes: ${totals}. To see all: `, h("code", command));
  return [element, footer(note)];
}
