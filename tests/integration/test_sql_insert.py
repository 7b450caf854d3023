# SPDX-License-Identifier: Apache-2.0
"""The forms of INSERT, CREATE TABLE with a SELECT, long statements and LOAD DATA LOCAL."""

import functools
import itertools
import random
import re
import subprocess

import pymysql
import pytest

import mysql_client
import tide
from mysql_client import error_of, query

DATABASES = (f"d{n}" for n in itertools.count())
MERGES = "UNIQUE KEY(k) PROPERTIES ('enable_unique_key_merge_on_write' = 'true')"
COLUMNS = "k INT NOT NULL, a INT DEFAULT 7, s VARCHAR(20)"
MIB = 1 << 20


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as shared:
        yield shared


connect = functools.partial(
    mysql_client.connect, autocommit=True, local_infile=True, read_timeout=4 * tide.DEADLINE_S
)


def in_new_database(node):
    connection = connect(node)
    connection.name = next(DATABASES)
    run(connection, f"CREATE DATABASE {connection.name}", f"USE {connection.name}")
    return connection


@pytest.fixture
def db(c):
    connection = in_new_database(c.coordinators[0])
    yield connection
    if connection.open:
        connection.close()


def run(db, *statements):
    """Returns the cursor of the last statement."""
    for statement in statements:
        cursor = db.cursor()
        cursor.execute(statement)
    return cursor


def rows(db, table="t"):
    return query(db, f"SELECT * FROM {table} ORDER BY 1, 2")


def error(db, statement):
    return error_of(query, db, statement)


def wait_idle(c):
    gauges = ("tidegate_sql_statements", "tidegate_sql_memory_bytes", "tidegate_read_pins")
    node = c.participants[0]
    tide.wait_until("statements have ended", lambda: not any(map(node.metrics().get, gauges)), 50)


def fill(c, db, count):
    run(db, "CREATE TABLE big (k INT, s STRING)")
    c.load_ok("big", "".join(f"{k}\t{k:0100}\n" for k in range(count)).encode(), db=db.name)


def test_select_keeps_values_exact(db):
    columns = "k INT, s STRING, f FLOAT, d DOUBLE, b VARBINARY(9), n ARRAY<STRING>, t DATETIME(6)"
    run(db, f"CREATE TABLE t ({columns}) ENGINE=OLAP", f"CREATE TABLE u ({columns})")
    texts = [None, "", "\\N", "a\0b", '"', ",\r\n", "\ufeff", " x "]
    db.cursor().executemany(
        "INSERT INTO t VALUES (%s, %s, %s, %s, %s, %s, %s)",
        [
            (
                k,
                s,
                0.33333334,
                5e-324,
                s and b"\xff" + s.encode(),
                '["a,\\"b", null]',
                "2026-1-2 3:4:5.6",
            )
            for k, s in enumerate(texts)
        ],
    )
    run(
        db, "SET sql_select_limit = 1", "INSERT u SELECT * FROM t", "CREATE TABLE v SELECT * FROM t"
    )
    run(db, "SET sql_select_limit = DEFAULT")
    assert [row[1] for row in rows(db)] == texts
    assert rows(db, "u") == rows(db, "v") == rows(db)
    assert [row[1] for row in query(db, "DESC v")] == [row[1] for row in query(db, "DESC t")]


def test_nested_literals(db):
    run(db, "CREATE TABLE t (k INT, m MAP<INT, INT>)", "INSERT INTO t VALUES (1, {1: 2, 3: 4})")
    run(db, "CREATE TABLE u AS SELECT k, m, [k] AS a FROM t")
    assert query(db, "SELECT m[3], a FROM u") == [(4, "[1]")]


def test_failure_after_the_load_has_begun_writes_nothing(c, db):
    fill(c, db, 60_000)
    overflow = "SELECT * FROM big UNION ALL SELECT CAST(k AS TINYINT), s FROM big"
    for statement in (
        f"INSERT INTO big {overflow}",
        f"INSERT OVERWRITE TABLE big {overflow}",
        f"CREATE TABLE t AS {overflow}",
        "CREATE TABLE t (k TINYINT) AS SELECT * FROM big",
    ):
        error(db, statement)
    assert query(db, "SHOW TABLES") == [("big",)]
    assert run(db, "INSERT INTO big SELECT * FROM big").rowcount == 60_000
    assert query(db, "SELECT count(*), count(DISTINCT s) FROM big") == [(120_000, 60_000)]
    wait_idle(c)


def test_overwrite(db):
    ranges = "(PARTITION p VALUES LESS THAN (10), PARTITION q VALUES LESS THAN (20))"
    run(
        db,
        f"CREATE TABLE t (k INT NOT NULL, v INT) DUPLICATE KEY(k) PARTITION BY RANGE(k) {ranges}",
    )
    run(db, "INSERT INTO t VALUES (1, 1), (11, 1)")
    run(db, "INSERT OVERWRITE TABLE t PARTITION (p) VALUES (2, 2)")
    assert error(db, "INSERT OVERWRITE TABLE t PARTITION (p) VALUES (12, 2)") == 1366
    assert error(db, "INSERT INTO t PARTITION (*) VALUES (12, 2)") == 1235
    run(db, "CREATE VIEW doubled AS SELECT k, 2 * v FROM t")
    run(
        db,
        "INSERT OVERWRITE TABLE t WITH LABEL a WITH d AS (SELECT * FROM doubled) SELECT * FROM d",
    )
    assert rows(db) == [(2, 4), (11, 2)]
    run(db, "INSERT OVERWRITE TABLE t PARTITION (q) SELECT * FROM t WHERE false")
    assert rows(db) == [(2, 4)]
    run(db, "INSERT OVERWRITE TABLE t SELECT * FROM t LIMIT 0")
    assert rows(db) == []


def test_overwrite_of_written_partitions(db):
    run(
        db,
        "CREATE TABLE t (k INT NOT NULL, v INT) DUPLICATE KEY(k) AUTO PARTITION BY LIST(k) "
        "(PARTITION `*` VALUES IN (9)) DISTRIBUTED BY HASH(v) BUCKETS 4",
        "INSERT INTO t VALUES (1, 1), (1, 2), (1, 3), (2, 1), (9, 1)",
        "INSERT OVERWRITE TABLE t PARTITION (*) VALUES (1, 4), (3, 4)",
        "INSERT OVERWRITE TABLE t PARTITION (*) SELECT * FROM t WHERE false",
        "INSERT OVERWRITE TABLE t PARTITION (*) SELECT k, v + 1 FROM t WHERE k = 3",
    )
    assert rows(db) == [(1, 4), (2, 1), (3, 5), (9, 1)]
    # A later INSERT of the transaction replaces nothing.
    run(db, "BEGIN", "INSERT OVERWRITE TABLE t PARTITION (*) VALUES (1, 6)")
    run(db, "INSERT INTO t VALUES (2, 6)", "COMMIT")
    # In quotes, it is a name.
    assert error(db, "INSERT OVERWRITE TABLE t PARTITION (`*`) VALUES (1, 7)") == 1366
    run(db, "DELETE FROM t WHERE k = 9")
    assert rows(db) == [(1, 6), (2, 1), (2, 6), (3, 5)]


def test_overwrite_from_itself_keeps_concurrent_rows(c, db):
    run(db, "CREATE TABLE t (k INT, v INT)", "INSERT INTO t VALUES (0, 0)")
    with connect(c.coordinators[0], database=db.name) as other:
        for k in range(1, 13):
            other._execute_command(3, "INSERT OVERWRITE TABLE t SELECT k, v + 1 FROM t")
            c.load_ok("t", f"{k}\t0\n".encode(), db=db.name)
            other._read_query_result()
    assert [row[0] for row in rows(db)] == list(range(13))


def test_partial_and_lenient(db):
    run(db, f"CREATE TABLE t ({COLUMNS}) {MERGES}", "INSERT INTO t VALUES (1, 1, 'one')")
    run(
        db,
        "SET enable_unique_key_partial_update = true",
        "INSERT t (k, s) VALUES (1, 'x'), (2, 'y')",
    )
    assert rows(db) == [(1, 1, "x"), (2, 7, "y")]
    run(db, "SET enable_unique_key_partial_update = false", "SET enable_insert_strict = false")
    mixed = "INSERT INTO t VALUES (NULL, 1, ''), (2, 'two', 'z')"
    assert run(db, mixed).rowcount == 1
    changed, filtered = (row[2] for row in query(db, "SHOW WARNINGS"))
    assert "changed 1 value" in changed and "filtered 1 row: " in filtered
    assert rows(db)[1] == (2, None, "z")
    run(db, "SET insert_max_filter_ratio = 0.4")
    assert error(db, mixed) == 1366
    assert error(db, "SET insert_max_filter_ratio = 2") == 1231


def test_duplicate_keys_are_never_handled_differently(db):
    run(db, f"CREATE TABLE t ({COLUMNS}) {MERGES}", f"CREATE TABLE log ({COLUMNS})")
    run(db, f"CREATE TABLE plain ({COLUMNS}) UNIQUE KEY(k)")
    update = "VALUES (1, 2) ON DUPLICATE KEY UPDATE"
    for statement in (
        "INSERT IGNORE INTO t VALUES (1, 2, '')",
        "REPLACE INTO log VALUES (1, 2, '')",
        f"INSERT INTO log (k, a) {update} a = VALUES(a)",
        f"INSERT INTO plain (k, a) {update} a = VALUES(a)",
        f"INSERT INTO t (k, a) {update} k = k",
        f"INSERT INTO t (k, a) {update} a = a",
        f"INSERT INTO t (k, a) {update} a = 3",
        f"INSERT INTO t (k, a) {update} a = VALUES(a) + 1",
        f"INSERT INTO t (k, a) {update} a = VALUES(k)",
        f"INSERT INTO t (k, a) {update} a = VALUES(a), s = VALUES(s)",
    ):
        assert error(db, statement) == 1235, statement
    run(db, "INSERT INTO t VALUES (1, 1, 'kept')")
    run(db, "INSERT INTO t (k, a) VALUES (1, 2) AS new ON DUPLICATE KEY UPDATE a = new.a")
    assert rows(db) == [(1, 2, "kept")]
    assert run(db, "INSERT IGNORE INTO log (k) VALUES (1), (1)").rowcount == 2
    run(db, "CREATE TABLE named (id SERIAL PRIMARY KEY, k INT, a INT, UNIQUE (k) NOT ENFORCED)")
    run(db, "CREATE TABLE unkeyed (k INT UNIQUE NOT ENFORCED, a INT)")
    for statement in (
        f"INSERT INTO named (k, a) {update} a = VALUES(a)",
        "REPLACE INTO named (k, a) VALUES (1, 2)",
        "INSERT IGNORE INTO unkeyed VALUES (1, 2)",
    ):
        assert error(db, statement) == 1235, statement


def test_select_does_not_lose_values_that_it_cannot_convert(db):
    run(db, f"CREATE TABLE t ({COLUMNS})", "INSERT INTO t VALUES (1, 1, '5'), (2, 1, 'x')")
    for statement in (
        "INSERT INTO t (k, a) SELECT 3, CAST('x' AS INT)",
        "INSERT OVERWRITE TABLE t (k, a) SELECT k, s + 1 FROM t",
        "INSERT INTO t (k, a) SELECT 3, sum(n) FROM (SELECT CAST(s AS INT) n FROM t) q",
        "CREATE TABLE typed AS SELECT k, CAST(s AS INT) n FROM t",
    ):
        assert error(db, statement) == 1366, statement
    run(db, "INSERT INTO t (k, a) SELECT 3, if(k = 1, CAST(s AS INT), 0) FROM t")
    run(db, "INSERT INTO t (k, a) SELECT 4, CAST(s AS INT) FROM t WHERE TRY_CAST(s AS INT) > 0")
    run(db, "SET enable_insert_strict = OFF")
    run(db, "INSERT INTO t (k, a) SELECT 5, CAST(s AS INT) FROM t WHERE k = 2")
    for source in "t", "(SELECT * FROM t) q":  # a condition would skip rows, not change values
        assert error(db, f"INSERT OVERWRITE TABLE t SELECT * FROM {source} WHERE s > 0") == 1105
    assert [row[:2] for row in rows(db)[2:]] == [(3, 0), (3, 5), (4, 5), (5, None)]


def test_on_update_current_timestamp(db):
    stamp = "DATETIME DEFAULT CURRENT_TIMESTAMP"
    run(
        db,
        f"CREATE TABLE t (k INT PRIMARY KEY, a INT, made {stamp}, changed {stamp} ON UPDATE NOW())",
    )
    run(db, "INSERT INTO t VALUES (1, 1, '2001-01-01', '2001-01-01')")
    run(db, "INSERT INTO t (k, a) VALUES (1, 2) ON DUPLICATE KEY UPDATE a = VALUES(a)")
    assert query(db, "SELECT a, year(made), year(changed) > 2001 FROM t") == [(2, 2001, 1)]


def test_create_table_as_select(db):
    run(db, f"CREATE TABLE t ({COLUMNS})", "INSERT INTO t VALUES (1, 1, 'x'), (2, 2, 'x')")
    totals = "SELECT upper(s) AS name, sum(a) FROM t GROUP BY 1"
    clauses = "UNIQUE KEY(name) COMMENT 'as select' DISTRIBUTED BY HASH(name) BUCKETS 2"
    assert (
        run(
            db, f"CREATE TABLE u {clauses} PROPERTIES ('replication_num' = '1') AS ({totals})"
        ).rowcount
        == 1
    )
    assert "as select" in query(db, "SHOW CREATE TABLE u")[0][1]
    assert error(db, f"CREATE TABLE u AS {totals}") == 1050
    assert run(db, "CREATE TABLE IF NOT EXISTS u AS SELECT 2, 1").rowcount == 0
    assert rows(db, "u") == [("X", 3)]
    run(
        db,
        f"/* model */ create table `{db.name}`.`v` (p, q) COMMENT '' as select k, s from t limit 0",
    )
    assert [row[0] for row in query(db, "DESC v")] == ["p", "q"]
    assert error(db, "CREATE TABLE w AS SELECT nope FROM t") == 1054
    assert len(query(db, "SHOW TABLES")) == 3


def test_create_as_warns_like_create_table(c, db):
    definition = "(e ENUM('a'), k SERIAL PRIMARY KEY)"
    expected = c.sql(f"CREATE TABLE t {definition}", db.name)["no_effect"]
    assert len(expected) == 2
    assert c.sql(f"CREATE TABLE u {definition} AS SELECT 1 k", db.name)["no_effect"] == expected
    run(db, f"CREATE TABLE v {definition} AS SELECT k FROM t")
    assert [row[2] for row in query(db, "SHOW WARNINGS")] == expected


def test_privileges(c, db):
    run(
        db,
        f"CREATE TABLE t ({COLUMNS})",
        f"CREATE TABLE secret ({COLUMNS})",
        "CREATE USER ann IDENTIFIED BY 'p'",
    )
    run(db, f"GRANT LOAD_PRIV ON {db.name}.* TO ann", f"GRANT SELECT_PRIV ON {db.name}.t TO ann")
    run(
        db,
        "CREATE USER bob IDENTIFIED BY 'p'",
        f"GRANT SELECT_PRIV, CREATE_PRIV ON {db.name}.* TO bob",
    )
    with connect(c.coordinators[0], "ann", password="p", database=db.name) as ann:
        run(ann, "INSERT INTO secret SELECT * FROM t")
        assert error(ann, "INSERT INTO t SELECT * FROM secret") == 1227
        assert error(ann, "CREATE TABLE u AS SELECT * FROM t") == 1227
    with connect(c.coordinators[0], "bob", password="p", database=db.name) as bob:
        assert error(bob, "INSERT OVERWRITE TABLE t SELECT * FROM t") == 1227
        assert error(bob, "CREATE TABLE u AS SELECT * FROM t") == 1227
        assert error(bob, "LOAD DATA LOCAL INFILE '/dev/null' INTO TABLE t") == 1227
    run(db, "SET SESSION TRANSACTION READ ONLY")
    assert error(db, "CREATE TABLE u AS SELECT 1") == 1792
    assert error(db, "LOAD DATA LOCAL INFILE '/dev/null' INTO TABLE t") == 1792


def test_insert_id(db):
    run(db, "CREATE TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, v INT)")
    assert query(db, "SELECT last_insert_id()") == [(0,)]
    assert run(db, "INSERT INTO t VALUES (3, 0), (5, 0)").lastrowid == 5
    first = run(db, "INSERT INTO t VALUES (NULL, 1), (0, 2), (DEFAULT, 3), (NULL, 4)").lastrowid
    assert query(db, "SELECT id FROM t WHERE v > 0 ORDER BY v") == [(first + i,) for i in range(4)]
    run(db, "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'", "INSERT INTO t VALUES (0, last_insert_id())")
    assert rows(db)[0] == (0, first)
    assert query(db, "SELECT last_insert_id(), @@identity") == [(first, first)]


def test_writes_join_a_transaction(db, tmp_path):
    run(db, "CREATE TABLE t (id BIGINT NOT NULL AUTO_INCREMENT, s STRING) UNIQUE KEY(id)")
    run(db, "CREATE TABLE u (s STRING)", "INSERT INTO u VALUES ('selected')")
    (tmp_path / "small").write_text("small\n")
    (tmp_path / "large").write_text(f"{'x' * 999}\n" * 2000)
    load = f"LOAD DATA LOCAL INFILE '{tmp_path}/%s' INTO TABLE t (s)"
    for end in ("ROLLBACK", "COMMIT"):
        assert rows(db) == []
        ids = {
            text: run(db, statement).lastrowid
            for text, statement in {
                None: "BEGIN",
                "zero": "INSERT INTO t VALUES (0, 'zero')",
                "selected": "INSERT INTO t (s) SELECT s FROM u",
                "small": load % "small",
                "x" * 999: load % "large",
            }.items()
        }
        error(db, "INSERT INTO u SELECT s FROM t")  # it would not see these rows
        run(db, end)
    assert {None: 0, **dict(query(db, "SELECT s, min(id) FROM t GROUP BY s"))} == ids
    run(db, "BEGIN", "INSERT INTO u VALUES ('')", "CREATE TABLE v AS SELECT * FROM u", "ROLLBACK")
    assert query(db, "SELECT count(*) FROM v") == [(2,)]


def test_long_statements(c, db):
    run(db, "CREATE TABLE t (k INT, s STRING)")
    longest = "x" * (MIB - 1) + ";"
    three = "INSERT INTO t VALUES " + ", ".join(f"({k}, '{longest}')" for k in range(3))
    assert run(db, three).rowcount == 3
    assert c.sql(three, db.name)["affected_rows"] == 3
    assert error(db, three + ", (nope, '')") == 1054
    assert query(db, f"SELECT length('{longest}')") == [(MIB,)]
    assert error(db, f"SHOW TABLES LIKE '{longest}'") == 1153
    assert query(db, "SELECT count(*), min(length(s)) FROM t") == [(6, MIB)]
    run(db, "CREATE TABLE u (k INT PRIMARY KEY, b LONGBLOB)", "INSERT INTO u VALUES (1, '')")
    run(db, f"UPDATE u SET b = X'{'ff' * MIB}' WHERE k = 1")
    assert rows(db, "u") == [(1, b"\xff" * MIB)]
    wait_idle(c)


@pytest.mark.long
def test_max_allowed_packet(c, db):
    run(db, "CREATE TABLE t (k INT, s STRING)")
    assert query(db, "SELECT @@max_allowed_packet") == [(64 * MIB,)]
    row = f"(1, '{'x' * 1000}'),"
    for size in (0xFFFFFF - 1, 64 * MIB):  # the first fills a packet, so an empty one follows
        count = size // len(row) - 1
        text = f"INSERT INTO t VALUES {row * count} (2, '')".ljust(size)
        assert run(db, text).rowcount == count + 1
    assert error(db, text + " ") == 1153
    assert c.sql(text[:-100], db.name)["affected_rows"] == count + 1
    wait_idle(c)


def test_load_data(c, db, tmp_path):
    run(db, f"CREATE TABLE t ({COLUMNS}) {MERGES}")
    path = tmp_path / "rows"
    load = f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE t"
    path.write_text("1\t2\tx\n2\t3\nthree\t4\ty\n4\t\\N\t\n")
    for clause in ("", "PROPERTIES ('max_filter_ratio' = '0.4')"):
        assert error(db, f"{load} {clause}") == 1366
    assert run(db, f"{load} PROPERTIES ('max_filter_ratio' = '0.5')").rowcount == 2
    assert "filtered 2 rows: line 2 has 2 fields" in query(db, "SHOW WARNINGS")[0][2]
    path.write_text("1,ten\n")
    commas = f"{load} COLUMNS TERMINATED BY ','"
    assert error(db, f"{commas} (k, @a) SET a = @a + 1") == 1366
    run(db, f"{commas} (k, x) SET (s = upper(x)) PROPERTIES ('partial_columns' = 'true')")
    assert rows(db) == [(1, 2, "TEN"), (4, None, "")]
    for clause, number in {
        "(k, nope)": 1054,
        "CHARACTER SET latin1": 1235,
        "FIELDS TERMINATED BY ''": 1235,
        "PROPERTIES ('nope' = '1')": 1105,
    }.items():
        assert error(db, f"{load} {clause}") == number
    assert error(db, load.replace("LOCAL", "")) == 1235
    assert "local_infile" in c.sql(load, db.name, fails=True)
    with connect(c.coordinators[0], database=db.name, local_infile=False) as plain:
        assert error(plain, load) == 4166
    wait_idle(c)


def test_mariadb_import(c, db, tmp_path):
    run(db, "CREATE TABLE t (k INT, s STRING)")
    (tmp_path / "t.txt").write_text("1\t東京\n2\t\\N\n")
    host, port = c.coordinators[0].mysql.split(":")
    command = ["mariadb-import", "--no-defaults", "--skip-ssl", "-h", host, "-P", port]
    command += ["-uroot", "--local"]
    subprocess.run([*command, db.name, tmp_path / "t.txt"], check=True, timeout=tide.DEADLINE_S)
    assert rows(db) == [(1, "東京"), (2, None)]


def test_load_data_ends_in_step_with_the_client(c, db, tmp_path):
    run(db, "CREATE TABLE t (k INT, s STRING)")
    body = "".join(f"{k}\t{k:0200}\n" for k in range(40_000)).encode()
    path = tmp_path / "rows"
    load = f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE t"
    path.write_bytes(b"1\n" + body)
    assert error(db, load) == 1366
    for ending in ("disconnect", "kill"):
        with connect(c.coordinators[0], database=db.name) as other:
            other._execute_command(3, load)
            assert other._read_packet().is_load_local_packet()
            other.write_packet(body)
            tide.wait_until("the load runs", lambda: "Load" in str(query(db, "SHOW PROCESSLIST")))
            if ending == "disconnect":
                other._force_close()
                other._closed = False
                continue
            run(db, f"KILL QUERY {other.thread_id()}")
            other.write_packet(body)
            other.write_packet(b"")
            pytest.raises(pymysql.OperationalError, other._read_query_result)
            assert query(other, "SELECT 1") == [(1,)]
    wait_idle(c)
    path.write_bytes(body)
    assert run(db, load).rowcount == 40_000
    assert query(db, "SELECT count(*), count(DISTINCT s) FROM t") == [(40_000, 40_000)]


# ---- Compared with MariaDB ----


def outcome(db, statement, table):
    try:
        result = run(db, statement).lastrowid
    except pymysql.Error as e:
        result = e.args[0]
    return result, rows(db, table), query(db, "SELECT last_insert_id()")


@pytest.mark.slow
def test_statements_like_mariadb(db, mariadb):
    other = in_new_database(mariadb)
    columns = "k BIGINT NOT NULL AUTO_INCREMENT, a INT DEFAULT 7, s VARCHAR(20)"
    run(db, f"CREATE TABLE t ({columns}, PRIMARY KEY (k))")
    run(other, f"CREATE TABLE t ({columns}, PRIMARY KEY (k))")
    update = "ON DUPLICATE KEY UPDATE"
    for statement in (
        "INSERT t () VALUES ()",
        "INSERT INTO t VALUE (0, -1, 'a'), (NULL, DEFAULT, NULL)",
        "INSERT LOW_PRIORITY INTO t SET s = concat('a', 'b'), t.a = DEFAULT",
        "INSERT INTO t (s, k) VALUES ('own', 5)",
        "REPLACE t (k, s) VALUES (2, 'replaced')",
        "REPLACE INTO t SELECT k, k * 2, s FROM t WHERE k = 3",
        f"INSERT INTO t (k, a) VALUES (2, 20), (6, 60) {update} a = VALUES(a), k = k",
        "INSERT INTO t (k) (SELECT k + 10 FROM t ORDER BY k LIMIT 2)",
        "INSERT INTO t (k) SELECT 20 UNION ALL SELECT 21",
        "INSERT INTO t (k) SELECT k FROM t WHERE false",
        "INSERT INTO t VALUES (30, 1)",
        "INSERT INTO t (k) VALUES (30), (31, 1)",
        "INSERT INTO t (k) SELECT 30, 1",
        "INSERT INTO t (k, k) VALUES (30, 30)",
        "INSERT INTO t (nope) VALUES (30)",
        "INSERT INTO t (k) VALUES (30), (31",
        "INSERT INTO t (k, a) VALUES (30, 1), (31, 'x')",
        "INSERT INTO nope SELECT 1",
    ):
        assert outcome(db, statement, "t") == outcome(other, statement, "t"), statement
    statement = f"INSERT INTO t (k, s) SELECT 4, 'new' {update} `t`.`s` = VALUE(s)"
    # MariaDB has no insert id for a row that was only updated.
    assert outcome(db, statement, "t")[1:] == outcome(other, statement, "t")[1:]
    for n, rest in enumerate(
        (
            "SELECT s, k FROM t",
            "(z INT DEFAULT 3, k DOUBLE) AS SELECT k, a FROM t",
            "(SELECT 1, 'a' b)",
        )
    ):
        statement = f"CREATE TABLE u{n} {rest}"
        assert outcome(db, statement, f"u{n}") == outcome(other, statement, f"u{n}"), statement


@pytest.mark.slow
def test_files_like_mariadb(db, mariadb, tmp_path):
    """Random files that MariaDB loads without a warning must give the same rows."""
    other = in_new_database(mariadb)
    generator, path, compared = random.Random(1), tmp_path / "rows", 0
    parts = [
        "a",
        "é",
        "NULL",
        "\\N",
        "\\0",
        "\\n",
        "\\\\",
        "\\,",
        '"',
        '""',
        '\\"',
        " ",
        "\r",
        "|",
        ",",
    ]
    formats = [
        ("", "\t", "\n"),
        ("FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '\"'", ",", "\n"),
        ("FIELDS TERMINATED BY ',' ENCLOSED BY '\"' ESCAPED BY '\"'", ",", "\n"),
        ("FIELDS ESCAPED BY '' TERMINATED BY '||' LINES TERMINATED BY '\\r\\n'", "||", "\r\n"),
        ("FIELDS ENCLOSED BY '\"' LINES STARTING BY '>' IGNORE 1 LINES", "\t", "\n-->"),
    ]
    for server in (db, other):
        run(server, "CREATE TABLE t (k INT, a VARCHAR(99), b VARCHAR(99), n INT, m INT)")
    for n in range(200):
        clause, field_end, line_end = generator.choice(formats)
        lines = []
        for k in range(3):
            texts = ("".join(generator.choices(parts, k=generator.randrange(3))) for _ in range(2))
            lines.append(
                field_end.join([str(k), *(generator.choice((t, f'"{t}"')) for t in texts)])
            )
        # MariaDB misreads these at the end of a file.
        ends = n % 2 or lines[-1].endswith(field_end) or "ESCAPED BY '\"'" in clause
        path.write_text(line_end.join(lines) + line_end.rstrip("->") * ends, newline="")
        load = f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE t {clause} (k, @a, b) SET a = @a, n = {n}, m = k + n"
        select = f"SELECT * FROM t WHERE n = {n} ORDER BY k"
        run(other, load)
        if query(other, "SHOW WARNINGS"):
            continue
        try:
            run(db, load)
        except pymysql.Error as e:
            # MariaDB accepts these without a warning at the end of a file.
            assert re.search("is not closed|has [4-9] fields", e.args[1]), (load, path.read_bytes())
            continue
        assert query(db, select) == query(other, select), (load, path.read_bytes())
        compared += 1
    assert compared > 80
