# SPDX-License-Identifier: Apache-2.0
"""Variables, warnings, comments and character sets of a MySQL connection."""

import functools
import signal

import pytest

import mysql_client
from mysql_client import rows_or_error as run

# Each list runs on a new connection, and must give the same rows and error numbers as in MariaDB.
SCRIPTS = [
    ["/* only */", "-- only", " ", "/*M!999999\\- sandbox */", "SELECT 1 /*!40101 + 1 */ # + 1"],
    ["/*!40101 SET @a = 1 + */ 2", "SET @b = 1 /*! + 2 */, @c = 4", "SELECT @a, @B, @`c`, @none"],
    [
        "SET @i := -5, @d = -1.50, @f = 1e3, @s = '007', @t = TRUE, @n = NULL",
        "SELECT @i, @d, @f, @s, @t, @n, @d < -1, @f / 8, @i DIV 2, concat(@s, @i), @n + 1",
        "SET @i = 1, @j = @i, @s = NULL",
        "SELECT @i, @j, @s",
        "SET @i = 2, sql_mode = 'nope'",
        "SET @i = nope",
        "SELECT @i",
    ],
    [
        "SET @a = (SELECT max(k) FROM t)",
        "SET @b = (SELECT k FROM t WHERE k > @a)",
        "SET @c = (SELECT min(k) FROM t) + (SELECT 1), @d = 2",
        "SELECT @c, @d",
        "SELECT k, @b FROM t WHERE k = @a",
        "SET @c = (SELECT 1 AS x UNION SELECT 1), @d = (SELECT 1 FROM DUAL WHERE 0)",
        "SELECT @c, @d",
        "SET sql_select_limit = 1",
        "SET @a = (SELECT k FROM t)",
        "SET @a = (SELECT k, k FROM t WHERE k = 1)",
    ],
    [
        "SET @old = @@unique_checks, LOCAL unique_checks = OFF, @@session.sql_notes := 0",
        "SELECT @@unique_checks, @@global.unique_checks, @@local.sql_notes",
        "SHOW VARIABLES WHERE variable_name IN ('UNIQUE_checks', 'nope') AND `Value` = 'off'",
        "SHOW GLOBAL VARIABLES LIKE 'unique\\_%'",
        "SET unique_checks = @old, sql_notes = DEFAULT",
        "SELECT @@unique_checks, @@sql_notes FROM DUAL",
    ],
    [
        "SET sql_mode = 'traditional,no_auto_value_on_zero'",
        "SELECT @@sql_mode",
        "SET sql_mode = ''",
        "SELECT 0 || 1, @@sql_mode",
        "SET sql_mode=(SELECT CONCAT(@@sql_mode, ',PIPES_AS_CONCAT,NO_ENGINE_SUBSTITUTION')),"
        "time_zone='+00:00',NAMES utf8mb4 COLLATE utf8mb4_unicode_ci",
        "SELECT 'a' || k || 'b', 0 OR 1, @@sql_mode, @@collation_connection FROM t WHERE k = 1",
    ],
    ["SET CHARACTER SET utf8mb4", "SET character_set_results = NULL", "SELECT 'é'"],
    [
        "SET nope = 1",
        "SHOW COUNT(*) ERRORS",
        "SHOW WARNINGS LIMIT 1, 1",
        "SELECT @@error_count, row_count()",
        "DO 1, 2",
        "SELECT row_count(), schema(), current_user = current_user()",
        "DO nope",
        "FLUSH TABLES",
    ],
]


connect = functools.partial(mysql_client.connect, autocommit=True)


def prepare(node):
    with connect(node) as db:
        for text in ("CREATE DATABASE d", "CREATE TABLE d.t (k INT)", "INSERT d.t VALUES (1), (2)"):
            assert run(db, text) == []
    return node


@pytest.fixture
def c(cluster):
    c = cluster(1, 1)
    prepare(c.coordinators[0])
    return c


@pytest.mark.slow
def test_responses_match_mariadb(c, mariadb):
    prepare(mariadb)
    for script in SCRIPTS:
        with connect(c.coordinators[0], database="d") as a, connect(mariadb, database="d") as b:
            ours, theirs = ([(text, repr(run(db, text))) for text in script] for db in (a, b))
            assert ours == theirs


def test_settings_are_honoured_or_refused(c):
    with connect(c.coordinators[0], database="d") as db:
        assert run(db, "SET NAMES utf8 COLLATE 'utf8_general_ci', enable_profile = true") == []
        assert [row[2].split()[0] for row in run(db, "SHOW WARNINGS")] == [
            "collation_connection",
            "enable_profile",
        ]
        assert run(db, "SET sql_mode = PIPES_AS_CONCAT, @a = 'x'") == []
        assert run(db, "SELECT @a || k, @@port > 0 FROM t WHERE k = 2") == [("x2", 1)]
        assert run(db, "SELECT /*+ SET_VAR(exec_mem_limit = 1, batch_size = 2) */ 1") == [(1,)]
        assert run(db, "SET collation_database=binary") == []  # as mariadb-import 11.8 does
        refused = {
            "SET sql_mode = ANSI_QUOTES": 1231,
            "SET collation_connection = binary": 1231,
            "SET div_precision_increment = 8": 1231,
            "SET collation_connection = latin1_bin": 1231,
            "SET @a = repeat('x', 4001)": 1231,
            "SELECT /*+ SET_VAR(batch_size = 2, time_zone = 'UTC') */ 1": 1235,
            "SELECT @a := 1": 1235,
            "CREATE ROUTINE LOAD j ON t WHERE k || 1 FROM KAFKA ('a' = 'b')": 1235,
            "CREATE ROUTINE LOAD j ON t WHERE k /*! + 1 */ > 1 FROM KAFKA ('a' = 'b')": 1235,
            "FLUSH TABLES WITH READ LOCK": 1235,
        }
        assert {text: run(db, text) for text in refused} == refused
        assert run(db, "SHOW ERRORS")[0][:2] == ("Error", 1235)
        outcomes = [run(db, f"SET @v{i} = repeat('x', 4000)") for i in range(17)]
        assert (outcomes[0], outcomes[-1]) == ([], 1041)
        assert run(db, "SET @v0 = NULL, @v16 = @v1") == []
        assert run(db, "SHOW STATUS WHERE Variable_name = 'ssl_cipher'") == [("Ssl_cipher", "")]


def test_safe_updates(c):
    c.sql("CREATE TABLE d.u (k INT, v INT) UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1")
    with connect(c.coordinators[0], database="d") as db:
        assert run(db, "SET sql_safe_updates = ON") == []
        assert run(db, "INSERT INTO u VALUES (1, 1), (2, 1)") == []
        for condition in ("v = 1", "k = 1 OR v = 1", "k = k"):
            assert run(db, f"DELETE FROM u WHERE {condition}") == 1175
        assert run(db, "UPDATE u SET v = 2") == 1175
        assert run(db, "UPDATE u SET v = 1 LIMIT 1") == []
        assert run(db, "DELETE FROM u WHERE v = 1 AND k IN (1, 3)") == []
        assert run(db, "SELECT row_count(), k FROM u") == [(1, 2)]


def test_time_limit(c):
    with connect(c.coordinators[0], database="d") as db:
        run(db, "SET max_execution_time = 1")
        c.participants[0].signal(signal.SIGSTOP)
        assert run(db, "SELECT * FROM t") == 1969
        c.participants[0].signal(signal.SIGCONT)


def test_other_character_sets_store_no_wrong_text(c):
    c.sql("CREATE TABLE d.s (k INT, v STRING)")
    # In GBK, the second has the bytes of a UTF-8 'é'.
    for charset, collation, text in (("latin1", 8, "é"), ("gbk", 28, "茅")):
        with connect(c.coordinators[0], charset=charset, defer_connect=True) as db:
            db.set_character_set = lambda *_: None  # name it only at login
            db.connect()
            assert run(db, "INSERT d.s VALUES (1, 'a')") == []
            assert run(db, f"INSERT d.s VALUES ({collation}, '{text}')") != []
    assert c.sql("SELECT DISTINCT v FROM d.s")["data"] == [["a"]]


def test_doris_names(c):
    c.sql("CREATE USER u IDENTIFIED BY 'secret'")
    with connect(c.coordinators[0], database="internal.d") as db:
        for text in ("SYNC", "SWITCH internal", "USE mysql", "SHOW TABLES", "USE `internal`.d"):
            assert run(db, text) == [], text
        assert run(db, "SHOW TABLES FROM internal.d") == [("t",)]
        assert run(db, "SWITCH hive") == 1105
        assert "Doris version doris-" in run(db, "SELECT @@version_comment")[0][0]
        c.sql("SYNC")
        with connect(c.coordinators[0], user="u", password="secret", database="mysql") as other:
            assert run(db, "CREATE DATABASE mysql") == []
            assert run(other, "SHOW TABLES") == 1227


def test_reported_version(cluster):
    c = cluster(coordinator=["mysql_server_version=8.4.0"])
    with connect(c.coordinators[0]) as db:
        assert db.get_server_info() == "8.4.0"
        assert run(db, "SELECT version(), @@version") == [("8.4.0", "8.4.0")]
        assert run(db, "SELECT version()") == [("8.4.0",)]


def test_a_forgotten_commit_is_logged(c):
    with connect(c.coordinators[0], database="d") as db:
        db.begin()
        run(db, "INSERT INTO t (k) VALUES (9)")
    c.coordinators[0].wait_log("closed_without_commit user=root ")


def test_unique_key_starts_a_line_as_in_doris(c):
    with connect(c.coordinators[0], database="d") as db:
        run(db, "CREATE TABLE u (k INT PRIMARY KEY) COMMENT 'note'")
        text = run(db, "SHOW CREATE TABLE u")[0][1]
        *_, options, key = text.splitlines()
        assert options == ") ENGINE=OLAP COMMENT 'note'"
        assert key.startswith("UNIQUE KEY(`k`)") and "PARTITION" in key
        assert [run(db, "DROP TABLE u"), run(db, text)] == [[], []]
        assert run(db, "SHOW CREATE TABLE u")[0][1] == text
