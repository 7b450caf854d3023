# SPDX-License-Identifier: Apache-2.0
"""Lists, --as-type and --invalid-as-null. VALUES in test_mirror.py has more arrays."""

import contextlib
import json
from decimal import Decimal

import pytest

import iceberg_table
import tide
from mirrored import Mirrored

# Stored outside the row, so that updates of other columns omit it.
LARGE = """ARRAY(SELECT md5(random()::text) || E'"\\\\\\x1f' FROM generate_series(1, 300))"""
TYPES = """CREATE TYPE mood AS ENUM ('sad', 'NULL'); CREATE DOMAIN price AS numeric(5,2);
    CREATE DOMAIN fee AS price; CREATE DOMAIN rates AS numeric(4,1)[]"""
# A type, a value, and what readers get.
ARRAYS = [
    ("bigint[]", "{1,NULL}", [1, None]),
    ("boolean[]", "{t,f}", [True, False]),
    ("float8[]", "{NaN,-Infinity,-0}", [float("nan"), float("-inf"), -0.0]),
    ("text[]", r'{"a,\"b",NULL,"NULL",""}', ['a,"b', None, "NULL", ""]),
    ("bytea[]", r'{"\\x00ff"}', [r"\x00ff"]),
    ("timestamptz[]", '{"2026-01-01 00:30+01"}', ["2025-12-31 23:30:00+00"]),
    ("box[]", "{(3,4),(1,2);NULL}", ["(3,4),(1,2)", None]),
    ("mood[]", '{sad,"NULL"}', ["sad", "NULL"]),
    ("fee[]", "{1.5}", [Decimal("1.50")]),
    ("rates", "{2}", [Decimal("2.0")]),
    ("rates[]", '{"{1,2}"}', ["{1.0,2.0}"]),
    ("int[]", "{}", []),
    ("int2vector", "1 2", "1 2"),
    ("point", "(1,2)", "(1,2)"),
]


@pytest.fixture
def m(postgres, node):
    with contextlib.closing(Mirrored(postgres, node)) as pair:
        yield pair


def rows(m, table="t"):
    return sorted(tuple(row.values()) for row in m.scan(table)[0].to_pylist())


@pytest.mark.parquet
def test_lists_in_iceberg(postgres, cluster, tmp_path):
    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"])
    columns = [f"c{i} {kind} DEFAULT '{value}'" for i, (kind, value, _) in enumerate(ARRAYS)]
    expected = [repr((k, *(read for _, _, read in ARRAYS))) for k in (1, 2)]
    folder = tmp_path / "lake/t"
    with contextlib.closing(Mirrored(postgres, c)) as m:
        m.source(TYPES, f"CREATE TABLE t (k int PRIMARY KEY, {', '.join(columns)})")
        m.source("INSERT INTO t VALUES (1)")
        m.run("--once")
        m.source("INSERT INTO t VALUES (2)")
        assert "copied" not in m.run("--once")
        assert m.stored()["t"][1] == expected
        m.run("--once", "--export", str(folder.parent))
        m.run("--verify")
        listing = folder.parent / "_tidegate/set.json"
        tide.wait_until("t is exported", lambda: "t" in json.loads(listing.read_text())["tables"])
        snapshot = json.loads(listing.read_text())["tables"]["t"]["snapshot_id"]
        files = {str(p.relative_to(folder)): p.read_bytes() for p in folder.glob("*/*.*")}
        assert iceberg_table.Table(files).read(snapshot)[1] == expected


def test_lists_without_a_copy(m):
    m.source("CREATE TABLE t (k int PRIMARY KEY, v text[])", f"INSERT INTO t VALUES (1, {LARGE})")
    m.source("CREATE TABLE keyless AS SELECT v FROM t; ALTER TABLE keyless REPLICA IDENTITY FULL")
    m.sync()
    m.source(
        f"INSERT INTO t VALUES (2, {LARGE}), (3, ARRAY[repeat('x', 1048572)])",
        "UPDATE t SET k = k + 10; UPDATE t SET k = k + 10",
        """ALTER TABLE t ADD a text[] DEFAULT '{"a b",NULL}', ADD b boolean[] DEFAULT '{t}'""",
        "UPDATE keyless SET v = v || v",
    )
    assert not m.sync()
    m.run("--verify")


def test_verify_finds_a_changed_element(m):
    m.source("CREATE TABLE t (k int PRIMARY KEY, v text[]); INSERT INTO t VALUES (1, '{NULL}')")
    m.sync()
    m.target("""INSERT INTO t VALUES (1, '["NULL"]')""")
    m.target("UPDATE _mirror SET table_version = table_version + 1 WHERE name = 't'")
    assert "t: differs, 1 rows, column v" in m.run("--verify", status=1)


def test_chosen_types(m):
    m.source("CREATE TABLE t (k numeric PRIMARY KEY, v numeric, a numeric[], large text[])")
    m.source(f"INSERT INTO t VALUES (1.0, 9, '{{1.500}}', {LARGE})")
    for entry in "t.v", "t.v=DOUBLE", "t.v=DECIMAL(5", "=INT":
        assert f"could not read '{entry}'" in m.run("--once", "--as-type", entry, status=1)
    m.run("--once", "--as-type", "t.v=decimal(5, 2),t.k=BIGINT", "--as-type", "t.a=DECIMAL(3,1)")
    m.source("ALTER TABLE t RENAME v TO w", "UPDATE t SET k = 2.00, w = 100.1000")
    assert "copied" not in m.run("--once")
    assert repr(rows(m)[0][:3]) == repr((2, Decimal("100.10"), [Decimal("1.5")]))
    m.source("UPDATE t SET w = 0.125")
    assert "cannot store 0.125 unchanged as DECIMAL(5,2)" in m.run("--once", status=1)
    for flags, value in [
        (["--as-type", "public.t.w=DECIMAL(9,3)"], Decimal("0.125")),
        (["--as-text", "t.w", "--as-type", "t.w=INT"], "0.125"),
        (["--as-type", "t.v=DECIMAL(9,4)"], Decimal("0.1250")),
        (["--as-is", "t.w"], "0.125"),
    ]:
        m.run("--once", *flags)
        m.run("--verify")
        assert repr(rows(m)[0][1]) == repr(value)


@pytest.mark.parametrize("kind, other", [("text", "007"), ("numeric", "7.2")])
def test_chosen_type_merges_no_keys(m, kind, other):
    m.source(f"CREATE TABLE t (k {kind} PRIMARY KEY, v int); INSERT INTO t VALUES ('7', 1)")
    m.run("--once", "--as-type", "t.k=INT")
    m.source(f"INSERT INTO t VALUES ('{other}', 2)")
    output = m.run("--once", status=1)
    assert f"cannot store {other} unchanged" in output and "--invalid-as-null" not in output
    assert "in its table's key" in m.run("--once", "--invalid-as-null", "t.k", status=1)
    assert rows(m) == [(7, 1)]


@pytest.mark.parametrize("key", ["ADD PRIMARY KEY (k)", "REPLICA IDENTITY FULL"])
def test_invalid_as_null(m, key):
    invalid = "'NaN', E'a\\tb', '[0:0]={1}', repeat('x', 1048577)"
    nulled = None, "a\tb", None, None
    m.source(f"CREATE TABLE t (k int, n numeric(3), s text, a int[], l text); ALTER TABLE t {key}")
    m.source(f"INSERT INTO t VALUES (1, {invalid}), (2, 5, '', '{{6}}', 'kept')")
    assert "--invalid-as-null t.n" in m.run("--once", status=1)
    assert "t: stored NULL for 3 invalid" in m.run("--once", "--invalid-as-null", "t.n,t.a,t.l")
    assert rows(m) == [(1, *nulled), (2, 5, "", [6], "kept")]
    m.source(f"INSERT INTO t VALUES (3, {invalid})")
    assert "t: stored NULL for 3 invalid" in m.run("--once")
    # The long value is not sent, and its row passes through the key of another stored row.
    m.source(";".join(f"UPDATE t SET k = {b} WHERE k = {a}" for a, b in [(2, 5), (1, 2), (2, 4)]))
    assert "copied" not in m.run("--once")
    assert rows(m) == [(3, *nulled), (4, *nulled), (5, 5, "", [6], "kept")]
    assert "t: equal, 3 rows, with NULL for 2 invalid values of n, with" in m.run("--verify")
    assert "does not start at 1" in m.run("--once", "--as-is", "t.a", status=1)
