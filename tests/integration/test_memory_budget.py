# SPDX-License-Identifier: Apache-2.0
"""Requests that expand to far more than they send stay within a node's memory budget."""

import contextlib
import json
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pymysql
import pytest
from pymysql.constants import COMMAND

import tide
from mysql_client import connect, query
from tide import assert_load_failed, request_header, wait_until

MIB = 1 << 20
REFUSED = "memory limit exceeded"
DEFAULT = "d" * 512
FIELDS = ",".join(f"f{i:059}:INT" for i in range(200))


def start(cluster, budget_mib, participants=1):
    c = cluster(
        1,
        participants,
        coordinator=["participant_lease_ms=30000"],
        participant=[f"memory_bytes={budget_mib}m"],
    )
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, s STRING")
    return c


def wait_released(node):
    wait_until("the memory is released", lambda: node.metric("tidegate_memory_bytes") < MIB)


def repeat_path(c, value_mib, stored):
    """Loads one value through 1,001 paths, of which one or all are used."""
    names = [f"x{i}" for i in range(1000)]
    columns = ["k", *names, "y", f"s=coalesce({','.join(names)})"] if stored else ["k", "s", *names]
    headers = {
        "format": "json",
        "exact": "false",  # a value may be longer than the column allows
        "read_json_by_line": "true",
        "columns": ",".join(columns),
        "jsonpaths": json.dumps(["$.k"] + ["$.s"] * 1001),
    }
    return c.load("t", json.dumps({"k": 1, "s": "x" * (value_mib * MIB)}), headers)


def open_zstd_load(node, window_mib):
    """Sends the start of a frame that fills its window with long lines (RFC 8878)."""

    def run(byte, count):
        return (count << 3 | 2).to_bytes(3, "little") + byte

    window = bytes([(window_mib.bit_length() + 9) << 3])
    line = run(b"x", 128 << 10) + run(b"\n", 1)
    frame = b"\x28\xb5\x2f\xfd\0" + window + line * (window_mib * 8)
    headers = {"Content-Length": MIB, "compress_type": "zstd", "skip_lines": 100000}
    sock = tide.connect(node.http)
    sock.sendall(request_header("PUT", "/api/d/t/_stream_load", headers) + frame)
    return sock


def load_empty_structs(c, columns, rows):
    row = b"1" + (b"\t[" + b",".join([b"{}"] * 76) + b"]") * columns + b"\n"
    return c.load("nested", row * rows, {"where": "k = 0"}, timeout=600)


def create_nested(c, columns):
    arrays = ", ".join(f"a{i} ARRAY<STRUCT<{FIELDS}>>" for i in range(columns))
    c.create_table("nested", f"k INT, {arrays}")


def create_wide(c, rows, key="DUPLICATE", buckets=1, name="wide"):
    c.create_table(name, "k INT, v INT", key, buckets=buckets, replicas=1)
    c.load_ok(name, b"".join(b"%d\t1\n" % k for k in range(rows)))
    for first in range(0, 1000, 250):
        added = ", ".join(f"c{first + i} STRING DEFAULT '{DEFAULT}'" for i in range(250))
        c.sql(f"ALTER TABLE {name} ADD COLUMN ({added})", "d")


def create_large(c, rows):
    c.create_table("large", "k INT, s STRING")
    text = b"".join(b"%d\t%s\n" % (k, os.urandom(145).hex().encode()) for k in range(rows))
    c.load_ok("large", text)


def scan(node, table, query=""):
    return tide.request(node.http, "GET", f"/api/d/{table}/_scan?format=csv{query}", timeout=600)


def count_wide_rows(node):
    """Streams the result, which can be gigabytes. Returns None if the scan is refused."""
    with tide.connect(node.http, 600) as sock:
        sock.sendall(request_header("GET", "/api/d/wide/_scan?format=csv", {"Connection": "close"}))
        if sock.recv(12, socket.MSG_PEEK | socket.MSG_WAITALL) == b"HTTP/1.1 503":
            assert REFUSED in tide.read_response(sock).text()
            return None
        size, tail = 0, b""
        while data := sock.recv(MIB):
            size, tail = size + len(data), (tail + data[-5:])[-5:]
    assert tail == b"0\r\n\r\n"
    return size / (1000 * (len(DEFAULT) + 1))


def stall_reader(node):
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    sock.connect(tide.split_address(node.http))
    sock.sendall(request_header("GET", "/api/d/large/_scan?format=csv", {}))
    return sock


@pytest.mark.alone
def test_loads_that_expand(cluster):
    c = start(cluster, 128)
    node = c.participants[0]
    assert node.metric("tidegate_memory_limit_bytes") == 128 * MIB
    assert repeat_path(c, 1, stored=False)["NumberLoadedRows"] == 1
    assert_load_failed(repeat_path(c, 1, stored=True), REFUSED)

    with open_zstd_load(node, 128) as sock:
        assert_load_failed(tide.read_response(sock).json(), "raise memory_bytes")
    with open_zstd_load(node, 8):
        wait_until("it is charged", lambda: node.metric("tidegate_loads_memory_bytes") > 8 * MIB)

    create_nested(c, 1)
    response = load_empty_structs(c, 1, 150)
    assert (response["Status"], response["NumberUnselectedRows"]) == ("Success", 150)
    wait_released(node)
    assert tide.is_sanitized() or node.proc_status("VmHWM") < 200 << 10


@pytest.mark.alone
def test_reads_that_expand(cluster):
    c = start(cluster, 256, participants=2)
    row = ",".join(["1"] + [DEFAULT] * 1000)
    for key in ("DUPLICATE", "UNIQUE"):
        create_wide(c, 2000, key, buckets=2, name=f"{key}_t")
        for node in c.participants:
            lines = scan(node, f"{key}_t", "&order=key&limit=20").text().splitlines()
            assert lines == [f"{k},{row}" for k in range(20)]
    assert c.sql("SELECT * FROM UNIQUE_t LIMIT 1", "d")["data"][0][2:] == [DEFAULT] * 1000
    assert c.sql("SELECT count(c7), max(c9) FROM UNIQUE_t", "d")["data"] == [[2000, DEFAULT]]

    c.load_ok("t", b"".join(b"%d\t%030d\n" % (k, k) for k in range(8000)))
    for node in c.participants:
        response = scan(node, "t", "&where=length(repeat(s,1000))=k")
        assert (response.status, response.text()) == (200, "")
        assert tide.is_sanitized() or node.proc_status("VmHWM") < 200 << 10


@pytest.mark.alone
def test_ordered_scan_of_many_wide_tablets(cluster):
    c = start(cluster, 64)
    node = c.participants[0]
    columns = ", ".join(f"c{i} INT" for i in range(1000))
    partitions = ", ".join(f"PARTITION p{i} VALUES LESS THAN ('{i}')" for i in range(1, 5))
    c.sql(
        f"CREATE TABLE d.sparse (k INT, {columns}) DUPLICATE KEY(k) "
        f"PARTITION BY RANGE(k) ({partitions}) DISTRIBUTED BY HASH(k) BUCKETS 1024"
    )
    c.load_ok("sparse", b"0\n1\n2\n3\n", {"columns": "k"})
    lines = scan(node, "sparse", "&order=key").text().splitlines()
    assert lines == [str(k) + ",\\N" * 1000 for k in range(4)]
    assert tide.is_sanitized() or node.proc_status("VmHWM") < 200 << 10


@pytest.mark.alone
def test_background_work_on_rows_that_expand(cluster):
    c = start(cluster, 256)
    node = c.participants[0]
    create_wide(c, 400)
    terms = ", ".join(f"c{i}" for i in range(500))
    c.sql(f"CREATE INDEX i ON wide (length(concat({terms})))", "d")
    c.load_ok("wide", b"400\n", {"columns": "k"})
    tide.run("tidegate", "compact", "-t", "wide", "-D", "d", "--url", c.address())
    wait_until("it is indexed", lambda: node.metric("tidegate_index_blocks_total"))
    assert node.metric("tidegate_compaction_flushes_total") > 0
    assert c.scan("wide", "&columns=c999") == [[DEFAULT]] * 401
    assert tide.is_sanitized() or node.proc_status("VmHWM") < 200 << 10


@pytest.mark.slow
def test_index_build_that_does_not_fit(cluster):
    c = start(cluster, 64)
    c.load_ok("t", b"".join(b"%d\t%0100d\n" % (k, k) for k in range(1000)))
    c.sql("CREATE INDEX i ON t (length(repeat(s, 1000)))", "d")
    tide.run("tidegate", "compact", "-t", "t", "-D", "d", "--url", c.address())
    wait_until("it is refused", lambda: REFUSED in c.participants[0].log())
    assert c.scan("t", "&columns=k&where=length(repeat(s,1000))=100000&limit=1") == [["0"]]


def test_syntax_trees_are_charged(cluster):
    c = cluster(1, 1, coordinator=["memory_bytes=64m"], participant=["sql_memory_bytes=16m"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    terms = ",".join(["coalesce(" + "1+1," * 200 + "1)"] * 1000)
    assert REFUSED in c.sql(f"SELECT {terms}", fails=True)
    assert REFUSED in c.sql(f"INSERT INTO d.t VALUES ({terms})", fails=True)
    c.sql("INSERT INTO d.t VALUES " + "(1)," * 250_000 + "(1)")  # has a tree for one row at a time
    for node in c.nodes():
        wait_released(node)


def flood(c, connections, statement, first="DO 1"):
    """Sends the statement on all connections at once. Returns its error numbers, or 0."""
    with contextlib.ExitStack() as stack:
        options = {"autocommit": True, "ssl_disabled": True}
        dbs = [stack.enter_context(connect(c.leader(), **options)) for _ in range(connections)]
        for db in dbs:
            query(db, first)
        for db in dbs:
            db._execute_command(COMMAND.COM_QUERY, statement)
        outcomes = set()
        for db in dbs:
            try:
                db._read_query_result()
                outcomes.add(0)
            except pymysql.Error as error:
                outcomes.add(error.args[0])
    return outcomes


def start_small(cluster):
    c = cluster(
        1,
        1,
        coordinator=["memory_bytes=64m", "participant_lease_ms=30000"],
        participant=["memory_bytes=64m"],
    )
    c.sql("CREATE DATABASE d")
    columns = ", ".join(f"c{i} STRUCT<a:INT,b:INT,c:INT>" for i in range(1000))
    c.create_table("w", f"k INT, {columns}")
    return c


def assert_near_budget(c):
    for node in c.nodes():
        assert tide.is_sanitized() or node.proc_status("VmHWM") >> 10 < 128, node
        wait_released(node)


def union_of_versions(count):
    return " UNION ALL ".join(f"SELECT k FROM d.w FOR VERSION AS OF {v}" for v in range(count))


@pytest.mark.alone
def test_variables_that_expand_in_many_statements(cluster):
    c = start_small(cluster)
    select = f"SELECT coalesce({','.join(['@a'] * 880)}) FROM information_schema.engines"
    assert flood(c, 100, select, "SET @a = repeat('x', 4000)") <= {0, 1041}
    assert_near_budget(c)
    assert flood(c, 1, select, "SET @a = repeat('x', 4000)") == {0}
    assert flood(c, 100, "SELECT engine FROM information_schema.engines") == {0}


@pytest.mark.alone
def test_views_with_many_references_to_a_wide_table(cluster):
    c = start_small(cluster)
    create = f"CREATE OR REPLACE VIEW d.v AS {union_of_versions(64)}"
    assert flood(c, 12, create) <= {0, 1041}
    assert_near_budget(c)
    assert flood(c, 1, create) == {0}


@pytest.mark.long
@pytest.mark.alone
def test_selects_with_many_references_to_a_wide_table(cluster):
    c = start_small(cluster)
    for _ in range(63):
        c.load_ok("w", b"1\n", {"columns": "k"})
    assert flood(c, 12, union_of_versions(64)) <= {0, 1041}
    assert_near_budget(c)
    assert flood(c, 1, union_of_versions(64)) == {0}


@pytest.mark.slow
@pytest.mark.unsanitized
@pytest.mark.alone
def test_reads_share_a_wide_schema(cluster):
    c = start_small(cluster)
    for _ in range(63):
        c.load_ok("w", b"1\n", {"columns": "k"})
    c.sql(union_of_versions(2))
    Path(f"/proc/{c.participants[0].pid}/clear_refs").write_text("5")  # resets VmHWM
    before = c.participants[0].proc_status("VmHWM")
    c.sql(union_of_versions(64) + " LIMIT 0")
    assert c.participants[0].proc_status("VmHWM") - before < 8 << 10


@pytest.mark.long
@pytest.mark.alone
def test_definitions_that_expand(cluster):
    c = start_small(cluster)
    partitions = ",".join(f"PARTITION p{i} VALUES IN ({'1,' * 4000}1)" for i in range(100))
    create = f"CREATE TABLE d.p (k INT) PARTITION BY LIST(k) ({partitions}) DISTRIBUTED BY HASH(k)"
    assert flood(c, 4, create) == {1041}
    assert_near_budget(c)


@pytest.mark.long
@pytest.mark.unsanitized
@pytest.mark.alone
def test_definitions_that_wait_for_the_loop(cluster):
    c = start_small(cluster)
    layout = "RANGE(k) (FROM (0) TO (4000) INTERVAL 1) DISTRIBUTED BY HASH(k) BUCKETS 1024"
    assert flood(c, 150, f"CREATE TABLE d.p (k INT) PARTITION BY {layout}") <= {1041, 1105}
    assert_near_budget(c)


@pytest.mark.long
@pytest.mark.alone
def test_many_sort_keys_of_a_long_enum(cluster):
    c = start_small(cluster)
    members = ",".join(f"'{i:098}'" for i in range(300))
    c.sql(f"CREATE TABLE d.e (k INT PRIMARY KEY, e ENUM({members}))")
    names = [f"e{i}" for i in range(2000)]
    select = f"SELECT 1 FROM (SELECT e {', e '.join(names)} FROM d.e) x ORDER BY {','.join(names)}"
    assert flood(c, 1, select) == {1041}
    assert_near_budget(c)


@pytest.mark.long
def test_insert_whose_load_is_refused_memory(cluster):
    c = cluster(1, 1, participant=["loads_memory_bytes=16m"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, " + ", ".join(f"c{i} STRING" for i in range(12)))
    values = ", repeat('x', 1000000)" * 12
    assert flood(c, 1, f"INSERT INTO d.t VALUES (1{values})") == {1041}


@pytest.mark.slow
@pytest.mark.unsanitized
@pytest.mark.alone
def test_all_at_once(cluster):
    budget = tide.scale(512, 512, 1024)
    full = budget == 1024
    c = start(cluster, budget)
    node = c.participants[0]
    columns, wide_rows = (15, 20000) if full else (2, 600)
    create_nested(c, columns)
    create_wide(c, wide_rows)
    create_large(c, 133_000 if full else 60_000)
    c.create_table("short", "k INT, s STRING")
    c.load_ok("short", b"".join(b"%d\t%025d\n" % (k, k) for k in range(8192 if full else 1000)))
    c.create_table("steady", "k INT")
    done = threading.Event()

    def peak_mib():
        peak = 0
        while not done.wait(0.005):
            peak = max(peak, node.memory_kib() >> 10)
        return peak

    def commit():
        count = 0
        while not done.wait(0.05):
            count += c.load_ok("steady", b"1\n")["NumberLoadedRows"]
        return count

    with ThreadPoolExecutor(32) as pool, contextlib.ExitStack() as stack:
        stack.callback(done.set)
        peak, commits = pool.submit(peak_mib), pool.submit(commit)
        for _ in range(200 if full else 50):
            stack.enter_context(stall_reader(node))
        for _ in range(12):
            stack.enter_context(open_zstd_load(node, budget // 8))
        loads = [
            pool.submit(repeat_path, c, 4, stored=False),
            pool.submit(repeat_path, c, 4, stored=True),
            pool.submit(load_empty_structs, c, columns, 60),
        ]
        where = "&where=md5(repeat(s,1000))='a'"
        scans = [pool.submit(scan, node, "short", where) for _ in range(12)]
        rows = wait_until("the wide scan is admitted", lambda: count_wide_rows(node))
        assert wide_rows <= rows < wide_rows * 1.01
        for load in loads:
            assert load.result()["Status"] == "Success" or REFUSED in load.result()["Message"]
        for response in scans:
            assert response.result().status == 200 or REFUSED in response.result().text()
        assert any(response.result().status == 200 for response in scans)
    print(f"peak {peak.result()} MiB of {budget}, {commits.result()} commits")
    assert peak.result() < budget * 1.25
    assert len(c.scan("steady")) == commits.result() > 0
    wait_released(node)
    wait_until("it is returned to the system", lambda: node.memory_kib() >> 10 < budget / 4)
