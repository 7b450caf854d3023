# SPDX-License-Identifier: Apache-2.0
"""Compares `tidegate mirror` with PostgreSQL's own subscriber: `make bench-mirror`.

Each has one node that syncs its disk, and runs while the other is stopped. Times include starting.
"""

import argparse
import contextlib
import re
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "lib"))

import tide
from mirrored import Mirrored
from postgres_server import Postgres

MARK = "CREATE TABLE mark (k int PRIMARY KEY)"


def seconds(action):
    start = time.monotonic()
    action()
    return time.monotonic() - start


def compare(what, m, peer, statement, is_done):
    def subscribe():
        peer.execute(statement)
        tide.wait_until(what, lambda: peer.execute(is_done).fetchone()[0], 1800)

    theirs = seconds(subscribe)
    peer.execute("ALTER SUBSCRIPTION peer DISABLE")
    peer.execute("CHECKPOINT")
    ours = seconds(lambda: m.run("--once"))
    print(f"{what}: {ours:.2f} s, subscriber {theirs:.2f} s: {theirs / ours:.2f} times as fast")


def commit_mark(m, number, statement=""):
    """Returns the seconds from the commit until it can be read."""
    m.source(f"{statement}; INSERT INTO mark VALUES ({number})")
    query = f"SELECT k FROM mark WHERE k = {number}"
    return seconds(lambda: tide.wait_until("it is visible", lambda: m.target(query), 1800, 0.02))


def measure(m, subscriber, args):
    def pgbench(server, db, *flags):
        subprocess.run(server.pgbench(db, *flags), check=True, capture_output=True)

    pgbench(m.postgres, m.db, "-i", "-s", args.scale)
    pgbench(subscriber, "postgres", "-i", "-Idtp")
    m.source(MARK, "ALTER TABLE pgbench_history REPLICA IDENTITY FULL")
    m.source("CREATE PUBLICATION peer FOR ALL TABLES", "CHECKPOINT")
    with subscriber.connect() as peer:
        peer.execute(MARK)
        create = f"CREATE SUBSCRIPTION peer CONNECTION '{m.url}' PUBLICATION peer"
        copied = "SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel"
        compare(f"copy of {args.scale * 100000} rows", m, peer, create, copied)
        pgbench(m.postgres, m.db, "-n", "-Mprepared", "-c2", "-t", args.backlog // 2)
        m.source("INSERT INTO mark VALUES (0)")
        enable = "ALTER SUBSCRIPTION peer ENABLE"
        compare(
            f"backlog of {args.backlog} transactions", m, peer, enable, "SELECT count(*) FROM mark"
        )
        peer.execute("DROP SUBSCRIPTION peer")

    m.source("CREATE TABLE big (k int PRIMARY KEY, v text)")
    m.run("--once")
    mirror = m.start()
    load = subprocess.Popen(
        m.postgres.pgbench(m.db, "-n", "-Mprepared", "-c2", "-T3600", "-R", args.rate)
    )
    m.children.append(load)
    delays = sorted(commit_mark(m, 1 + i) for i in range(100))
    load.kill()
    print(f"visible at {args.rate} transactions/s: p50 {delays[49]:.2f} s, p95 {delays[94]:.2f} s")

    delay = commit_mark(
        m, -1, f"INSERT INTO big SELECT i, md5(i::text) FROM generate_series(1, {args.rows}) i"
    )
    peak = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{mirror.pid}/status").read_text())[1])
    print(f"transaction of {args.rows} rows: {delay:.1f} s, at most {peak * 1024 / 1e6:.0f} MB")
    m.run("--verify")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name, value in dict(version=18, scale=20, backlog=100000, rate=500, rows=5000000).items():
        parser.add_argument(f"--{name}", type=int, default=value)
    args = parser.parse_args()
    with (
        contextlib.closing(Postgres(args.version)) as source,
        # Otherwise it waits up to 5 s before it starts a worker.
        contextlib.closing(
            Postgres(args.version, fsync="on", wal_level="replica", wal_retrieve_retry_interval=50)
        ) as subscriber,
        tide.Cluster() as cluster,
        contextlib.closing(Mirrored(source, cluster)) as m,
    ):
        measure(m, subscriber, args)
        m.log_path.write_text("")


if __name__ == "__main__":
    main()
