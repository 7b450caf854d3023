// SPDX-License-Identifier: Apache-2.0
// The banner at the top of every page: the response of /api/status.
import { badge, h, link, muted } from "./dom.js";
import { count, plural } from "./format.js";
import { tableHref } from "./url.js";

const TONES = { ok: "good", warning: "warn", critical: "bad" };
const VERDICTS = {
  working: "work",
  partial: "fail for some tables",
  failing: "fail",
  unknown: "may or may not work",
};

const joined = (items) => items.flatMap((item, i) => (i > 0 ? [", ", item] : [item]));

function problem({ name, severity, reason, action, nodes, tables, tables_left_off: leftOff }) {
  const table = (t) => [link(tableHref(t), `${t.db}.${t.table}`), t.name && ` (${t.name})`];
  const node = ({ role, id, http, condition }) => `${role} ${id} (${http}, ${condition})`;
  const line = (title, content) => h("p", muted(`${title} `), content);
  return h(
    "li",
    h("p", badge(TONES[severity], name), " ", reason),
    tables.length > 0 &&
      line("Tables:", [joined(tables.map(table)), leftOff > 0 && ` and ${count(leftOff)} more`]),
    nodes.length > 0 && line("Nodes:", nodes.map(node).join(", ")),
    line("To do:", action),
  );
}

/** Only the overview shows the problems to a user who can open it. */
function banner(view, { status, loads, reads, problems, leader, answered_by: self }) {
  const headline =
    loads === reads
      ? `Loads and reads ${VERDICTS[loads]}.`
      : `Loads ${VERDICTS[loads]}. Reads ${VERDICTS[reads]}.`;
  const summary = problems.length > 0 ? plural(problems.length, "problem") : "No problems";
  const isBrief = view.session.admin && view.path[0] !== "overview";
  return h(
    `section.status.${TONES[status]}`,
    { "aria-label": "Status" },
    h(
      "p",
      h("strong", headline),
      " ",
      isBrief && problems.length > 0 ? link("#/overview", summary) : summary,
      leader !== self && `, as far as coordinator ${self} can tell without the leader`,
      ".",
    ),
    !isBrief && problems.length > 0 && h("ul", problems.map(problem)),
  );
}

export const statusBanner = (view) =>
  view.panel(async () => banner(view, await view.api.call(["status"])), { live: true });
