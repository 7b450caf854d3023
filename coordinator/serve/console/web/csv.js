// SPDX-License-Identifier: Apache-2.0
// Rows are read as CSV because it keeps the server's text. JSON.parse would round BIGINT, LARGEINT
// and DECIMAL values, also inside documents, and reorder columns whose names are numbers.

/** Returns the complete records of `text`, as arrays of strings and nulls. */
export function parseCsv(text) {
  const records = [];
  let record = [];
  let start = 0;
  let quoted = false;
  for (let i = 0; i < text.length; i++) {
    if (text[i] === '"') quoted = !quoted;
    if (quoted || (text[i] !== "," && text[i] !== "\n")) continue;
    record.push(parseField(text.slice(start, i)));
    start = i + 1;
    if (text[i] === "\n") {
      records.push(record);
      record = [];
    }
  }
  return records;
}

function parseField(text) {
  if (text.startsWith('"')) return text.slice(1, -1).replaceAll('""', '"');
  return text === "\\N" ? null : text;
}
