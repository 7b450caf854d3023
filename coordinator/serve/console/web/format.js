// SPDX-License-Identifier: Apache-2.0
// Formats metadata. The values in rows are never converted; see csv.js.

export const count = (n) => n.toLocaleString("en-US");
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
export const compact = (n) =>
  n.toLocaleString("en-US", { notation: "compact", maximumSignificantDigits: 3 });

const round = (n) => Number(n.toFixed(n < 100 ? 1 : 0));

export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  const power = Math.floor(Math.log2(Math.max(n, 1)) / 10);
  return `${round(n / 1024 ** power)} ${units[power]}`;
}

export function duration(us) {
  const units = Object.entries({ d: 86400e6, h: 3600e6, min: 60e6, s: 1e6, ms: 1e3 });
  const [name, size] = units.find(([, size]) => us >= size) ?? units.at(-1);
  return `${round(Math.max(us, 0) / size)} ${name}`;
}

/** Times are in UTC, like those in the logs. */
export const time = (us) => new Date(us / 1000).toISOString().slice(0, 19).replace("T", " ");
export const isoTime = (rfc3339) => time(Date.parse(rfc3339) * 1000);
export const exactTime = (us) => `${time(us)}.${String(us % 1e6).padStart(6, "0")}`;

/** An error message without the prefixes that Doris clients expect. */
export const message = (text) =>
  text.replace(/^(\[[A-Z_]+\])?(TStatus: )?(errCode = \d+, detailMessage = )?/, "");

/** A load's comment without the hashes that `tidegate load` appends for its own use. */
export const comment = (text) => text?.replace(/ ?\[paths( [0-9a-f]{8})+( \.\.\.)?\]$/, "") || null;

export const sqlName = (name) => `\`${name.replaceAll("`", "``")}\``;
export const shellWord = (word) =>
  /^[\w.:/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
