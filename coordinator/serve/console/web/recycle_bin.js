// SPDX-License-Identifier: Apache-2.0
// The dropped databases, tables and partitions that the user may recover or purge.
import { confirmAction, empty, facts, h, heading, muted, notice } from "./dom.js";
import { bytes, duration, isoTime } from "./format.js";
import { filterField, pagedGrid } from "./list.js";

const isPartition = (entry) => entry.type === "Partition";
const pathOf = ({ db, table }) => (table == null ? [db] : [db, table]);
const nameOf = (entry) => pathOf(entry).join(".") + (isPartition(entry) ? ` (${entry.name})` : "");
const titleOf = (entry) => `${entry.type.toLowerCase()} ${nameOf(entry)}`;

const entryFacts = (entry) =>
  facts({ Dropped: isoTime(entry.dropped), By: entry.user, Size: bytes(entry.stored_bytes) });

/** The id tells apart entries of one name. */
async function post(view, entry, verb, params) {
  const [route, name] = isPartition(entry) ? [`_${verb}_partition`, entry.name] : [`_${verb}`];
  const all = { id: entry.id, name, ...params };
  await view.api.call([...pathOf(entry), route], all, { method: "POST" });
  view.reload();
}

function confirmRecover(view, entry) {
  const name = h("input", { value: entry.name, autofocus: true, autocomplete: "off" });
  confirmAction({
    title: `Recover ${titleOf(entry)}?`,
    body: [
      entryFacts(entry),
      h("p", "It returns with its rows and history. If its name is in use, give it another."),
      h("label", muted("Name "), name),
    ],
    verb: "Recover",
    done: `Recovered ${titleOf(entry)}.`,
    style: "primary",
    action: () => post(view, entry, "recover", { as: name.value.trim() }),
  });
}

function confirmPurge(view, entry) {
  const loss = isPartition(entry)
    ? "Its rows are deleted once the versions that have them are cleaned."
    : "Its rows, history and savepoints are deleted now.";
  confirmAction({
    title: `Purge ${titleOf(entry)}?`,
    body: [entryFacts(entry), notice("warn", `${loss} This cannot be undone.`)],
    verb: "Purge permanently",
    done: `Purged ${titleOf(entry)}.`,
    action: () => post(view, entry, "purge"),
  });
}

export function recycleBinPage(view) {
  function button(entry, verb, confirm) {
    const onclick = () => confirm(view, entry);
    return h(
      "button",
      { onclick, "aria-label": `${verb} ${nameOf(entry)}, id ${entry.id}` },
      `${verb}…`,
    );
  }
  const actions = (it) => [
    button(it, "Recover", confirmRecover),
    " ",
    button(it, "Purge", confirmPurge),
  ];
  const columns = [
    ["Name", nameOf, "wrap lead", nameOf],
    ["Type", (it) => it.type],
    ["Dropped", (it) => isoTime(it.dropped), null, (it) => it.dropped],
    ["By", (it) => it.user],
    ["Size of all replicas", (it) => bytes(it.stored_bytes), "number", (it) => it.stored_bytes],
    ["Purged in", (it) => duration(it.expires_in * 1e6), "number"],
    ["", actions, "number"],
  ];
  async function render() {
    const { entries } = await view.api.call(["_recycle_bin"]);
    return entries.length > 0
      ? pagedGrid(view, entries, { columns, text: (it) => `${titleOf(it)} ${it.user}` })
      : empty("Nothing to recover", "Dropped databases, tables and partitions appear here.");
  }
  return [
    heading("Recycle bin", filterField(view, "Filter by name or user")),
    h("div.card", view.panel(render, { live: true })),
  ];
}
