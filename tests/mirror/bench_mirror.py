# SPDX-License-Identifier: Apache-2.0
"""Measures `tidegate mirror`: `make bench-mirror ARGS="--only beside resume --scale 0.5"`.

    subscriber  the first copy and a backlog, against PostgreSQL's own subscriber
    delay       the time from a commit to Tidegate and to Iceberg
    memory      the mirror's memory during a first copy and one large transaction
    beside      during a slow copy: the lag of another table, and the waits of the source's statements
    resume      what a broken connection and a kill make a copy read again

The mirror and the subscriber each have one node that syncs its disk, and each runs while the other is
stopped. Their times include starting. The last two parts limit each connection to 2 MB/s.
"""

import argparse
import contextlib
import itertools
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "lib"))

import tide
from mirrored import Mirrored, read_lake
from postgres_server import Postgres

MARK = "CREATE TABLE mark (k int PRIMARY KEY)"
SLOW_RATE = 2_000_000  # bytes per second
SLOW_ROW_BYTES = 1000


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


def scaled(args, size):
    return max(1, round(size * args.scale))


def summarize(delays):
    delays = sorted(delays)
    p50, p95 = (delays[(len(delays) * percent - 1) // 100] for percent in (50, 95))
    return f"p50 {p50:.2f} s, p95 {p95:.2f} s, longest {delays[-1]:.2f} s of {len(delays)}"


def pgbench(server, db, *flags):
    subprocess.run(server.pgbench(db, *flags), check=True, capture_output=True)


def create_accounts(m, branches):
    pgbench(m.postgres, m.db, "-i", "-s", branches)
    m.source("ALTER TABLE pgbench_history REPLICA IDENTITY FULL")


def measure_subscriber(m, args):
    branches, backlog = scaled(args, 20), 2 * scaled(args, 50000)
    create_accounts(m, branches)
    m.source("CREATE PUBLICATION peer FOR ALL TABLES", "CHECKPOINT")
    # Without the last setting, the subscriber waits up to 5 s before it starts a worker.
    settings = dict(fsync="on", wal_level="replica", wal_retrieve_retry_interval=50)
    with (
        contextlib.closing(Postgres(args.version, **settings)) as subscriber,
        subscriber.connect() as peer,
    ):
        pgbench(subscriber, "postgres", "-i", "-Idtp")
        peer.execute(MARK)
        create = f"CREATE SUBSCRIPTION peer CONNECTION '{m.url}' PUBLICATION peer"
        copied = "SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel"
        compare(f"copy of {branches * 100000} rows", m, peer, create, copied)
        pgbench(m.postgres, m.db, "-n", "-Mprepared", "-c2", "-t", backlog // 2)
        m.source("INSERT INTO mark VALUES (0)")
        enable = "ALTER SUBSCRIPTION peer ENABLE"
        compare(f"backlog of {backlog} transactions", m, peer, enable, "SELECT count(*) FROM mark")
        peer.execute("DROP SUBSCRIPTION peer")


def time_exports(m, lake, count):
    """Commits a mark four times a second, and so at every phase of the export. Returns the seconds
    until each was in the snapshot that set.json names."""
    numbers, pending, delays, due = list(range(-count, 0)), {}, [], 0
    path, last_set = lake / "_tidegate/set.json", None

    def step():
        nonlocal due, last_set
        if numbers and time.monotonic() >= due:
            m.source(f"INSERT INTO mark VALUES ({numbers[-1]})")
            pending[f"({numbers.pop()},)"], due = time.monotonic(), time.monotonic() + 0.25
        if (text := path.read_text()) != last_set:
            _, rows = read_lake(lake, ["mark"])[1]["mark"]
            delays.extend(time.monotonic() - pending.pop(row) for row in rows if row in pending)
            last_set = text
        return len(delays) == count

    tide.wait_until("the first set is written", path.exists)
    tide.wait_until("all marks are exported", step, 1800, 0.02)
    return delays


def measure_delay(m, args):
    create_accounts(m, scaled(args, 5))
    m.start()
    m.wait_current()
    command = m.postgres.pgbench(m.db, "-n", "-Mprepared", "-c2", "-T3600", "-R", args.rate)
    m.children.append(load := subprocess.Popen(command, stdout=subprocess.DEVNULL))
    delays = [commit_mark(m, i) for i in range(scaled(args, 100))]
    print(f"commit to Tidegate at {args.rate} transactions/s: {summarize(delays)}")
    lake, interval = args.folder / "lake", f"'interval' = '{args.interval}'"
    m.target(f"CREATE EXPORT lake ON DATABASE TO '{lake}' PROPERTIES ({interval})")
    delays = time_exports(m, lake, scaled(args, max(80, 4 * args.interval)))
    print(f"commit to Iceberg with interval={args.interval}: {summarize(delays)}")
    load.kill()
    m.target("STOP EXPORT lake")


def measure_memory(m, args):
    def peak():
        status = Path(f"/proc/{mirror.pid}/status").read_text()
        kib = int(re.search(r"VmHWM:\s*(\d+)", status)[1])
        return f"at most {kib * 1024 / 1e6:.0f} MB"

    copied, rows = scaled(args, 1000000), scaled(args, 5000000)
    insert = "INSERT INTO big SELECT i, md5(i::text) FROM generate_series(%d, %d) i"
    m.source("CREATE TABLE big (k int PRIMARY KEY, v text)", insert % (-copied, -1))
    mirror = m.start()
    m.wait_current()
    print(f"copy of {copied} rows: {peak()}")
    delay = commit_mark(m, 0, insert % (1, rows))
    print(f"transaction of {rows} rows: {delay:.1f} s, {peak()}")


def start_slow_copy(m, table, rows, key="PRIMARY KEY"):
    """Creates a table, and returns once the running mirror reads its rows."""
    m.proxy.rate = SLOW_RATE
    with m.proxy.hold(b"\txxxx") as wait_held:
        m.source(
            f"""CREATE TABLE {table} (k int {key}, v text); ALTER TABLE {table} REPLICA IDENTITY FULL;
            INSERT INTO {table} SELECT i, rpad('', {SLOW_ROW_BYTES} - 2 - length(i::text), 'x')
            FROM generate_series(1, {rows}) i"""
        )
        wait_held()


def time_migrations(m, table, count):
    """Runs statements that need the copy's lock or wait for its snapshot, each while rows are being
    read. Returns their seconds, and those of the reads of one row that queue behind them."""

    def migrate(number):
        with m.proxy.hold(b"\txxxx") as wait_held:
            wait_held()
        alter = f"ALTER TABLE {table} ADD c{number} int"
        return seconds(
            lambda: m.source("CREATE INDEX CONCURRENTLY ON mark (k)" if number % 2 else alter)
        )

    with ThreadPoolExecutor(1) as pool, m.postgres.connect(m.db) as reader:
        migrations, reads = pool.submit(lambda: list(map(migrate, range(count)))), []
        while not migrations.done():
            reads.append(seconds(lambda: reader.execute(f"SELECT k FROM {table} LIMIT 1")))
            time.sleep(0.01)
    return migrations.result(), reads


def measure_beside(m, args):
    proxy, numbers = m.use_proxy(), itertools.count()
    m.start()
    m.wait_current()
    for kind, key in ("keyed", "PRIMARY KEY"), ("keyless", ""):
        start_slow_copy(m, kind, scaled(args, 24000), key)
        started, lags = time.monotonic(), []
        while not lags or not m.copies(kind):
            lags.append(commit_mark(m, next(numbers)))
        took = time.monotonic() - started
        print(f"lag of another table during a {kind} copy of {took:.0f} s: {summarize(lags)}")

        # The table must outlast the migrations, and exceed the buffers of the sockets.
        count = 2 * scaled(args, 3)
        start_slow_copy(m, f"{kind}_altered", 10000 * count, key)
        migrations, reads = time_migrations(m, f"{kind}_altered", count)
        print(
            f"longest wait beside a {kind} copy: {max(migrations):.2f} s of {count} migrations, "
            f"{max(reads):.2f} s of {len(reads)} reads"
        )
        proxy.rate = None
        m.wait_current()


def measure_resume(m, args):
    def kill():
        m.children[-1].kill()
        m.start()

    def bytes_of_copy(table, interrupt):
        before = proxy.received_bytes()
        start_slow_copy(m, table, rows)
        most = before + 0.8 * rows * SLOW_ROW_BYTES
        tide.wait_until("most is read", lambda: proxy.received_bytes() > most, 1800)
        interrupt()
        tide.wait_until("the copy has ended", lambda: m.copies(table), 1800)
        return proxy.received_bytes() - before

    proxy, rows = m.use_proxy(), scaled(args, 20000)
    m.start()
    m.wait_current()
    whole = bytes_of_copy("whole", lambda: None)
    for name, interrupt in ("cut", proxy.cut), ("kill", kill):
        extra = bytes_of_copy(name, interrupt) - whole
        print(
            f"a {name} at 80% of {whole / 1e6:.0f} MB repeats {extra / 1e6:.1f} MB, "
            f"or {extra / SLOW_RATE:.1f} s of reading"
        )


PARTS = {
    "subscriber": measure_subscriber,
    "delay": measure_delay,
    "memory": measure_memory,
    "beside": measure_beside,
    "resume": measure_resume,
}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS), metavar="PART")
    parser.add_argument("--scale", type=float, default=1, help="multiplies all sizes")
    parser.add_argument("--version", type=int, default=18, help="of PostgreSQL")
    parser.add_argument("--rate", type=int, default=500, help="transactions a second in `delay`")
    parser.add_argument("--interval", type=int, default=5, help="of the export, in seconds")
    args = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    for part in args.only:
        with (
            tempfile.TemporaryDirectory(prefix="tidegate-bench-") as folder,
            contextlib.closing(Postgres(args.version)) as source,
            tide.Cluster(participant=[f"export_folders={folder}"]) as cluster,
            contextlib.closing(Mirrored(source, cluster)) as m,
        ):
            args.folder = Path(folder)
            m.source(MARK)
            PARTS[part](m, args)
            m.url = source.url(m.db)
            m.run("--verify")
            m.log_path.write_text("")


if __name__ == "__main__":
    main()
