# SPDX-License-Identifier: Apache-2.0
"""Conditions with 100,000 keys or 10,000 alternatives, through every interface, and the limits above them."""

import itertools
import json
from urllib.parse import urlencode

import pyarrow as pa
import pytest

import mysql_client
import tide
import tidegate
from tide import request

ROWS = 30_000
KEYS = range(0, 300_000, 3)
PAIRS = [(k, k % 7 + k % 2) for k in range(10_000)]
NUMBERS = ", ".join(map(str, KEYS))
TEXTS = ", ".join(f"'customer {k}'" for k in KEYS)
# The conditions, and the keys of the rows that match. `v` is NULL if k is a multiple of 100.
CONDITIONS = {
    "in": (f"k IN ({NUMBERS})", lambda k: k % 3 == 0),
    "not in": (f"v < 3 AND k NOT IN ({NUMBERS})", lambda k: k % 3 and k % 100 and k % 7 < 3),
    "texts": (f"name IN ({TEXTS})", lambda k: k % 3 == 0),
    "alternatives": (
        " OR ".join(f"(k = {k} AND v = {v})" for k, v in PAIRS),
        lambda k: k < 10_000 and k % 2 == 0 and k % 100,
    ),
    "not rows": (
        f"(k, v) NOT IN ({', '.join(map(str, PAIRS))})",
        lambda k: k >= 10_000 or k % 2,
    ),
}
numbers = itertools.count()


@pytest.fixture(scope="module")
def c():
    """Each tablet has one replica, so every read has tablets on other nodes."""
    with tide.Cluster(1, 3, tide.WAIT_VISIBLE, ["memory_bytes=512m"]) as c:
        c.sql("CREATE DATABASE d")
        fill(c, "t")
        yield c


def fill(c, table=None, key="UNIQUE"):
    table = table or f"t{next(numbers)}"
    c.create_table(table, "k INT, v INT, name STRING", key=key, buckets=6, replicas=1)
    null = r"\N"
    lines = (f"{k}\t{k % 7 if k % 100 else null}\tcustomer {k}\n" for k in range(ROWS))
    c.load_ok(table, "".join(lines).encode())
    return table


def matching(name):
    return list(filter(CONDITIONS[name][1], range(ROWS)))


def count_and_sum(c, table, where="TRUE"):
    row = c.sql(f"SELECT count(*), sum(k) FROM {table} WHERE {where}", "d")["data"][0]
    return tuple(map(int, row))


def post(c, route, **parameters):
    return request(c.address(), "POST", f"/api/d/t/{route}", urlencode(parameters))


def command(c, *arguments, **kwargs):
    return tide.run("tidegate", *arguments, env={"TIDEGATE_URL": c.address()}, **kwargs)


@pytest.mark.parametrize("name", CONDITIONS)
def test_select_and_read(c, name):
    where, keys = CONDITIONS[name][0], matching(name)
    assert count_and_sum(c, "t", where) == (len(keys), sum(keys))
    response = post(c, "_scan?format=csv", where=where, columns="k", order="key")
    assert list(map(int, response.text().split())) == keys


@pytest.mark.long
def test_other_reads(c):
    where = CONDITIONS["in"][0]
    assert post(c, "_range?from=4&to=10", where=where, format="csv", columns="k").text() == "6\n9\n"
    assert post(c, "_get", where=where, key=4).text() == ""
    assert len(post(c, "_scan", where=where, limit=5).text().splitlines()) == 5
    assert len(post(c, "_changes?after=0", where=where).text().splitlines()) == ROWS // 3


@pytest.mark.long
def test_other_alternatives(c):
    """No set can evaluate these. Their results for a whole block would exceed the memory."""
    where = (
        "k < 9000 AND (" + " OR ".join(f"k BETWEEN {k} AND {k + 1}" for k in KEYS[:10_000]) + ")"
    )
    keys = [k for k in range(9000) if k % 3 < 2]
    assert count_and_sum(c, "t", where) == (len(keys), sum(keys))


def test_a_long_list_of_keys_skips_blocks(c):
    c.create_table("sorted", "k INT", replicas=1)
    c.load_ok("sorted", "".join(f"{k}\n" for k in range(100_000)).encode())
    body = urlencode({"where": f"k IN ({','.join(map(str, range(40_000, 50_000)))})"})
    counts = request(c.address(), "POST", "/api/d/sorted/_scan?explain=true", body).json()
    assert counts["rows"] == 10_000 and counts["blocks_read"] <= 3 < counts["blocks_skipped"]


@pytest.mark.long
@pytest.mark.parametrize("key, name", [("UNIQUE", "texts"), ("DUPLICATE", "alternatives")])
def test_mysql(c, key, name):
    table, where, keys = fill(c, key=key), CONDITIONS[name][0], matching(name)
    with mysql_client.connect(c.coordinators[0], autocommit=True) as db, db.cursor() as cursor:
        assert cursor.execute(f"SELECT k FROM d.{table} WHERE {where}") == len(keys)
        if key == "UNIQUE":
            assert cursor.execute(f"UPDATE d.{table} SET v = -1 WHERE {where}") == len(keys)
            assert count_and_sum(c, table, "v = -1") == (len(keys), sum(keys))
        assert cursor.execute(f"DELETE FROM d.{table} WHERE {where}") == len(keys)
    assert count_and_sum(c, table) == (ROWS - len(keys), sum(range(ROWS)) - sum(keys))


@pytest.mark.long
def test_composite_keys_in_a_short_text(c):
    """The text is short enough to be parsed on the coordinator, but its tree does not fit there."""
    keys = ",".join(f"({k},{k % 5})" for k in range(100_000))
    text = f"SELECT count(*) FROM d.t WHERE (k, v) IN ({keys})"
    assert len(text) < 2**20
    with mysql_client.connect(c.coordinators[0], autocommit=True) as db, db.cursor() as cursor:
        cursor.execute(text)
        assert cursor.fetchone()[0] == sum(k % 5 == k % 7 for k in range(ROWS) if k % 100)


def test_too_large_for_information_schema(c):
    rows = ",".join(["(1,2)"] * 150_000)
    for rest in f"/*{'x' * 2**20}*/", f"WHERE (version, table_rows) IN ({rows})":
        for table, db in ("information_schema.tables", "d"), ("tables", "information_schema"):
            refusal = str(c.sql(f"SELECT count(*) FROM {table} {rest}", db, fails=True))
            assert "too large for information_schema" in refusal
    insert = "INSERT INTO t (k) SELECT 1 FROM information_schema.tables"
    assert "cannot use information_schema" in str(c.sql(insert, "d", fails=True))


def test_python(c):
    where, keys, table = CONDITIONS["texts"][0], matching("texts"), fill(c)
    with tidegate.connect(c.address()) as client:
        assert sorted(client.read("d.t", where=where)["k"].to_pylist()) == keys
        with client.transaction("d") as txn:
            txn.load(table, pa.table({"k": [ROWS], "v": [1], "name": ["customer 0"]}))
            txn.precommit()
            assert len(txn.sql(f"SELECT k FROM {table} WHERE {where}")) == len(keys) + 1


@pytest.mark.long
def test_command(c, tmp_path):
    where, keys, table = CONDITIONS["texts"][0], matching("texts"), fill(c)
    text, rows = tmp_path / "text.sql", tmp_path / "rows.csv"
    text.write_text(where + "\n")
    output = command(c, "scan", "d.t", "--where", f"@{text}", "-c", "k", "-f", "csv", "-o")
    assert list(map(int, output.split())) == keys
    text.write_text(f"SELECT count(*) FROM d.t WHERE {where};\n")
    assert str(len(keys)) in command(c, "sql", "--file", text)

    text.write_text(f"SELECT k FROM {table} WHERE k < 0 AND name NOT IN ({TEXTS})")
    load = "load", f"d.{table}", rows, "--check", f"@{text}"
    rows.write_text("k,v,name\n-1,1,customer 1\n")
    assert "it returned 1 row" in command(c, *load, status=1)
    rows.write_text("k,v,name\n-1,1,customer 3\n")
    command(c, *load)
    assert 'could not read "missing" for --where' in command(
        c, "scan", "d.t", "--where", "@missing", status=2
    )


def test_limits(c):
    """The nodes have little memory, and each request has a deadline."""

    def refusal(where):
        return str(c.sql(f"SELECT k FROM t WHERE {where}", "d", fails=True))

    assert "more than 8192 terms" in refusal(f"k IN ({', '.join(['v + 1'] * 5000)})")
    chain = " OR ".join(["k" + " BETWEEN 0 AND 1" * 5] * 2000)
    assert "chains of AND and OR have more than 262144 terms" in refusal(chain)
    doubled = f"k IN ({NUMBERS})" + " BETWEEN 0 AND 1" * 5
    assert "with its lists, the expression has more than 2097152 terms" in refusal(doubled)

    head = tide.request_header("POST", "/api/d/t/_scan", {"Content-Length": 2**24 + 1})
    for node in c.coordinators[0], c.participants[0]:
        with tide.connect(node.http) as sock:
            sock.sendall(head)
            response = tide.read_response(sock)
        assert response.status == 413 and "larger than 16 MiB" in response.text()
    chunks = itertools.repeat(b" " * 2**20, 17)
    assert request(c.participants[0].http, "POST", "/api/d/t/_scan", chunks).status == 413
    response = request(c.address(), "GET", "/api/d/t/_scan?where=" + "1" * 9000)
    assert response.status == 414 and "POST the parameters" in response.text()
    for body, message in (b"where=1\0", "NUL"), (json.dumps({"where": "1"}), "unknown parameter"):
        assert message in request(c.address(), "POST", "/api/d/t/_scan", body).text()
    assert "given twice" in post(c, "_scan?where=k=1", where="k=2").text()
    assert count_and_sum(c, "t")[0] == ROWS
