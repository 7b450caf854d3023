// SPDX-License-Identifier: Apache-2.0
// Transactions that are neither published nor aborted: stuck ones first, then the oldest.
import { badge, confirmAction, empty, facts, h, heading, muted, notice } from "./dom.js";
import { count, duration, time } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { fullName, tableLink } from "./tables.js";
import { pageHref } from "./url.js";

const PUBLISH_STUCK_MS = 30_000;
const CLIENT_STUCK_MS = 600_000;

const isCommitted = (state) => state === "COMMITTED" || state === "VISIBLE";

/** Why a transaction needs attention, or false. */
export function stuckReason({ state, state_ms, failed, running_loads }) {
  if (isCommitted(state)) {
    return state_ms > PUBLISH_STUCK_MS && "Waits for a quorum of replicas; check the participants.";
  }
  if (failed) return "One of its loads failed, so it can only be aborted.";
  return state_ms > CLIENT_STUCK_MS && running_loads === 0 && "Its client has not committed it.";
}

const tablesOf = ({ db, tables }) => tables.map((table) => ({ db, table }));

function state(txn) {
  const stuck = stuckReason(txn);
  return [badge("info", txn.state), stuck && [" ", badge("warn", "Stuck"), h("p.hint", stuck)]];
}

export function abortButton(view, txn, onAborted) {
  const onclick = () =>
    confirmAction({
      title: `Abort transaction ${txn.txn}?`,
      body: [
        facts({ Label: txn.label, User: txn.user, Rows: count(txn.rows) }),
        h("p", "Its rows are discarded, and its label can be used again."),
        (txn.state === "PRECOMMITTED" || txn.rows > 0) &&
          notice("warn", "A job that has checkpointed this transaction will not resend its rows."),
      ],
      verb: "Abort transaction",
      done: `Aborted transaction ${txn.txn}.`,
      action: () => view.api.finish(txn, "abort").then(onAborted),
    });
  return h("button", { onclick, "aria-label": `Abort ${txn.label}` }, "Abort…");
}

function actions(view, txn) {
  const href = pageHref(["transactions", txn.txn]);
  const review = h("a", { href, "aria-label": `Review ${txn.label}` }, "Review");
  return [
    txn.state === "PRECOMMITTED" && [review, " "],
    abortButton(view, txn, () => view.reload()),
  ];
}

export function transactionsPage(view) {
  const tableLinks = (txn) => tablesOf(txn).map((table) => h("div", tableLink(table)));
  const columns = [
    ["ID", (txn) => txn.txn],
    ["Label", (txn) => txn.label, "wrap"],
    ["Tables", (txn) => (txn.tables.length > 0 ? tableLinks(txn) : muted(`none yet in ${txn.db}`))],
    ["User", (txn) => txn.user],
    ["Began", (txn) => time(txn.begin_us), null, (txn) => txn.begin_us],
    ["State", state],
    ["Time in state", (txn) => duration(txn.state_ms * 1000), "number"],
    ["Rows", (txn) => count(txn.rows), "number", (txn) => txn.rows],
    ["", (txn) => !isCommitted(txn.state) && actions(view, txn), "number"],
  ];
  const text = (txn) =>
    [txn.txn, txn.label, txn.user, txn.state, ...tablesOf(txn).map(fullName)].join(" ");

  async function render() {
    const { transactions, transactions_left_off: leftOff } = await view.api.call(["_transactions"]);
    if (transactions.length === 0) {
      return empty("No open transactions", "Finished ones are in the timeline of their table.");
    }
    transactions.sort((a, b) => !stuckReason(a) - !stuckReason(b) || a.txn - b.txn);
    return pagedGrid(view, transactions, { columns, text, leftOff });
  }
  return [
    heading("Open transactions", filterField(view, "Filter by label, table or user")),
    h("div.card", view.panel(render, { live: true })),
  ];
}
