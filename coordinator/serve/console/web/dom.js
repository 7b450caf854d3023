// SPDX-License-Identifier: Apache-2.0
// Builds elements. Strings always become text nodes, so data is never parsed as HTML.

/**
 * h("a.button", { href, onclick }, "text", [more, children]). The attributes are optional.
 * Attributes and children that are null, undefined or false are left out.
 */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  element.classList.add(...classes);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "style") Object.assign(element.style, value);
    else if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (isPresent(value)) element.setAttribute(name, value);
  }
  element.append(...children.flat(Infinity).filter(isPresent));
  return element;
}

const isPresent = (value) => value != null && value !== false;

export const link = (href, ...text) => h("a", { href }, text);
export const muted = (text) => h("span.muted", text);
export const empty = (title, hint) => h("div.empty", h("strong", title), h("p", hint));
export const footer = (...content) => h("footer", content);

/** A tone is good, warn, bad, info or plain. */
export const badge = (tone, text) => h(`span.badge.${tone}`, text);
export const notice = (tone, ...text) =>
  h(`p.notice.${tone}`, { role: tone === "bad" ? "alert" : "status" }, text);

export const heading = (title, ...tools) => h("div.heading", h("h1", title), tools);
export const card = (title, body, ...tools) =>
  h("section.card", { "aria-label": title }, h("header", h("h2", title), tools), body);
export const stat = (name, value, note) => h("div.stat", muted(name), h("strong", value), note);
export const tab = (href, text, current) => h("a", { href, "aria-current": current }, text);

/** Names and values, from an object. */
export function facts(values) {
  const present = Object.entries(values).filter(([, value]) => isPresent(value));
  return h(
    "dl",
    present.map(([name, value]) => h("div", h("dt", name), h("dd", value))),
  );
}

/**
 * A column is [title, item => content, optional class]. `header` gives the attributes and content
 * of a column's head. Narrow screens show the title with each cell instead.
 */
export function grid(items, columns, { rowAttributes = () => ({}), header = () => [] } = {}) {
  const head = columns.map((column) => {
    const [attributes, content = column[0]] = header(column);
    return h("th", { class: column[2], scope: "col", ...attributes }, content);
  });
  const cells = (item) =>
    columns.map(([title, cell, style]) =>
      h("td", { class: style, "data-title": title }, cell(item)),
    );
  const rows = items.map((item) => h("tr", rowAttributes(item), cells(item)));
  return h("div.scroll", h("table", h("thead", h("tr", head)), h("tbody", rows)));
}

/** An input that goes to the address href(text) on Enter. */
export function field(name, value, href, attributes) {
  const input = h("input", { "aria-label": name, placeholder: name, value, ...attributes });
  const onsubmit = (event) => {
    event.preventDefault();
    location.hash = href(input.value.trim());
  };
  return h("form", { onsubmit }, input);
}

/** Shows a notice above every page, until the user's next click or key. */
function announce(text) {
  const element = h("div.announcement", notice("good", text));
  document.body.append(element);
  for (const type of ["click", "keydown"])
    addEventListener(type, () => element.remove(), { once: true });
}

/**
 * Asks before running an action. If that fails, the dialog stays open with the error; otherwise the
 * optional text `done` is shown. It cannot be confirmed until the optional promise `ready` is
 * fulfilled.
 */
export function confirmAction({ title, body, verb, action, done, ready, style = "danger" }) {
  const outcome = h("div");
  const proceed = h(`button.${style}`, { onclick: run, disabled: Boolean(ready) }, verb);
  const cancel = h("button", { autofocus: true, onclick: () => dialog.close() }, "Cancel");
  const attributes = { "aria-label": title, onclose: () => dialog.remove(), onkeydown };
  const dialog = h("dialog", attributes, h("h2", title), body, outcome, footer(cancel, proceed));

  function onkeydown({ key, target }) {
    if (key === "Enter" && target.matches("input")) proceed.click();
  }
  async function run() {
    // The request cannot be taken back, so nothing may close the dialog as if it could.
    const buttons = dialog.querySelectorAll("button");
    const holdEscape = (event) => event.key === "Escape" && event.preventDefault();
    addEventListener("keydown", holdEscape);
    for (const button of buttons) button.disabled = true;
    outcome.replaceChildren(notice("info", "The request has been sent…"));
    try {
      await action();
      dialog.close();
      if (done) announce(done);
    } catch (error) {
      const doubt = error.unavailable && " The request may have been applied all the same.";
      outcome.replaceChildren(notice("bad", error.message, doubt));
    }
    removeEventListener("keydown", holdEscape);
    for (const button of buttons) button.disabled = false;
  }
  ready?.then(() => (proceed.disabled = false)).catch(() => {}); // the body shows the error
  document.body.append(dialog);
  dialog.showModal();
}
