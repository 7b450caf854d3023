# SPDX-License-Identifier: Apache-2.0
"""Nested columns of whole blocks reach Arrow as they are stored. Every read must give the same rows."""

import random
from urllib.parse import quote

import pyarrow as pa
import pytest

import tide
from arrow_streams import ARROW, stream

ROWS = 40_000  # several blocks in each tablet, of which the last is short
COLUMNS = """k INT, s STRUCT<a:INT,t:STRUCT<b:STRING,never:ARRAY<INT>>>, note STRING,
    l ARRAY<STRUCT<on_time:BOOLEAN,m:MAP<STRING,BIGINT>>>"""
INNER = pa.struct({"b": pa.utf8(), "never": pa.list_(pa.int32())})
ELEMENT = pa.struct({"on_time": pa.bool_(), "m": pa.map_(pa.utf8(), pa.int64())})
SCHEMA = pa.schema(
    {
        "k": pa.int32(),
        "s": pa.struct({"a": pa.int32(), "t": INNER}),
        "note": pa.utf8(),
        "l": pa.list_(ELEMENT),
    }
)


def make_rows(keys, seed):
    rng = random.Random(seed)

    def maybe(value):
        return None if rng.random() < 0.2 else value

    def element():
        entries = [(f"e{i}", maybe(rng.getrandbits(40))) for i in range(rng.randrange(3))]
        return maybe({"on_time": maybe(rng.random() < 0.5), "m": maybe(entries)})

    def row(k):
        inner = maybe({"b": maybe("é" * rng.randrange(20)), "never": None})
        elements = [element() for _ in range(rng.randrange(4))]
        return {"k": k, "s": maybe({"a": k, "t": inner}), "note": str(k), "l": maybe(elements)}

    return pa.Table.from_pylist([row(k) for k in keys], SCHEMA)


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 2, coordinator=tide.WAIT_VISIBLE) as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


@pytest.fixture(scope="module")
def rows():
    return make_rows(range(ROWS), 1)


def check(c, table, query, expected):
    """Each tablet has one replica, so it is local to one participant and remote to the other."""
    for node in c.participants:
        response = node.get(f"/api/d/{table}/_scan?format=arrow&{query}")
        assert response.status == 200, response.text()
        found = pa.ipc.open_stream(response.body).read_all()
        found.validate(full=True)
        assert found.sort_by("k").equals(expected), query


@pytest.mark.parametrize("model", ["DUPLICATE", "UNIQUE"])
def test_reads_of_a_bulk_load(c, rows, model):
    table = model.lower() + "_rows"
    c.create_table(table, COLUMNS, model, buckets=2, replicas=1)
    c.load_ok(table, stream(rows), ARROW)
    for query in "", "order=key", f"limit={ROWS}":
        check(c, table, query, rows)
    check(c, table, "columns=l,k", rows.select(["l", "k"]))
    check(c, table, "where=" + quote("k >= 100 AND k < 39000"), rows[100:39_000])
    check(c, table, "where=" + quote("k % 2 = 0"), rows.take(list(range(0, ROWS, 2))))


def test_blocks_between_changed_ones(c, rows):
    c.create_table("changed", COLUMNS, "UNIQUE", replicas=1)
    c.load_ok("changed", stream(rows), ARROW)
    changes = make_rows(range(9000, 9100), 2)
    c.load_ok("changed", stream(changes), ARROW)
    c.sql(f"DELETE FROM d.changed WHERE k = {ROWS - 1}")
    current = pa.concat_tables([rows[:9000], changes, rows[9100 : ROWS - 1]])
    check(c, "changed", "", current)
    check(c, "changed", "version=1", rows)


def test_stored_blocks_get_a_changed_type(c, rows):
    c.create_table("altered", COLUMNS, replicas=1)
    c.load_ok("altered", stream(rows), ARROW)
    c.sql("ALTER TABLE d.altered ADD COLUMN added ARRAY<INT>")
    added = rows.append_column("added", pa.nulls(ROWS, pa.list_(pa.int32())))
    check(c, "altered", "", added)
    wider = "STRUCT<a:BIGINT,t:STRUCT<b:STRING,never:ARRAY<INT>>>"
    c.sql(f"ALTER TABLE d.altered MODIFY COLUMN s {wider}")
    widened = rows["s"].cast(pa.struct({"a": pa.int64(), "t": INNER}))
    check(c, "altered", "columns=k,s", pa.table({"k": rows["k"], "s": widened}))
