// SPDX-License-Identifier: Apache-2.0
// A precommitted transaction: what it would change in each table, beside Commit and Abort.
import { card, confirmAction, empty, facts, h, heading, link, notice } from "./dom.js";
import { count, time } from "./format.js";
import { precommitChanges } from "./rows.js";
import { fullName } from "./tables.js";
import { abortButton } from "./transactions.js";
import { pageHref } from "./url.js";

const TABLES_AT_ONCE = 5; // each is a read, so the others wait for a click
const LIST = pageHref(["transactions"]);

function overwriteNotices({ db, overwrites = [] }) {
  return overwrites.map(({ table, whole }) => {
    const scope = whole ? "" : "the overwritten partitions of ";
    const text = `This is an overwrite: all other rows of ${scope}${fullName({ db, table })} are removed.`;
    return notice("warn", text);
  });
}

/** `shownUs` is a time before the differences were read. */
function commitButton(view, txn, shownUs) {
  function onclick() {
    const unchanged = h("input", { type: "checkbox", checked: true });
    confirmAction({
      title: `Commit transaction ${txn.txn}?`,
      body: [
        facts({ Label: txn.label, User: txn.user, Rows: count(txn.rows) }),
        overwriteNotices(txn),
        h("p", "Its rows become visible to readers, change feeds and exports."),
        notice("warn", "If a job is still running it, leave the commit to that job."),
        notice("warn", "If a job has sent these rows again, a commit stores them twice."),
        h("label", unchanged, " Only if its tables have not changed since this page was opened"),
      ],
      verb: "Commit transaction",
      done: `Committed transaction ${txn.txn}.`,
      style: "primary",
      action: async () => {
        await view.api.finish(txn, "commit", unchanged.checked ? { if_version: shownUs } : {});
        location.hash = LIST;
      },
    });
  }
  return h("button", { onclick, "aria-label": `Commit ${txn.label}` }, "Commit…");
}

function differenceCard(view, { db, txn }, table, isShown) {
  const render = () =>
    precommitChanges(view.api, { db, table }, txn).catch((error) => {
      if (error.code === 403) return empty("You may not read these rows", error.message);
      throw error;
    });
  const show = () => body.replaceChildren(view.panel(render));
  const body = h("div.rows", h("div.toolbar", h("button", { onclick: show }, "Show difference")));
  if (isShown) show();
  return card(fullName({ db, table }), body);
}

export function precommitPage(view) {
  async function render() {
    const { transactions } = await view.api.call(["_transactions"]);
    const txn = transactions.find((open) => String(open.txn) === view.path[1]);
    if (txn?.state !== "PRECOMMITTED") {
      const hint = ["See the ", link(LIST, "open transactions"), ", or the timeline of its table."];
      return h("div.card", empty("This transaction is not waiting for a commit", hint));
    }
    const timeline = [txn.db, ...txn.tables.slice(0, 1), "_timeline"];
    const { closed_us } = await view.api.call(timeline, { limit: 1 });
    const abort = abortButton(view, txn, () => (location.hash = LIST));
    const summary = { Label: txn.label, User: txn.user, Began: time(txn.begin_us) };
    return [
      heading(`Transaction ${txn.txn}`, commitButton(view, txn, closed_us), abort),
      overwriteNotices(txn),
      card("Waiting for its commit", facts({ ...summary, Rows: count(txn.rows) })),
      txn.tables.map((table, i) => differenceCard(view, txn, table, i < TABLES_AT_ONCE)),
    ];
  }
  return view.panel(render);
}
