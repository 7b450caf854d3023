// SPDX-License-Identifier: Apache-2.0
// Parses the JSON result of a statement. JSON.parse would round large numbers and drop trailing
// zeros, and cannot read a response that was cut off.

const ROWS_START = '],"data":[';
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"?|[[\]{},]/g;

const cell = (json) => (json[0] === '"' || json === "null" ? JSON.parse(json) : json);

/** The column names and complete rows, whose values are strings or null. Null without a result. */
export function parseResult(text) {
  const start = text.indexOf(ROWS_START);
  if (start < 0) return null;
  const names = JSON.parse(`${text.slice(0, start)}]}}`).data.meta.map(({ name }) => name);
  const body = text.slice(start + ROWS_START.length);
  const rows = [];
  let [depth, row, from] = [0, [], 0];
  for (const { 0: token, index } of body.matchAll(TOKENS)) {
    if (depth === 1 && ",]".includes(token)) row.push(cell(body.slice(from, index)));
    if (depth <= 1 && (depth === 0 || token === ",")) from = index + 1;
    if ("[{".includes(token)) depth++;
    if ("]}".includes(token) && --depth === 0) rows.push(row.splice(0));
    if (depth < 0) break;
  }
  return { names, rows };
}
