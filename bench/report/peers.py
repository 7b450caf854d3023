# SPDX-License-Identifier: Apache-2.0
"""Compares Tidegate with other systems and updates docs/operate/performance.md."""

import itertools
import random
import time
from dataclasses import replace
from functools import partial
from statistics import median

import pyarrow as pa
import pyarrow.compute

import datasets
import document
import harness
from clickhouse import ClickHouse
from delta import Delta
from document import number
from etcd import Etcd
from harness import expect
from mariadb import MariaDB
from postgres import INSTALLATIONS, Postgres
from tidegate import Tidegate

BULK_ROWS, JSON_ROWS = 5_000_000, 2_000_000
HISTORY_KEYS, REVISIONS = 1_000_000, 20


def row(work, unit, ours, peer, theirs):
    """One line of the table. Units that end in /s are rates; of the others, less is better."""
    ours, theirs = ([document.rounded(value) for value in side] for side in (ours, theirs))
    return {"work": work, "unit": unit, "ours": ours, "peer": peer, "theirs": theirs}


def compare(run, work, unit, ours, peers):
    """Alternates `ours` with the functions of {peer name: function}."""
    samples = run.alternate({None: ours, **peers})
    return [row(work, unit, samples[None], name, samples[name]) for name in peers]


def repeated(seconds, action):
    """Returns calls per second, for actions that take long enough for Python not to matter."""
    began = time.perf_counter()
    for calls in itertools.count(1):
        action()
        if (elapsed := time.perf_counter() - began) >= seconds:
            return calls / elapsed


def load_and_scan(run, dataset):
    ours, clickhouse = Tidegate(run), ClickHouse(run)
    postgres = [Postgres(run, programs) for programs in INSTALLATIONS]
    samples = run.alternate(
        {
            1: partial(ours.bulk_load, dataset, replicas=1),
            clickhouse.name: partial(clickhouse.load, dataset),
            3: partial(ours.bulk_load, dataset, replicas=3),
            **{peer.name: partial(peer.bulk_load, dataset) for peer in postgres},
        }
    )
    loads = [(1, "1 replica", clickhouse), *((3, "3 replicas", p) for p in (clickhouse, *postgres))]
    seconds = run.seconds / 2
    # The other loads may have pushed these tables out of the page cache.
    ours.reads(dataset, dataset.rows, len(ours.participants))
    repeated(run.seconds, lambda: clickhouse.scan(dataset))
    return [
        row(f"load {dataset.name} as CSV, {text}", "rows/s", samples[n], p.name, samples[p.name])
        for n, text, p in loads
    ] + compare(
        run,
        f"scan {dataset.name} as CSV",
        "rows/s",
        lambda: dataset.rows * ours.reads(dataset, dataset.rows, 1, seconds=seconds)[1],
        {
            clickhouse.name: lambda: (
                dataset.rows * repeated(seconds, lambda: clickhouse.scan(dataset))
            )
        },
    )


def bulk(run):
    """load and scan the generated rows as CSV (ClickHouse, PostgreSQL)"""
    return load_and_scan(run, datasets.lineorder(run, run.scaled(BULK_ROWS)))


def flights(run):
    """the same with real data"""
    run.rounds += 2  # the samples are short
    run.seconds /= 2
    return load_and_scan(run, datasets.flights(run))


def json_lines(run):
    """load JSON lines (ClickHouse)"""
    dataset = datasets.lineorder(run, run.scaled(JSON_ROWS), "json")
    ours, peer = Tidegate(run), ClickHouse(run)
    load, peers = partial(ours.bulk_load, dataset, 1), {peer.name: partial(peer.load, dataset)}
    return compare(run, "load lineorder as JSON lines, 1 replica", "rows/s", load, peers)


def our_sizes(run, dataset, rows_per_load):
    """Returns the bytes per row after compaction, and after a clean."""
    ours = Tidegate(run)
    ours.create(dataset, replicas=1)
    with dataset.path.open("rb") as file:
        while rows := b"".join(itertools.islice(file, rows_per_load)):
            ours.load(dataset, rows)
    sizes = []
    for route in ("_compact", "_clean?keep=1"):
        ours.maintain(dataset, route)
        sizes.append(ours.stored_bytes() / dataset.rows)
    expect("rows in Tidegate", ours.count(dataset), dataset.rows)
    ours.remove()
    return sizes


def size(run):
    """bytes per row (ClickHouse)"""
    peer, rows = ClickHouse(run), []
    for dataset in datasets.lineorder(run, run.scaled(BULK_ROWS)), datasets.flights(run):
        lz4, zstd = (peer.stored_bytes(dataset, c) / dataset.rows for c in ("LZ4", "ZSTD(3)"))
        retained, cleaned = our_sizes(run, dataset, dataset.rows // 10 + 1)
        small_retained, small_cleaned = our_sizes(run, dataset, 1000)
        rows += [
            row(f"store {dataset.name}, {state}", "bytes/row", [ours], peer.name + codec, [theirs])
            for state, ours, codec, theirs in (
                ("10 loads, cleaned", cleaned, "", lz4),
                ("10 loads, cleaned", cleaned, ", zstd", zstd),
                ("10 loads, retained", retained, "", lz4),
                ("1,000-row loads, cleaned", small_cleaned, "", lz4),
                ("1,000-row loads, retained", small_retained, "", lz4),
            )
        ]
    return rows


def small(run):
    """100-row two-phase loads (PostgreSQL, Delta Lake)"""
    dataset = datasets.lineorder(run, 100)
    ours, delta = Tidegate(run), Delta(run)
    postgres = [Postgres(run, programs) for programs in INSTALLATIONS]

    def our_loads(clients):
        ours.create(dataset, buckets=1)
        loads, rate = ours.small_loads(dataset, clients)
        expect("rows in Tidegate", ours.count(dataset), 100 * loads)
        ours.sql(f"DROP TABLE {dataset.name} FORCE")
        return rate

    rows = []
    for clients, text, others in (
        (32, "32 clients", {}),
        (1, "1 client", {delta.name: partial(delta.small_commits, dataset)}),
    ):
        peers = {p.name: partial(p.small_loads, dataset, clients) for p in postgres} | others
        rows += compare(
            run, f"100-row loads, {text}", "loads/s", partial(our_loads, clients), peers
        )
    return rows


def decisions(run):
    """empty transactions (etcd)"""
    ours, peer = Tidegate(run), Etcd(run)
    work, peers = "begin and commit, 256 clients", {peer.name: partial(peer.puts, 256)}
    return compare(run, work, "writes/s", lambda: 2 * ours.transactions(256)[1], peers)


def history(run):
    """read past versions (MariaDB, Delta Lake)"""
    keys = run.scaled(HISTORY_KEYS)
    dataset = replace(datasets.HISTORY, rows=keys, path=run.directory / "history.csv")
    ours, mariadb, delta, generator = Tidegate(run), MariaDB(run), Delta(run), ClickHouse(run)
    ours.create(dataset, model="UNIQUE")
    times = []
    for revision in range(REVISIONS):
        generator.sql(f"""SELECT number AS id, {revision} AS revision, {datasets.HISTORY_VALUES}
            FROM numbers({keys}) ORDER BY id INTO OUTFILE '{dataset.path}' TRUNCATE
            FORMAT CustomSeparated SETTINGS format_custom_field_delimiter = ','""")
        ours.load(dataset)
        times.append(ours.version_time(dataset))
        delta.overwrite(dataset)
    mariadb.load_history(dataset, REVISIONS)
    ours.wait_for_compaction()

    def our_table(revision):
        query = f"format=arrow&as_of={times[revision]}"
        return pa.ipc.open_stream(ours.scan(dataset, query)).read_all()

    middle = REVISIONS // 2
    total = pyarrow.compute.sum(our_table(middle)["amount"]).as_py()
    expect(
        "past sum in Delta Lake", pyarrow.compute.sum(delta.read(middle)["amount"]).as_py(), total
    )
    mariadb.verify(dataset, middle, total)

    def our_reads(span, clients):
        return ours.reads(dataset, span, clients, times)[1]

    def against_mariadb(work, unit, span, clients):
        factor = span if unit == "rows/s" else 1
        peers = {mariadb.name: lambda: factor * mariadb.reads(dataset, span, clients)}
        return compare(run, work, unit, lambda: factor * our_reads(span, clients), peers)

    def tables(read):
        def one():
            expect("rows of a version", len(read(random.randrange(REVISIONS))), keys)

        return keys * repeated(run.seconds / 2, one)

    def delta_gets():
        return repeated(run.seconds / 2, lambda: delta.get(dataset, random.randrange(REVISIONS)))

    arrow, one_get = "as-of scan into Arrow", "as-of get, 1 client"
    return [
        *against_mariadb("as-of get, 8 clients", "gets/s", 1, 8),
        *against_mariadb("as-of range of 1,000 keys, 8 clients", "reads/s", min(1000, keys), 8),
        *against_mariadb("as-of scan", "rows/s", keys, 1),
        *compare(run, one_get, "gets/s", partial(our_reads, 1, 1), {delta.name: delta_gets}),
        *compare(
            run,
            arrow,
            "rows/s",
            partial(tables, our_table),
            {delta.name: partial(tables, delta.read)},
        ),
    ]


def buckets(run):
    """CPU time of a 100-row load into many buckets (Tidegate with one)"""
    ours, dataset = Tidegate(run), replace(datasets.LINEORDER, distribution="orderkey, linenumber")

    def cpu_us(count):
        ours.create(dataset, buckets=count)
        run.settle()
        before = ours.cpu_seconds()
        loads, _ = ours.small_loads(dataset, 8)
        seconds = ours.cpu_seconds() - before
        expect("rows in Tidegate", ours.count(dataset), 100 * loads)
        return 1e6 * seconds / loads

    samples = run.alternate({count: partial(cpu_us, count) for count in (1, 16, 128)})
    return [
        row(
            f"100-row loads into {n} buckets",
            "CPU µs",
            samples[n],
            "Tidegate, 1 bucket",
            samples[1],
        )
        for n in (16, 128)
    ]


def advantage(row):
    ratio = median(row["ours"]) / median(row["theirs"])
    return ratio if row["unit"].endswith("/s") else 1 / ratio


def show(rows):
    def cell(samples):
        spread = (max(samples) - min(samples)) / 2 / median(samples)
        return number(median(samples)) + (f" ±{spread:.0%}" if len(samples) > 1 else "")

    def ratio(row):
        text = f"{number(advantage(row))} ×"
        return f"**{text}**" if advantage(row) < 1 else text

    return document.table(
        ["Work", "Peer", "Unit", "Ours", "Theirs", "Advantage"],
        [
            [r["work"], r["peer"], r["unit"], cell(r["ours"]), cell(r["theirs"]), ratio(r)]
            for r in rows
        ],
        text_columns=3,
    )


def write(results):
    rows = [row for result in results.values() for row in result["data"]]
    versions = {n: v for result in results.values() for n, v in result["versions"].items()}
    listed = ", ".join(f"{name.rpartition(' ')[0]} {v}" for name, v in sorted(versions.items()))
    document.replace(
        "peers",
        document.conditions(results),
        document.paragraph(f"Versions: {listed}."),
        show(rows),
    )
    bars = "\n".join(
        f'"{r["work"]} / {r["peer"]}" {advantage(r):.3g} "{number(advantage(r))}"' for r in rows
    )
    document.plot(
        "performance-peers.svg",
        900,
        70 + 20 * len(rows),
        f"""$bars <<END\n{bars}\nEND
        set logscale x
        set xrange [{min(map(advantage, rows)) / 2}:{max(map(advantage, rows)) * 2}]
        set yrange [{len(rows)}:-1]
        set xlabel "Tidegate's advantage"
        set ytics scale 0
        set lmargin at screen 0.46
        set grid xtics
        unset key
        plot $bars using 2:0:(1):2:($0 - 0.35):($0 + 0.35):($2 < 1 ? 0xd55e00 : 0x0072b2):ytic(1) \\
            with boxxyerror fill solid linecolor rgb variable, \\
            "" using ($2 < 1 ? 1 : $2):0:3 with labels left offset 0.5,0""",
    )


if __name__ == "__main__":
    subjects = bulk, json_lines, flights, size, small, buckets, decisions, history
    harness.main("peers", __doc__, {s.__name__: s for s in subjects}, show, write)
