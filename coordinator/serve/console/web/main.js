// SPDX-License-Identifier: Apache-2.0
// Routes addresses to pages. A page is a function from a View to elements.
import { empty, h, notice, tab } from "./dom.js";
import { eventsPage } from "./events.js";
import { failedLoadsPage } from "./failed_loads.js";
import { helpPage } from "./help.js";
import { jobsPage } from "./jobs.js";
import { nodePage } from "./nodes.js";
import { overviewPage } from "./overview.js";
import { precommitPage } from "./precommit.js";
import { recycleBinPage } from "./recycle_bin.js";
import { sqlPage } from "./sql.js";
import { statusBanner } from "./status.js";
import { tablePage } from "./table.js";
import { tablesPage } from "./tables.js";
import { transactionsPage } from "./transactions.js";
import { pageHref } from "./url.js";
import { usersPage } from "./users.js";
import { View, replaceContent } from "./view.js";

const PAGES = [
  {
    name: "overview",
    title: "Overview",
    render: (view) => (view.path.length > 2 ? nodePage(view) : overviewPage(view)),
    admin: true,
  },
  {
    name: "tables",
    title: "Tables",
    render: (view) => (view.path.length > 2 ? tablePage(view) : tablesPage(view)),
  },
  {
    name: "transactions",
    title: "Transactions",
    render: (view) => (view.path.length > 1 ? precommitPage(view) : transactionsPage(view)),
  },
  { name: "jobs", title: "Jobs", render: jobsPage },
  { name: "failed-loads", title: "Failed loads", render: failedLoadsPage },
  { name: "recycle-bin", title: "Recycle bin", render: recycleBinPage },
  { name: "sql", title: "SQL", render: sqlPage },
  { name: "events", title: "Events", render: eventsPage, admin: true },
  { name: "users", title: "Users", render: usersPage, admin: true },
  { name: "help", render: helpPage }, // without a tab
];

/** The old page stays this long while the new one loads, which avoids flicker. */
const SWAP_MS = 400;

const main = document.querySelector("main");
let current;

async function show(view, previous) {
  view.session ??= await view.api.call(["_whoami"]);
  const { user, admin, coordinator } = view.session;
  const pages = PAGES.filter((page) => admin || !page.admin);
  view.path[0] ??= pages[0].name;
  const page = PAGES.find(({ name }) => name === view.path[0]);
  const tabs = pages
    .filter((p) => p.title)
    .map((p) => tab(pageHref([p.name]), p.title, p === page));
  replaceContent(document.getElementById("pages"), h("div.tabs", tabs));
  document.getElementById("session").textContent = `${user} · coordinator ${coordinator} · UTC`;
  const subject = view.path.slice(1, 3).join(view.path[0] === "tables" ? "." : " ");
  document.title = `${subject || page?.title || "Not found"} · Tidegate`;

  const banner = statusBanner(view);
  const content = pages.includes(page)
    ? page.render(view)
    : empty(page ? "This page needs ADMIN_PRIV" : "No such page", "Choose one of the pages above.");
  await Promise.race([view.loaded(), new Promise((resolve) => setTimeout(resolve, SWAP_MS))]);
  if (view.signal.aborted) return;
  const restoreFocus = replaceContent(main, h("div", banner, content));
  if (String(view.path) !== String(previous?.path)) scrollTo(0, 0);
  await view.loaded();
  if (view.signal.aborted) return;
  restoreFocus();
  main.querySelector(".details")?.scrollIntoView({ block: "nearest" });
}

async function navigate() {
  const previous = current;
  let view;
  previous?.close();
  main.firstElementChild.classList.add("leaving");
  document.querySelector("dialog")?.close();
  try {
    current = view = new View(location.hash, previous?.session);
    await show(view, previous);
  } catch (error) {
    if (view?.signal.aborted) return;
    main.replaceChildren(notice("bad", `Could not open this page: ${error.message}`));
  }
}

addEventListener("hashchange", navigate);
navigate();
