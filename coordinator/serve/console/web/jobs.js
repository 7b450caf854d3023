// SPDX-License-Identifier: Apache-2.0
// Routine Loads, Broker Loads and exports.
import { badge, card, empty, heading, link } from "./dom.js";
import { bytes, count, duration, message } from "./format.js";
import { filterField, pagedGrid } from "./list.js";
import { pageHref } from "./url.js";

const TONES = {
  RUNNING: "good",
  FINISHED: "good",
  RETRYING: "warn",
  PAUSED: "warn",
  CANCELLED: "bad",
};

const stateName = (job) => (job.OtherMsg || job.LastError ? "RETRYING" : job.State);
const state = (job) => badge(TONES[stateName(job)] ?? "plain", stateName(job));

function lag(job) {
  const partitions = Object.values(JSON.parse(job.Lag));
  return partitions.length > 0 && count(partitions.reduce((sum, n) => sum + n));
}

/** `label` is part of the labels of the job's loads, if they had bad rows. */
const explanation = (text, label) => [
  message(text ?? ""),
  label && [" ", link(pageHref(["failed-loads"], { q: label }), "Show bad rows")],
];

/** ErrorLogUrls does not tell, because it also explains other reasons for a pause. */
const hadBadRows = ({ ErrorLogUrls, Statistic, ReasonOfStateChanged }) =>
  ErrorLogUrls &&
  (JSON.parse(Statistic).errorRows > 0 || ReasonOfStateChanged.startsWith("[DATA_QUALITY_ERROR]"));

const ROUTINE_COLUMNS = [
  ["Name", (job) => job.Name, "wrap"],
  ["Topic", (job) => JSON.parse(job.DataSourceProperties).topic, "wrap"],
  ["Table", (job) => `${job.DbName}.${job.TableName}`, "wrap"],
  ["State", state],
  ["Lag", lag, "number"],
  ["Rows", (job) => count(JSON.parse(job.Statistic).loadedRows), "number"],
  ["Skipped", (job) => count(JSON.parse(job.Statistic).errorRows), "number"],
  [
    "Message",
    (job) =>
      explanation(job.OtherMsg || job.ReasonOfStateChanged, hadBadRows(job) && `.${job.Id}.`),
    "wrap",
  ],
];

const BROKER_COLUMNS = [
  ["Created", (job) => job.CreateTime],
  ["Label", (job) => job.Label, "wrap"],
  ["Database", (job) => job.DbName, "wrap"],
  ["State", state],
  ["Progress", (job) => job.Progress, "number"],
  ["Files", (job) => count(JSON.parse(job.JobDetails).FileNumber), "number"],
  ["Read", (job) => bytes(JSON.parse(job.JobDetails).LoadBytes), "number"],
  [
    "Message",
    (job) => explanation(job.ErrorMsg?.replace(/^type:\w+; msg:/, ""), job.URL && job.Label),
    "wrap",
  ],
];

const EXPORT_COLUMNS = [
  ["Name", (job) => job.Name, "wrap"],
  ["Table", (job) => `${job.DbName}.${job.TableName}`, "wrap"],
  ["Location", (job) => job.Location, "wrap"],
  ["State", state],
  ["Version", (job) => job.TableName !== "*" && `${job.Version} of ${job.LatestVersion}`, "number"],
  ["Lag", (job) => (job.LagSeconds > 0 ? duration(job.LagSeconds * 1e6) : "none"), "number"],
  ["Size", (job) => bytes(Number(job.Bytes)), "number"],
  ["Message", (job) => explanation(job.LastError || job.Reason), "wrap"],
];

function section(view, title, statement, columns, hint) {
  const text = (job) => [job.Name, job.Label, job.DbName, job.TableName, stateName(job)].join(" ");
  const ended = (job) => ["STOPPED", "CANCELLED", "FINISHED"].includes(job.State);
  async function list() {
    const jobs = (await view.api.sql(statement)).reverse().sort((a, b) => ended(a) - ended(b));
    return jobs.length > 0 ? pagedGrid(view, jobs, { columns, text }) : empty(`No ${title}`, hint);
  }
  return card(title, view.panel(list, { live: true }));
}

export function jobsPage(view) {
  const routineHint = "CREATE ROUTINE LOAD follows a Kafka topic.";
  return [
    heading("Jobs", filterField(view, "Filter by name, database or state")),
    section(view, "Routine Loads", "SHOW ALL ROUTINE LOAD", ROUTINE_COLUMNS, routineHint),
    section(view, "Broker Loads", "SHOW LOAD", BROKER_COLUMNS, "LOAD LABEL loads files from S3."),
    section(view, "Exports", "SHOW ALL EXPORT", EXPORT_COLUMNS, "CREATE EXPORT writes to Iceberg."),
  ];
}
