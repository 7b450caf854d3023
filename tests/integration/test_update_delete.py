# SPDX-License-Identifier: Apache-2.0
"""UPDATE and DELETE (docs/reference/sql.md#update-and-delete), alone and under continuous loads."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest
from pymysql.constants import CLIENT

import tide
from mysql_client import connect

COLUMNS = """a INT, k INT NOT NULL, b BIGINT NOT NULL DEFAULT 7, s VARCHAR(8) DEFAULT 'x',
    n DECIMAL(6,2), f DOUBLE, day DATE, at DATETIME(3), raw VARBINARY(4) DEFAULT X'00ff'"""
ROWS = """(1, 1, 10, 'a', 1.25, 0.1, '2020-01-31', '2020-01-31 10:00:00.125'),
    (2, NULL, 20, '', NULL, -1e300, NULL, NULL), (3, 3, 30, 'a,"b\\n', -0.01, NULL, '1999-12-31', NULL),
    (4, 3, 40, '\\\\N', 9999.99, 2.5, NULL, '2000-02-29 00:00:00'), (5, -5, 50, NULL, 0, 0, NULL, NULL)"""
UPDATES = [
    "UPDATE t SET a = a + 1",
    "UPDATE t SET a = 3 WHERE k > 1",
    "UPDATE t SET a = 3 WHERE k > 100",
    "UPDATE t SET a = a, s = s, f = f, n = n, at = at",
    "UPDATE t SET a = b, b = a",
    "UPDATE t SET a = 1, a = a + 1, b = a * 2 WHERE k <> 2",
    "UPDATE t SET n = round(1.005, 2), s = n, f = n WHERE k = 1",
    "UPDATE t SET a = a / 2, b = b * 0.25",
    "UPDATE t SET a = round(n), b = '12'",
    "UPDATE t SET b = DEFAULT, s = DEFAULT, a = DEFAULT",
    "UPDATE t SET s = concat(s, 'é'), f = f * 2",
    "UPDATE t SET s = NULL WHERE s = '' OR a IS NULL",
    "UPDATE t SET day = date_add(day, INTERVAL 1 MONTH), at = day",
    "UPDATE t SET at = '2021-02-03 04:05:06.789', day = '2021-02-03'",
    "UPDATE t SET a = CASE WHEN a > 1 THEN -a ELSE coalesce(a, 0) END",
    "UPDATE d.t SET d.t.a = 9, `t`.`s` = 'q' WHERE t.k IN (1, 2)",
    "UPDATE LOW_PRIORITY t AS x SET x.a = x.k WHERE x.b >= 30",
    "UPDATE t SET k = 2, a = 8 WHERE k = 2",
    "UPDATE t SET a = 0 ORDER BY b DESC LIMIT 2",
    "UPDATE t SET a = 3 WHERE k >= 3 ORDER BY k LIMIT 2",
    "UPDATE t SET a = 0 ORDER BY k",
    "UPDATE t SET a = 0 LIMIT 0",
    "UPDATE t SET raw = X'fe00', a = 0x10 WHERE k < 3",
    "UPDATE t SET raw = s, s = X'61' WHERE k <> 3",
    "UPDATE t SET raw = '', raw = DEFAULT",
    "DELETE FROM t ORDER BY a DESC, k LIMIT 1",
    # MariaDB has another number for some of these errors.
    "UPDATE t SET b = a -- 1048",
    "UPDATE t SET nope = 1 WHERE k = 0 -- 1054",
    "UPDATE t SET a = nope WHERE k = 0 -- 1054",
    "UPDATE t SET u.a = 1 -- 1054",
    "UPDATE t x SET t.a = 1 -- 1054",
    "UPDATE t SET a = 1 ORDER BY nope -- 1054",
    "UPDATE t SET a = 1 ORDER BY 1 LIMIT 1 -- 1054",
    "UPDATE t SET a = 1 LIMIT 1, 1 -- 1064",
    "UPDATE nope SET a = 1 -- 1146",
    "UPDATE t SET a = 'x' -- 1366",
    "UPDATE t SET a = b * 100000000 -- any",
    "UPDATE t SET n = n + 1 -- any",
    "UPDATE t SET s = repeat('x', k + 6) -- any",
    "UPDATE t SET day = '2021-02-30' -- any",
    "UPDATE t SET s = raw -- any",
    "UPDATE t SET raw = 'abcde' -- any",
    "UPDATE t SET a = max(a) -- any",
]
DELETES = [
    "DELETE FROM t WHERE a = 3",
    "DELETE FROM t WHERE NOT a = 3",
    "DELETE FROM t WHERE a <=> NULL OR s LIKE 'a%'",
    "DELETE FROM t WHERE NULL",
    "DELETE FROM t WHERE k",
    "DELETE FROM t",
    "DELETE QUICK FROM d.t WHERE d.t.k BETWEEN 2 AND 4 ORDER BY a",
    "DELETE x FROM t x WHERE x.n < 1",
    "DELETE FROM t WHERE k = 4 LIMIT 3",
    "DELETE FROM t LIMIT 0",
    "DELETE FROM t WHERE nope = 1 -- 1054",
    "DELETE y FROM t x -- any",
]
RANGES = """PARTITION BY RANGE(k) (PARTITION lo VALUES LESS THAN ('3'),
    PARTITION hi VALUES LESS THAN (MAXVALUE))"""


def rows(c, statement):
    return c.sql(statement, "d")["data"]


def affected(c, statement):
    return c.sql(statement, "d")["affected_rows"]


def start(cluster, *shape, **options):
    c = cluster(*shape, **options)
    c.sql("CREATE DATABASE d")
    return c


def outcome(connection, statement):
    with connection.cursor() as cursor:
        cursor.execute("TRUNCATE TABLE t")
        cursor.execute(f"INSERT INTO t (k, a, b, s, n, f, day, at) VALUES {ROWS}")
        try:
            result = [cursor.execute(statement)]
            if statement.startswith("UPDATE") and "LIMIT 0" not in statement:
                result.append(cursor._result.message[1:].split(b"Warnings")[0])
        except pymysql.MySQLError as error:
            result = ["error", statement.endswith("any") or error.args[0]]
        cursor.execute("SELECT * FROM t ORDER BY k")
        return result, cursor.fetchall()


@pytest.mark.slow
@pytest.mark.parametrize("knobs", [1, 2])
def test_matches_mariadb(cluster, mariadb, knobs):
    c = start(cluster, env=tide.small_knobs(knobs))
    mariadb.run(f"CREATE DATABASE d; CREATE TABLE d.t ({COLUMNS}, PRIMARY KEY (k))")
    merge_on_write = "PROPERTIES ('enable_unique_key_merge_on_write' = 'true')"
    differences = []
    for model, statements, flags in [
        (f"UNIQUE KEY(k) {RANGES} PROPERTIES ('dialect' = 'mysql')", UPDATES + DELETES, 0),
        (f"UNIQUE KEY(k) {merge_on_write}", UPDATES[:4], CLIENT.FOUND_ROWS),
        (f"DUPLICATE KEY(k) {RANGES}", DELETES, 0),
        ("DUPLICATE KEY(k)", DELETES, 0),
    ]:
        c.sql(f"CREATE TABLE d.t ({COLUMNS}) {model}")
        options = {"database": "d", "client_flag": flags, "autocommit": True}
        with connect(c.coordinators[0], **options) as ours, connect(mariadb, **options) as theirs:
            for statement in statements:
                found, expected = outcome(ours, statement), outcome(theirs, statement)
                assert (expected[0][0] == "error") == (" -- " in statement), statement
                differences += [(model, statement, found, expected)] * (found != expected)
        c.sql("DROP TABLE d.t")
    assert not differences, "\n".join(map(str, differences))


def test_delete_from_a_table_whose_partitions_are_listed_by_condition(cluster):
    c = start(cluster)
    c.sql(
        """CREATE TABLE d.t (day DATE, n INT) DUPLICATE KEY(day)
        PARTITION BY RANGE(day) (FROM ('2024-01-01') TO ('2025-02-01') INTERVAL 1 MONTH)
        DISTRIBUTED BY HASH(n) BUCKETS 10"""
    )
    c.sql("INSERT INTO d.t VALUES ('2024-03-01', 1), ('2024-03-02', 2), ('2024-04-01', 3)")
    assert affected(c, "DELETE FROM t WHERE day = '2024-03-01'") == 1
    assert c.scan("t") == [["2024-03-02", "2"], ["2024-04-01", "3"]]


def test_update(cluster):
    c = start(cluster)
    c.sql(
        "CREATE TABLE d.t (k INT, id BIGINT NOT NULL AUTO_INCREMENT, v INT, j JSON, "
        "m MAP<STRING, ARRAY<DOUBLE>>, f FLOAT, c CHAR(4), seen DATETIME, "
        "at DATETIME(3) DEFAULT CURRENT_TIMESTAMP(3)) UNIQUE KEY(k) PROPERTIES ("
        "'function_column.sequence_type' = 'INT', 'row_ttl.column' = 'seen', "
        "'row_ttl.seconds' = '60')"
    )
    c.sql(
        "INSERT INTO d.t (k, j, m, f, c, seen, at, __DORIS_SEQUENCE_COL__) VALUES "
        """(1, '{"a": [1.10, "\\\\n"]}', '{"x": [1e-7, null]}', 0.1, 'a ', NULL, '2001-01-01', 5), """
        "(2, 'null', '{}', 'nan', '', NULL, NULL, NULL), "
        "(3, NULL, NULL, '-0', NULL, '2001-01-01', NULL, 5)"
    )
    others = "SELECT k, id, j, m, f, c, seen, at, __DORIS_SEQUENCE_COL__ FROM t ORDER BY k"
    before = rows(c, others)
    assert affected(c, "UPDATE t SET v = k") == 2
    assert rows(c, others) == before
    assert affected(c, "UPDATE t SET v = k") == 0
    assert rows(c, others) == before
    assert affected(c, "UPDATE t SET v = 0 WHERE k = 9") == 0
    assert c.status("/api/d/t/_timeline")["version"] == 3
    for statement, message in {
        "UPDATE t SET k = k + 10": "key column 'k'",
        "UPDATE t SET __DORIS_SEQUENCE_COL__ = 4": "cannot lower",
        "UPDATE t SET __DORIS_SEQUENCE_COL__ = NULL": "cannot lower",
        "UPDATE t SET id = NULL": "cannot be null",
        "UPDATE t SET j = '{'": "nothing was written",
        "UPDATE t SET m = '[1]'": "nothing was written",
        "UPDATE IGNORE t SET v = 1": "IGNORE",
        "UPDATE t, t u SET v = 1": "join",
        "UPDATE t FOR VERSION AS OF 1 SET v = 1": "SET",
    }.items():
        assert message in c.sql(statement, "d", fails=True), statement
    assert rows(c, others) == before
    c.sql("UPDATE d.t SET __DORIS_SEQUENCE_COL__ = 6, j = '[ 2 ]', at = DEFAULT WHERE k = 1")
    c.sql("INSERT INTO d.t (k, v, __DORIS_SEQUENCE_COL__) VALUES (1, 99, 5)")
    assert affected(c, "UPDATE t WITH LABEL once SET v = 0 WHERE k = 9") == 0
    assert "already been used" in c.sql("UPDATE d.t WITH LABEL once SET v = 0", fails=True)
    assert affected(c, "UPDATE t SET m = {'y': [m['x'][1] * 2]} WHERE m['x'][1] > 0") == 1
    assert rows(c, "SELECT m['y'][1] FROM t WHERE k = 1") == [[2e-7]]
    c.sql("ALTER TABLE d.t SET ('row_ttl.seconds' = '0')")
    assert rows(c, "SELECT v, at > '2020-01-01' FROM t ORDER BY k") == [
        [1, 1],
        [2, None],
        [None, None],
    ]
    assert rows(c, "SELECT j FROM t WHERE k = 1")[0][0].replace(" ", "") == "[2]"


def test_on_update_and_bits(cluster):
    c = start(cluster)
    c.sql(
        "CREATE TABLE d.t (b BIT(16), k INT PRIMARY KEY, at DATETIME ON UPDATE CURRENT_TIMESTAMP)"
    )
    c.sql("INSERT INTO d.t VALUES (1, 1, '2001-01-01'), (2, 2, '2001-01-01'), (3, 3, NULL)")
    assert affected(c, "UPDATE t SET b = b'10' WHERE k < 3") == 1
    assert affected(c, "UPDATE t SET b = 'a', at = at WHERE k = 3") == 1
    assert rows(c, "SELECT b, at > '2020-01-01' FROM t ORDER BY k") == [[2, 1], [2, 0], [97, None]]


def test_stored_keys_do_not_conflict_with_generated_ones(cluster):
    """The leader knows supplied keys only as a few spans, which would cover those of the open load."""
    c = start(cluster)
    c.create_table("t", "k BIGINT NOT NULL AUTO_INCREMENT, v INT", "UNIQUE")
    values = {"columns": "v"}
    c.load_ok("t", b"0\n1\n1\n" * 300, values)
    c.load_ok("t", b"0\n", values)
    precommitted = c.precommit("t", b"9\n", values)
    c.load_ok("t", b"0\n", values)
    assert affected(c, "UPDATE t SET v = 2 WHERE v = 0") == 302
    assert affected(c, "DELETE FROM t WHERE v = 2") == 302
    c.commit(precommitted)
    assert rows(c, "SELECT count(*), sum(v) FROM t") == [[601, 609]]


def test_delete_rewrites_partitions(cluster):
    c = start(cluster)
    c.sql(
        "CREATE TABLE d.t (k INT, id BIGINT NOT NULL AUTO_INCREMENT, v INT, seen DATE) "
        f"DUPLICATE KEY(k) {RANGES} DISTRIBUTED BY RANDOM BUCKETS 2 "
        "PROPERTIES ('row_ttl.column' = 'seen', 'row_ttl.seconds' = '60')"
    )
    old = "'2001-01-01'"
    c.sql(
        "INSERT INTO d.t (k, v, seen) VALUES (1, 1, NULL), (5, 1, NULL), (5, 2, NULL), "
        f"(5, NULL, NULL), (6, 1, {old}), (6, 2, {old}), (7, 2, NULL), (8, 3, NULL)"
    )
    c.sql("INSERT INTO d.t (k, v) VALUES (9, 9)")
    c.sql("REVERT TABLE d.t VERSION 2")
    c.sql("ALTER TABLE d.t ADD COLUMN w INT DEFAULT '4'")
    everything = "SELECT * FROM t{} ORDER BY id"
    before = rows(c, everything.format(""))
    precommitted = c.precommit("t", b"5\t2\n", {"columns": "k,v"})

    assert affected(c, "DELETE FROM t WHERE v = 2") == 2
    assert rows(c, everything.format("")) == [row for row in before if row[2] != 2]
    assert rows(c, everything.format(" FOR VERSION AS OF 4")) == before
    for mode in "log", "cdc", "net":
        lines = c.read("t", f"_changes?after=4&mode={mode}")
        changes = [line.replace(":replace", "").split(",")[2:4] for line in lines]
        assert sorted(changes) == [["delete", "5"], ["delete", "6"], ["delete", "7"]]
    # The rows of earlier loads are now those of version 5, and cannot be told apart.
    for version in 1, 3, 5:
        c.sql(f"REVERT TABLE d.t VERSION {version}", fails=True)
    c.commit(precommitted)

    assert "ORDER BY" in c.sql("DELETE FROM d.t ORDER BY k LIMIT 1", fails=True)
    assert "UNIQUE" in c.sql("UPDATE d.t SET v = 1", fails=True)
    assert affected(c, "DELETE FROM t WHERE k IN (5, 6) LIMIT 2") == 2
    assert affected(c, "DELETE FROM t PARTITION (lo)") == 1
    assert affected(c, "DELETE FROM t WITH LABEL once WHERE k = 0") == 0
    assert "already been used" in c.sql("DELETE FROM d.t WITH LABEL once", fails=True)
    c.sql("ALTER TABLE d.t SET ('row_ttl.seconds' = '0')")
    assert rows(c, "SELECT k FROM t ORDER BY k") == [[5], [6], [8]]
    assert affected(c, "DELETE FROM t") == 3
    c.sql("RESTORE TABLE d.t TO VERSION 4")
    assert rows(c, everything.format("")) == before


def test_conflicts_are_by_partition(cluster):
    c = start(cluster)
    c.sql(f"CREATE TABLE d.t (k INT, v INT) DUPLICATE KEY(k) {RANGES}")
    c.load_ok("t", b"1\t1\n" * 100)
    slow = "DELETE FROM t WHERE k = 1 AND md5(repeat(v, 100000)) <> ''"
    with ThreadPoolExecutor() as pool:
        delete, loads = pool.submit(affected, c, slow), 0
        while not delete.done():
            loads += c.load_ok("t", b"5\t1\n")["NumberLoadedRows"]
    assert delete.result() == 100
    assert rows(c, "SELECT count(*) FROM t") == [[loads]]
    assert c.status("/api/d/t/_timeline?action=rollback")["instants"] == []


@pytest.mark.long
def test_statements_are_not_limited_by_memory(cluster):
    c = start(cluster, participant=["sql_memory_bytes=16777216"])
    for name, model in ("u", "UNIQUE"), ("t", "DUPLICATE"):
        c.create_table(name, "k INT, s STRING", model)
        c.load_ok(name, "".join(f"{k}\t{k:0>100}\n" for k in range(300_000)).encode())
    assert affected(c, "UPDATE u SET s = concat(s, 'x')") == 300_000
    assert rows(c, "SELECT sum(length(s)) FROM u") == [[101 * 300_000]]
    assert affected(c, "DELETE FROM t WHERE k % 1000 = 0") == 300
    assert rows(c, "SELECT count(*) FROM t WHERE cast(s AS INT) = k") == [[299_700]]


@pytest.mark.long
def test_statements_finish_under_loads_and_a_leader_kill(cluster):
    c = start(cluster, 3, 2, participant=["load_lease_rate=1"])
    c.create_table("u", "k INT, v INT", "UNIQUE", replicas=1)
    c.create_table("t", "k INT, v INT", replicas=1)
    c.load_ok("u", b"0\t0\n")
    doomed = c.leader()
    address = next(node for node in c.coordinators if node is not doomed).http
    numbers, stop = itertools.count(1), threading.Event()
    slow = "md5(repeat('x', if(k = 0, 300000, 0))) <> ''"  # so that loads commit meanwhile

    def load(table, two_phase):
        """No load may fail, whether it waits for a statement or for a leader."""
        loaded = []
        while not stop.is_set():
            loaded.append(next(numbers))
            body, node = f"{loaded[-1]}\t1\n".encode(), c.participants[0].http
            if two_phase:
                txn = c.precommit(table, body, node=node)
                assert c.end_txn(txn, "commit", node=address)["status"] == "Success"
            else:
                response = c.load(table, body, node=node)
                assert response["Status"] in ("Success", "Publish Timeout"), response
        return loaded

    def increment():
        c.sql(f"UPDATE u SET v = v + 1 WHERE k = 0 AND {slow}", "d", address)

    def delete():
        c.sql("INSERT INTO t VALUES (0, 0), (0, 0)", "d", address)
        response = c.sql(f"DELETE FROM t WHERE k = 0 AND {slow}", "d", address)
        assert response["affected_rows"] == 2

    def repeat(statement, until_killed):
        """Whether a statement reserves is chance, so no number of them is sure to be enough."""
        count = 0
        while count < tide.scale(2, 5, 50) or (
            until_killed and doomed.alive() and not stop.is_set()
        ):
            statement()
            count += 1
        return count

    def holds_a_commit():
        c.make_leader(doomed)  # on a busy machine, leadership may have moved
        names = "commits_held", "commits_held_total", "reservations_total"
        metrics = doomed.metrics()
        return all(metrics.get(f"tidegate_{name}") for name in names)

    increments = 0
    with ThreadPoolExecutor(8) as pool:
        loads = {(t, two): pool.submit(load, t, two) for t in "ut" for two in (False, True)}
        try:
            for kills in False, True:
                updates = [pool.submit(repeat, increment, kills) for _ in range(3)]
                deletes = pool.submit(repeat, delete, kills)
                if kills:
                    tide.wait_until("a commit waits for a statement", holds_a_commit)
                    doomed.kill()
                increments += sum(update.result() for update in updates)
                deletes.result()
        finally:
            stop.set()
    c.wait_published()
    for table, first in ("u", [[0, increments]]), ("t", []):
        keys = sorted(loads[table, False].result() + loads[table, True].result())
        assert rows(c, f"SELECT * FROM {table} ORDER BY k") == first + [[k, 1] for k in keys]
