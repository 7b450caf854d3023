// SPDX-License-Identifier: Apache-2.0
// One table: its sizes, and tabs for the timeline, the rows, the schema, partitions and replicas.
import { badge, card, empty, facts, field, grid, h, heading, muted, tab } from "./dom.js";
import { count, plural, sqlName } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { versionRows } from "./rows.js";
import { replicaBadge, storedSize } from "./tables.js";
import { timelineTab } from "./timeline.js";
import { pageHref } from "./url.js";

const quotedName = ({ db, table }) => `${sqlName(db)}.${sqlName(table)}`;

function rowsTab(view, table) {
  const hint = { placeholder: "Condition, such as id > 100", size: 36 };
  const condition = field("Condition", view.params.where, (where) => view.href({ where }), hint);
  const render = () =>
    versionRows(view, table).catch((error) => {
      if (error.code === 403) return empty("You may not read these rows", error.message);
      throw error;
    });
  return card("Latest version", h("div.rows", view.panel(render)), condition);
}

function schemaTab(view, table) {
  const columns = [
    ["Name", (it) => [it.Field, " ", it.Key === "true" && badge("info", "key")]],
    ["Type", (it) => it.Type, "value"],
    ["Nullable", (it) => it.Null],
    ["Default", (it) => it.Default, "value"],
    ["Extra", (it) => it.Extra],
  ];
  const run = (verb) => view.api.sql(`${verb} ${quotedName(table)}`);
  const describe = async () => grid(await run("DESCRIBE"), columns);
  const definition = async () => h("pre", (await run("SHOW CREATE TABLE"))[0]["Create Table"]);
  return [card("Columns", view.panel(describe)), card("Definition", view.panel(definition))];
}

function partitionsTab(view, table) {
  const columns = [
    ["Name", (it) => it.PartitionName],
    ["Values", (it) => it.Range || muted("all"), "value"],
    ["Buckets", (it) => it.Buckets, "number"],
    ["Rows loaded", (it) => count(it.RowCount), "number", (it) => it.RowCount],
    ["Last changed in version", (it) => it.VisibleVersion, "number", (it) => it.VisibleVersion],
  ];
  async function render() {
    const partitions = await view.api.sql(`SHOW PARTITIONS FROM ${quotedName(table)}`);
    if (partitions.length === 0) return empty("No partitions yet");
    return pagedGrid(view, partitions, { columns, text: (it) => it.PartitionName });
  }
  return card("Partitions", view.panel(render), filterField(view, "Filter by name"));
}

const STANDINGS = {
  good: ["good", "healthy"],
  behind: ["warn", "lagging"],
  catching: ["info", "catching up"],
  offline: ["bad", "offline"],
};

function replicasTab(view, table) {
  async function render() {
    const [{ tablets, tablets_left_off: leftOff }, { nodes }] = await Promise.all([
      view.api.call(["_replicas"], table),
      view.api.call(["nodes"]),
    ]);
    if (tablets.length === 0) return empty("No partitions yet");
    const live = new Set(nodes.filter((node) => node.alive).map((node) => node.id));
    const standing = (it) => STANDINGS[live.has(it.participant) ? it.standing : "offline"];
    const replica = (it) => [badge(standing(it)[0], `${it.participant}: ${standing(it)[1]}`), " "];
    const replicas = (it) => [it.replicas.map(replica), it.disputed && badge("bad", "disputed")];
    const columns = [
      ["Tablet", (it) => it.tablet],
      ["Partition", (it) => it.partition ?? it.table],
      ["Bucket", (it) => it.bucket],
      ["Replicas by participant", replicas],
      ["Last changed in version", (it) => it.version, "number"],
    ];
    const text = (it) => [it.tablet, it.partition, it.replicas.map(standing)].join(" ");
    return pagedGrid(view, tablets, { columns, text, leftOff });
  }
  const filter = filterField(view, "Filter by partition or state");
  return card("Tablets", view.panel(render, { live: true }), filter);
}

const TABS = [
  { name: "timeline", title: "Timeline", render: timelineTab },
  { name: "rows", title: "Current rows", render: rowsTab },
  { name: "schema", title: "Schema", render: schemaTab },
  { name: "partitions", title: "Partitions", render: partitionsTab },
  { name: "replicas", title: "Replicas", render: replicasTab, admin: true },
];

async function summary(view, name) {
  const [table] = (await view.api.call(["_tables"], name)).tables;
  if (!table) return null; // the tab reports why
  return facts({
    "Key model": table.key_model,
    "Readable versions": `${table.earliest_version} to ${table.version}`,
    "Rows loaded": count(table.rows),
    "Size of all replicas": storedSize(table),
    Replicas: [`${table.replication} × ${plural(table.tablets, "tablet")} `, replicaBadge(table)],
  });
}

export function tablePage(view) {
  const [page, db, table, name] = view.path;
  const tabs = TABS.filter(({ admin }) => view.session.admin || !admin);
  const current = tabs.find((it) => it.name === name) ?? tabs[0];
  const href = (it) => pageHref(it === tabs[0] ? [page, db, table] : [page, db, table, it.name]);
  const sizes = view.panel(() => summary(view, { db, table }), { live: true });
  return [
    heading([muted(`${db}.`), table], h("div.optional", sizes)),
    h(
      "nav.tabs",
      tabs.map((it) => tab(href(it), it.title, it === current)),
    ),
    current.render(view, { db, table }),
  ];
}
