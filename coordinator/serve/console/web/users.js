// SPDX-License-Identifier: Apache-2.0
// Users and their grants.
import { h, heading, link } from "./dom.js";
import { filterField, pagedGrid } from "./list.js";
import { pageHref } from "./url.js";

const nameOf = (user) => user.UserIdentity.slice(1, -"'@'%'".length);

/** Doris's notation is "internal.db: Select_priv,Load_priv; internal.other: ...". */
const grants = (text) =>
  text
    ?.split(/(?:^|; )internal\./)
    .filter(Boolean)
    .map((grant) => h("div", grant.replaceAll("_priv,", "_priv, ")));

const COLUMNS = [
  ["User", nameOf, "wrap lead", nameOf],
  ["On everything", (user) => grants(user.GlobalPrivs), "wrap"],
  ["On databases", (user) => grants(user.DatabasePrivs), "wrap"],
  ["On tables", (user) => grants(user.TablePrivs), "wrap"],
  [
    "",
    (user) => link(pageHref(["events"], { by: nameOf(user) }), "Changes by this user"),
    "number",
  ],
];

export function usersPage(view) {
  const text = (user) => Object.values(user).join(" ");
  const render = async () =>
    pagedGrid(view, await view.api.sql("SHOW ALL GRANTS"), { columns: COLUMNS, text });
  return [
    heading("Users", filterField(view, "Filter by user, table or privilege")),
    h("div.card", view.panel(render)),
  ];
}
