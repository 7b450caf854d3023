# SPDX-License-Identifier: Apache-2.0
"""The MySQL port, with PyMySQL, the mariadb client and raw sockets."""

import datetime
import socket
import subprocess
from decimal import Decimal

import pymysql
import pytest
from pymysql.cursors import DictCursor, SSCursor

import tide
from mysql_client import connect, error_of, query

RUNNING = "tidegate_mysql_statements_running"
CONNECTIONS = "tidegate_mysql_connections"


@pytest.fixture
def c(cluster):
    c = cluster(1, 1, coordinator=["clean_interval_ms=50"], participant=["heartbeat_ms=100"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v STRING DEFAULT 'x' COMMENT 'note'", "UNIQUE")
    return c


@pytest.fixture
def db(c):
    with connect(c.coordinators[0], database="d", autocommit=True) as connection:
        yield connection


def show(db, statement, *columns):
    return [tuple(row[name] for name in columns) for row in query(db, statement, None, DictCursor)]


def mariadb(node, *args):
    host, port = node.mysql.split(":")
    command = ["mariadb", "--no-defaults", "--skip-ssl", "-h", host, "-P", port, "-u", "root"]
    command += ["-BN", *args]
    result = subprocess.run(command, capture_output=True, text=True, timeout=tide.DEADLINE_S)
    return result.stdout + result.stderr


def test_login(cluster):
    password = ["root_password=s3cret"]
    node = cluster(1, 1, coordinator=password, participant=password).coordinators[0]
    assert error_of(connect, node) == 1045
    assert error_of(connect, node, password="s3creT", database="missing") == 1045
    tide.wait_until(
        "the node knows the users",
        lambda: error_of(connect, node, user="admin", password="s3cret") == 1045,
    )
    assert error_of(connect, node, password="s3cret", database="missing") == 1049
    script = "CREATE DATABASE d; USE d; SELECT DATABASE(), USER()"
    assert mariadb(node, "-ps3cret", "-e", script) == "d\troot@%\n"
    switch = ["--default-auth=caching_sha2_password", "d", "-e", "SELECT DATABASE()"]
    assert mariadb(node, "-ps3cret", *switch) == "d\n"
    assert "ERROR 1045 (28000)" in mariadb(node, "-pwrong", *switch)


def test_error_numbers(c, db):
    query(db, "CREATE INDEX i ON t (v)")
    query(db, "CREATE VIEW two AS SELECT (SELECT 1 UNION ALL SELECT 2) AS x FROM (SELECT 1) u")
    expected = {
        "": 1065,
        "SELEC 1": 1064,
        "SHOW TABLES; DROP TABLE t": 1064,
        "USE nope": 1049,
        "SELECT * FROM nope.t": 1049,
        "SELECT * FROM nope": 1146,
        "SELECT * FROM information_schema.nope": 1146,
        "DESC nope": 1146,
        "COMPACT TABLE nope": 1146,
        "SELECT nope FROM t": 1054,
        "SELECT nope(1)": 1305,
        "SELECT @@nope": 1193,
        "SELECT * FROM t JOIN missing": 1146,
        "SELECT * FROM t JOIN t u": 1235,
        "CREATE DATABASE d": 1007,
        "CREATE DATABASE information_schema": 1105,
        "DROP DATABASE nope": 1008,
        "CREATE TABLE t (k INT) DISTRIBUTED BY HASH(k)": 1050,
        "INSERT INTO t VALUES ('one', 'a')": 1366,
        "KILL 0": 1094,
        "SET nope = 1": 1193,
        "SET NAMES latin1": 1231,
        "SET sql_mode = 'NO_BACKSLASH_ESCAPES'": 1231,
        "SET time_zone = 'Mars/Olympus'": 1231,
        "SET autocommit = NULL": 1231,
        "SET sql_auto_is_null = 1": 1231,
        "SET GLOBAL autocommit = 1": 1235,
        "SET tx_isolation = 'SNAPSHOT'": 1231,
        "CREATE TABLE u (a INT, a INT)": 1060,
        "CREATE TABLE u (a INT, PRIMARY KEY (a, a))": 1060,
        "CREATE TABLE u (a INT, PRIMARY KEY (b))": 1054,
        "CREATE TABLE t AS SELECT 1 AS a": 1050,
        "ALTER TABLE t ADD COLUMN v INT": 1060,
        "ALTER TABLE t RENAME COLUMN v k": 1060,
        "ALTER TABLE t MODIFY COLUMN nope INT": 1054,
        "ALTER TABLE t DROP COLUMN nope": 1091,
        "CREATE INDEX i ON t (k)": 1061,
        "CREATE INDEX j ON t (nope)": 1054,
        "DROP INDEX nope ON t": 1091,
        "DROP VIEW t": 1347,
        "TRUNCATE TABLE two": 1347,
        "CREATE VIEW w AS SELECT nope FROM t": 1054,
        "CREATE VIEW w (a, b) AS SELECT k FROM t": 1353,
        "SELECT * FROM two": 1242,
        "SELECT (SELECT k, v FROM t)": 1241,
        "SELECT (SELECT (SELECT nope FROM t))": 1054,
        "SELECT k FROM (SELECT 1 k) a JOIN (SELECT 1 k) b": 1052,
        "SELECT 1 FROM (SELECT 1 k) a JOIN (SELECT 1 k) a": 1066,
        "INSERT INTO t (k, k) VALUES (1, 1)": 1110,
        "INSERT INTO t VALUES (1)": 1136,
        # Names and values that look like other errors.
        "SELECT `safe update mode` FROM t": 1054,
        "SELECT * FROM `unknown database`": 1146,
        "DROP INDEX `unknown table` ON t": 1091,
        "INSERT INTO t VALUES ('cannot be null', 'a')": 1366,
        "CREATE TABLE u (a INT DEFAULT 'unknown column')": 1105,
    }
    assert {text: error_of(query, db, text) for text in expected} == expected
    with connect(c.coordinators[0]) as other:
        assert error_of(query, other, "SHOW TABLES") == 1046
        assert error_of(query, other, "SELECT * FROM t") == 1046


def test_types_and_catalog(c, db):
    types = [  # with a value, DATA_TYPE, COLUMN_SIZE and DECIMAL_DIGITS
        ("BIGINT", -(2**63), "bigint", 19, 0),
        ("BOOLEAN", 1, "tinyint", 0, None),
        ("TINYINT", -128, "tinyint", 3, 0),
        ("SMALLINT", None, "smallint", 5, 0),
        ("LARGEINT", str(2**127 - 1), "bigint unsigned", 39, 0),
        ("FLOAT", 1.5, "float", 7, None),
        ("DOUBLE", 0.1, "double", 15, None),
        ("DECIMAL(30,2)", Decimal("12345678901234567890.10"), "decimal", 30, 2),
        ("DATE", datetime.date(2026, 1, 31), "date", 0, None),
        ("DATETIME(3)", datetime.datetime(2026, 1, 31, 1, 2, 3, 4000), "datetime", 0, 3),
        ("CHAR(2)", "", "char", 2, None),
        ("VARCHAR(20)", "é'\"\\\n😀", "varchar", 20, None),
        ("STRING", "s" * 300, "varchar", 1 << 20, None),
        ("JSON", '{"a":1}', "json", 0, None),
        ("IPV4", "10.0.0.1", "ipv4", 0, None),
        ("ARRAY<INT>", "[1]", "array", 0, None),
    ]
    c.create_table("a", ", ".join(f"c{i} {row[0]}" for i, row in enumerate(types)))
    values = tuple(row[1] for row in types)
    assert db.cursor().execute("INSERT INTO a VALUES %s", [values]) == 1
    assert repr(query(db, "SELECT * FROM a")) == repr([values])
    shown = dict(show(db, "SHOW COLUMNS FROM a", "Field", "Type"))
    assert (shown["c4"], shown["c7"], shown["c15"]) == ("varchar(64)", "decimal(30,2)", "json")
    expected = {
        "SELECT DATA_TYPE, COLUMN_SIZE, DECIMAL_DIGITS FROM `information_schema`.`COLUMNS` "
        "WHERE `TABLE_SCHEMA` = 'd' AND `TABLE_NAME` = 'a';": [row[2:] for row in types],
        "SELECT SCHEMA_NAME FROM INFORMATION_SCHEMA.SCHEMATA": [("d",), ("information_schema",)],
        "select table_name from information_schema.tables where version > -1 order by 1": [
            ("a",),
            ("t",),
        ],
        "SHOW FULL TABLES FROM d LIKE 't'": [("t", "BASE TABLE")],
        "SHOW TABLES FROM information_schema LIKE '%NS' LIMIT 1": [("COLLATIONS",)],
        "SHOW COLUMNS FROM t FROM d LIKE 'K'": [("k", "int", "NO", "PRI", None, "")],
        "SHOW FULL COLUMNS FROM d.t LIKE 'v'": [
            ("v", "text", "utf8mb4_bin", "YES", "", "x", "", "", "note")
        ],
        "SHOW VARIABLES LIKE 'TIME_ZONE'": [("time_zone", "UTC")],
        "SHOW WARNINGS": [],
        "SELECT version(), @@max_allowed_packet": [("5.7.99", 64 << 20)],
    }
    for statement, rows in expected.items():
        assert query(db, statement) == rows
        assert c.sql(statement)["data"] == [list(row) for row in rows]


def test_nul_in_literals(db):
    values = ["a\0b", "a\0c", "a", "\0", "\0001"]
    for k, value in enumerate(values):
        query(db, "INSERT INTO t VALUES (%s, %s)", (k, value))
    query(db, "CREATE INDEX i ON t (v)")
    for k, value in enumerate(values):
        assert query(db, "SELECT k, v FROM t WHERE v = %s", (value,)) == [(k, value)]
    assert query(db, "SELECT 'a\\0b', length('a\0b'), 'a\\0' LIKE 'a'") == [("a\0b", 3, 0)]
    assert query(db, r"SELECT max(v = 'a\0b'), max(v = 'a\0x') FROM t") == [(1, 0)]
    query(db, "DELETE FROM t WHERE v IN (%s, %s)", ("a\0b", "\0"))
    assert query(db, "SELECT k FROM t ORDER BY k") == [(1,), (2,), (4,)]
    for statement in (
        r"SELECT 1 AS 'a\0b'",
        r"SELECT 1 'a\0b'",
        r"SELECT convert_tz(now(), 'UTC\0x', 'UTC')",
        r"ALTER TABLE t ADD COLUMN c STRING DEFAULT 'a\0b'",
        r"CREATE USER u IDENTIFIED BY 'a\0b'",
        r"SHOW TABLES LIKE 't\0'",
    ):
        assert error_of(query, db, statement), statement


def test_settings_take_effect(db):
    query(db, "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    query(db, "set autocommit=ON, sql_mode = concat(@@sql_mode,',STRICT_TRANS_TABLES')")
    assert db.get_autocommit()
    query(db, "SET character_set_results = NULL, @@session.time_zone = '+02:00'")
    assert error_of(query, db, "SET time_zone = 'UTC', sql_mode = ANSI_QUOTES") == 1231
    assert query(db, "SELECT @@character_set_results, hour(from_unixtime(0))") == [(None, 2)]
    query(db, "SET SQL_SELECT_LIMIT = 1")
    assert len(query(db, "SELECT * FROM t")) == 1
    query(db, "SET SQL_SELECT_LIMIT = DEFAULT")
    query(db, "SET tx_read_only = 1")
    for change in ("DELETE FROM t WHERE k = 1", "TRUNCATE TABLE t", "CLEAN TABLE t"):
        assert error_of(query, db, change) == 1792
    assert len(query(db, "SELECT * FROM t")) == 2
    query(db, "SET SESSION TRANSACTION READ WRITE")
    query(db, "TRUNCATE TABLE t")


def test_like_matches_characters(c, db):
    c.create_table("accents", "k INT, `é` INT, ab INT")
    assert show(db, "SHOW COLUMNS FROM accents LIKE '_'", "Field") == [("k",), ("é",)]
    assert show(db, "SHOW COLUMNS FROM accents LIKE '__'", "Field") == [("ab",)]


def test_timeline_commands(c, db):
    for k in (1, 2, 3):
        c.load_ok("t", f"{k}\ta\n", {"label": f"load{k}"})
    assert show(db, "CREATE SAVEPOINT 'a:1' ON d.t VERSION 1", "Name", "Version") == [("a:1", 1)]
    assert c.sql("SHOW SAVEPOINTS FROM d.t")["data"][0][:2] == ["a:1", 1]
    query(db, "CREATE HOLD h ON t VERSION 2 TTL 900")
    assert show(db, "SHOW HOLDS FROM t", "Name", "Version", "Ttl") == [("h", 2, 900)]
    assert '"hold"' in show(db, "CLEAN TABLE t KEEP 1 DRY_RUN", "Kept")[0][0]
    query(db, "DROP HOLD h ON t")
    assert query(db, "SHOW HOLDS FROM t") == []

    loads = "SHOW TIMELINE FROM t LABEL 'load%'"
    first, (version, cursor) = show(db, f"{loads} LIMIT 2", "Version", "NextCursor")
    assert (first, version) == ((3, None), 2)
    assert show(db, f"{loads} CURSOR '{cursor}'", "Label", "Rows") == [("load1", 1)]
    query(db, "COMPACT TABLE t NOWAIT")
    assert query(db, "SHOW TIMELINE FROM t ACTION compaction")

    [(time,)] = show(db, "SHOW TIMELINE FROM t VERSION 2", "Completed")
    for version, target in enumerate(("SAVEPOINT 'a:1'", f"TIME '{time}'", "VERSION AS OF 3"), 1):
        assert show(db, f"RESTORE TABLE t TO {target}", "RestoredVersion") == [(version,)]
        assert query(db, "SELECT count(*) FROM t") == [(version,)]
    assert error_of(query, db, "RESTORE TABLE t TO VERSION 1 IF_VERSION 3") == 1213

    assert "KEEP, DRY_RUN" in c.sql("CLEAN TABLE t KEEP 1 DRYRUN", "d", fails=True)
    assert "letters" in c.sql("CREATE SAVEPOINT 'b&version=1' ON t", "d", fails=True)
    query(db, "DROP SAVEPOINT `a:1` ON t")
    assert query(db, "SHOW SAVEPOINTS FROM t") == []

    for statement, error in {
        "SHOW TIMELINE FROM t SINCE 'x'": "line 1, column 28: SINCE: time 'x' is neither",
        "RESTORE TABLE t": "exactly one of VERSION, SAVEPOINT, TIME is required",
        "CLEAN TABLE t KEEP 0": "invalid KEEP '0'",
        "CLEAN TABLE t KEEP 5 KEEP 1": "KEEP was given more than once",
    }.items():
        assert error in c.sql(statement, "d", fails=True)


def test_nodes_and_failover(cluster):
    c = cluster(3, 1)

    def port(address):
        return tide.split_address(address)[1]

    def lists_frontends(db):
        listed = show(db, "SHOW FRONTENDS", "Host", "HttpPort", "QueryPort", "ArrowFlightSqlPort")
        return listed == [("127.0.0.1", port(n.http), port(n.mysql), -1) for n in c.coordinators]

    leader = c.leader()
    node = next(n for n in c.coordinators if n is not leader)
    with connect(node) as db, connect(leader):
        tide.wait_until("the leader knows all ports", lambda: lists_frontends(db))
        assert show(db, "SHOW BACKENDS", "HttpPort") == [(port(c.participants[0].http),)]
        rest = c.status("/rest/v2/manager/node/frontends")
        column = rest["columnNames"].index("HttpPort")
        assert [row[column] for row in rest["rows"]] == [str(port(n.http)) for n in c.coordinators]
        leader.stop()
        c.leader(other_than=leader)
        query(db, "CREATE DATABASE d")


@pytest.mark.long
def test_slow_and_departing_clients(c, db):
    node = c.coordinators[0]
    c.load_ok("t", "".join(f"{k}\t{'x' * 100}\n" for k in range(20000)))
    large = "SELECT repeat(v, 20) FROM t"  # more than the socket buffers hold

    def stall(*settings):
        client = connect(node, database="d")
        for setting in settings:
            query(client, setting)
        client._execute_command(pymysql.constants.COMMAND.COM_QUERY, large)
        assert client._sock.recv(1, socket.MSG_PEEK)
        return client

    with stall("SET net_write_timeout = 3600") as client:
        with db.cursor(SSCursor) as rows:
            rows.execute(large)
            assert sum(len(row[0]) for row in rows) == 40_000_000
        assert node.metric(RUNNING) == 1
        query(db, f"KILL QUERY {client.thread_id()}")
        assert error_of(client._read_query_result) == 1317
        assert query(client, "SELECT 1") == [(1,)]
    stall().close()
    tide.wait_until("the query is canceled", lambda: node.metric(RUNNING) == 0)
    with stall("SET net_write_timeout = 1"), connect(node) as idle, connect(node) as slow:
        query(idle, "SET wait_timeout = 1")
        query(slow, "SET net_read_timeout = 1")
        slow._sock.sendall(b"\x10\0\0\0\3SELECT")
        tide.wait_until("all time out", lambda: node.metric(CONNECTIONS) == 1)
    with stall():
        node.stop()
    assert "stopped status=0" in node.log()


@pytest.mark.long
def test_bad_clients_lose_only_their_connection(cluster):
    node = cluster(1, 1, coordinator=["mysql_connections_max=3"]).coordinators[0]

    def wait_for_free_slot():
        tide.wait_until("a slot is free", lambda: node.metric(CONNECTIONS) < 3)

    def read_all(sock):
        return b"".join(iter(lambda: sock.recv(4096), b""))

    with connect(node) as db, connect(node) as big:
        with connect(node):
            assert error_of(connect, node) == 1040
        for packet, message in (
            (b"GET / HTTP/1.1\r\n\r\n", b"out of order"),
            (b"\xff\xff\xff\x01", b"max_allowed_packet"),
            (b"\x05\0\0\x01\0\x82\0\0\0", b"malformed"),
        ):
            wait_for_free_slot()
            with tide.connect(node.mysql) as sock:
                sock.sendall(packet)
                assert message in read_all(sock)
        assert error_of(query, big, " " * (2 << 20) + "SELECT 1") == 1153
        wait_for_free_slot()
        with tide.connect(node.mysql) as silent:
            assert b"mysql_native_password" in read_all(silent)  # ends at the login timeout
        assert query(db, "SELECT 1") == [(1,)]
