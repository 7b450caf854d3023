# SPDX-License-Identifier: Apache-2.0
"""Values that a statement writes or returns without text are what their text would give."""

import csv
import io
import json
from datetime import date, datetime
from decimal import Decimal

import pyarrow as pa
import pytest

import tide
import tidegate

# Column type, literals, and the type and first value of the result in Python.
TYPES = [
    ("BOOLEAN", "true, false", pa.bool_(), True),
    ("TINYINT", "-128, 1", pa.int8(), -128),
    ("INT", "2147483647, 1", pa.int32(), 2**31 - 1),
    ("BIGINT", "9007199254740993, 0", pa.int64(), 2**53 + 1),
    ("LARGEINT", f"{2**100}, 1", pa.string(), str(2**100)),
    ("FLOAT", "0.1, 3e10", pa.float32(), pytest.approx(0.1)),
    ("DOUBLE", "0.1, 1e300", pa.float64(), 0.1),
    ("DECIMAL(9,2)", "-1.25, 1", pa.decimal128(9, 2), Decimal("-1.25")),
    ("DECIMAL(38,20)", "0.5, 1", pa.decimal128(38, 20), Decimal("0.5")),
    ("DATE", "'9999-12-31', '0000-01-01'", pa.date32(), date(9999, 12, 31)),
    (
        "DATETIME(3)",
        "'2024-02-29 01:02:03.5', '2024-02-29'",
        pa.timestamp("us"),
        datetime(2024, 2, 29, 1, 2, 3, 500000),
    ),
    ("DATETIME", "'2024-02-29', '1969-12-31 23:59:59'", pa.timestamp("us"), datetime(2024, 2, 29)),
    ("VARCHAR(3)", r"'\\N', ''", pa.string(), "\\N"),
    ("STRING", """'é,"\n', '12'""", pa.string(), 'é,"\n'),
    ("VARBINARY(2)", "x'FF00', ''", pa.binary(), b"\xff\0"),
    ("JSON", """'{"a":1}', '7'""", pa.string(), '{"a":1}'),
    ("IPV4", "'10.0.0.1', '0.0.0.0'", pa.string(), "10.0.0.1"),
    ("ARRAY<INT>", "'[1,null]', '[]'", pa.string(), "[1,null]"),
]
ROWS = 30_000


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("t", "k INT, " + ", ".join(f"c{i} {t[0]}" for i, t in enumerate(TYPES)))
        columns = [[*t[1].rsplit(", ", 1), "NULL"] for t in TYPES]
        rows = (f"({k}, {', '.join(row)})" for k, row in enumerate(zip(*columns, strict=True)))
        c.sql(f"INSERT INTO d.t VALUES {', '.join(rows)}")
        c.create_table("big", "k INT, v STRING", "UNIQUE")
        c.load_ok("big", "".join(f"{k}\t{'v' * (k % 40)}\n" for k in range(ROWS)))
        yield c


@pytest.fixture
def client(c):
    with tidegate.connect(c.address(), retry_for=0) as client:
        yield client


def query(c, statement, format_="json", **headers):
    target = f"/api/query/default_cluster/d?format={format_}"
    return tide.request(c.address(), "POST", target, json.dumps({"stmt": statement}), headers)


def test_arrow_results_have_the_documented_types(client):
    table = client.sql("SELECT * FROM d.t ORDER BY k")
    table.validate(full=True)
    assert table.schema.metadata is None
    for column, (name, _, type_, first) in zip(table.columns[1:], TYPES, strict=True):
        assert (column.type, column[0].as_py(), column[2].as_py()) == (type_, first, None), name
    assert client.sql("SELECT * FROM d.t WHERE k < 0").schema == table.schema
    assert client.sql("SELECT sum(c8) * 2 AS s FROM d.t").to_pydict() == {"s": [3]}
    big = client.sql("SELECT k, v FROM d.big ORDER BY k")
    assert big.to_pydict() == {"k": list(range(ROWS)), "v": ["v" * (k % 40) for k in range(ROWS)]}


def test_results_of_a_coordinator_are_tables_too(client):
    table = client.sql(f"SELECT 1 AS a, NULL AS a, '', 'x' AS {'n' * 200}")
    assert table.column_names[:2] + table.column_names[3:] == ["a", "a", "n" * 200]
    assert [column[0].as_py() for column in table.columns] == [1, None, "", "x"]
    assert client.sql("SHOW TABLES LIKE 'big'", db="d").to_pydict() == {"Tables_in_d": ["big"]}
    listing = client.sql("SHOW PARTITIONS FROM d.big")
    assert client.sql("SHOW PARTITIONS FROM d.big LIMIT 5").schema == listing.schema
    assert client.sql("DELETE FROM d.big WHERE k < 0")["affected_rows"].to_pylist() == [0]


def test_csv_results_have_the_text_of_json(c):
    for statement in "SELECT * FROM t ORDER BY k", "SELECT k, v FROM big ORDER BY k", "SELECT 1":
        expected = json.loads(query(c, statement).body, parse_int=str, parse_float=str)["data"]
        printed = query(c, statement, "csv_with_names")
        assert printed.headers["content-type"].startswith("text/csv")
        names, *rows = csv.reader(io.StringIO(printed.text(), newline=""))
        assert names == [column["name"] for column in expected["meta"]]
        assert rows == [["\\N" if v is None else v for v in row] for row in expected["data"]]
    arguments = "sql", "--csv", "--url", c.address(), "SELECT k AS `a,b`, c12 FROM d.t ORDER BY k"
    assert tide.run("tidegate", *arguments) == '"a,b",c12\n0,"\\N"\n1,""\n2,\\N\n'
    assert "must be json, arrow or csv_with_names" in query(c, "SELECT 1", "xml").text()


def test_a_late_error_ends_arrow_and_csv(c):
    statement = f"SELECT v, {2**63 - ROWS + 10} + k FROM d.big"
    printed = tide.run("tidegate", "sql", "--csv", "--url", c.address(), statement, status=1)
    assert len(printed) > 2**18 and "out of range" in printed
    body = query(c, statement, "arrow", **{"X-Tidegate-Error-Mark": "fe01fe02"}).body
    rows, error = body.split(bytes.fromhex("fe01fe02"))
    assert b"out of range" in error
    with pytest.raises((OSError, pa.ArrowInvalid)):
        pa.ipc.open_stream(rows).read_all()


def test_insert_select_stores_what_the_text_would(c):
    """Each value goes into each type, once as it is and once as text."""
    plain = [(i, t[0]) for i, t in enumerate(TYPES) if t[0].startswith(("B", "TI", "IN", "L", "D"))]
    for target, type_ in plain:
        name = f"into{target}"
        c.create_table(name, f"k INT, as_text BOOLEAN, v {type_}")
        for source, source_type in plain:
            if source_type.startswith("DATE") != type_.startswith("DATE"):
                continue
            codes = [
                query(c, f"INSERT INTO {name} SELECT {source}, {values} FROM t").json()["code"]
                for values in (f"false, c{source}", f"true, CAST(c{source} AS STRING)")
            ]
            assert codes[0] == codes[1], (source_type, type_)
        typed, text = (
            c.sql(f"SELECT k, v FROM d.{name} WHERE as_text = {flag} ORDER BY k, v")["data"]
            for flag in ("false", "true")
        )
        assert typed == text != [], type_


def test_a_copy_keeps_every_type(c):
    c.sql("CREATE TABLE d.copy LIKE d.t")
    c.sql("INSERT INTO d.copy SELECT * FROM d.t")
    assert sorted(c.scan("copy")) == sorted(c.scan("t"))
    c.create_table("texts", "k INT, v STRING")
    assert "UTF-8" in c.sql("INSERT INTO d.texts SELECT k, c14 FROM d.t", fails=True)
