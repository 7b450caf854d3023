# SPDX-License-Identifier: Apache-2.0
"""Measures Parquet loads against CSV loads, and the lag and the cost of an export to a folder.

Usage: lake.py CLUSTER_DIRECTORY ROWS [loads] [lists] [lag] [rewrites] [beside]

ROWS is the size of the table that is updated. The other sizes and the durations are in proportion.
Ratios are medians of adjacent pairs, which cancels drift in the speed of the machine."""

import bisect
import json
import os
import resource
import statistics
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import duckdb
import pyarrow as pa
from analytics import COLUMNS, Cluster, report, request

FULL_ROWS = 10_000_000
LAG_SECONDS = 70  # over 32 rounds, so one of them merges small files
LAG_LOADS_PER_S, LAG_LOAD_ROWS = 10, 1000
BESIDE_ROUNDS = 5  # how long the loads beside an export last, in lengths of its first round
LIST_ELEMENTS, LIST_ROUNDS = 384, 7
LOAD_PAIRS, BESIDE_PAIRS, CLIENTS = 21, 3, 2


class Lake(Cluster):
    """Tables of lineorder's columns, each with an optional export of the same name."""

    def __init__(self, directory, rows):
        super().__init__(directory)
        self.directory, self.rows, self.scale = Path(directory), rows, rows / FULL_ROWS
        self.duck = duckdb.connect()
        self.duck.sql("SET enable_progress_bar = false")
        self.duck.sql(f"CREATE TABLE lineorder ({', '.join(COLUMNS)})")
        self.sql("CREATE DATABASE bench", db="")

    def cpu_seconds(self):
        """Adds that of the converters that have ended: the nodes' cutime and cstime, and ours."""
        stats = [Path(f"/proc/{n['pid']}/stat").read_text().split() for n in self.nodes]
        ticks = sum(int(stat[15]) + int(stat[16]) for stat in stats)
        ours = resource.getrusage(resource.RUSAGE_CHILDREN)
        return super().cpu_seconds() + ticks / os.sysconf("SC_CLK_TCK") + sum(ours[:2])

    def timed(self, action, *args):
        """Returns the elapsed and CPU seconds."""
        began, cpu = time.monotonic(), self.cpu_seconds()
        action(*args)
        return time.monotonic() - began, self.cpu_seconds() - cpu

    def generate(self, *numbers, format_="csv", changed=0):
        """Returns a file with the rows of range(*numbers). `changed` is added to a column."""
        path = self.directory / f"rows.{format_}"
        values = COLUMNS | {"shippriority TINYINT": changed}
        casts = ", ".join(f"({v})::{c.split()[1]} AS {c.split()[0]}" for c, v in values.items())
        options = "(DELIMITER '\t', HEADER false)" if format_ == "csv" else ""
        rows = f"SELECT {casts} FROM range({', '.join(map(str, numbers))}) t(n)"
        self.duck.sql(f"COPY ({rows}) TO '{path}' {options}")
        return path

    def create(self, table, key="DUPLICATE"):
        self.sql(
            f"CREATE TABLE {table} ({', '.join(COLUMNS)}) {key} KEY(orderkey, linenumber) "
            "DISTRIBUTED BY HASH(orderkey) BUCKETS 8"
        )

    def load(self, table, body, format_="csv"):
        """Returns the number of rows."""
        target = self.participant, f"bench/{table}/_stream_load"
        result = json.load(request(*target, body, "PUT", format=format_))
        assert result["Status"] == "Success" and result["NumberFilteredRows"] == 0, result
        return result["NumberLoadedRows"]

    def load_file(self, table, path):
        with path.open("rb") as file:
            return self.load(table, iter(lambda: file.read(1 << 18), b""), path.suffix[1:])

    def export(self, table):
        location = self.directory / "exports" / table
        self.sql(f"CREATE EXPORT {table} ON {table} TO '{location}' PROPERTIES ('interval' = '2')")

    def job(self, table):
        result = self.sql(f"SHOW EXPORT FOR {table}")
        job = dict(zip((column["name"] for column in result["meta"]), result["data"][0]))
        assert not job["Reason"] or "by user" in job["Reason"], job
        return job

    def wait_exported(self, table, version):
        while int(self.job(table)["Version"] or 0) < version:
            time.sleep(0.05)

    def drop(self, table):
        """Also cancels its export."""
        self.sql(f"DROP TABLE {table} FORCE")


def median_ratio(numerators, denominators):
    return round(statistics.median(a / b for a, b in zip(numerators, denominators)), 2)


def loads(lake):
    """The same rows as CSV and as Parquet, and the converter alone, which is the floor."""
    rows = lake.rows // 5
    csv, parquet = lake.generate(rows), lake.generate(rows, format_="parquet")
    converter = Path(f"/proc/{lake.nodes[-1]['pid']}/exe").resolve().with_name("tidegate-parquet")
    samples = {"csv": [], "parquet": [], "converter": []}

    def send(path):
        assert lake.load_file("loaded", path) == rows

    def convert():
        with parquet.open("rb") as file:
            subprocess.run([converter, "read"], stdin=file, stdout=subprocess.DEVNULL, check=True)

    for _ in range(LOAD_PAIRS):
        for path in csv, parquet:
            lake.create("loaded")
            samples[path.suffix[1:]].append(lake.timed(send, path))
            lake.drop("loaded")
        samples["converter"].append(lake.timed(convert))
    for what, values in samples.items():
        seconds, cpu = map(statistics.median, zip(*values))
        report("load", what=what, rows_per_s=round(rows / seconds), cpu_ms=round(1000 * cpu))
    (csv_s, csv_cpu), (parquet_s, parquet_cpu), (floor_s, _) = (zip(*v) for v in samples.values())
    report(
        "parquet_over_csv",
        speed_ratio=median_ratio(csv_s, parquet_s),
        cpu_ratio=median_ratio(csv_cpu, parquet_cpu),
        converter_speed_ratio=median_ratio(csv_s, floor_s),
    )


def lists(lake):
    """Loads embeddings from Arrow: lists of random floats, against lists of integers of their size."""
    rows = max(lake.rows // 1000, 1)
    elements = {
        "INT": "(hash(n) % 2000000000)::BIGINT - 1000000000",
        "BIGINT": "(hash(n) >> 1)::BIGINT - 4611686018427387904",
        "FLOAT": "hash(n) / 2 ** 63 - 1",
        "DOUBLE": "hash(n) / 2 ** 63 - 1",
    }
    bodies, cpu = {}, {kind: [] for kind in elements}
    for kind, element in elements.items():
        table = lake.duck.sql(
            f"SELECT n // {LIST_ELEMENTS} AS k, list(({element})::{kind}) AS v "
            f"FROM range({rows * LIST_ELEMENTS}) t(n) GROUP BY k"
        ).to_arrow_table()
        sink = pa.BufferOutputStream()
        with pa.ipc.new_stream(sink, table.schema) as writer:
            writer.write_table(table, max_chunksize=1000)
        bodies[kind] = sink.getvalue().to_pybytes()
    for _ in range(LIST_ROUNDS):
        for kind, body in bodies.items():
            lake.sql(f"CREATE TABLE lists (k BIGINT, v ARRAY<{kind}>) DUPLICATE KEY(k)")
            cpu[kind].append(lake.timed(lake.load, "lists", body, "arrow")[1])
            lake.drop("lists")
    for kind, seconds in cpu.items():
        report("list_load", what=kind, rows=rows, cpu_ms=round(1000 * statistics.median(seconds)))
    report(
        "float_over_integer_lists",
        float_cpu_ratio=median_ratio(cpu["FLOAT"], cpu["INT"]),
        double_cpu_ratio=median_ratio(cpu["DOUBLE"], cpu["BIGINT"]),
    )


def lag(lake):
    """From a load's response until version-hint.text names a snapshot with its rows.

    Both tables are loaded at once. They end with a tenth of ROWS, which is more than a full file."""
    count = max(round(LAG_SECONDS * lake.scale), 5) * LAG_LOADS_PER_S
    first = max(lake.rows // 10 - count * LAG_LOAD_ROWS, 1)
    lines = lake.generate(first, first + count * LAG_LOAD_ROWS).read_bytes().splitlines(True)
    bodies = [b"".join(lines[i : i + LAG_LOAD_ROWS]) for i in range(0, len(lines), LAG_LOAD_ROWS)]
    tables = {"DUPLICATE": "lag_duplicate", "UNIQUE": "lag_unique"}

    def append(table):
        began, committed = time.monotonic(), []
        for i, body in enumerate(bodies):
            time.sleep(max(began + i / LAG_LOADS_PER_S - time.monotonic(), 0))
            lake.load(table, body)
            committed.append(time.monotonic())
        return committed, len(lines) / (committed[-1] - began)

    def watch(table):
        """Returns (version, time) of each new snapshot."""
        folder, seen, hint = lake.directory / "exports" / table / "metadata", [], None
        deadline = time.monotonic() + 10 * LAG_SECONDS
        while not seen or seen[-1][0] <= count:
            assert time.monotonic() < deadline, lake.job(table)
            time.sleep(0.01)
            if hint != (hint := (folder / "version-hint.text").read_text()):
                metadata = json.loads((folder / f"v{hint}.metadata.json").read_text())
                seen.append((metadata["current-snapshot-id"], time.monotonic()))
        return seen

    for key, table in tables.items():
        lake.create(table, key)
        lake.load_file(table, lake.generate(first))
        lake.export(table)
        lake.wait_exported(table, 1)
    with ThreadPoolExecutor(2 * len(tables)) as pool:
        results = list(zip(tables, *(pool.map(f, tables.values()) for f in (append, watch))))
    for key, (committed, rate), seen in results:
        lags = [seen[bisect.bisect(seen, (v,))][1] - at for v, at in enumerate(committed, 2)]
        report(
            "export_lag",
            key=key,
            rows_per_s=round(rate),
            rounds=len(seen) - 1,
            p50_s=round(statistics.median(lags), 2),
            p95_s=round(statistics.quantiles(lags, n=20)[-1], 2),
            max_s=round(max(lags), 2),
            bytes_written=int(lake.job(tables[key])["BytesWritten"]),
        )
        lake.drop(tables[key])


def rewrites(lake):
    """One round after each load into a UNIQUE table. Each update changes a thousandth of the rows."""
    changed, middle = lake.rows // 1000, lake.rows * 55 // 100
    loaded = {
        "all rows": (lake.rows,),
        "clustered": (middle, middle + changed),
        "scattered": (0, lake.rows, 1000),
        "appended": (lake.rows, lake.rows + changed),
    }
    before = 0, 0

    def run_round(version):
        """Resuming also ends the rest after a round."""
        lake.export("updated") if version == 1 else lake.sql("RESUME EXPORT updated")
        lake.wait_exported("updated", version)
        lake.sql("PAUSE EXPORT updated")

    lake.create("updated", "UNIQUE")
    for version, (what, numbers) in enumerate(loaded.items(), 1):
        rows = lake.load_file("updated", lake.generate(*numbers, changed=version))
        seconds, cpu = lake.timed(run_round, version)
        job = lake.job("updated")
        assert int(job["Rows"]) == max(lake.rows, *numbers), job
        after = int(job["BytesWritten"]), int(job["BytesRewritten"])
        report(
            "export_round",
            what=what,
            loaded_rows=rows,
            bytes_written=after[0] - before[0],
            bytes_rewritten=after[1] - before[1],
            table_bytes=int(job["Bytes"]),
            files=int(job["Files"]),
            seconds=round(seconds, 2),
            cpu_s=round(cpu, 2),
        )
        before = after
    lake.drop("updated")


def beside(lake):
    """Clients load as fast as they can into the exported table, during its first round and later.

    The same load without an export follows, and is counted over the same two periods."""
    rows, backlog_rows = lake.rows // 100, lake.rows // 10
    body = lake.generate(rows).read_bytes()
    backlog = lake.generate(backlog_rows)

    def run(table, round_s=None):
        """Exports unless the length of a round is given. Returns it, and the rates of both periods."""
        ended, stop = [], threading.Event()

        def client():
            while not stop.is_set():
                lake.load(table, body)
                ended.append(time.monotonic() - began)

        lake.create(table)
        lake.load_file(table, backlog)
        if round_s is None:
            lake.export(table)
        began = time.monotonic()
        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(client) for _ in range(CLIENTS)]
            try:
                if round_s is None:
                    lake.wait_exported(table, 1)
                    round_s = time.monotonic() - began
                time.sleep(max(began + BESIDE_ROUNDS * round_s - time.monotonic(), 0))
            finally:
                stop.set()
        for done in clients:
            done.result()
        lake.drop(table)
        periods = round_s, BESIDE_ROUNDS * round_s
        return round_s, *(rows * sum(at <= s for at in ended) / s for s in periods)

    shared, alone = [], []
    for i in range(BESIDE_PAIRS):
        shared.append(run(f"beside_{i}"))
        alone.append(run("alone", shared[-1][0]))
    (round_s, during, whole), (_, alone_during, alone_whole) = zip(*shared), zip(*alone)
    report(
        "loads_beside_export",
        speed_ratio=median_ratio(whole, alone_whole),
        during_round_speed_ratio=median_ratio(during, alone_during),
        alone_rows_per_s=round(statistics.median(alone_whole)),
        round_s=round(statistics.median(round_s), 2),
    )


def main(directory, rows, *names):
    lake = Lake(directory, int(rows))
    parts = {part.__name__: part for part in (loads, lists, lag, rewrites, beside)}
    for name in names or parts:
        parts[name](lake)


if __name__ == "__main__":
    main(*sys.argv[1:])
