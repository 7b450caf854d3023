# SPDX-License-Identifier: Apache-2.0
"""VARBINARY and binary literals, on every path that reads or writes values."""

import json

import pymysql
import pytest

import test_connector_reads as connector
import tide
from mysql_client import connect, query

EVERY_BYTE = bytes(range(256))
VALUES = [b"", b"\0", b"\0\0", b"\\N", b"a", b"\x80", EVERY_BYTE[::-1]]


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        c.sql("CREATE DATABASE d")
        yield c


@pytest.fixture
def db(c):
    with connect(c.coordinators[0], database="d", autocommit=True, binary_prefix=True) as db:
        yield db


def text(value):
    return "0x" + value.hex().upper()


def test_keys_and_reads(c, db):
    c.create_table("t", "k VARBINARY(256), v BLOB DEFAULT X'00FF', INDEX i (v)", "UNIQUE", 3)
    for value in VALUES:
        query(db, "INSERT INTO t VALUES (%s, %s)", (value, value))
    rows = [(value, value) for value in VALUES]
    assert query(db, "SELECT * FROM t ORDER BY k") == rows
    assert query(db, "SELECT k FROM t WHERE k > 0x00 AND k < 'a' ORDER BY k") == [
        (b"\0\0",),
        (b"\\N",),
    ]
    assert query(db, "SELECT k FROM t WHERE v IN (X'80', X'81')") == [(b"\x80",)]
    assert query(db, "SELECT min(k), max(v) FROM t") == [(b"", VALUES[-1])]
    assert query(db, b"SELECT _binary'\xff', '\xfe'") == [(b"\xff", b"\xfe")]
    assert c.read("t", "_changes?after=5&mode=net")[0].endswith("0x80,0x80")
    assert c.read("t") == [f"{text(value)},{text(value)}" for value in VALUES]
    assert c.read("t", "_get?key=0x80") == ["0x80,0x80"]
    assert c.sql("SELECT v FROM t WHERE k = X'00'", "d")["data"] == [["0x00"]]
    lines = tide.request(c.address(), "GET", "/api/d/t/_scan?order=key").text().splitlines()
    assert [json.loads(line)["v"] for line in lines] == list(map(text, VALUES))
    assert connector.read(connector.make_plan(c)) == rows

    query(db, "DELETE FROM t WHERE k >= X'80'")
    assert query(db, "SELECT * FROM t ORDER BY k") == rows[:-2]
    c.sql(f"REVERT TABLE t VERSION {len(VALUES) + 1}", "d")
    c.sql("ALTER TABLE t ADD COLUMN w VARBINARY(2) DEFAULT 0xFE00", "d")
    query(db, "INSERT INTO t VALUES (X'FFFF', DEFAULT, NULL)")
    expected = [(*row, b"\xfe\0") for row in rows] + [(b"\xff\xff", b"\0\xff", None)]
    assert query(db, "SELECT * FROM t ORDER BY k") == expected


def test_loads(c, db):
    c.create_table("loaded", "k INT, v VARBINARY(2), s STRING")
    c.load_ok("loaded", "1\t0xfF00\ta\n2\t\\x80\tb\n3\t\\N\tc\n")
    c.load_ok("loaded", '{"k": 4, "v": "0x"}', {"format": "json"})
    c.load_ok("loaded", "5\t/wA=\n", {"columns": "k, x, v = from_base64(x)"})
    c.load_ok("loaded", "6\t5C4E\n", {"columns": "k, x, v = unhex(x), s = hex(unhex(x))"})
    values = [b"\xff\0", b"\x80", None, b"", b"\xff\0", b"\\N"]
    assert query(db, "SELECT v FROM loaded ORDER BY k") == [(value,) for value in values]
    for bad in "abcd", "0xF", "0xGG", "0x010203", "":
        assert c.load("loaded", f"7\t{bad}\tx\n", {"strict_mode": "true"})["Status"] == "Fail"
    for bad in "X'010203', ''", "'', X'FF'", "'', _binary'\udcff'", "'', '\udcff'":
        with pytest.raises(pymysql.Error, match="too long|not a valid STRING"):
            query(db, f"INSERT INTO loaded VALUES (8, {bad})".encode(errors="surrogateescape"))


def test_longest_value(c, db):
    c.create_table("long", "k INT, v LONGBLOB")
    query(db, "INSERT INTO `long` VALUES (1, repeat(X'FF00', 524288))")
    assert query(db, "SELECT v FROM `long`") == [(b"\xff\0" * 524288,)]


EXPRESSIONS = r"""
    X'00fF'; x''; 0xF; 0x0100; b'100000001'; 0b1; _binary'a\0'; _binary 0x61; N'é'; _utf8mb4'é';
    _utf8mb4 X'C3A9'; 0x41 + 1; b'11' = 3; 0x10 | 1; CAST(0x0100 AS SIGNED); X'61' = 'a';
    X'80' > X'7F'; hex(X'00FF'); hex('é'); hex(255); hex(-1); unhex('F0f');
    length(X'C3A9'); char_length(X'C3A9'); substr(X'C3A980', 2, 1); reverse(X'C3A9');
    concat(X'FF', 'a', 1); left(X'C3A9', 1); lpad(X'80', 3, X'FF'); locate(X'A9', X'C3A9');
    X'C3A9' LIKE '__'; X'C3A9' LIKE X'25A9'; to_base64(X'FF00'); md5(X'FF'); CAST('é' AS BINARY);
    CAST(X'C3A9' AS BINARY(1)); CAST(X'C3A9' AS CHAR); CAST(from_base64('/wA=') AS BINARY);
    coalesce(NULL, X'FF'); if(1, 'a', X'FF'); replace(X'FF00', X'00', 'a')
"""


@pytest.mark.slow
def test_expressions_as_in_mariadb(db, mariadb):
    with mariadb.connect() as other:
        for expression in EXPRESSIONS.split(";"):
            statement = f"SELECT {expression.strip()}"
            assert query(db, statement) == query(other, statement), statement
