# SPDX-License-Identifier: Apache-2.0
"""_query_plan and the Thrift scan service, through a Thrift library and pyarrow."""

import contextlib
import datetime
import json
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pytest
import thriftpy2
import thriftpy2.rpc
from thriftpy2.thrift import TApplicationException

import tide

IDL = thriftpy2.load(str(Path(__file__).with_name("scan.thrift")), module_name="scan_thrift")


class ScanError(Exception):
    pass


def checked(result):
    if result.status.code != 0:
        raise ScanError(*result.status.messages)
    return result


def connect(address):
    host, port = tide.split_address(address)
    client = thriftpy2.rpc.make_client(IDL.Scan, host, port, timeout=tide.DEADLINE_S * 1000)
    return contextlib.closing(client)


def make_plan(c, columns="*", table="t", rest="", auth=tide.AUTH):
    body = json.dumps({"sql": f"select {columns} from `d`.`{table}` {rest}"})
    path = f"/api/d/{table}/_query_plan"
    return tide.request(c.address(), "POST", path, body, auth=auth).json()["data"]


def open_scanner(client, plan, **params):
    defaults = dict(cluster="default_cluster", database="d", table="t", user="root", password="")
    defaults.update(tablets=list(map(int, plan["partitions"])), plan=plan["opaqued_query_plan"])
    defaults.update(properties={"a": "b"}, keep_alive_min=1)
    return checked(client.open_scanner(IDL.Open(**{**defaults, **params})))


def get_next(client, scanner, offset):
    batch = checked(client.get_next(IDL.Position(scanner.context, offset)))
    if batch.eos:
        assert not batch.rows
        return []
    table = pa.ipc.open_stream(batch.rows).read_all()
    table.validate(full=True)
    assert table.num_rows > 0
    assert table.column_names == [column.name for column in scanner.columns]
    return [tuple(row.values()) for row in table.to_pylist()]


def drain(client, scanner):
    rows = []
    while batch := get_next(client, scanner, len(rows)):
        rows += batch
    checked(client.close_scanner(IDL.Position(scanner.context)))
    return rows


def read(plan, **params):
    """Reads each tablet on a connection of its own, as connectors do."""
    assert plan["status"] == 200, plan
    rows = []
    for tablet, about in plan["partitions"].items():
        with connect(about["routings"][int(tablet) % len(about["routings"])]) as client:
            rows += drain(client, open_scanner(client, plan, tablets=[int(tablet)], **params))
    return sorted(rows)


def load(c, value):
    c.load_ok("t", "".join(f"{k}\t{value}\n" for k in range(100)))
    return [(k, value) for k in range(100)]


def start(cluster, *args, **kwargs):
    c = cluster(*args, **kwargs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v INT", key="UNIQUE", buckets=4)
    return c


def call(c, method, route):
    response = tide.request(c.address(), method, f"/api/d/t/{route}")
    assert response.status == 200, response.text()
    return response.json()["data"]


@pytest.mark.long
def test_push_down_and_routes(cluster):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    c.sql(
        "CREATE TABLE d.t (k INT, v STRING) DUPLICATE KEY(k) PARTITION BY RANGE(k) ("
        "PARTITION a VALUES LESS THAN ('50'), PARTITION b VALUES LESS THAN ('100')) "
        "DISTRIBUTED BY HASH(k) BUCKETS 3"
    )
    assert read(make_plan(c)) == []
    rows = load(c, "x")
    whole = make_plan(c)
    assert read(whole, batch_rows=7) == rows
    plan = make_plan(c, "upper(v) AS u, `k`", rest="where k >= 98 AND v LIKE 'x%'")
    assert (len(plan["partitions"]), read(plan)) == (3, [("X", 98), ("X", 99)])
    as_flink = '{"sql": "select k from d.t where k = 5\nand v = "x""}'
    plan = tide.request(c.address(), "POST", "/api/d/t/_query_plan", as_flink).json()["data"]
    assert (len(plan["partitions"]), read(plan)) == (1, [(5,)])

    for columns, rest in (
        ("count(*)", ""),
        ("distinct v", ""),
        ("k", "limit 1"),
        ("k", "order by k"),
        ("k", "union all select 1"),
    ):
        assert "apply those in the engine" in make_plan(c, columns, rest=rest)["exception"]
    assert "nope" in make_plan(c, "nope")["exception"]
    assert "nope" in make_plan(c, rest="where nope = 1")["exception"]

    assert call(c, "POST", "_cluster?buckets=2&partition=a")["state"]
    c.sql("ALTER TABLE d.t DROP PARTITION b")
    assert read(whole) == rows

    def routes():
        return {r for about in make_plan(c)["partitions"].values() for r in about["routings"]}

    c.wait_repaired()
    c.participants[0].kill()
    live = {node.thrift for node in c.participants[1:]}
    tide.wait_until("only live nodes are routes", lambda: routes() == live)
    assert read(make_plan(c)) == rows[:50]


def test_types(cluster):
    cases = [
        ("INT", "1", 5, 1),
        ("BOOLEAN", "1", 2, True),
        ("TINYINT", "-128", 3, -128),
        ("SMALLINT", "7", 4, 7),
        ("BIGINT", str(2**63 - 1), 6, 2**63 - 1),
        ("LARGEINT", str(2**127 - 1), 14, str(2**127 - 1)),
        ("FLOAT", "0.5", 7, 0.5),
        ("DOUBLE", "0.1", 8, 0.1),
        ("DECIMAL(9,2)", "1.25", 29, Decimal("1.25")),
        ("DECIMAL(18,2)", "-1.25", 30, Decimal("-1.25")),
        ("DECIMAL(38,0)", "9" * 38, 31, Decimal("9" * 38)),
        ("DATE", "1969-12-31", 26, "1969-12-31"),
        ("DATETIME(3)", "1970-01-01 00:00:01.500", 27, "1970-01-01 00:00:01.500"),
        ("CHAR(3)", "é", 13, "é"),
        ("VARCHAR(3)", "", 15, ""),
        ("JSON", '{"a":1}', 32, '{"a":1}'),
        ("VARIANT", '{"a":1}', 34, '{"a":1}'),
        ("IPV4", "10.0.0.1", 23, "10.0.0.1"),
        ("IPV6", "::1", 23, "::1"),
        ("MAP<STRING,INT>", '{"a":1}', 21, [("a", 1)]),
        ("STRUCT<a:INT>", '{"a":1}', 22, {"a": 1}),
        ("ARRAY<INT>", "[1,null]", 20, [1, None]),
    ]
    types, texts, codes, values = zip(*cases)
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.create_table("t", ", ".join(f"c{i} {name}" for i, name in enumerate(types)))
    c.load_ok("t", ("\t".join(texts) + "\n2" + "\t\\N" * (len(cases) - 1)).encode())
    with connect(c.participants[0].thrift) as client:
        scanner = open_scanner(client, make_plan(c))
        assert tuple(column.type for column in scanner.columns) == codes
        assert drain(client, scanner) == [values, (2, *[None] * (len(cases) - 1))]
    assert read(make_plan(c, "c21 AS c20, 5", rest="where c0 = 1")) == [([1, None], 5)]


def test_a_plan_reads_one_version(cluster):
    c = start(cluster, coordinator=tide.AGGRESSIVE_EXPIRY)
    first = load(c, 1)
    call(c, "POST", "_savepoint?name=s")
    second = load(c, 2)
    as_of = c.participants[0].get("/api/d/t/_scan").headers["x-tidegate-as-of"]
    plan = make_plan(c)
    third = load(c, 3)
    assert read(make_plan(c)) == third
    c.sql("ALTER TABLE d.t RENAME COLUMN v w")
    c.sql("TRUNCATE TABLE d.t")
    assert call(c, "POST", "_clean?keep=1")["earliest_version"] == 2
    c.participants[0].stop()
    c.participants[0].start()
    assert read(plan) == second

    for suffix, rows in (("savepoint=s", first), (f"as_of={as_of}", second), ("version=3", third)):
        assert c.status(f"/api/d/t@{suffix}/_schema")["properties"][1]["name"] == "v"
        assert read(make_plan(c, "k, v", f"t@{suffix}")) == rows
    assert make_plan(c, table="t@version=x")["status"] == 404
    assert c.load("t@version=3", "1\t1\n")["Status"] == "Fail"

    with connect(c.participants[0].thrift) as client:
        scanner = open_scanner(client, plan, batch_rows=10)
        holds = call(c, "GET", "_hold")["holds"]
        assert len(holds) in (1, 2)
        for hold in holds:
            call(c, "DELETE", f"_hold?name={hold['name']}")
        call(c, "POST", "_clean?keep=1")
        assert sorted(drain(client, scanner)) == second
    with pytest.raises(ScanError, match="version 2 of table t has expired"):
        read(plan)
    c.sql("DROP TABLE d.t")
    c.create_table("t", "k INT, v INT")
    load(c, 1)
    load(c, 2)
    with pytest.raises(ScanError, match="was replaced"):
        read(plan)


def test_a_plan_fixes_the_time(cluster):
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, seen DATETIME", buckets=4)
    c.sql('ALTER TABLE d.t SET ("row_ttl.column" = "seen", "row_ttl.seconds" = "2")')
    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="seconds")
    c.load_ok("t", f"100\t{now}\n" + "".join(f"{k}\t\\N\n" for k in range(20)))
    tide.wait_until("the row expires", lambda: len(c.scan("t")) == 20)
    rows = read(make_plan(c, "now(6)"))
    assert (len(rows), len(set(rows))) == (20, 1)


def test_retries_and_limits(cluster):
    c = start(cluster, participant=["thrift_connections_max=4"])
    node = c.participants[0]
    rows = load(c, 1)
    plan = make_plan(c)
    with connect(node.thrift) as client, connect(node.thrift) as other:
        for params, message in (
            (dict(password="x"), "Access denied"),
            (dict(user=None), "Access denied"),
            (dict(tablets=[1 << 40]), "has no tablet"),
            (dict(tablets=[]), "tablet_ids"),
        ):
            with pytest.raises(ScanError, match=message):
                open_scanner(client, plan, **params)
        with pytest.raises(ScanError, match="invalid plan"):
            open_scanner(client, {**plan, "opaqued_query_plan": "AAAA"})
        with pytest.raises(TApplicationException, match="unknown method"):
            client.no_such_method()
        assert len(drain(client, open_scanner(client, plan, limit=3))) == 3

        scanner = open_scanner(client, plan, batch_rows=10)
        assert get_next(client, scanner, 0) == get_next(other, scanner, 0)
        with pytest.raises(ScanError, match="invalid offset 5"):
            get_next(client, scanner, 5)
        assert sorted(drain(client, scanner)) == rows
        with pytest.raises(ScanError, match="no such scanner"):
            get_next(client, scanner, 100)

        scanner = open_scanner(client, make_plan(c, f"v + {2**127 - 1}"))
        for _ in range(2):
            with pytest.raises(ScanError):
                get_next(client, scanner, 0)
        for _ in range(3):
            open_scanner(client, plan)
        with pytest.raises(ScanError, match="too many scanners"):
            open_scanner(other, plan)
        client.close()
        tide.wait_until("it closes", lambda: node.metric("tidegate_thrift_connections") == 1)
        scanner = open_scanner(other, plan)

        head = b"\x80\1\0\1\0\0\0\x08get_next\0\0\0\0"
        huge_string, huge_list = b"\x0b\0\1\x7f\0\0\0", b"\x0f\0\1\x0c\x7f\0\0\0" + bytes(2000)
        for request in (b"GET /", head + huge_string, head + huge_list, head + b"\x0c\0\2" * 99):
            with tide.connect(node.thrift) as sock, contextlib.suppress(ConnectionResetError):
                sock.sendall(request)
                assert sock.recv(1) == b""
        assert sorted(drain(other, scanner)) == rows
        node.stop()
    assert " stopped" in node.log()


def test_one_user_cannot_hold_all_connections_and_scanners(cluster):
    c = start(cluster, participant=["thrift_connections_max=4"])
    rows, address = load(c, 1), c.participants[0].thrift
    c.sql("CREATE USER ann IDENTIFIED BY ''")
    c.sql("GRANT SELECT_PRIV ON d.* TO ann")
    plan = make_plan(c, auth=tide.basic_auth("ann", ""))
    with contextlib.ExitStack() as stack:
        with pytest.raises(ScanError, match="too many connections"):
            for _ in range(5):
                open_scanner(stack.enter_context(connect(address)), plan, user="ann")
        root = stack.enter_context(connect(address))
        assert sorted(drain(root, open_scanner(root, make_plan(c)))) == rows


@pytest.mark.slow
def test_stalled_scanner_yields_its_memory(cluster):
    c = start(cluster, 1, 1, participant=["memory_bytes=64m"])
    c.create_table("wide", "k INT, s STRING")
    c.load_ok("wide", "".join(f"{k}\t{k:04000}\n" for k in range(2000)))
    plan, node, scanners = make_plan(c, table="wide"), c.participants[0], []
    with connect(node.thrift) as client:
        while node.metric("tidegate_read_pins") == len(scanners):
            scanners.append(open_scanner(client, plan, table="wide", batch_rows=100))
            assert get_next(client, scanners[-1], 0)
        with pytest.raises(ScanError, match="read nothing for 2 seconds"):
            drain(client, scanners[0])


@pytest.mark.alone
def test_repeated_nested_column_is_charged(cluster):
    c = cluster(1, 1, participant=["memory_bytes=128m"])
    c.sql("CREATE DATABASE d")
    fields = ",".join(f"f{i}:INT" for i in range(200))
    c.create_table("t", f"k INT, s STRUCT<{fields}>")
    assert read(make_plan(c, "s, s")) == []
    with pytest.raises(ScanError, match="memory limit exceeded"):
        read(make_plan(c, ",".join(["s"] * 2000)))
    assert tide.is_sanitized() or c.participants[0].proc_status("VmHWM") < 200 << 10


def test_abandoned_reads_expire(cluster):
    options = ["thrift_idle_s=3", "scan_plan_ttl_s=1"]
    c = start(cluster, coordinator=tide.AGGRESSIVE_EXPIRY, participant=options)
    node = c.participants[0]
    load(c, 1)
    plan = make_plan(c)
    with connect(node.thrift) as client:
        open_scanner(client, plan)
        gauges = ("tidegate_thrift_scanners", "tidegate_thrift_connections", "tidegate_read_pins")
        tide.wait_until("the scanner expires", lambda: not any(map(node.metric, gauges)))
    tide.wait_until("the holds expire", lambda: not call(c, "GET", "_hold")["holds"])


def test_a_tls_cluster_opens_the_port_only_on_request(cluster):
    c = start(cluster, tls=True)
    rows = load(c, "1")
    assert "set thrift_port" in str(make_plan(c))
    participant = c.participants[0]
    participant.set_option("thrift_port", c.ports.spare[0])
    participant.stop()
    participant.start()
    tide.wait_until("the port is known", lambda: make_plan(c)["status"] == 200)
    assert len(read(make_plan(c))) == len(rows)


def test_limited_user(cluster):
    c = start(cluster, 1, 1)
    c.create_table("secret", "k INT")
    rows = load(c, 1)
    c.sql("CREATE USER ann IDENTIFIED WITH caching_sha2_password BY 'pw'")
    c.sql("GRANT SELECT_PRIV ON d.t TO ann")
    auth, ann = tide.basic_auth("ann", "pw"), dict(user="ann", password="pw")
    schema = tide.request(c.address(), "GET", "/api/d/t@version=1/_schema", auth=auth)
    assert schema.json()["code"] == 0
    plan = make_plan(c, table="t@version=1", auth=auth)
    assert read(plan, **ann) == rows
    with pytest.raises(ScanError, match="Access denied"):
        read(plan, user="ann", password="wrong")
    with pytest.raises(ScanError, match="SELECT_PRIV ON d.secret"):
        read(make_plan(c, table="secret"), **ann)
    c.sql("REVOKE SELECT_PRIV ON d.t FROM ann")
    with pytest.raises(ScanError, match="SELECT_PRIV ON d.t"):
        read(plan, **ann)
