// SPDX-License-Identifier: Apache-2.0
// A section of a page in docs/operate. The pages are embedded, so they are there during an outage.
import { card, empty, grid, h, heading, link } from "./dom.js";
import { pageHref } from "./url.js";

/** The address of a target such as "runbook.md#disk-full". */
export const helpHref = (target) => pageHref(["help", ...target.split("#")]);

/** Markdown's code, bold text and links. A link that leaves docs/operate becomes text. */
export function inline(text, file = "") {
  return text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/).map((part, i) => {
    if (i % 2 === 0) return part;
    if (part[0] === "`") return h("code", part.slice(1, -1));
    if (part[0] === "*") return h("b", inline(part.slice(2, -2), file));
    const [label, target] = part.slice(1, -1).split("](");
    if (target.includes("/")) return inline(label);
    return link(helpHref(target.replace(/^#/, `${file}#`)), inline(label));
  });
}

function block(text, file) {
  const lines = text.split("\n");
  if (/^ *```/.test(text)) return h("pre", lines.slice(1, -1).join("\n"));
  if (text[0] === "#") return h("h3", text.replace(/^#+ /, ""));
  if (text[0] === "|") {
    const [titles, , ...rows] = lines.map((line) => line.split(/(?<!\\)\|/).slice(1, -1));
    const columns = titles.map((title, i) => [title, (row) => inline(row[i], file), "wrap"]);
    return grid(rows, columns);
  }
  return text.split(/\n(?=- |\d+\. )/).map((item) => h("p", inline(item.replace(/^-/, "•"), file)));
}

async function section({ path: [, file, anchor], signal }) {
  const response = await fetch(`${location.origin}/ui/${encodeURIComponent(file)}`, { signal });
  const blocks = (await response.text()).match(/ *```[^]*?```|.+(\n(?! *```).+)*/g) ?? [];
  const level = (text) => text.match(/^#+(?= )/)?.[0].length ?? Infinity;
  const title = (text) => text.slice(level(text) + 1);
  const slug = (text) =>
    title(text)
      .toLowerCase()
      .replaceAll(" ", "-")
      .replace(/[^\w-]/g, "");
  const first = blocks.findIndex((text) => (anchor ? slug(text) === anchor : level(text) === 1));
  if (first < 0) return empty("No such section", "Choose one of the pages above.");
  const end = blocks.findIndex((text, i) => i > first && level(text) <= level(blocks[first]));
  const body = blocks.slice(first + 1, end < 0 ? undefined : end).map((it) => block(it, file));
  return card(title(blocks[first]), h("div.help", body));
}

export const helpPage = (view) => [heading("Documentation"), view.panel(() => section(view))];
