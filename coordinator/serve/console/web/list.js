// SPDX-License-Identifier: Apache-2.0
// A long list, filtered by the parameter `q`, ordered by `sort` and paged by `page`.
import { empty, field, footer, grid, link } from "./dom.js";
import { count } from "./format.js";

const PAGE_ITEMS = 50;

export const filterField = (view, name) =>
  field(name, view.params.q, (q) => view.href({ q, page: null }), { size: 30 });

/** `sort` is the title of a column, after a minus sign for descending order. */
function sortItems(items, columns, sort) {
  const key = columns.find(([title]) => sort === title || sort === `-${title}`)?.[3];
  const compare = (a, b) => (typeof a === "string" ? a.localeCompare(b) : a - b);
  if (key) items.sort((a, b) => (sort[0] === "-" ? -1 : 1) * compare(key(a), key(b)));
}

/** Numbers start with the largest. */
function sortHeader(view, [title, , style, key]) {
  if (!key) return [];
  const order = { [title]: "ascending", [`-${title}`]: "descending" };
  const [first, second] = style === "number" ? [`-${title}`, title] : [title, `-${title}`];
  const { sort } = view.params;
  const href = view.href({ sort: sort === first ? second : first, page: null });
  return [{ "aria-sort": [first, second].includes(sort) && order[sort] }, link(href, title)];
}

/**
 * A column with a fourth element, item => string or number, is sortable. `text` gives the searchable
 * text of an item. `leftOff` counts those that the server omitted.
 */
export function pagedGrid(view, items, { columns, text, leftOff = 0 }) {
  const wanted = (view.params.q ?? "").toLowerCase();
  const found = items.filter((item) => text(item).toLowerCase().includes(wanted));
  const omitted = leftOff > 0 ? ` The server left off ${count(leftOff)} more.` : "";
  if (found.length === 0) return empty("Nothing matches", `Change or clear the filter.${omitted}`);
  sortItems(found, columns, view.params.sort);
  const pages = Math.ceil(found.length / PAGE_ITEMS);
  const page = Math.min(Math.max(parseInt(view.params.page) || 1, 1), pages);
  return [
    grid(found.slice((page - 1) * PAGE_ITEMS, page * PAGE_ITEMS), columns, {
      header: (column) => sortHeader(view, column),
    }),
    (pages > 1 || leftOff > 0) &&
      footer(
        `Page ${page} of ${pages}.${omitted}`,
        page > 1 && link(view.href({ page: page - 1 }), "Previous"),
        page < pages && link(view.href({ page: page + 1 }), "Next"),
      ),
  ];
}
