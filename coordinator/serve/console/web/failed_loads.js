// SPDX-License-Identifier: Apache-2.0
// Recent loads that failed, were rejected, filtered rows or changed values, and their bad rows.
import { missingNotice } from "./charts.js";
import { badge, card, empty, facts, footer, grid, h, heading, link, notice } from "./dom.js";
import { count, exactTime, message, plural, time } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { value, visibleText } from "./rows.js";
import { fullName, tableLink } from "./tables.js";
import { pageHref } from "./url.js";

const loadId = (load) => `${load.participant}-${load.time_us}`;
const succeeded = (load) => load.status === "success" || load.status === "publish_timeout";
/** Its client aborted the transaction and gave a reason, such as a failed check. */
const isAborted = (load) => load.status === "aborted";
const hasChanges = (load) => load.changed_values > 0 || load.unknown_fields > 0;

function outcome(load) {
  if (succeeded(load) && load.filtered_rows === 0) return badge("warn", "Values changed");
  if (succeeded(load)) return badge("warn", "Rows filtered");
  if (isAborted(load)) return badge("bad", "Aborted");
  return load.status === "unknown" ? badge("warn", "Unknown") : badge("bad", "Failed");
}

/** Says where the first bad row is and what is wrong with it, unless the message does. */
function explanation(load) {
  const { file, first_error: first } = load;
  const text =
    succeeded(load) && !hasChanges(load) ? "Loaded without its bad rows" : message(load.message);
  const prefix = file && !text.includes(`"${file}"`) ? `${file}: ` : "";
  const isQuoted = !first || text.includes(first.slice(0, -1)); // its last character may be cut
  return visibleText(
    isQuoted ? prefix + text : `${text.replace(/\.$/, "")}. The first bad row: ${prefix}${first}`,
  );
}

/** A value that would be changed fails its load at once, and does not count as filtered. */
const knownBadRows = (load) => load.filtered_rows || (load.first_error ? 1 : 0);
const mayHaveMore = (load) => load.stopped_early || knownBadRows(load) > load.filtered_rows;

function badRowCount(load) {
  const [bad, total] = [knownBadRows(load), load.total_rows];
  const bound = mayHaveMore(load) ? "At least " : "";
  if (!load.stopped_early) return `${bound}${count(bad)} of ${count(total)}`;
  return `${count(bad)} in the first ${plural(total, "row")}. Reading stopped early, so there may be more.`;
}

const loadLink = (load, text) => link(pageHref(["failed-loads"], { load: loadId(load) }), text);

const COLUMNS = [
  ["Time", (load) => time(load.time_us)],
  ["Label", (load) => loadLink(load, load.label || "(none)"), "wrap"],
  ["Table", fullName, "wrap"],
  ["User", (load) => load.user],
  ["Outcome", outcome],
  ["Message", explanation, "wrap"],
  ["Bad rows", (load) => count(knownBadRows(load)) + (mayHaveMore(load) ? "+" : ""), "number"],
];

/** An entry of an error log. */
const BAD_ROW =
  /Reason: (?:(?<place>(?:line|row) \d+): )?(?<reason>.*?)(?:\. src file \[(?<file>.*?)\])?\. src line \[(?<input>.*?)\]; \n(?=Reason: |$)/gsy;

/** A notice with a link to the bad rows of a transaction, if they are still known. */
export async function badRowsNotice(api, { db, table }, txn) {
  const { loads } = await api.call(["_load_errors"], { db, table, txn });
  return loads
    .filter((load) => load.error_file)
    .map((load) => notice("warn", loadLink(load, `Show ${plural(knownBadRows(load), "bad row")}`)));
}

async function badRows(api, load) {
  if (load.filtered_rows === 0 && !load.error_file) {
    const hint = succeeded(load)
      ? "To refuse such loads, give the table the property exact."
      : "The load failed for another reason.";
    return empty("No bad rows", hint);
  }
  if (!load.error_file) return empty("Not available", "The participant did not store the rows.");
  let log;
  try {
    const path = ["nodes", load.participant, "_load_error_log"];
    log = await (await api.request(path, { file: load.error_file })).text();
  } catch (error) {
    if (error.code !== 404) throw error;
    return empty("No longer available", "Bad rows are kept for up to 48 hours.");
  }
  const rows = [...log.matchAll(BAD_ROW)].map((match) => match.groups);
  const columns = [
    rows.some((row) => row.file) && ["File", (row) => visibleText(row.file ?? ""), "wrap"],
    rows.some((row) => row.place) && ["Position", (row) => row.place],
    ["Input", (row) => value(row.input), "value"],
    ["Reason", (row) => visibleText(row.reason), "wrap"],
  ].filter(Boolean);
  const more = load.filtered_rows > rows.length;
  return [grid(rows, columns), more && footer(`Only the first ${rows.length} are kept.`)];
}

async function details(view) {
  const [participant, time_us] = view.params.load.split("-");
  const result = await view.api.call(["_load_errors"], { time_us });
  const load = result.loads.find((load) => String(load.participant) === participant);
  if (!load) {
    const hint = "Nodes list only recent loads, and forget them on restart.";
    return [missingNotice(result), empty("This load is no longer listed", hint)];
  }
  const summary = facts({
    Table: tableLink(load, { label: load.label }),
    Time: exactTime(load.time_us),
    User: load.user,
    Transaction: load.txn > 0 && load.txn,
    Participant: load.participant > 0 && load.participant,
    Rows: isAborted(load) && count(load.total_rows),
    "Bad rows": !isAborted(load) && badRowCount(load),
    "Changed values": load.changed_values > 0 && count(load.changed_values),
    "Values of unknown fields": load.unknown_fields > 0 && count(load.unknown_fields),
  });
  const tone = succeeded(load) ? "warn" : "bad";
  return [
    card(`Load ${load.label}`, [summary, notice(tone, explanation(load))], outcome(load)),
    !isAborted(load) &&
      card(
        "Bad rows",
        view.panel(() => badRows(view.api, load)),
      ),
  ];
}

async function list(view) {
  const result = await view.api.call(["_load_errors"]);
  const text = (load) => [load.label, fullName(load), load.user, load.file, load.message].join(" ");
  return [
    missingNotice(result),
    result.loads.length === 0
      ? empty(
          "No recent failures",
          "Loads that fail, fail a check, filter rows or change values appear here.",
        )
      : pagedGrid(view, result.loads, { columns: COLUMNS, text }),
  ];
}

export function failedLoadsPage(view) {
  if (view.params.load) {
    return [
      heading("Failed loads", link(pageHref(view.path), "Back to the list")),
      view.panel(() => details(view)),
    ];
  }
  return [
    heading("Failed loads", filterField(view, "Filter by label, table or message")),
    h(
      "div.card",
      view.panel(() => list(view), { live: true }),
    ),
  ];
}
