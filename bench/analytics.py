# SPDX-License-Identifier: Apache-2.0
"""Compares Arrow with CSV scans, and SELECT with DuckDB on the same rows.

Usage: analytics.py CLUSTER_DIRECTORY ROWS
"""

import json
import operator
import statistics
import sys
import time
import urllib.request
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.csv

ROUNDS = 7
SCAN_SECONDS = 16  # for each route
CENTS = "(90000 + hash(n, 4) % 9500000)"
# The Star Schema Benchmark's lineorder, distributed like the rows of support.c.
COLUMNS = {
    "orderkey BIGINT NOT NULL": "n // 4 + 1",
    "linenumber TINYINT NOT NULL": "n % 4 + 1",
    "custkey INT": "hash(n // 4) % 300000 + 1",
    "partkey INT": "hash(n, 1) % 200000 + 1",
    "suppkey INT": "hash(n, 2) % 20000 + 1",
    "orderdate DATE": "DATE '1992-01-01' + (hash(n // 4, 1) % 2557)::INT",
    "orderpriority VARCHAR(15)": "['1-URGENT', '2-HIGH', '3-MEDIUM', '4-NOT SPECI', '5-LOW']"
    "[(hash(n // 4, 2) % 5)::INT + 1]",
    "shippriority TINYINT": "0",
    "quantity TINYINT": "hash(n, 3) % 50 + 1",
    "extendedprice DECIMAL(15,2)": f"{CENTS} / 100",
    "ordtotalprice DECIMAL(15,2)": f"{CENTS} * 3 / 100",
    "discount DECIMAL(4,2)": "hash(n, 5) % 11 / 100",
    "revenue DECIMAL(15,2)": f"{CENTS} * 9 / 1000",
    "supplycost DECIMAL(15,2)": f"{CENTS} * 6 / 1000",
    "tax DECIMAL(4,2)": "hash(n, 6) % 9 / 100",
    "commitdate DATE": "DATE '1992-01-01' + (hash(n, 7) % 2557)::INT",
    "shipmode VARCHAR(10)": "['AIR', 'FOB', 'MAIL', 'RAIL', 'REG AIR', 'SHIP', 'TRUCK']"
    "[(hash(n, 8) % 7)::INT + 1]",
}
QUERIES = (
    "SELECT count(*) FROM lineorder WHERE quantity < 25",
    "SELECT count(*), sum(revenue) FROM lineorder WHERE quantity < 25",
    "SELECT count(*), sum(revenue) FROM lineorder WHERE shipmode = 'AIR'",
    "SELECT sum(extendedprice * discount) FROM lineorder WHERE orderdate >= '1993-01-01' AND "
    "orderdate < '1994-01-01' AND discount BETWEEN 0.01 AND 0.03 AND quantity < 25",
)


class Cluster:
    def __init__(self, directory):
        manifest = json.loads(Path(directory, "cluster.json").read_text())
        self.nodes = manifest["coordinators"] + manifest["participants"]
        self.coordinator, self.participant = self.nodes[0]["http"], self.nodes[-1]["http"]

    def cpu_seconds(self):
        """Of all nodes and this process. The clock id is that of clock_getcpuclockid(3)."""
        return time.process_time() + sum(time.clock_gettime(~n["pid"] << 3 | 2) for n in self.nodes)

    def sql(self, statement, db="/bench"):
        body = json.dumps({"stmt": statement}).encode()
        result = json.load(request(self.coordinator, f"query/default_cluster{db}", body))
        assert result["code"] == 0, result
        return result["data"]


def request(address, path, body=None, method=None, **headers):
    headers["Authorization"] = "Basic cm9vdDo="
    url = f"http://{address}/api/{path}"
    return urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method))


def medians(samples, scale=1):
    return [round(scale * statistics.median(values), 2) for values in zip(*samples)]


def measure(cpu_clock, action, rounds=ROUNDS):
    """Returns the median elapsed and CPU milliseconds."""
    samples = []
    for _ in range(rounds):
        began, cpu = time.perf_counter(), cpu_clock()
        action()
        samples.append((time.perf_counter() - began, cpu_clock() - cpu))
    return medians(samples, scale=1000)


def report(bench, **figures):
    print(json.dumps({"bench": bench, **figures}, separators=(",", ":")), flush=True)


def load(cluster, duck, rows):
    create = f"CREATE TABLE lineorder ({', '.join(COLUMNS)})"
    duck.sql(create)
    duck.sql(f"INSERT INTO lineorder SELECT {', '.join(COLUMNS.values())} FROM range({rows}) t(n)")
    duck.sql("CHECKPOINT")
    cluster.sql("CREATE DATABASE bench", db="")
    cluster.sql(
        f"{create} DUPLICATE KEY(orderkey, linenumber) DISTRIBUTED BY HASH(orderkey) BUCKETS 8"
    )
    batches = duck.table("lineorder").to_arrow_reader(65536)

    def body():
        yield batches.schema.serialize()
        yield from (batch.serialize() for batch in batches)
        yield b"\xff\xff\xff\xff\0\0\0\0"

    def send():
        path = "bench/lineorder/_stream_load"
        result = json.load(request(cluster.participant, path, body(), "PUT", format="arrow"))
        assert result["NumberLoadedRows"] == rows, result

    ms, cpu_ms = measure(cluster.cpu_seconds, send, rounds=1)
    report("arrow_load", rows_per_s=round(1000 * rows / ms), cpu_ms=cpu_ms)


def compare_scans(cluster, rows):
    def discard(response):
        while response.read(1 << 18):
            pass

    def count(batches):
        assert sum(map(len, batches)) == rows

    def scan(via, format_, consume):
        target = getattr(cluster, via), f"bench/lineorder/_scan?format={format_}"
        return measure(cluster.cpu_seconds, lambda: consume(request(*target)), rounds=1)

    for via in ("participant", "coordinator"):
        deadline = time.monotonic() + SCAN_SECONDS
        # Only once, because parsing takes longer than several pairs.
        parsed = [scan(via, "csv_with_names", lambda body: count(pyarrow.csv.open_csv(body)))]
        csv, arrow = [], []
        while not csv or time.monotonic() < deadline:
            csv.append(scan(via, "csv", discard))
            arrow.append(scan(via, "arrow", lambda body: count(pa.ipc.open_stream(body))))
        for format_, reader, samples in (
            ("csv", "none", csv),
            ("csv_with_names", "pyarrow", parsed),
            ("arrow", "pyarrow", arrow),
        ):
            ms, cpu_ms = medians(samples)
            rate = round(1000 * rows / ms)
            report("scan", via=via, format=format_, reader=reader, rows_per_s=rate, cpu_ms=cpu_ms)
        # Adjacent pairs cancel drift in the speed of the machine.
        speed, cpu = medians(map(operator.truediv, *pair) for pair in zip(csv, arrow))
        report("arrow_over_csv", via=via, speed_ratio=speed, cpu_ratio=cpu, pairs=len(csv))


def compare_queries(cluster, duck):
    for query in QUERIES:
        ours, theirs = cluster.sql(query)["data"][0], duck.execute(query).fetchone()
        assert list(map(float, ours)) == list(map(float, theirs)), (ours, theirs)
        ms, cpu_ms = measure(cluster.cpu_seconds, lambda: cluster.sql(query))
        duck_ms, duck_cpu_ms = measure(time.process_time, lambda: duck.execute(query).fetchall())
        report(
            "select", ms=ms, duckdb_ms=duck_ms, cpu_ms=cpu_ms, duckdb_cpu_ms=duck_cpu_ms, sql=query
        )


def main(directory, rows):
    cluster = Cluster(directory)
    with duckdb.connect(Path(directory, "lineorder.duckdb")) as duck:
        duck.sql("SET enable_progress_bar = false")
        load(cluster, duck, rows)
        compare_scans(cluster, rows)
        compare_queries(cluster, duck)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
