// SPDX-License-Identifier: Apache-2.0
// The charts of the rate and latency of loads and reads. Chart is Chart.js, which index.html loads.
import { card, h, link, notice, tab } from "./dom.js";
import { compact, duration, time } from "./format.js";
import { nodeHref } from "./url.js";

const NOTABLE_WAIT_MS = 50;
const WINDOWS = { 10: "10 minutes", 60: "1 hour" };
const rate = (name) => (interval, seconds) => interval[name] / seconds;
const mean = (name) => (at) => (at.succeeded > 0 ? at[name] / at.succeeded : null);
const inMs = (name) => (interval) => interval[name] && interval[name] / 1000;

/** A series is [name, tone, (interval, seconds) => value]. */
const CHARTS = [
  {
    title: "Loads per second",
    format: compact,
    series: [
      ["Succeeded", "info", rate("succeeded")],
      ["Failed", "bad", rate("failed")],
    ],
  },
  { title: "Rows per second", format: compact, series: [["Loaded", "info", rate("rows")]] },
  {
    title: "Load latency",
    format: (ms) => duration(ms * 1000),
    series: [
      ["Median", "info", (interval) => interval.p50_ms],
      ["99th percentile", "warn", (interval) => interval.p99_ms],
    ],
  },
  {
    title: "Phases",
    format: (ms) => duration(ms * 1000),
    series: [
      ["Begin", "bad", mean("begin_ms")],
      ["Client", "plain", mean("read_ms")],
      ["Rows", "good", mean("write_ms")],
      ["Replicas", "warn", mean("replica_ms")],
      ["Commit", "info", mean("commit_ms")],
    ],
  },
  {
    title: "Reads per second",
    format: compact,
    series: [
      ["Succeeded", "info", rate("reads_succeeded")],
      ["Failed", "bad", rate("reads_failed")],
    ],
  },
  {
    title: "Read latency",
    format: (ms) => (ms < 1 ? `${compact(ms)} ms` : duration(ms * 1000)),
    series: [
      ["Median", "info", inMs("read_p50_us")],
      ["99th percentile", "warn", inMs("read_p99_us")],
    ],
  },
];

const color = (name) => () => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** A value without neighbours has no line, so it needs a dot. */
const pointRadius = ({ dataset: { data }, dataIndex: i }) =>
  data[i - 1]?.y == null && data[i + 1]?.y == null ? 2 : 0;

function ticksAt({ min, max }, step) {
  const ticks = [];
  for (let value = Math.ceil(min / step) * step; value <= max; value += step) ticks.push({ value });
  return ticks;
}

function createChart({ title, format, series }, minutes) {
  const canvas = h("canvas", { role: "img", "aria-label": title });
  const legend = series.map(([name, tone]) => h(`span.key.${tone}`, name));
  const figure = h("figure", h("figcaption", h("h3", title), legend), h("div.chart", canvas));
  const datasets = series.map(([label, tone]) => {
    const line = color(tone === "plain" ? "muted" : tone)();
    return {
      label,
      data: [],
      borderColor: line,
      backgroundColor: line,
      borderWidth: 1.5,
      pointRadius,
    };
  });
  const x = {
    type: "linear",
    afterBuildTicks: (axis) => (axis.ticks = ticksAt(axis, minutes > 10 ? 900e6 : 120e6)),
    grid: { display: false, drawBorder: false },
    ticks: {
      color: color("muted"),
      maxRotation: 0,
      callback: (us) => time(us).slice(11, 16),
    },
  };
  const y = {
    beginAtZero: true,
    grid: { color: color("line"), drawBorder: false },
    ticks: { color: color("muted"), maxTicksLimit: 5, callback: format },
  };
  const callbacks = {
    title: ([item]) => item && time(item.parsed.x),
    label: (item) => ` ${item.dataset.label}: ${format(item.parsed.y)}`,
  };
  const options = {
    animation: false,
    maintainAspectRatio: false,
    interaction: { mode: "index", intersect: false },
    scales: { x, y },
    plugins: { legend: { display: false }, tooltip: { callbacks } },
  };
  return {
    figure,
    series,
    chart: new Chart(canvas, { type: "line", data: { datasets }, options }),
  };
}

function updateChart({ chart, series }, intervals, seconds) {
  series.forEach(([, , value], i) => {
    chart.data.datasets[i].data = intervals.map((at) => ({
      x: at.start_us,
      y: value(at, seconds),
    }));
  });
  chart.options.scales.x.min = intervals[0].start_us;
  chart.options.scales.x.max = intervals.at(-1).start_us;
  chart.update();
}

export const missingNotice = ({ missing_participants: ids }) =>
  ids.length > 0 &&
  notice("warn", `This is incomplete: no response from participant ${ids.join(", ")}.`);

function longestWait({ intervals, interval_s: seconds }) {
  const recent = intervals.slice(-60 / seconds).sort((a, b) => b.slowest_ms - a.slowest_ms);
  const { slowest_ms: ms, slowest_participant: id } = recent[0];
  const text = `In the last minute, a load waited ${duration(ms * 1000)} for `;
  const node = link(nodeHref("participant", id), `participant ${id}`);
  return ms >= NOTABLE_WAIT_MS && notice("plain", h("span", text, node, "."));
}

/** Of the requests that one participant received, or all. */
export function activityCharts(view, participant) {
  Chart.defaults.font.family = getComputedStyle(document.body).fontFamily;
  const minutes = Object.hasOwn(WINDOWS, view.params.minutes) ? view.params.minutes : "10";
  const charts = CHARTS.map((chart) => createChart(chart, Number(minutes)));
  view.signal.addEventListener("abort", () => charts.forEach(({ chart }) => chart.destroy()));

  async function update() {
    const stats = await view.api.call(["_load_stats"], { participant });
    const complete = stats.intervals.slice(0, -1).slice((-minutes * 60) / stats.interval_s);
    for (const chart of charts) updateChart(chart, complete, stats.interval_s);
    return [missingNotice(stats), longestWait(stats)];
  }
  const windows = Object.entries(WINDOWS).map(([value, text]) =>
    tab(view.href({ minutes: value }), text, value === minutes),
  );
  const figures = charts.map(({ figure }) => figure);
  return card(
    "Loads and reads",
    [view.panel(update, { live: true }), h("div.charts", figures)],
    h("nav.choice", windows),
  );
}
