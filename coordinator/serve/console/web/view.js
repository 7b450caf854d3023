// SPDX-License-Identifier: Apache-2.0
// One visit to an address. It owns the requests and timers of the page, and ends on navigation.
import { Api } from "./api.js";
import { h, notice } from "./dom.js";
import { pageHref, parseHref } from "./url.js";

const REFRESH_MS = 5000;

export class View {
  #controller = new AbortController();
  #firstLoads = [];
  signal = this.#controller.signal;
  api = new Api(this.signal);

  constructor(href, session) {
    const { path, params } = parseHref(href);
    Object.assign(this, { path, params, session });
  }

  close() {
    this.#controller.abort();
  }

  /** The address of this page with other parameters; null removes one. */
  href(changes) {
    return pageHref(this.path, { ...this.params, ...changes });
  }

  /** Opens this address again, with fresh data. */
  reload() {
    dispatchEvent(new HashChangeEvent("hashchange"));
  }

  /** Resolves once every panel has content, including panels that others create meanwhile. */
  async loaded() {
    for (const load of this.#firstLoads) await load;
  }

  /**
   * An element that shows the result of the async function `render`, or its error. A live panel
   * repeats that while the page is visible, and keeps its last content, dimmed, during errors.
   */
  panel(render, { live = false } = {}) {
    const problem = h("div");
    const content = h("div.content", h("div"));
    const panel = h("div.panel", { "aria-busy": true }, problem, content);

    const update = async () => {
      try {
        const fresh = h("div", await render());
        const pressed = content.matches(":active"); // replacing it now would lose the click
        if (!pressed && !fresh.isEqualNode(content.firstChild)) replaceContent(content, fresh);
        problem.replaceChildren();
      } catch (error) {
        if (this.signal.aborted) return;
        if (error.code === undefined) console.error(error);
        live &&= !error.denied; // waiting does not help, and each attempt may count as a failed login
        const retry =
          error.code !== 400 && h("button", { onclick: () => location.reload() }, "Reload");
        problem.replaceChildren(notice("bad", error.message, live ? h("i", "Retrying…") : retry));
      }
      content.classList.toggle("stale", problem.hasChildNodes());
      panel.removeAttribute("aria-busy");
      if (live) setTimeout(refresh, REFRESH_MS);
    };
    const refresh = () => {
      const { signal } = this;
      if (document.hidden) addEventListener("visibilitychange", refresh, { once: true, signal });
      else if (!signal.aborted) update();
    };
    this.#firstLoads.push(update());
    return panel;
  }
}

/**
 * Replaces the only child of `parent`, keeping the focus and scroll positions. Returns a function
 * that restores the focus if its control has appeared only later.
 */
export function replaceContent(parent, child) {
  const controls = () => [...parent.querySelectorAll("a, button, input, select")];
  const nameOf = (control) => control.getAttribute("aria-label") ?? control.textContent;
  const focused = controls().find((control) => control === document.activeElement);
  const offsets = [...parent.querySelectorAll(".scroll")].map((box) => box.scrollLeft);
  parent.replaceChildren(child);
  parent.querySelectorAll(".scroll").forEach((box, i) => (box.scrollLeft = offsets[i] ?? 0));
  function restoreFocus() {
    if (!focused || document.activeElement !== document.body) return;
    const successor = controls().find((control) => nameOf(control) === nameOf(focused));
    successor?.focus({ preventScroll: true });
  }
  restoreFocus();
  return restoreFocus;
}
