// SPDX-License-Identifier: Apache-2.0
// The banner at the top of every page: the response of /api/status.
import { badge, h, link, muted } from "./dom.js";
import { count, plural } from "./format.js";
import { nodeHref, tableHref } from "./url.js";

const TONES = { ok: "good", warning: "warn", critical: "bad" };
const VERDICTS = {
  working: "work",
  partial: "fail for some tables",
  failing: "fail",
  unknown: "may or may not work",
};

const joined = (items) => items.flatMap((item, i) => (i > 0 ? [", ", item] : [item]));

function problem(
  view,
  { name, severity, reason, action, nodes, tables, tables_left_off: leftOff },
) {
  const table = (t) => [link(tableHref(t), `${t.db}.${t.table}`), t.name && ` (${t.name})`];
  const node = ({ role, id, http, condition }) => [
    view.session.admin ? link(nodeHref(role, id), `${role} ${id}`) : `${role} ${id}`,
    ` (${http}, ${condition})`,
  ];
  const line = (title, content) => h("p", muted(`${title} `), content);
  return h(
    "li",
    h("p", badge(TONES[severity], name), " ", reason),
    tables.length > 0 &&
      line("Tables:", [joined(tables.map(table)), leftOff > 0 && ` and ${count(leftOff)} more`]),
    nodes.length > 0 && line("Nodes:", joined(nodes.map(node))),
    line("To do:", action),
  );
}

/** A user who can open the overview sees the problems there, and those of a node on its page. */
function problemsFor({ session, path: [page, role, id] }, problems) {
  if (!session.admin || (page === "overview" && !id)) return problems;
  const isThis = (node) => node.role === role && String(node.id) === id;
  return problems.filter(({ nodes }) => page === "overview" && nodes.some(isThis));
}

function banner(view, { status, loads, reads, problems, leader, answered_by: self }) {
  const headline =
    loads === reads
      ? `Loads and reads ${VERDICTS[loads]}.`
      : `Loads ${VERDICTS[loads]}. Reads ${VERDICTS[reads]}.`;
  const summary = problems.length > 0 ? plural(problems.length, "problem") : "No problems";
  const shown = problemsFor(view, problems);
  return h(
    `section.status.${TONES[status]}`,
    { "aria-label": "Status" },
    h(
      "p",
      h("strong", headline),
      " ",
      shown.length < problems.length ? link("#/overview", summary) : h("span", summary),
      leader !== self && `, as far as coordinator ${self} can tell without the leader`,
      ".",
    ),
    shown.length > 0 &&
      h(
        "ul",
        shown.map((it) => problem(view, it)),
      ),
  );
}

export const statusBanner = (view) =>
  view.panel(async () => banner(view, await view.api.call(["status"])), { live: true });
