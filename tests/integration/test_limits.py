#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A request that exceeds a limit gets the right error, leaves nothing behind and does not affect
other requests."""

import contextlib
import gzip
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import tide
from tide import assert_load_failed, connect, read_response, request, request_header, wait_until

ANALYSIS = "[ANALYSIS_ERROR]TStatus: errCode = 2, detailMessage = "


def assert_rolled_back(c, table, rows, label, node=None):
    """Checks that a failed load left no rows or rowsets, reuses its label, and returns the new row
    count."""
    assert c.load_state(label) in ("UNKNOWN", "ABORTED"), (label, c.load_state(label))
    assert len(c.scan(table)) == rows
    wait_until(
        "no rowset is being written",
        lambda: all(p.metric("tidegate_rowsets_open") == 0 for p in c.participants if p.alive()),
    )
    c.load_ok(table, b"4711\n", {"label": label}, node=node)
    assert len(c.scan(table)) == rows + 1
    return rows + 1


def test_running_transaction_limit(cluster):
    c = cluster(3, 1, coordinator=["max_running_txn_num_per_db=5"])
    c.sql("CREATE DATABASE d")
    c.sql("CREATE DATABASE other")
    c.create_table("t", "k INT")
    c.create_table("t", "k INT", db="other")
    number = c.sql("SHOW DATABASES")
    held = [
        c.load_ok("t", b"%d\n" % i, {"two_phase_commit": "true", "label": f"held-{i}"})["TxnId"]
        for i in range(5)
    ]
    response = c.load("t", b"9\n", {"label": "sixth"})
    assert response["Status"] == "Fail" and response["TxnId"] == -1, response
    text = response["Message"]
    fragments = ("current running txns on db ", " is 5, larger than limit 5")
    assert text.startswith(ANALYSIS + fragments[0]) and text.endswith(fragments[1]), text
    assert text[len(ANALYSIS + fragments[0]) : -len(fragments[1])].isdigit(), (text, number)
    assert c.load_state("sixth") == "UNKNOWN"
    assert c.leader().metric("tidegate_databases_at_transaction_limit") == 1
    # The limit also applies to an explicit begin, and is per database.
    begun = request(
        c.address(),
        "PUT",
        "/api/d/_stream_load_2pc",
        b"",
        {"txn_operation": "begin", "label": "explicit"},
    ).json()
    assert begun["status"] != "Success" and fragments[0] in begun["msg"], begun
    c.load_ok("t", b"1\n", {"label": "sixth"}, db="other")
    c.commit(held[0])
    rows = assert_rolled_back(c, "t", 1, "sixth")
    # The limit survives a failover and follows the leader's configuration.
    leader = c.leader()
    leader.kill()
    fifth = c.load_ok("t", b"10\n", {"two_phase_commit": "true"})["TxnId"]
    assert fragments[1] in c.load("t", b"9\n", {})["Message"]
    for node in c.coordinators:
        node.set_option("max_running_txn_num_per_db", 50)
    for node in c.coordinators:
        if node.alive():
            node.kill()
        node.start(wait=False)
    for node in c.coordinators:
        node.wait_ready()
    c.load_eventually("t", b"9\n", {"label": "larger"})
    for txn in held[1:] + [fifth]:
        c.commit(txn)
    assert len(c.scan("t")) == rows + 6


def test_state_size_limit(cluster):
    c = cluster(1, 1, coordinator=["state_memory_max=64k"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("wide", "k INT", buckets=1024)
    tide.wait_until("a refused load", lambda: c.load("t", b"1\n")["Status"] != "Success")
    assert_load_failed(
        c.load("t", b"1\n"), ANALYSIS + "the cluster's metadata has reached state_memory_max"
    )
    c.sql("DROP TABLE d.wide")
    c.sql("PURGE TABLE d.wide")
    tide.wait_until("an accepted load", lambda: c.load("t", b"1\n")["Status"] == "Success")


def test_state_size_limit_counts_definitions_at_once(cluster):
    limit = 2 << 20
    c = cluster(1, 1, coordinator=[f"state_memory_max={limit}"])
    c.sql("CREATE DATABASE d")
    columns = ",".join(f"c{i} INT COMMENT '{'x' * 4000}'" for i in range(60))

    def create(number):
        body = json.dumps({"stmt": f"CREATE TABLE d.t{number} ({columns})"})
        response = request(c.address(), "POST", "/api/query/default_cluster", body)
        assert response.json()["code"] == 0 or "state_memory_max" in response.text()
        return response.json()["code"] == 0

    with ThreadPoolExecutor(8) as pool:
        created = [i for i, done in enumerate(pool.map(create, range(24))) if done]
    assert len(created) == limit // 250_000 + 1
    assert limit <= c.coordinators[0].metric("tidegate_state_bytes") < limit + 300_000
    table = f"d.t{created[0]}"
    for statement in (
        "CREATE DATABASE e",
        "CREATE USER ann IDENTIFIED BY 'pw'",
        f"CREATE SAVEPOINT s ON {table}",
        f"ALTER TABLE {table} ADD COLUMN n INT",
    ):
        assert "state_memory_max" in c.sql(statement, fails=True)
    c.sql(f"CREATE TABLE IF NOT EXISTS {table} (k INT)")
    c.sql(f"DROP TABLE {table}")
    c.sql(f"PURGE TABLE {table}")
    assert create(created[0])


def test_body_size_limit(cluster):
    c = cluster(1, 1, participant=["streaming_load_max_mb=2", "streaming_load_json_max_mb=1"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    size = (2 << 20) + 1
    node = c.participants[0].http
    path = "/api/d/t/_stream_load"
    # With Content-Length: rejected instead of 100 Continue, before a transaction begins.
    with connect(node) as sock:
        sock.sendall(
            request_header(
                "PUT", path, {"Expect": "100-continue", "Content-Length": size, "label": "long"}
            )
        )
        response = read_response(sock).json()
    assert (response["Status"], response["TxnId"]) == ("Fail", -1), response
    assert (
        response["Message"] == f"[E-217]body size {size} exceed BE's conf `streaming_load_max_mb` "
        f"{2 << 20}. increase it if you are sure this load is reasonable"
    )
    rows = assert_rolled_back(c, "t", 0, "long")
    # Chunked: rejected when the limit is crossed.
    with connect(node) as sock:
        sock.sendall(
            request_header("PUT", path, {"Transfer-Encoding": "chunked", "label": "chunked"})
        )
        piece = b"1\n" * 32768
        for _ in range(40):
            sock.sendall(b"%x\r\n%s\r\n" % (len(piece), piece))
        sock.sendall(b"0\r\n\r\n")
        response = read_response(sock).json()
    assert_load_failed(response, "[E-217]body size ")
    assert "exceed BE's conf `streaming_load_max_mb` 2097152." in response["Message"], response
    rows = assert_rolled_back(c, "t", rows, "chunked")
    document = json.dumps([{"k": 1}] * 120000).encode()
    assert 1 << 20 < len(document) < 2 << 20, len(document)
    plain = {"format": "json", "read_json_by_line": "false", "strip_outer_array": "false"}
    response = c.load("t", document, {**plain, "label": "document"})
    assert (
        response["Message"] == f"[E-217]json body size {len(document)} exceed BE's conf "
        "`streaming_load_json_max_mb` 1048576. increase it if you are sure this load is "
        "reasonable"
    )
    rows = assert_rolled_back(c, "t", rows, "document")
    for body, headers in (iter([document]), {}), (gzip.compress(document), {"compress_type": "gz"}):
        response = c.load("t", body, plain | headers, node=node)
        assert_load_failed(response, "`streaming_load_json_max_mb` 1048576")
    c.load_ok("t", document, {"format": "json", "strip_outer_array": "true"})
    assert len(c.scan("t")) == rows + 120000
    # Exactly at the limit.
    c.load_ok("t", b"1\n" * (1 << 20), {"label": "just"})


@pytest.mark.long
@pytest.mark.alone
def test_load_memory_limit(cluster):
    limit = 24 << 20
    options = [f"loads_memory_bytes={limit}", "load_memory_bytes=16m"]
    c = cluster(1, 1, participant=options, failpoints=True)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("w", "k INT, v STRING")
    node = c.participants[0]
    with contextlib.ExitStack() as stack:
        headers = {"Content-Length": 8 << 20, "format": "json", "read_json_by_line": "false"}
        incomplete = b'{"k": 1, "v": "' + b"x" * (2 << 20)
        for _ in range(2):
            # A document's buffer doubles from 256 KiB, so the fifth has 4 MiB. After its release,
            # the load keeps that buffer and waits for the rest of its body.
            with node.hold("recv.buffer_charged", hit=5) as point:
                sock = tide.send(node.http, "PUT", "/api/d/w/_stream_load", headers, incomplete)
                stack.enter_context(sock)
                point.wait_reached()
        # Small loads still succeed; a large one is rejected.
        c.load_ok("t", b"1\n", {"label": "small"})
        document = b'{"k": 1, "v": "' + b"x" * (9 << 20) + b'"}'
        response = c.load(
            "w",
            document,
            {
                "format": "json",
                "read_json_by_line": "false",
                "strip_outer_array": "false",
                "label": "document",
            },
        )
        assert_load_failed(
            response, "[INTERNAL_ERROR]memory limit exceeded: loads on this node use"
        )
        assert c.load_state("document") in ("UNKNOWN", "ABORTED")  # refused at once, or midway
        assert node.metric("tidegate_loads_memory_refused_total") == 1
        # The log line is written at the end of the load.
        fragments = f"of {limit >> 20} MiB"
        wait_until(
            "the rejection is logged",
            lambda: any(
                "memory limit exceeded" in w and fragments in w for w in node.log().splitlines()
            ),
        )
    wait_until("the memory is released", lambda: node.metric("tidegate_loads_memory_bytes") == 0)
    assert_rolled_back(c, "t", 1, "again")
    assert load_large(c, "large-2")["Status"] == "Success"
    assert node.memory_kib() < 400 * 1024, f"{node.memory_kib()} KiB"


def load_large(c, label):
    rows = b"".join(b"%d,%s\n" % (i, b"y" * 100) for i in range(80000))
    return c.load("w", rows, {"column_separator": ",", "label": label})


def test_concurrent_loads_share_memory(cluster):
    """The loads do not fit at once, so some wait. None fails halfway."""
    c = cluster(1, 1, participant=["loads_memory_bytes=32m", "load_memory_bytes=16m"])
    c.sql("CREATE DATABASE d")
    c.create_table("w", "k INT, v STRING")
    # A socket holds this whole body, so a slow client cannot make its upload look idle.
    body = gzip.compress((b"1\t" + b"y" * 100 + b"\n") * 80000)
    headers = {"Transfer-Encoding": "chunked", "compress_type": "gz"}
    request = ("PUT", "/api/d/w/_stream_load", headers, tide.chunk(body) + tide.chunk(b""))
    node = c.participants[0]
    c.coordinators[0].signal(signal.SIGSTOP)  # so that no load ends before the last has arrived
    try:
        loads = [tide.send(node.http, *request) for _ in range(8)]
        wait_until("some are queued", lambda: node.metric("tidegate_loads_queued_total"))
    finally:
        c.coordinators[0].signal(signal.SIGCONT)
    for sock in loads:
        with sock:
            assert read_response(sock).json()["Message"] == "OK"
    assert len(c.scan("w", "&columns=k")) == len(loads) * 80000
    wait_until("the memory is released", lambda: node.metric("tidegate_loads_memory_bytes") == 0)


@pytest.mark.long
def test_idle_uploads_that_all_begin_to_send(cluster):
    """Together they need several times the limit, so most stay queued until others have ended."""
    c = cluster(1, 1, participant=["loads_memory_bytes=32m"])
    c.sql("CREATE DATABASE d")
    c.create_table("w", "k INT, v STRING")
    node, uploads, rows = c.participants[0], [], 40000
    headers = {"Transfer-Encoding": "chunked", "Expect": "100-continue"}
    body = b"".join(b"%d\t%0100d\n" % (-k, k) for k in range(rows))
    for _ in range(20):
        uploads.append(tide.send(node.http, "PUT", "/api/d/w/_stream_load", headers))
        assert uploads[-1].recv(100).startswith(b"HTTP/1.1 100")

    def finish(sock):
        with sock:
            sock.sendall(tide.chunk(body) + tide.chunk(b""))
            return read_response(sock).json()["Message"]

    with ThreadPoolExecutor(len(uploads)) as pool:
        assert set(pool.map(finish, uploads)) == {"OK"}
    assert c.sql("SELECT count(*) FROM d.w")["data"] == [[len(uploads) * rows]]
    wait_until("the memory is released", lambda: node.metric("tidegate_loads_memory_bytes") == 0)


def test_small_load_and_abort_while_an_upload_waits_for_memory(cluster):
    c = cluster(1, 1, participant=["loads_memory_bytes=32m"])
    c.sql("CREATE DATABASE d")
    c.create_table("w", "k INT, v STRING")
    node = c.participants[0]
    headers = {"Transfer-Encoding": "chunked", "format": "json", "read_json_by_line": "false"}
    with contextlib.ExitStack() as stack:
        for _ in range(6):
            stack.enter_context(c.open_load("w"))
        since = time.monotonic()
        document = tide.chunk(b'{"k": 1, "v": "' + b"x" * (4 << 20))
        headers["label"] = "document"
        sock = stack.enter_context(
            tide.send(node.http, "PUT", "/api/d/w/_stream_load", headers, document)
        )
        has_failed = lambda: node.metric("tidegate_loads_memory_refused_total")
        wait_until("it waits", lambda: node.metric("tidegate_memory_waiting") or has_failed())
        c.two_phase({"label": "document", "txn_operation": "abort"})
        c.load_ok("w", b"1\ta\n" * 15000)
        message = read_response(sock).json()["Message"]
        # On a slow machine, the wait of 5 seconds can end before the abort arrives.
        assert message.startswith("[CANCELLED]") or time.monotonic() - since >= 5
        assert "memory" in message
    assert c.sql("SELECT count(*) FROM d.w")["data"] == [[15000]]


def test_normalized_values_are_loaded_in_smaller_batches(cluster):
    c = cluster(1, 1, participant=["loads_memory_bytes=32m", "load_memory_bytes=16m"])
    c.sql("CREATE DATABASE d")
    fields = ",".join(f"f{i:060}:INT" for i in range(20))
    c.create_table("t", f"k INT, v ARRAY<STRUCT<{fields}>>")
    row = b"1\t[" + b"{}," * 500 + b"{}]\n"  # grows to 700 KB
    c.load_ok("t", row)
    assert c.load_ok("t", row * 50, {"where": "k = 0"})["NumberUnselectedRows"] == 50


def test_connection_and_load_limits(cluster):
    c = cluster(1, 1, participant=["http_connections_max=24", "loads_max=4"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    node = c.participants[0]
    stalled = [connect(node.http) for _ in range(4)]
    for i, sock in enumerate(stalled):
        sock.sendall(
            request_header(
                "PUT", "/api/d/t/_stream_load", {"Content-Length": 100, "label": f"s{i}"}
            )
            + b"1\n"
        )
    wait_until("four loads run", lambda: all(c.load_state(f"s{i}") == "PREPARE" for i in range(4)))
    response = c.load("t", b"1\n", {"label": "fifth"})
    assert_load_failed(response, "[INTERNAL_ERROR]too many loads are running on this node")
    assert c.load_state("fifth") == "UNKNOWN"
    probe = c.precommit("t", b"")  # as Flink sends it
    assert c.two_phase({"txn_id": str(probe), "txn_operation": "abort"})["status"] == "Success"
    with contextlib.ExitStack() as idle:
        wait_until("further ones get 503", lambda: not tide.hold_connection(idle, node), every=0)
    for sock in stalled:
        sock.close()
    node.wait_ready()
    wait_until(
        "the stalled loads are aborted",
        lambda: all(c.load_state(f"s{i}") == "ABORTED" for i in range(4)),
    )
    assert_rolled_back(c, "t", 0, "fifth")


def test_header_size_limit(cluster):
    c = cluster(1, 1)
    for node in c.nodes():
        with connect(node.http) as sock:
            sock.sendall(b"GET /metrics HTTP/1.1\r\nHost: x\r\n")
            try:
                for i in range(4000):
                    sock.sendall(b"X-%d: %s\r\n" % (i, b"y" * 100))
                sock.sendall(b"\r\n")
            except OSError:
                pass
            try:
                status = read_response(sock).status
            except tide.NETWORK_ERRORS:
                status = 0  # the server closed the connection while we were sending
            assert status in (0, 400, 413, 431), f"{node.name}: {status}"
        assert "tidegate" in node.get("/metrics").text()


def test_undeclared_gzip_gets_hint(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL")
    body = gzip.compress(b"1\n2\n3\n")
    for headers in ({}, {"format": "json", "read_json_by_line": "true"}):
        response = c.load("t", body, headers)
        assert_load_failed(response, "[DATA_QUALITY_ERROR]")
        assert "compress_type: gz" in response["Message"], response
    c.load_ok("t", body, {"compress_type": "gz"})
    assert len(c.scan("t")) == 3
    response = c.load("t", b"x\n")
    assert "gz" not in response["Message"], response


def test_joined_load_returns_transaction_label(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    begun = request(
        c.address(),
        "PUT",
        "/api/d/_stream_load_2pc",
        b"",
        {"txn_operation": "begin", "label": "together"},
    ).json()
    join = {"two_phase_commit": "true", "txn_id": str(begun["txn_id"])}
    assert c.load_ok("t", b"1\n", join)["Label"] == "together"
    assert c.load_ok("t", b"2\n", {**join, "label": "mine"})["Label"] == "mine"


def test_metric_types(cluster):
    c = cluster(1, 1)
    for node in c.nodes():
        kinds = {}
        for line in node.get("/metrics").text().splitlines():
            if line.startswith("# TYPE "):
                kinds[line.split()[2]] = line.split()[3]
        for name, kind in kinds.items():
            counts = name.endswith("_total")
            if kind != "histogram":
                assert kind == ("counter" if counts else "gauge"), f"{node.name}: type of {name}"


@pytest.mark.slow
def test_warnings_precede_limits(cluster):
    def expect(limit, statements):
        """The last statement reaches 80%."""

        def warns():
            return f"{limit}_near_limit" in str(c.status("/api/status")["problems"])

        for statement in statements[:-1]:
            c.sql(statement)
        assert c.leader().metric(f'tidegate_limit_used_percent{{limit="{limit}"}}') == 79
        assert not warns()
        c.sql(statements[-1])
        tide.wait_until(f"the status warns of {limit}", warns)

    c = cluster(1, 1, coordinator=["max_tablets=1024"])
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k TINYINT AUTO_INCREMENT PRIMARY KEY, v INT)")
    expect("auto_increment", ["INSERT INTO d.t (v) VALUES (1)"] * 102)
    expect("savepoints", [f"CREATE SAVEPOINT s{n} ON d.t" for n in range(410)])
    layout = "(k INT) DISTRIBUTED BY HASH (k) BUCKETS 1"
    expect("tablets", [f"CREATE TABLE d.t{n} {layout}" for n in range(102)])
