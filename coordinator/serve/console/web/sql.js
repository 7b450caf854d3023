// SPDX-License-Identifier: Apache-2.0
// Runs statements, and remembers them in the browser. A statement is never part of the address:
// a link must not run one, and the browser's history must not keep a password.
import { card, empty, footer, grid, h, heading, muted, notice } from "./dom.js";
import { duration, plural } from "./format.js";
import { value, valueColumns } from "./rows.js";

const ROWS_MAX = 1000;
const CELLS_MAX = 20_000;
const HISTORY_MAX = 50;
const HISTORY_CHARS_MAX = 10_000;

/** Statements on passwords and the sources of jobs, URLs (which may be signed), and telling names. */
const SECRET = /identified|passw|kafka|infile|:\/\/|secret|token|credential|(access|api).?key/i;

/** What the page's fields had when it was left. Only in memory, because it may hold a password. */
let draft;

/** The history of one user, newest first. It is empty if the browser refuses storage. */
class History {
  constructor(user) {
    this.key = `sql-history:${user}`;
  }

  list() {
    try {
      return JSON.parse(localStorage.getItem(this.key)) ?? [];
    } catch {
      return [];
    }
  }

  /** Only for statements that succeeded: in a misspelled one, SECRET could miss a password. */
  add({ db, stmt }) {
    if (SECRET.test(stmt) || stmt.length > HISTORY_CHARS_MAX) return;
    const others = this.list().filter((it) => it.db !== db || it.stmt !== stmt);
    try {
      localStorage.setItem(
        this.key,
        JSON.stringify([{ db, stmt }, ...others].slice(0, HISTORY_MAX)),
      );
    } catch {
      // The statement has run all the same.
    }
  }

  clear() {
    localStorage.removeItem(this.key);
  }
}

function outcome({ names, rows, truncated, affected_rows: affected, label }, took) {
  if (!names) {
    const written = label && ` ${plural(affected, "row")} affected, with label ${label}.`;
    return notice("good", `Done in ${took}.`, written);
  }
  const shown = rows.slice(0, Math.min(ROWS_MAX, Math.ceil(CELLS_MAX / names.length)));
  const total = plural(shown.length, "row");
  const columns = valueColumns(names, shown, (row, i) => value(row[i]));
  const summary =
    truncated || shown.length < rows.length
      ? `Only the first ${total}. Add a condition, or use tidegate sql for all.`
      : `${total} in ${took}`;
  return card("Result", h("div.rows.result", grid(shown, columns), footer(summary)));
}

export function sqlPage(view) {
  const history = new History(view.session.user);
  const unassisted = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
  const editor = h("textarea", {
    ...unassisted,
    "aria-label": "Statement",
    placeholder: "One statement, such as SHOW DATABASES",
    rows: 6,
    required: true,
    onkeydown: (e) => e.key === "Enter" && (e.ctrlKey || e.metaKey) && form.requestSubmit(),
  });
  const database = h("input", { ...unassisted, value: history.list()[0]?.db, size: 16 });
  if (draft) [database.value, editor.value] = draft;
  view.signal.addEventListener("abort", () => (draft = [database.value, editor.value]));
  const tools = [h("label", muted("Database "), database), muted("Ctrl+Enter runs it")];
  const form = h(
    "form.card.editor",
    { onsubmit },
    editor,
    footer(tools, h("button.primary", "Run")),
  );
  const output = h("div");
  const past = h("div");
  let running; // an AbortController

  async function onsubmit(event) {
    event.preventDefault();
    if (running) return;
    const statement = { db: database.value.trim(), stmt: editor.value.trim() };
    const started = performance.now();
    running = new AbortController();
    const stop = h("button", { onclick: () => running.abort() }, "Stop");
    output.replaceChildren(notice("info", "Running…", stop));
    try {
      const result = await view.api.run(statement, running.signal);
      output.replaceChildren(outcome(result, duration(1000 * (performance.now() - started))));
      history.add(statement);
      showHistory();
    } catch (error) {
      const text = running.signal.aborted ? "Stopped." : error.message;
      const doubt =
        error.unavailable && " If it changes data, it may have been applied all the same.";
      output.replaceChildren(notice("bad", text, doubt));
    }
    running = null;
  }

  function entry({ db, stmt }) {
    function onclick() {
      [database.value, editor.value] = [db, stmt];
      editor.focus();
    }
    return h("button.statement", { onclick }, h("code", stmt), muted(db));
  }

  function showHistory() {
    const entries = history.list().map(entry);
    const hint = `This browser keeps your last ${HISTORY_MAX} successful statements, except those that may hold a secret.`;
    function onclick() {
      history.clear();
      showHistory();
      editor.focus();
    }
    past.replaceChildren(
      entries.length > 0
        ? card("History", [entries, footer(hint)], h("button", { onclick }, "Clear"))
        : card("History", empty("No statements yet", hint)),
    );
  }
  showHistory();
  return [heading("SQL"), form, output, past];
}
