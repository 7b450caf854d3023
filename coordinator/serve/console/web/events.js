// SPDX-License-Identifier: Apache-2.0
// The audit trail: who changed tables, users and nodes.
import { card, empty, field, footer, grid, h, heading, link } from "./dom.js";
import { isoTime } from "./format.js";
import { value } from "./rows.js";
import { pageHref } from "./url.js";

const PAGE_EVENTS = 50;
const RECENT_EVENTS = 5;

const COLUMNS = [
  ["Time", (it) => isoTime(it.time), "lead"],
  ["User", (it) => it.user],
  ["Address", (it) => it.address],
  ["Action", (it) => it.action],
  ["Object", (it) => it.object, "wrap"],
  ["Detail", (it) => it.detail && value(it.detail), "wrap value"],
];

const table = (events) =>
  events.length > 0
    ? grid(events, COLUMNS)
    : empty("No events", "Changes that users make to tables, users and nodes appear here.");

/** `object` is as in /api/_audit, or undefined. Not live, since it may search the archive. */
export function recentEvents(view, object) {
  const render = async () =>
    table((await view.api.call(["_audit"], { object, limit: RECENT_EVENTS })).events);
  return card(
    "Recent events",
    view.panel(render),
    link(pageHref(["events"], { object }), "All events"),
  );
}

export function eventsPage(view) {
  const { by, object, cursor } = view.params;
  const href = (changes) => pageHref(view.path, { by, object, ...changes });

  async function render() {
    const { events } = await view.api.call(["_audit"], { by, object, cursor, limit: PAGE_EVENTS });
    const next = events.at(-1)?.next_cursor;
    return [
      table(events),
      (cursor || next) &&
        footer(cursor && link(href(), "Newest"), next && link(href({ cursor: next }), "Older")),
    ];
  }
  const hint = { placeholder: "Object, such as db.table", size: 22 };
  return [
    heading(
      "Events",
      field("User", by, (text) => href({ by: text }), { size: 10 }),
      field("Object", object, (text) => href({ object: text }), hint),
    ),
    h("div.card", view.panel(render)),
  ];
}
