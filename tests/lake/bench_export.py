# SPDX-License-Identifier: Apache-2.0
"""Measures what the rounds of an export write, and how long a commit takes to reach the lake.

The table has random UUID keys and is exported to a folder, with an interval of 2 s. Every file that
appears there counts as written. In the end DuckDB scans the table, and a fresh export of it."""

import argparse
import contextlib
import importlib.resources
import random
import statistics
import sys
import time
from pathlib import Path

import duckdb

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import tide  # noqa: E402
from export_history import Export  # noqa: E402

CHANGED_ROWS, LOAD_ROWS = 1000, 1_000_000
# (what each round does, the write mode, targets for the bytes in percent and the latency in seconds)
CASES = {
    "new": ("copy-on-write", 1, 5),
    "appended": ("merge-on-read", 1, 5),
    "updated": ("merge-on-read", 2, 10),
}


def load(export, session, numbers, value):
    """A key is the hash of its number."""
    path = export.c.lake / "rows.csv"
    session.execute(f"""COPY (SELECT md5(i::VARCHAR)::UUID, {value}, md5((i + {value})::VARCHAR || 'p')[:16]
                              FROM {numbers} AS numbers(i)) TO '{path}' (HEADER false, DELIMITER '\t')""")
    export.c.load_ok(export.name, path.read_bytes())


def follow(export, sizes):
    """Waits for the latest version, and notes the size of each file."""

    def is_exported():
        job = export.job()
        assert job["State"] == "RUNNING", job["Reason"]
        for path in export.folder.glob("*/*"):
            with contextlib.suppress(FileNotFoundError):
                sizes[path.name] = path.stat().st_size
        return job["Version"] == job["LatestVersion"]

    while not is_exported():
        time.sleep(0.05)


def scan(session, folder):
    """Returns a digest of all values, and the median of the seconds that it takes."""
    seconds = []
    for _ in range(5):
        began = time.monotonic()
        query = f"SELECT count(*), sum(hash(k, v, payload)) FROM iceberg_scan('{folder}')"
        digest = session.execute(query).fetchall()
        seconds.append(time.monotonic() - began)
    return digest, statistics.median(seconds)


def measure(c, session, case, rows, rounds):
    mode, percent_max, seconds_max = CASES[case]
    definition = "(k CHAR(36), v BIGINT, payload VARCHAR(16)) UNIQUE KEY(k)"
    export = Export(c, case, definition, interval=2, file_rows=1_000_000, write_mode=mode)
    for first in range(0, rows, LOAD_ROWS):
        load(export, session, f"range({first}, {min(first + LOAD_ROWS, rows)})", 0)
    sizes, seconds = {}, []
    follow(export.start(), sizes)
    table_bytes, before = int(export.job()["Bytes"]), sum(sizes.values())
    time.sleep(60)  # the rest after the first round
    for i in range(rounds):
        numbers = range(rows + i * CHANGED_ROWS, rows + (i + 1) * CHANGED_ROWS)
        if case == "updated":
            numbers = random.sample(range(rows), CHANGED_ROWS)
        load(export, session, f"unnest({list(numbers)})", i + 1)
        began = time.monotonic()
        follow(export, sizes)
        seconds.append(time.monotonic() - began)
    export.sql("STOP EXPORT @")
    used, export.folder = export.folder, c.lake / f"{case}-fresh"
    follow(export.start(), {})
    export.sql("STOP EXPORT @")
    (digest, scan_s), (fresh_digest, fresh_s) = scan(session, used), scan(session, export.folder)
    assert digest == fresh_digest, "the two exports differ"
    percent = 100 * (sum(sizes.values()) - before) / rounds / table_bytes
    p95 = sorted(seconds)[rounds * 95 // 100]
    print(
        f"{CHANGED_ROWS} {case} keys of {rows} ({table_bytes / 1e6:.0f} MB), {mode}: "
        f"a round writes {percent:.3f} % (target {percent_max}); p95 {p95:.1f} s (target {seconds_max}); "
        f"a scan takes {scan_s / fresh_s:.2f} times as long (target 2)",
        flush=True,
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--only", choices=CASES)
    options = parser.parse_args()
    session = duckdb.connect(config={"autoinstall_known_extensions": False})
    for name in "avro", "iceberg":
        (path,) = importlib.resources.files(f"duckdb_extension_{name}").rglob("*.duckdb_extension")
        session.execute(f"LOAD '{path}'")
    with tide.Cluster() as c:
        c.lake = Path(c.folder, "exports")
        c.lake.mkdir(exist_ok=True)
        c.sql("CREATE DATABASE d")
        for case in [options.only] if options.only else CASES:
            measure(c, session, case, options.rows, options.rounds)


if __name__ == "__main__":
    main()
