// SPDX-License-Identifier: Apache-2.0
// The details of the instant that is selected in a timeline, and how to undo it.
import { card, confirmAction, empty, facts, field, h, notice, tab } from "./dom.js";
import { badRowsNotice } from "./failed_loads.js";
import { bytes, comment, count, exactTime, message, plural, shellWord } from "./format.js";
import { versionChanges, versionRows } from "./rows.js";
import { fullName } from "./tables.js";
import { tableHref } from "./url.js";

/** The version that an instant created, or null. Maintenance only refers to versions. */
export const versionOf = ({ txn, state, version }) =>
  txn && state === "COMPLETED" ? version : null;

const isUndo = ({ action }) => action === "restore" || action === "revert";

/** What an ALTER TABLE did, or null. The reason of an instant without a version is a failure. */
export const alterationOf = (it) => (versionOf(it) && !isUndo(it) && it.reason) || null;

const UNDONE = {
  reverted: "A later version has reverted this one.",
  restored: "A later version has restored the table to an earlier one.",
};

function instantFacts(instant) {
  const { txn, statistics, partitions, partition_count } = instant;
  const names = partitions?.slice(0, 5).map(({ name }) => name);
  const others = partition_count - names?.length;
  return facts({
    Label: instant.label,
    Comment: comment(instant.comment),
    Altered: alterationOf(instant),
    User: instant.user,
    Transaction: txn && `${txn} (${instant.transaction_state})`,
    Requested: exactTime(instant.requested_us),
    Completed: instant.completed_us && exactTime(instant.completed_us),
    Written: instant.bytes > 0 && `${plural(instant.rows, "row")}, ${bytes(instant.bytes)}`,
    "Restores version": instant.restored_version,
    "Reverts version": instant.reverted_version,
    Partitions: names && names.join(", ") + (others > 0 ? ` and ${count(others)} more` : ""),
    Version: !txn && instant.version,
    Rewritten: statistics?.bytes_written > 0 && bytes(statistics.bytes_written),
    Freed: statistics?.bytes_freed > 0 && bytes(statistics.bytes_freed),
    "Expired versions": statistics?.versions > 0 && count(statistics.versions),
  });
}

const refusal = (error) => notice("bad", error.message);

/** The restore is conditional, so it undoes only the versions that the dialog named. */
function confirmRestore(view, { db, table, table_id }, version) {
  const target = version - 1;
  const command =
    `tidegate restore -D ${shellWord(db)} -t ${shellWord(table)} --version ${target} \\\n` +
    `    --url ${shellWord(location.origin)} -u ${shellWord(view.session.user)} -W`;
  const latest = view.api.call([db, table, "_timeline"], { limit: 1 }).then((timeline) => {
    if (timeline.table_id === table_id) return timeline;
    throw new Error(
      `The name ${fullName({ db, table })} now belongs to another table. Reload the page.`,
    );
  });

  async function consequences() {
    const { committed } = await latest;
    const later = committed - version;
    return [
      h(
        "p",
        `${fullName({ db, table })} gets a new version with the rows and columns of version `,
        `${target}. Nothing is deleted: restoring version ${committed} reverses this, `,
        "and any load that has followed.",
      ),
      later > 0 && notice("warn", `This also undoes ${plural(later, "later version")}.`),
      h("p.muted", "This fails if the table changes meanwhile. To restore it regardless:"),
      h("pre", command),
    ];
  }
  async function action() {
    const { closed_us } = await latest;
    // The condition is a time, because a version could belong to another table with this name.
    const query = { version: target, if_version: closed_us, table_id };
    const result = await view.api.call([db, table, "_restore"], query, { method: "POST" });
    const selected = result.state === "COMPLETED" ? result.version : null;
    location.hash = tableHref({ db, table }, { version: selected });
  }
  const title = `Undo version ${version} and all later ones?`;
  confirmAction({
    title,
    body: view.panel(() => consequences().catch(refusal)),
    verb: `Restore version ${target}`,
    action,
    ready: latest,
  });
}

/** Shows the outcome of a dry run. If the version cannot be reverted, that is the reason. */
function confirmRevert(view, { db, table, table_id }, version) {
  const revert = (params) =>
    view.api.call([db, table, "_revert"], { version, table_id, ...params }, { method: "POST" });
  const dryRun = () =>
    revert({ dry_run: true }).then((data) => (data.state === "COUNTING" ? dryRun() : data));
  const plan = dryRun();
  const listCommand = (flag) =>
    `tidegate revert -D ${shellWord(db)} -t ${shellWord(table)} --version ${version} \\\n` +
    `    --table-id ${table_id} ${flag} --list 100 --url ${shellWord(location.origin)} ` +
    `-u ${shellWord(view.session.user)} -W`;

  async function consequences() {
    const { version: made, reverted_rows, skipped_rows } = await plan;
    if (made) return notice("warn", `Version ${made} has already reverted it.`);
    return [
      h(
        "p",
        `${fullName({ db, table })} gets a new version that undoes the change of `,
        `${plural(reverted_rows, "row")}. Later loads stay. Undoing the new version reverses this.`,
      ),
      skipped_rows > 0 && [
        notice("warn", `This skips ${plural(skipped_rows, "row")} that later versions wrote.`),
        h("p.muted", "To list them:"),
        h("pre", listCommand("--dry-run")),
      ],
    ];
  }
  async function action() {
    const result = await revert({});
    // An error keeps the dialog open.
    if (result.inexact_rows !== 0) {
      const what = result.inexact_rows
        ? `It is reverted, except for ${plural(result.inexact_rows, "row")} that loads wrote meanwhile`
        : "The revert has begun, but loads may have written some of its rows meanwhile";
      throw new Error(`${what}. List them and load them again: ${listCommand("--only-inexact")}`);
    }
    const selected = result.state === "COMPLETED" ? result.version : null;
    location.hash = tableHref({ db, table }, { version: selected });
  }
  function restoreInstead(event) {
    event.target.closest("dialog").close();
    confirmRestore(view, { db, table, table_id }, version);
  }
  confirmAction({
    title: `Undo version ${version}?`,
    body: [
      view.panel(() => consequences().catch(refusal)),
      h("p", h("button", { onclick: restoreInstead }, "Undo all later versions too…")),
    ],
    verb: `Revert version ${version}`,
    action,
    ready: plan.then(({ version: made }) => made && Promise.reject(new Error("it is reverted"))),
  });
}

function versionData(view, table, version) {
  const showRows = view.params.show === "rows";
  const href = (changes) => view.href({ token: null, ...changes });
  const choice = h(
    "nav.choice",
    tab(href({ show: null }), `Difference from version ${version - 1}`, !showRows),
    tab(href({ show: "rows" }), "Rows", showRows),
  );
  const hint = { placeholder: "Condition, such as id > 100", size: 36 };
  const condition = field("Condition", view.params.where, (where) => href({ where }), hint);

  async function render() {
    try {
      return await (showRows ? versionRows : versionChanges)(view, table, version);
    } catch (error) {
      if (error.code === 410) return empty("No longer retained", error.message);
      if (error.code === 403) return empty("You may not read these rows", error.message);
      throw error;
    }
  }
  return [h("div.toolbar", choice, condition), h("div.rows", view.panel(render))];
}

export function instantCard(view, table, instant) {
  const version = versionOf(instant);
  const body = [
    instantFacts(instant),
    !version && !isUndo(instant) && instant.reason && notice("bad", message(instant.reason)),
    instant.undone && notice("info", UNDONE[instant.undone]),
    instant.lost && notice("bad", "Rows of this version were declared lost."),
    instant.txn &&
      h(
        "div.optional",
        view.panel(() => badRowsNotice(view.api, table, instant.txn)),
      ),
    version && versionData(view, table, version),
  ];
  if (!version) return card(instant.action[0].toUpperCase() + instant.action.slice(1), body);
  const shown = { ...table, table_id: instant.table_id };
  const undo = h("button", { onclick: () => confirmRevert(view, shown, version) }, "Undo…");
  return card(`Version ${version}`, body, undo);
}
