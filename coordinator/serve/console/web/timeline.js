// SPDX-License-Identifier: Apache-2.0
// A table's timeline, one page at a time, with a bar from request to completion for each instant.
import { badge, card, empty, field, footer, grid, h, link, muted, tab } from "./dom.js";
import { count, duration, time } from "./format.js";
import { alterationOf, instantCard, versionOf } from "./instant.js";
import { tableHref } from "./url.js";

const PAGE_SIZES = [25, 100, 500];
const TONES = {
  deltacommit: "info",
  commit: "info",
  replacecommit: "warn",
  restore: "good",
  revert: "good",
  rollback: "bad",
  savepoint: "plain",
  compaction: "plain",
  logcompaction: "plain",
  clustering: "plain",
  indexing: "plain",
  clean: "plain",
  archive: "plain",
  export: "plain",
};

/**
 * Maps the start and end of each instant to a position from 0 to 1.
 *
 * Loads take milliseconds and may be hours apart, so on a linear axis every bar would be a dot.
 * Periods in which no finished transaction ran are therefore shortened. Order and overlap are kept,
 * and the bars of finished transactions stay in proportion.
 */
export function timeScale(instants, now) {
  const ends = instants.flatMap((it) => [it.requested_us, it.completed_us ?? now]);
  const times = [...new Set(ends)].sort((a, b) => a - b);
  const finished = instants.filter((it) => it.txn && it.completed_us);
  const longest = Math.max(1, ...finished.map((it) => it.completed_us - it.requested_us));
  const offsets = new Map([[times[0], 0]]);
  let total = 0;
  for (let i = 1; i < times.length; i++) {
    const [from, to] = [times[i - 1], times[i]];
    const busy = finished.some((it) => it.requested_us <= from && to <= it.completed_us);
    total += busy ? to - from : Math.min(to - from, longest / 8);
    offsets.set(to, total);
  }
  return (us) => offsets.get(us) / (total || 1);
}

const timeOf = (instant) => instant.completed_us ?? instant.requested_us;
const toneOf = (instant) => TONES[instant.action] ?? "plain";
const isSame = (a, b) => a.action === b?.action && timeOf(a) === timeOf(b);

function bars({ instants, closed_us: now }, selected, hrefOf) {
  const scale = timeScale(instants, now);
  function bar(instant) {
    const [from, to] = [instant.requested_us, instant.completed_us ?? now];
    const style = {
      marginLeft: `${100 * scale(from)}%`,
      width: `${100 * (scale(to) - scale(from))}%`,
    };
    const open = instant.completed_us ? "" : ".open";
    return h(`div.bar.${toneOf(instant)}${open}`, { style }, h("span", duration(to - from)));
  }
  const name = (it) => it.label ?? (it.automatic ? "(automatic)" : "(no label)");
  const label = (it) => [
    it.undone && [badge("plain", "undone"), " "],
    h("a", { href: hrefOf(it), title: it.label }, name(it)),
    alterationOf(it) && h("div.muted", { title: alterationOf(it) }, alterationOf(it)),
  ];
  const completion = (it) =>
    it.completed_us ? time(it.completed_us) : muted(it.transaction_state ?? it.state);
  const columns = [
    ["Version", versionOf, "number"],
    ["Action", (it) => h(`span.key.${toneOf(it)}`, it.action)],
    ["Label", label, "clip"],
    ["Rows", (it) => it.rows > 0 && count(it.rows), "number"],
    ["Completed", completion],
    ["Request to completion (idle time shortened)", bar, "track"],
  ];
  const rowAttributes = (it) => ({
    class: "selectable",
    "aria-current": isSame(it, selected),
    onclick: ({ target }) => target.closest("a") || (location.hash = hrefOf(it)),
  });
  return grid(instants, columns, { rowAttributes });
}

function filters(table, { label, action, size, to }) {
  const href = (changes) => tableHref(table, { label, action, size, ...changes });
  const options = Object.keys(TONES).map((name) =>
    h("option", { selected: name === action }, name),
  );
  const onchange = ({ target }) => (location.hash = href({ action: target.value }));
  // Completes a date or a time to the end of the period that it names.
  const endOf = (text) => text && text + "0000-00-00 23:59:59.999999Z".slice(text.length);
  return [
    field("Label contains", label, (text) => href({ label: text }), { size: 14 }),
    h(
      "select",
      { "aria-label": "Action", onchange },
      h("option", { value: "" }, "All actions"),
      options,
    ),
    field("Go to time", to?.endsWith("Z") && to.slice(0, 19), (text) => href({ to: endOf(text) }), {
      size: 17,
      pattern: String.raw`\d{4}-\d\d-\d\d( \d\d(:\d\d){0,2})?`,
      title: "2026-01-31 or 2026-01-31 12:00, in UTC",
    }),
    field("Go to version", null, (version) => tableHref(table, { version, size }), {
      size: 11,
      pattern: String.raw`[1-9]\d*`,
      title: "A version number",
    }),
  ];
}

/**
 * The instant that `version` or `at` selects, or undefined. It has the id of its table, which may
 * lose its name before the user undoes it.
 */
async function findSelected(query, { version, at }) {
  const params = version ? { version } : { from: at, to: at };
  // The search for an expired version may take several requests.
  for (let cursor; ;) {
    const page = await query({ ...params, cursor });
    if (page.instants.length > 0) return { ...page.instants[0], table_id: page.table_id };
    if (!page.left_off) return undefined;
    cursor = page.next_cursor;
  }
}

/**
 * The time at which the page that follows the time `after` ends, or undefined if it is the newest.
 * The API lists only backwards, so this bisects until one response has all from `after` to there.
 */
async function findEndAfter(query, after, size) {
  let [low, high, to] = [after];
  do {
    const page = await query({ from: after + 1, to, limit: 4 * size, state: "COMPLETED" });
    if (page.left_off) high = to ?? page.closed_us;
    else if (page.instants.length > size) return timeOf(page.instants.at(-size));
    else if (to) low = to;
    else return undefined;
    to = low + Math.ceil((high - low) / 2);
  } while (to < high);
  return high;
}

async function renderPage(view, table, query, selected) {
  const { label, action, size, cursor, after, show, where } = view.params;
  const pattern = label && `%${label.replace(/[\\%_]/g, "\\$&")}%`;
  const limit = PAGE_SIZES.find((n) => String(n) === size) ?? PAGE_SIZES[0];
  const search = (params) => query({ label: pattern, action, ...params });
  const href = (params) => tableHref(table, { label, action, size, ...params });
  let to = after ? await findEndAfter(search, Number(after), limit) : view.params.to;
  // Incomplete instants come first, and would push the oldest off a page that follows another.
  const fetchPage = (to) => search({ cursor, to, limit, state: after && to && "COMPLETED" });
  let page = await fetchPage(to);
  if (selected && !page.instants.some((it) => isSame(it, selected))) {
    to = timeOf(selected);
    page = await fetchPage(to);
  }
  // A selection fixes the end of the page, so that new loads do not move it.
  const end = to ?? Math.max(...page.instants.map(timeOf));
  const hrefOf = (it) => {
    const selection = versionOf(it) ? { version: it.version } : { at: timeOf(it) };
    return href({ ...selection, cursor, to: end, show, where });
  };
  let body;
  if (page.instants.length > 0) body = bars(page, selected, hrefOf);
  else if (page.left_off) body = empty("No match so far", "Choose Older to continue the search.");
  else if (label || action || to || cursor) body = empty("Nothing matches", "Change the filters.");
  else return empty("Nothing has been loaded yet", "Each load will appear here as a version.");
  const newest = page.instants.find((it) => it.completed_us);
  const hasNewer = (to || cursor) && newest && versionOf(newest) !== page.version;
  const sizes = PAGE_SIZES.map((n) => tab(view.href({ size: n }), n, n === limit));
  return [
    body,
    footer(
      "Choose a version to see its rows and what it changed.",
      h("nav.choice", { "aria-label": "Rows per page" }, sizes),
      (to || cursor || selected) && link(href(), "Newest"),
      hasNewer && link(href({ after: timeOf(newest) }), "Newer"),
      page.left_off && link(href({ to, cursor: page.next_cursor }), "Older"),
    ),
  ];
}

export function timelineTab(view, table) {
  const { version, at } = view.params;
  const query = (params) => view.api.call([table.db, table.table, "_timeline"], params);
  const selection = version || at ? findSelected(query, view.params) : null;
  const live = Object.keys(view.params).every((name) => name === "size"); // a search may be expensive
  const page = view.panel(async () => renderPage(view, table, query, await selection), { live });

  async function details() {
    const instant = await selection;
    if (instant) return instantCard(view, table, instant);
    const title = version ? `There is no version ${version}` : "This action has finished since";
    return h("div.card", empty(title, link(tableHref(table), "Show the newest instants")));
  }
  return [
    card("Timeline", page, filters(table, view.params)),
    selection && h("div.details", view.panel(details)),
  ];
}
