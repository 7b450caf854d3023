// SPDX-License-Identifier: Apache-2.0
// A long list, filtered by the parameter `q` and paged by `page`.
import { empty, field, footer, grid, link } from "./dom.js";
import { count } from "./format.js";
import { pageHref } from "./url.js";

const PAGE_ITEMS = 50;

export const filterField = (view, name) =>
  field(name, view.params.q, (q) => pageHref(view.path, { q }), { size: 30 });

/** `text` gives the searchable text of an item. `leftOff` counts those that the server omitted. */
export function pagedGrid(view, items, { columns, text, leftOff = 0 }) {
  const wanted = (view.params.q ?? "").toLowerCase();
  const found = items.filter((item) => text(item).toLowerCase().includes(wanted));
  const omitted = leftOff > 0 ? ` The server left off ${count(leftOff)} more.` : "";
  if (found.length === 0) return empty("Nothing matches", `Change or clear the filter.${omitted}`);
  const pages = Math.ceil(found.length / PAGE_ITEMS);
  const page = Math.min(Math.max(parseInt(view.params.page) || 1, 1), pages);
  return [
    grid(found.slice((page - 1) * PAGE_ITEMS, page * PAGE_ITEMS), columns),
    (pages > 1 || leftOff > 0) &&
      footer(
        `Page ${page} of ${pages}.${omitted}`,
        page > 1 && link(view.href({ page: page - 1 }), "Previous"),
        page < pages && link(view.href({ page: page + 1 }), "Next"),
      ),
  ];
}
