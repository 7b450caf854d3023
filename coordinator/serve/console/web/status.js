// SPDX-License-Identifier: Apache-2.0
// The banner at the top of every page: the response of /api/status.
import { badge, h, link, muted } from "./dom.js";
import { count, duration, plural } from "./format.js";
import { helpHref, inline } from "./help.js";
import { nodeHref, pageHref, tableHref } from "./url.js";

const TONES = { ok: "good", warning: "warn", critical: "bad" };
const VERDICTS = {
  working: "work",
  partial: "partly fail",
  failing: "fail",
  unknown: "may or may not work",
};

const joined = (items) => items.flatMap((item, i) => (i > 0 ? [", ", item] : [item]));

/** The page with the details of a problem, by its name. */
const DETAILS = [
  [/^loads_(failing|rejected)/, "failed-loads", "Show the failed loads"],
  [/transaction|^publish/, "transactions", "Show the transactions"],
  [/^(routine_load|export|load_job)/, "jobs", "Show the jobs"],
  [/^recycle_bin/, "recycle-bin", "Show the recycle bin"],
];

const line = (title, ...content) => h("p", muted(`${title} `), content);

function finding({ name, severity, reason, tables, tables_left_off: leftOff }) {
  const table = (t) => {
    const particulars = [t.name, t.label && `label ${t.label}`, t.detail].filter(Boolean);
    return [
      link(tableHref(t), `${t.db}.${t.table}`),
      particulars.length > 0 && ` (${particulars.join(", ")})`,
    ];
  };
  const [, page, text] = DETAILS.find(([pattern]) => pattern.test(name)) ?? [];
  return [
    h("p", badge(TONES[severity], name), " ", reason, " ", page && link(pageHref([page]), text)),
    tables.length > 0 &&
      line("Tables:", joined(tables.map(table)), leftOff > 0 && ` and ${count(leftOff)} more`),
  ];
}

function problem(view, cause, problems) {
  const node = ({ role, id, http, condition }) => [
    view.session.admin ? link(nodeHref(role, id), `${role} ${id}`) : `${role} ${id}`,
    ` (${http}, ${condition})`,
  ];
  const effects = problems.filter((it) => it.caused_by === cause.name);
  return h(
    "li",
    finding(cause),
    cause.nodes.length > 0 && line("Nodes:", joined(cause.nodes.map(node))),
    line("To do:", inline(cause.action)),
    line("See:", link(helpHref(cause.documentation), cause.documentation)),
    effects.length > 0 && [line("As a result:"), h("div.effects", effects.map(finding))],
  );
}

/** A user who can open the overview sees the problems there, and those of a node on its page. */
function problemsFor({ session, path: [page, role, id] }, problems) {
  if (!session.admin || (page === "overview" && !id)) return problems;
  const isThis = (node) => node.role === role && String(node.id) === id;
  return problems.filter(({ nodes }) => page === "overview" && nodes.some(isThis));
}

function banner(view, { status, loads, reads, problems, repair, leader, answered_by: self }) {
  const headline =
    loads === reads
      ? `Loads and reads ${VERDICTS[loads]}.`
      : `Loads ${VERDICTS[loads]}. Reads ${VERDICTS[reads]}.`;
  const causes = problems.filter((it) => !it.caused_by);
  const summary = causes.length > 0 ? plural(causes.length, "problem") : "No problems";
  const shown = problemsFor(view, causes);
  return h(
    `section.status.${TONES[status]}`,
    { "aria-label": "Status" },
    h(
      "p",
      h("strong", headline),
      " ",
      shown.length < causes.length ? link("#/overview", summary) : h("span", summary),
      leader !== self && `, as far as coordinator ${self} can tell without the leader`,
      ".",
      repair && ` Repair has ${plural(repair.replicas_left, "replica")} left`,
      repair && (repair.seconds_left ? `, for about ${duration(repair.seconds_left * 1e6)}.` : "."),
    ),
    shown.length > 0 &&
      h(
        "ul",
        shown.map((it) => problem(view, it, problems)),
      ),
  );
}

export const statusBanner = (view) =>
  view.panel(async () => banner(view, await view.api.call(["status"])), { live: true });
