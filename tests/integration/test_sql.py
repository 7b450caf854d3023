# SPDX-License-Identifier: Apache-2.0
"""SELECT, INSERT and DELETE through a cluster. test_select.c covers the language itself."""

import http.client
import json
import socket
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

import pytest

import tide

PATH = "/api/query/default_cluster/d"
ENDLESS = " UNION ALL ".join(["SELECT sha2(k, 512) FROM t"] * 4000)


def rows(c, statement, **kwargs):
    return c.sql(statement, "d", **kwargs)["data"]


def error(c, statement):
    return c.sql(statement, "d", fails=True)


def start(cluster, count, *shape, **options):
    c = cluster(*shape, **options)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v INT", "UNIQUE", buckets=4, replicas=1)
    c.load_ok("t", "".join(f"{k}\t{k % 10}\n" for k in range(count)).encode())
    return c


def send(c, statement):
    """Returns a socket from which nothing has been read."""
    body = json.dumps({"stmt": statement}).encode()
    sock = tide.connect(c.address())
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
    sock.sendall(tide.request_header("POST", PATH, {"Content-Length": len(body)}) + body)
    return sock


def wait_idle(node):
    gauges = ("tidegate_sql_statements", "tidegate_sql_memory_bytes", "tidegate_read_pins")
    # Shorter than the idle timeout, which would end the statement too.
    tide.wait_until("statements have ended", lambda: not any(map(node.metrics().get, gauges)), 50)


def test_select_on_every_coordinator(cluster):
    c = start(cluster, 1000, 3, 2)
    for node in c.coordinators:
        totals = "SELECT count(*), sum(k) FROM t WHERE v = 3"
        assert rows(c, totals, node=node.http) == [[100, 49800]]
    assert rows(c, "SELECT count(*) FROM internal.d.t") == [[1000]]
    assert len(rows(c, "SELECT 1 FROM t WHERE v = 3 LIMIT 95, 10")) == 5
    lookup = " union all ".join(
        f"select `k`, `v` from `d`.`t` where `k` = {k}" for k in range(900, 1100)
    )
    assert rows(c, lookup) == [[k, k % 10] for k in range(900, 1000)]
    statement = "SELECT v, max(k) AS top FROM t GROUP BY 1 ORDER BY top DESC LIMIT 1"
    output = tide.run("tidegate", "sql", "--url", c.address(), "--db", "d", statement)
    assert output.split() == ["v", "top", "9", "999"]
    assert "missing" in error(c, "SELECT * FROM missing")

    for node in c.participants:
        node.kill()
    assert rows(c, "SELECT database(), 1 + 1") == [["d", 2]]
    assert "participant" in error(c, "SELECT count(*) FROM t")


def test_earlier_versions(cluster):
    c = start(cluster, 10)
    time_us = tide.request(c.address(), "GET", "/api/d/t/_scan").headers["x-tidegate-as-of"]
    utc = datetime(1970, 1, 1) + timedelta(microseconds=int(time_us))
    assert tide.request(c.address(), "POST", "/api/d/t/_savepoint?name=s").json()["code"] == 0
    c.sql("DELETE FROM t WHERE k > 2", "d")
    c.sql("SET GLOBAL time_zone = '+08:00'")
    local = utc + timedelta(hours=8)
    for at in (
        "VERSION AS OF 1",
        "VERSION AS OF 's'",
        f"TIME AS OF '{utc}Z'",
        f"TIME AS OF '{local}'",
    ):
        both = f"SELECT count(*) FROM t FOR {at} UNION ALL SELECT count(*) FROM t"
        assert rows(c, both) == [[10], [3]]
    assert "version" in error(c, "SELECT * FROM t FOR VERSION AS OF 9")


def test_union_reads_one_version_while_the_client_waits(cluster):
    c = start(cluster, 3000)
    statement = "SELECT repeat('0123456789', 800) FROM t UNION ALL SELECT count(*) FROM d.t"
    with send(c, statement) as sock:
        sock.recv(1, socket.MSG_PEEK)
        c.sql("INSERT INTO t VALUES (-1, 0)", "d")
        assert c.participants[0].metric("tidegate_sql_statements") == 1
        result = tide.read_response(sock).json()["data"]["data"]
    assert (len(result), result[-1]) == (3001, ["3000"])


def test_failure_after_rows_is_not_a_result(cluster):
    c = start(cluster, 2000)
    overflow = "UNION ALL SELECT cast(k AS TINYINT) FROM t"
    assert "out of range" in error(c, f"SELECT k FROM t {overflow}")
    with pytest.raises(tide.NETWORK_ERRORS):
        rows(c, f"SELECT repeat('x', 1000) FROM t {overflow}")
    node = c.participants[0]
    for end in (node.kill, node.stop, c.coordinators[0].stop):
        c.start_stopped()
        c.wait_ready()
        probe = json.dumps({"stmt": "SELECT count(*) FROM t"})
        tide.wait_until(
            "statements run",
            lambda body=probe: tide.request(c.address(), "POST", PATH, body).json()["code"] == 0,
        )
        with send(c, ENDLESS) as sock:
            sock.recv(1, socket.MSG_PEEK)
            end()
            with pytest.raises((http.client.IncompleteRead, ConnectionError)):
                tide.read_response(sock)


def test_memory_limit_and_cancellation(cluster):
    c = start(cluster, 100_000, participant=["sql_memory_bytes=16m"])
    node = c.participants[0]
    wide = f"SELECT k, '{'x' * 200}' FROM t ORDER BY k DESC"
    assert "sql_memory_bytes" in error(c, wide)
    assert rows(c, wide + " LIMIT 1")[0][0] == 99_999
    wait_idle(node)
    for statement in (ENDLESS, ENDLESS + " ORDER BY 1 LIMIT 1"):  # with and without output
        with send(c, statement):
            tide.wait_until("it runs", lambda: node.metric("tidegate_sql_memory_bytes") > 0)
        wait_idle(node)


def test_select_is_restarted_once(cluster):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", "".join(f"{k}\n" for k in range(100_000)).encode())
    c.wait_equal_tablets()

    def running():
        return [p for p in c.participants if p.alive() and p.metric("tidegate_sql_statements")]

    with send(c, ENDLESS + " ORDER BY 1 LIMIT 1") as sock:
        for _ in range(2):
            tide.wait_until("it runs", running)[0].kill()
        assert "failed on participant" in tide.read_response(sock).json()["data"]
    assert not running()
    assert rows(c, "SELECT count(*) FROM t") == [[100_000]]


def test_insert_and_delete_keep_values_exact(cluster):
    c = start(cluster, 1)
    c.create_table("s", "k VARCHAR(20)", "UNIQUE")
    keys = [None, "", " a ", "\\N", "a,b", '"', '"a"', "a\nb\r", "a\\", "\ufeffx", "NULL", "'"]
    keys.append("BZh91AY&SY")  # the signature of bzip2
    literals = [json.dumps(key, ensure_ascii=False) for key in keys]
    c.sql("INSERT INTO s VALUES " + ",".join(f"({text})" for text in literals), "d")
    for i, literal in enumerate(literals):
        assert {k for (k,) in rows(c, "SELECT k FROM s")} == set(keys[i:])
        assert c.sql(f"DELETE FROM s WHERE k <=> {literal}", "d")["affected_rows"] == 1
        c.sql(f"INSERT INTO s VALUES ({literal})", "d")
        assert c.sql(f"DELETE FROM s WHERE k <=> {literal}", "d")["affected_rows"] == 1

    c.create_table(
        "a",
        "id BIGINT NOT NULL AUTO_INCREMENT, n LARGEINT DEFAULT '7', p DECIMAL(5,2) NOT NULL, "
        "at DATETIME DEFAULT CURRENT_TIMESTAMP, j JSON, l ARRAY<INT>, b BOOLEAN, s CHAR(2)",
    )
    c.sql("""INSERT a VALUES (DEFAULT, DEFAULT, -1.5, DEFAULT, '{"a":1}', '[1]', true, 12)""", "d")
    c.sql(f"INSERT INTO a (p, N) VALUES (1 + 1, {-(2**127)})", "d")
    assert rows(c, "SELECT id > 0, n, p, at > '2020-01-01', j, l, b, s FROM a ORDER BY p") == [
        [1, 7, -1.5, 1, '{"a":1}', "[1]", 1, "12"],
        [1, -(2**127), 2, 1, None, None, None, None],
    ]
    for statement, message in {
        "INSERT INTO a (p) VALUES (1), (1000)": "nothing was written",
        "INSERT INTO a (p) VALUES (1), (NULL)": "nothing was written",
        "INSERT INTO a (p, n) VALUES (1, 'x')": "nothing was written",
        "INSERT INTO a (p, s) VALUES (1, 'abc')": "nothing was written",
        "INSERT INTO a (p, n) VALUES (1, cast('x' AS INT))": "row 1, column 'n'",
        "INSERT INTO a (n) VALUES (1)": "no default value",
        "INSERT INTO a (p, q) VALUES (1, 2)": "unknown column 'q'",
        "INSERT INTO a (p, P) VALUES (1, 2)": "named twice",
        "INSERT INTO a VALUES (1)": "expected 8 values",
        "UPDATE a SET n = 1": "UNIQUE",
    }.items():
        assert message in error(c, statement)
    assert rows(c, "SELECT count(*) FROM a") == [[2]]


def test_long_values_and_time_zones(cluster):
    c = start(cluster, 1, 1, 2)
    c.create_table("s", "k INT, s STRING, at DATETIME", buckets=2, replicas=1)
    long = "\u20acx" * 50_000
    for statement in (
        f"INSERT INTO s VALUES (1, '{long}', '1970-01-02 00:00:00Z')",
        f"SELECT s, at FROM s WHERE s = '{long}' AND unix_timestamp(at) = 86400",
    ):
        body = json.dumps({"stmt": statement})
        response = tide.request(c.address(), "POST", PATH + "?timezone=+01:00", body).json()
        assert response["code"] == 0, response
    assert response["data"]["data"] == [[long, "1970-01-02 01:00:00"]]


def test_schema_changes(cluster):
    c = start(cluster, 1)
    c.sql("ALTER TABLE d.t ADD COLUMN w INT DEFAULT '7'")
    c.sql("INSERT INTO d.t VALUES (1, 2, 3)")
    c.sql("ALTER TABLE d.t DROP COLUMN v")
    assert c.sql("DELETE FROM d.t WHERE w = 7")["affected_rows"] == 1
    assert rows(c, "SELECT * FROM t UNION ALL SELECT v, k FROM t FOR VERSION AS OF 1") == [
        [1, 3],
        [0, 0],
    ]
    names = "SELECT column_name FROM columns WHERE table_name = 't' ORDER BY ordinal_position DESC"
    assert c.sql(names, "information_schema")["data"] == [["w"], ["k"]]


def test_partitions_and_sequence_values(cluster):
    c = start(cluster, 1)
    c.sql(
        "CREATE TABLE d.p (k INT, v INT NOT NULL) UNIQUE KEY(k) PARTITION BY RANGE(k) "
        "(PARTITION a VALUES LESS THAN ('10'), PARTITION b VALUES LESS THAN ('20')) "
        "DISTRIBUTED BY HASH(k) BUCKETS 1 "
        "PROPERTIES ('replication_num' = '1', 'function_column.sequence_type' = 'INT')"
    )
    c.sql("INSERT INTO d.p (k, v, __DORIS_SEQUENCE_COL__) VALUES (1, 0, 5), (11, 0, 5)")
    assert rows(c, "SELECT * FROM p PARTITION (b)") == [[11, 0]]
    c.sql("DELETE FROM d.p PARTITION b WHERE v = 0")
    assert rows(c, "SELECT * FROM p") == [[1, 0]]


def test_writes_are_not_repeated(cluster):
    c = start(cluster, 500_000)
    c.create_table("log", "k INT")
    for statement in (
        "INSERT INTO log WITH LABEL a VALUES (1)",
        "DELETE FROM t WITH LABEL b WHERE k = -1",
    ):
        assert c.sql(statement, "d")["state"] == "VISIBLE"
        assert "has already been used" in error(c, statement)

    node = c.participants[0]
    endless = " OR ".join(f"md5(concat(repeat(v, 300), {i})) = ''" for i in range(50))
    with send(c, f"DELETE FROM t WHERE {endless}") as sock:
        tide.wait_until("it runs", lambda: node.metric("tidegate_sql_statements"))
        node.kill()
        assert "may have committed" in tide.read_response(sock).json()["data"]


def test_delete_spares_rows_that_changed_after_it_read_them(cluster):
    c = start(cluster, 2000)
    node = c.participants[0]
    update = c.load_ok("t", b"3\t4\n", {"two_phase_commit": "true"})["TxnId"]
    slow = "DELETE FROM d.t WHERE md5(repeat(v, 10000)) = md5(repeat(3, 10000))"
    with ThreadPoolExecutor() as pool:
        delete = pool.submit(c.sql, slow)
        tide.wait_until(
            "it reads", lambda: delete.done() or node.metric("tidegate_read_pins"), every=0
        )
        c.commit(update)
        delete.result()
    assert rows(c, "SELECT k, v FROM t WHERE k % 10 = 3") == [[3, 4]]


def test_rand(cluster):
    c = start(cluster, 100, 1, 1)
    keys = [k for (k,) in rows(c, "SELECT k FROM t ORDER BY RAND()")]
    assert keys != sorted(keys) == list(range(100))
    c.sql("CREATE VIEW v AS SELECT rand() r FROM t", "d")
    values = [r for (r,) in rows(c, "SELECT r FROM v WHERE r < 0.5")]
    assert len(set(values)) > 1 and all(0 <= r < 0.5 for r in values)
    coin = "CASE floor(rand() * 2) WHEN 0 THEN 0 WHEN 1 THEN 1 END"
    assert rows(c, f"SELECT count({coin}) FROM t") == [[100]]
    for refused in "SELECT rand() r FROM t HAVING r < 0.5", "SELECT k FROM t WHERE rand() < 0.5":
        assert "in a subquery" in error(c, refused)


def test_nested_literals_and_subscripts(cluster):
    c = start(cluster, 1, 1, 2)
    types = "k INT, a ARRAY<DECIMAL(5,1)>, m MAP<DATE,STRING>, s STRUCT<n:INT,tags:ARRAY<STRING>>"
    c.create_table("nested", types, buckets=3, replicas=1)
    c.sql("""INSERT INTO d.nested VALUES (1, [10, 2], {'2024-1-2': 'x'}, {7, ['p', 'q']}),
        (2, [9.5], {}, named_struct('tags', [], 'n', 8)), (3, NULL, NULL, NULL)""")
    select = "SELECT k, m['2024-01-02'], s['n'] + 1, s['tags'][-1] FROM d.nested"
    assert c.sql(f"{select} ORDER BY a[1]")["data"] == [
        [3, None, None, None],
        [2, None, 9, None],
        [1, "x", 8, "q"],
    ]
    # Replicas evaluate conditions.
    for condition in ["a[1] > 9.7", "a = [10, 2]", "array_contains(s['tags'], 'p')"]:
        assert c.sql(f"SELECT k FROM d.nested WHERE {condition}")["data"] == [[1]]
    assert "nothing was written" in str(
        c.sql("INSERT INTO d.nested (k, s) VALUES (4, {1, [], 3})", fails=True)
    )
