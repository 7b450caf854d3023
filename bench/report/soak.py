# SPDX-License-Identifier: Apache-2.0
"""Upserts random keys for 45 minutes into one copy of a table ten times the size of memory, and
updates bench/README.md. Needs root. --scale also multiplies the duration and the
buckets, so that tablets keep their size."""

import contextlib
import functools
import itertools
import os
import random
import re
import shutil
import statistics
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import datasets
import document
import harness
from document import number
from harness import GENERATORS, expect
from tidegate_cluster import Tidegate, request

SECONDS, SAMPLES = 45 * 60, 45
ROCKSDB_SECONDS = 20 * 60
MEMORY_BYTES = 2**30
KEYS, BATCH_ROWS = 50_000_000, 50_000
KEY_BYTES, ROW_BYTES = 36, 211  # as in bench_soak.c
SLOW_TABLES, SLOW_INTERVAL_S, SLOW_CLIENTS = 1000, 30, 10
GET_INTERVAL_S = 0.05
BUCKETS_BEFORE, BUCKETS_AFTER = 10, 16
REBUCKET_AT = 0.25  # share of the keys
RETENTION_S = 60  # RocksDB keeps no history
TABLE = datasets.Dataset(
    "soak", datasets.columns("id CHAR(36), n BIGINT, payload VARCHAR(160)"), ("id",), "id"
)


class MemoryGroup:
    """A cgroup, of version 1 or 2, whose limit includes the page cache."""

    def __init__(self, run):
        own = dict(line.split(":")[1:] for line in Path("/proc/self/cgroup").read_text().split())
        if "memory" in own:
            parent = self.outside = Path(f"/sys/fs/cgroup/memory{own['memory']}")
            limit = "memory.limit_in_bytes"
        else:
            parent, self.outside = Path("/sys/fs/cgroup"), Path(f"/sys/fs/cgroup{own['']}")
            limit = "memory.max"
        self.path = parent / run.directory.name
        self.path.mkdir()
        run.callback(self.path.rmdir)
        (self.path / limit).write_text(str(MEMORY_BYTES))

    def release(self, pid):
        (self.outside / "cgroup.procs").write_text(str(pid))

    @contextlib.contextmanager
    def for_new_processes(self):
        (self.path / "cgroup.procs").write_text(str(os.getpid()))
        try:
            yield
        finally:
            self.release(os.getpid())


def usage(pid, directory):
    """In bytes: what the process has written so far, its files, and its own memory."""
    stored = 0
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            stored += path.stat().st_blocks * 512
    written = re.search(r"^write_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.M)[1]
    return {"written": int(written), "stored": stored, "memory": Tidegate.memory([{"pid": pid}])}


def sample(run, measure, stop, seconds=SECONDS):
    began, samples = time.monotonic(), []
    for i in range(1, SAMPLES + 1):
        if stop.wait(began + run.scaled(seconds) * i / SAMPLES - time.monotonic()):
            break
        samples.append(measure() | {"seconds": round(time.monotonic() - began, 1)})
        print(samples[-1], flush=True)
    return samples


class Clients:
    """Each client runs on a thread until `stop` is set, and raises if a request fails."""

    def __init__(self, cluster, keys):
        self.cluster, self.keys, self.stop = cluster, keys, threading.Event()
        self.rows, self.some_rows, self.latencies, self.rebucketed_s = 0, [], [], None

    def upsert(self):
        command = [GENERATORS / "bench_soak", str(self.keys)]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as rows:
            while not self.stop.is_set():
                batch = rows.stdout.read(BATCH_ROWS * ROW_BYTES)
                self.cluster.load(TABLE, batch)
                self.rows += BATCH_ROWS
                self.some_rows += batch[: 100 * ROW_BYTES].splitlines(keepends=True)

    def get(self):
        while not self.stop.wait(GET_INTERVAL_S):
            if not self.some_rows:
                continue
            loaded, began = random.choice(self.some_rows), time.monotonic()
            path = f"/api/bench/soak/_get?format=csv&key={loaded[:KEY_BYTES].decode()}"
            row = request(self.cluster.participants[0], "GET", path).read()
            self.latencies.append(1000 * (time.monotonic() - began))
            if row[:KEY_BYTES] != loaded[:KEY_BYTES] or row < loaded:
                raise RuntimeError(f"a get returned {row} after {loaded} was loaded")

    def load_slowly(self, tables):
        began, loaded = time.monotonic(), {table.name: [] for table in tables}
        for n, table in enumerate(itertools.cycle(tables)):
            due = began + (n + random.random()) * SLOW_INTERVAL_S / len(tables)
            if self.stop.wait(due - time.monotonic()):
                break
            rows = [b"%036x,%d,slow\n" % (random.getrandbits(144), n) for _ in range(10)]
            self.cluster.load(table, b"".join(rows))
            loaded[table.name] += rows
        for table in tables:
            rows = self.cluster.scan(table, "format=csv")
            expect(f"rows of {table.name}", sorted(rows), sorted(loaded[table.name]))

    def rebucket(self):
        while self.rows < self.keys * REBUCKET_AT and not self.stop.wait(1):
            pass
        began = time.monotonic()
        buckets = max(2, self.cluster.run.scaled(BUCKETS_AFTER))
        self.cluster.api("POST", f"bench/soak/_cluster?buckets={buckets}&wait_ms=0")
        while not self.stop.wait(1):
            if f"BUCKETS {buckets}" in self.cluster.sql("SHOW CREATE TABLE soak")[0][1]:
                self.rebucketed_s = round(time.monotonic() - began)
                break
        self.stop.wait()

    def measure(self):
        (node,) = self.cluster.participants
        harness.wait_until("a get", lambda: self.latencies)
        latencies, self.latencies = sorted(self.latencies), []
        metric = functools.partial(self.cluster.metric, node)
        run_bytes, garbage = metric("run_bytes"), metric("reclaimable_bytes")
        return usage(node["pid"], next(self.cluster.directory.glob("participant-*"))) | {
            "rows": self.rows,
            # The rest of "stored" is output of running merges, and runs that await deletion.
            "in_runs": run_bytes,
            "in_changelog": max(0, metric("live_bytes") + garbage - run_bytes),
            "in_free_pages": metric("store_free_bytes"),
            "garbage": garbage,
            "compacted": metric("compaction_written_bytes_total"),
            "cpu_seconds": round(harness.cpu_seconds(node["pid"])),
            "lag": metric("clean_lag_percent"),
            "runs": metric("compaction_runs_max"),
            "rowsets": metric("compaction_tail_max"),
            "p50": document.rounded(latencies[len(latencies) // 2]),
            "p99": document.rounded(latencies[len(latencies) * 99 // 100]),
        }

    def check(self):
        command = [GENERATORS / "bench_soak", str(self.keys), str(self.rows)]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as checker:
            shutil.copyfileobj(self.cluster.scan(TABLE, "format=csv"), checker.stdin)
        expect("status of the check of all rows", checker.returncode, 0)


def tidegate(run):
    """one participant, beside 1,000 slow tables, gets and a rebucketing; checks every row"""
    group = MemoryGroup(run)
    with group.for_new_processes():
        cluster = Tidegate(run, participants=1)
    for node in cluster.coordinators:
        group.release(node["pid"])
    slow = [replace(TABLE, name=f"slow{i}") for i in range(SLOW_TABLES)]
    for table in slow:
        cluster.create(table, replicas=1, buckets=1, model="UNIQUE")
    cluster.create(TABLE, replicas=1, buckets=run.scaled(BUCKETS_BEFORE), model="UNIQUE")
    cluster.sql(f'ALTER TABLE soak SET ("retention_seconds" = "{RETENTION_S}")')

    clients = Clients(cluster, run.scaled(KEYS))
    with ThreadPoolExecutor(SLOW_CLIENTS + 3) as pool:
        running = [pool.submit(work) for work in (clients.upsert, clients.get, clients.rebucket)]
        for i in range(SLOW_CLIENTS):
            running.append(pool.submit(clients.load_slowly, slow[i::SLOW_CLIENTS]))
        for client in running:
            client.add_done_callback(lambda _: clients.stop.set())
        try:
            samples = sample(run, clients.measure, clients.stop)
        finally:
            clients.stop.set()
            for client in running:
                client.result()
    clients.check()
    if clients.rebucketed_s is None:
        raise RuntimeError("the rows are correct, but the rebucketing did not finish")
    keys = min(clients.keys, clients.rows)
    return dict(name="Tidegate", keys=keys, samples=samples, rebucketed_s=clients.rebucketed_s)


def rocksdb(run):
    """db_bench alone, with rows and synced batches of the same size"""
    keys, directory, report = run.scaled(KEYS), run.directory / "db", run.directory / "report.csv"
    command = f"""db_bench --benchmarks=fillrandom --db={directory} --num={keys} --sync=1
        --key_size={KEY_BYTES} --value_size={ROW_BYTES - KEY_BYTES} --batch_size={BATCH_ROWS}
        --compression_type=lz4 --compression_ratio=1 --duration={2 * run.scaled(SECONDS)}
        --max_background_jobs={max(2, os.cpu_count())} --level_compaction_dynamic_level_bytes=1
        --report_interval_seconds=1 --report_file={report} --progress_reports=0"""
    run.versions["RocksDB"] = harness.output("db_bench", "--version").split()[-1]
    with MemoryGroup(run).for_new_processes():
        process = run.enter_context(subprocess.Popen(command.split(), stdout=subprocess.DEVNULL))
    run.callback(process.kill)

    def measure():
        expect("exit status of db_bench", process.poll(), None)
        rows = sum(map(int, re.findall(r",(\d+)\n", report.read_text())))
        return usage(process.pid, directory) | {"rows": rows}

    samples = sample(run, measure, threading.Event(), ROCKSDB_SECONDS)
    distinct = keys * (1 - (1 - 1 / keys) ** samples[-1]["rows"])  # the expected number
    return dict(name="RocksDB", keys=round(distinct), samples=samples)


def show(*systems):
    """The rate and the amplifications are those of the last third of the run."""

    def row(data):
        last = data["samples"][-SAMPLES // 3 - 1 :]
        rows, seconds, written = (last[-1][x] - last[0][x] for x in ("rows", "seconds", "written"))
        live = data["keys"] * ROW_BYTES
        stored = statistics.mean(s["stored"] for s in last)
        figures = live / 1e9, rows / seconds, written / (rows * ROW_BYTES), stored / live
        return [data["name"], *map(number, figures)]

    header = "System", "live GB", "rows/s", "write amplification", "space amplification"
    return document.table(header, map(row, systems))


def plot(systems):
    def rate(data):
        for a, b in itertools.pairwise([{"rows": 0, "seconds": 0}, *data["samples"]]):
            yield b["seconds"], (b["rows"] - a["rows"]) / (b["seconds"] - a["seconds"]) / 1000

    def series(data, name, unit=1):
        return [(s["seconds"], s[name] / unit) for s in data["samples"]]

    own = systems[0]
    panels = {
        "Thousand rows a second": {d["name"]: rate(d) for d in systems},
        "Files (GB)": {d["name"]: series(d, "stored", 1e9) for d in systems},
        "Contents of Tidegate's files (GB)": {
            x.replace("_", " "): series(own, f"in_{x}", 1e9)
            for x in ("runs", "changelog", "free_pages")
        },
        "Cleaning lag of the worst tablet (%)": {"": series(own, "lag")},
        "Memory without the page cache (MB)": {
            d["name"]: series(d, "memory", 1e6) for d in systems
        },
        "Awaiting compaction in the worst tablet": {x: series(own, x) for x in ("rowsets", "runs")},
        "Median get (ms)": {"": series(own, "p50")},
        "99th percentile of gets (ms)": {"": series(own, "p99")},
    }
    script = ['set multiplot layout 4,2; set xlabel "minutes"; set yrange [0:*]; set grid ytics']
    for title, lines in panels.items():
        names = ", ".join(f'"-" with lines linewidth 2 title "{name}"' for name in lines)
        script.append(f'set title "{title}"; plot {names}')
        for points in lines.values():
            script += [*(f"{seconds / 60:.4g} {value:.4g}" for seconds, value in points), "e"]
    document.plot("soak.svg", 900, 960, "\n".join(script))


def write(results):
    systems = [result["data"] for result in results.values()]
    document.replace("soak", document.conditions(results), show(*systems))
    if "tidegate" in results:
        plot(systems)


if __name__ == "__main__":
    harness.main("soak", __doc__, {"tidegate": tidegate, "rocksdb": rocksdb}, show, write)
