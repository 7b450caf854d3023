// SPDX-License-Identifier: Apache-2.0
// A client of the public HTTP API. The browser adds the credentials.
import { parseCsv } from "./csv.js";
import { message } from "./format.js";
import { parseResult } from "./result.js";
import { url } from "./url.js";

const TIMEOUT_MS = 60_000;
const READ_CHARS_MAX = 8 << 20;

/** The server puts this between the rows of a result and an error. No row has it by chance. */
const ERROR_MARK = crypto.getRandomValues(new Uint32Array(4)).join("-");
const hex = (text) => [...text].map((c) => c.charCodeAt(0).toString(16)).join("");
const MARK_HEADER = { "X-Tidegate-Error-Mark": hex(ERROR_MARK) };

class ApiError extends Error {
  /** `code` is an HTTP status, the code in a response's envelope, or 0 without a response. */
  constructor(code, text, cause) {
    super(message(text));
    this.code = code;
    this.denied = code === 401 || code === 403 || cause === "NO_PRIVILEGE";
    this.unavailable = code === 0 || code >= 500;
  }
}

async function errorOf(response) {
  const type = response.headers.get("Content-Type") ?? "";
  let text = `The server responded with HTTP ${response.status}.`; // such as a proxy's error page
  if (type.startsWith("text/plain")) text = await response.text();
  if (type.startsWith("application/json")) {
    const body = await response.json();
    text = body.data ?? body.msg ?? text;
  }
  return new ApiError(response.status, text);
}

/** Stops after READ_CHARS_MAX, which also ends the request on the server. */
async function readBounded({ body }) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  while (text.length < READ_CHARS_MAX) {
    const { done, value } = await reader.read().catch(() => {
      throw new ApiError(0, "The response broke off.");
    });
    if (done) break;
    text += value;
  }
  await reader.cancel();
  const [, late] = text.split(ERROR_MARK);
  if (late) {
    const { code, data, msg } = JSON.parse(late.slice(late.indexOf("\r\n\r\n")));
    const status = Number.parseInt(late, 10);
    throw new ApiError(status === 200 ? code : status, data ?? msg);
  }
  return { text, truncated: text.length >= READ_CHARS_MAX };
}

/** Paths are arrays of the segments after /api. Aborting the signal cancels all requests. */
export class Api {
  constructor(signal) {
    this.signal = signal;
  }

  async request(path, params, options) {
    // A browser resolves these even if they are encoded, so the request would be about another object.
    if (path.some((segment) => segment === "." || segment === ".."))
      throw new ApiError(1, 'An address cannot contain the name "." or ".."; use the SQL page.');
    const signal = AbortSignal.any([this.signal, AbortSignal.timeout(TIMEOUT_MS)]);
    // fetch refuses a relative address if that of the page includes credentials.
    const address = location.origin + url(["api", ...path], params);
    const init = { signal, cache: "no-store", headers: MARK_HEADER, ...options };
    const response = await fetch(address, init).catch(() => {
      throw new ApiError(0, `No response from ${location.host}; try another coordinator.`);
    });
    if (!response.ok) throw await errorOf(response);
    return response;
  }

  /** Returns the `data` of the response's envelope. */
  async call(path, params, options) {
    const response = await this.request(path, params, options);
    const { code, data } = await response.json();
    if (code !== 0) throw new ApiError(code, data, response.headers.get("X-Tidegate-Cause"));
    return data;
  }

  /** Runs a statement about the catalog. Returns an object for each row. */
  async sql(stmt) {
    const options = { method: "POST", body: JSON.stringify({ stmt }) };
    const { meta, data } = await this.call(["query", "internal"], {}, options);
    return data.map((row) => Object.fromEntries(meta.map(({ name }, i) => [name, row[i]])));
  }

  /** Runs any statement, without a time limit. Returns what parseResult does, or else its status. */
  async run({ db, stmt }, stop) {
    const signal = AbortSignal.any([this.signal, stop]);
    const options = { method: "POST", body: JSON.stringify({ stmt }), signal };
    const response = await this.request(["query", "internal", ...(db ? [db] : [])], {}, options);
    const { text, truncated } = await readBounded(response);
    const result = parseResult(text);
    if (result) return { ...result, truncated };
    const { code, data } = JSON.parse(text);
    if (code !== 0) throw new ApiError(code, data);
    return data;
  }

  /** `operation` is "commit" or "abort". `condition` has further headers. */
  async finish({ db, txn }, operation, condition = {}) {
    const headers = { txn_id: txn, txn_operation: operation, ...condition };
    const options = { method: "PUT", headers };
    const response = await this.request([db, "_stream_load_2pc"], {}, options);
    const { status, msg } = await response.json();
    if (status !== "Success") throw new ApiError(1, msg);
  }

  /** Reads at most `max` CSV records. `truncated` says that the response had more. */
  async rows(path, params, max) {
    const response = await this.request(path, { format: "csv", ...params });
    const { headers } = response;
    const { text, truncated } = await readBounded(response);
    const rows = parseCsv(text);
    return {
      rows: rows.slice(0, max),
      truncated: truncated || rows.length > max,
      tableId: headers.get("X-Tidegate-Table-Id"),
      next: headers.get("X-Tidegate-More") === "true" ? headers.get("X-Tidegate-Token") : null,
    };
  }
}
