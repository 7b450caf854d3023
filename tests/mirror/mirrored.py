# SPDX-License-Identifier: Apache-2.0
"""A PostgreSQL database and its mirror. The comparison shares no code with --verify."""

import contextlib
import datetime
import itertools
import json
import re
import subprocess
import zoneinfo
from collections import Counter
from pathlib import Path
from urllib.parse import quote

import pyarrow as pa

import iceberg_table
import tide
from lossy_proxy import LossyProxy

NUMBERS = itertools.count()
PLAIN_OUTPUT = """SET DateStyle = ISO; SET TimeZone = UTC; SET IntervalStyle = postgres;
    SET extra_float_digits = 1; SET bytea_output = hex; SET client_encoding = UTF8"""
STAGING_NAME = re.compile(r".+_copy_\d+")
NATIVE = "boolean smallint integer bigint double date bytea timestamp".split()
WITH_MODIFIER = "numeric(", "timestamp("


def as_stored(name, kind):
    """The expression for what the guide promises of a type."""
    name = '"' + name.replace('"', '""') + '"'
    if kind.endswith("[]"):
        is_text = kind.endswith(("bytea[]", "with time zone[]"))
        element = as_stored("element", "text" if is_text else kind.removesuffix("[]"))
        elements = f"SELECT {element} FROM (SELECT unnest({name}) AS element) elements"
        return f"CASE WHEN {name} IS NOT NULL THEN ARRAY({elements}) END"
    if kind == "real":
        return f"{name}::float8"
    if kind.split()[0] in NATIVE or kind.startswith(WITH_MODIFIER):
        return name
    return f"CASE WHEN num_nonnulls({name}) = 1 THEN format('%s', {name}) END"


def print_row(row):
    """As repr() prints a row from pyarrow, which has another object for UTC than psycopg."""
    return repr(row).replace(repr(datetime.UTC), repr(zoneinfo.ZoneInfo("UTC")))


def describe_difference(found, expected):
    """The first difference between two results like that of Mirrored.expected(), or None."""
    if found.keys() != expected.keys():
        return f"found the tables {sorted(found)}, expected {sorted(expected)}"
    for name, (columns, rows) in expected.items():
        if found[name][0] != columns:
            return f"table {name} has the columns {found[name][0]}, expected {columns}"
        if found[name][1] != rows:
            has, wants = Counter(found[name][1]), Counter(rows)
            extra, absent = list(has - wants), list(wants - has)
            text = f"{len(extra)} extra rows {extra[:3]}, and lacks {len(absent)} rows {absent[:3]}"
            return f"table {name} has " + re.sub(r"(\w{40})\w+", r"\1...", text)[:4000]
    return None


def read_lake(lake, names=None):
    """set.json, and the mirrored tables that have a snapshot in it, or those of them in `names`."""
    found, tables = json.loads((lake / "_tidegate/set.json").read_text()), {}
    assert not any(map(STAGING_NAME.fullmatch, [*found["tables"], *found["missing"]]))
    for name, entry in found["tables"].items():
        if name != "_mirror" and entry["snapshot_id"] != 0 and (not names or name in names):
            folder = lake / entry["folder"].removesuffix("/renamed")
            files = {str(p.relative_to(folder)): p.read_bytes() for p in folder.glob("*/*.*")}
            tables[name] = iceberg_table.Table(files).read(entry["snapshot_id"])
    return found, tables


class Mirrored:
    def __init__(self, postgres, cluster):
        self.postgres, self.cluster, self.db = postgres, cluster, f"shop{next(NUMBERS)}"
        self.url, self.slot = postgres.url(self.db), f"tidegate_{self.db}"
        self.log_path = Path(cluster.top, f"{self.db}.log")
        self.log_path.touch()
        self.children, self.proxy = [], None
        postgres.sql(f"CREATE DATABASE {self.db}")

    def close(self):
        for child in self.children:
            child.kill()
            child.wait()
        print(self.log()[-4000:])
        self.run("--drop", status=None)
        if self.proxy:
            self.proxy.close()

    def use_proxy(self, rate=None):
        """Puts a LossyProxy between PostgreSQL and the mirrors that start from now on, and returns
        it. `rate` is in bytes per second and connection."""
        address = f"127.0.0.1:{self.postgres.port}"
        self.proxy = LossyProxy(address)
        self.proxy.rate = rate
        self.url = self.url.replace(address, self.proxy.address)
        return self.proxy

    def source(self, *transactions):
        return [self.postgres.sql(text, self.db) for text in transactions][-1]

    def target(self, statement):
        return self.cluster.sql(statement, self.db).get("data")

    def start(self, *flags, stderr=None, addresses=None):
        addresses = addresses or ",".join(node.http for node in self.cluster.coordinators)
        command = [Path(tide.BIN, "tidegate"), "mirror", "--url", addresses, self.url, self.db]
        with self.log_path.open("a") as log:
            self.children.append(
                subprocess.Popen([*command, *flags], stdout=log, stderr=stderr or log)
            )
        return self.children[-1]

    def run(self, *flags, status=0):
        """Returns what the mirror has printed."""
        before = len(self.log())
        found = self.start(*flags).wait(500)
        assert status in (None, found), self.log()[before:][-2000:]
        return self.log()[before:]

    def log(self):
        return self.log_path.read_text(errors="replace")

    def scan(self, table, query=""):
        """An Arrow table and its time. Raises OSError if it cannot be read now."""
        path = f"/api/{self.db}/{quote(table)}/_scan?format=arrow{query}"
        response = self.cluster.participants[0].get(path)
        if response.status != 200:
            raise OSError(response.text())
        return pa.ipc.open_stream(response.body).read_all(), response.headers["x-tidegate-as-of"]

    def states(self, query=""):
        """By table; None is the database."""
        rows, _ = self.scan("_mirror", f"&columns=name,state{query}")
        return {row["name"]: row["state"] for row in rows.to_pylist()}

    def wait_current(self):
        tide.wait_until("the copy has ended", lambda: self.states().get(None) == "current")

    def expected(self, connection=None):
        """The tables of `public`, as iceberg_table.canonical() would return them."""
        listing = """SELECT relname, oid::regclass::text, array_agg(attname ORDER BY attnum),
                array_agg(CASE WHEN attndims > 0 AND attnum IN (SELECT unnest(indkey) FROM pg_index
                        WHERE indrelid = attrelid AND (indisprimary OR indisreplident))
                    THEN 'text' ELSE format_type(atttypid, atttypmod) END ORDER BY attnum)
            FROM pg_class JOIN pg_attribute ON attrelid = oid AND attnum > 0 AND NOT attisdropped
            WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p')
                AND NOT relispartition GROUP BY 1, 2"""
        tables = {}
        with contextlib.ExitStack() as stack:
            connection = connection or stack.enter_context(self.postgres.connect(self.db))
            connection.execute(PLAIN_OUTPUT)
            for name, quoted, columns, kinds in connection.execute(listing).fetchall():
                query = f"SELECT {', '.join(map(as_stored, columns, kinds))} FROM {quoted}"
                tables[name] = columns, sorted(map(print_row, connection.execute(query)))
        return tables

    def copies(self, table):
        """How many copies of the table have ended."""
        return self.log().count(f"copied table {table}:")

    def reported(self, problem):
        """The tables that the status names under that problem."""
        problems = self.cluster.status("/api/status")["problems"]
        entries = (entry for p in problems if p["name"] == problem for entry in p["tables"])
        return {entry["table"] for entry in entries if entry["db"] == self.db}

    def listed_tables(self):
        return self.cluster.status(f"/api/_tables?db={self.db}")["tables"]

    def table_names(self):
        return {entry["table"] for entry in self.listed_tables()} - {"_mirror"}

    def staging_tables(self):
        return {name for name in self.table_names() if STAGING_NAME.fullmatch(name)}

    def stored(self):
        """The tables in Tidegate, without the mirror's own."""
        names = (name for name in self.table_names() if not STAGING_NAME.fullmatch(name))
        return {name: iceberg_table.canonical(self.scan(name)[0]) for name in names}

    def wait_equal(self):
        expected = self.expected()
        tide.wait_until("both sides are equal", lambda: self.stored() == expected)
        self.wait_current()
        tide.wait_until("no staging table is left", lambda: not self.staging_tables())

    def sync(self, *flags):
        """Catches up, compares all values, and returns the tables that were copied."""
        output = self.run("--once", *flags)
        assert not self.staging_tables()
        difference = describe_difference(self.stored(), self.expected())
        assert not difference, difference
        return set(re.findall(r"copied table (.*):", output))
