# SPDX-License-Identifier: Apache-2.0
"""The catalog on the MySQL port: information_schema, SHOW, and dumps by mariadb-dump."""

import functools
import itertools
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

import mysql_client
import tide
from mysql_client import query

NASTY = r"it''s \\ \" */ /* ;\n"
TABLES = {
    "keyed": f"""(k INT NOT NULL, j VARCHAR(5) NOT NULL DEFAULT 'a' COMMENT '{NASTY}',
        v DECIMAL(9,2), s STRING, INDEX i (v) USING INVERTED COMMENT 'by value')
        UNIQUE KEY(k, j) COMMENT '{NASTY}' DISTRIBUTED BY HASH(k) BUCKETS 2""",
    "sums": "(k INT, n BIGINT SUM DEFAULT '0') AGGREGATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1",
    "parts": """(p VARCHAR(9) NOT NULL, id BIGINT NOT NULL AUTO_INCREMENT(7)) DUPLICATE KEY(p)
        PARTITION BY LIST(p) (PARTITION a VALUES IN ('*/', 'x'), PARTITION b VALUES IN ('y'))
        DISTRIBUTED BY RANDOM BUCKETS 1 PROPERTIES ('retention_versions' = '5')""",
    "types": """(k VARCHAR(65533), b BOOLEAN DEFAULT 'true', l LARGEINT, f FLOAT, d DOUBLE,
        e DECIMAL(38,10), day DATE DEFAULT CURRENT_DATE, t DATETIME(6) DEFAULT CURRENT_TIMESTAMP(3),
        c CHAR(3), j JSON, a ARRAY<INT>, r STRUCT<Up:INT>, ip IPV6,
        x BLOB, y VARBINARY(2) DEFAULT X'FF00') UNIQUE KEY(k)
        DISTRIBUTED BY HASH(k) BUCKETS 1""",
}
ROWS = {
    "keyed": f"(1, 'a', 1.5, '{NASTY}😀\\0'), (1, 'A', NULL, repeat('x', 70000)), (1, 'a ', 0, '')",
    "sums": "(NULL, 1), (0, 2), (0, 3)",
    "parts": "('*/', 0), ('y', 9), ('y', 9)",
    "types": f"""('k', true, {-(2**127)}, 1.1, 0.1e-300, 1234567890123456789012345678.0123456789,
        '0001-01-01', '2026-01-31 01:02:03.000004', 'c ', '{{"a":"é"}}', '[1,null]', '{{"Up":1}}',
        '::1', X'00FF275C80', ''), ('n'{", NULL" * 14})""",
}
# With {} for a database that has the table `keyed`.
STATEMENTS = """
    SHOW DATABASES
    SHOW FULL TABLES FROM {}
    SHOW TABLE STATUS FROM {} LIKE 'keyed'
    SHOW COLUMNS FROM {}.keyed
    SHOW FULL FIELDS IN keyed IN {}
    DESCRIBE {}.keyed
    SHOW KEYS FROM keyed FROM {}
    SHOW COLLATION
    SHOW CHARACTER SET
    SHOW CHARSET LIKE 'utf8%'
    SHOW STORAGE ENGINES
    SHOW TRIGGERS FROM {} LIKE 'keyed'
    SHOW EVENTS FROM {}
    SHOW OPEN TABLES FROM {}
    SHOW PLUGINS
    SHOW PRIVILEGES
    SHOW CREATE DATABASE IF NOT EXISTS {}
    SHOW CREATE TABLE information_schema.engines
""".strip().splitlines()


connect = functools.partial(mysql_client.connect, autocommit=True)


def run(db, statement):
    """The names of the columns, and the rows."""
    with db.cursor() as cursor:
        cursor.execute(statement)
        return [column[0] for column in cursor.description or ()], list(cursor.fetchall())


@pytest.fixture
def c(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    for name, definition in TABLES.items():
        c.sql(f"CREATE TABLE {name} {definition}", "d")
    return c


@pytest.fixture
def db(c):
    with connect(c.coordinators[0], database="d") as connection:
        yield connection


def tables(c):
    return [name for (name,) in c.sql("SHOW TABLES", "d")["data"]]


def definitions(c, database, dumped):
    texts = [c.sql(f"SHOW CREATE TABLE {name}", database)["data"][0][1] for name in tables(c)]
    # The copy of a dumped table starts at the original's next value.
    return [re.sub(r"(?<=AUTO_INCREMENT)\(\d+\)", "", text) if dumped else text for text in texts]


def add_mysql_tables(db):
    """Neither has its key in the first column."""
    columns = "v VARCHAR(2), b BIT(3), u DATETIME(3) DEFAULT NOW(3) ON UPDATE NOW(3)"
    query(db, f"CREATE TABLE late ({columns}, id BIGINT AUTO_INCREMENT, PRIMARY KEY (id))")
    query(db, "CREATE TABLE keyless (t TEXT, f DOUBLE)")
    query(db, "INSERT INTO late (v, b) VALUES ('東京', 5)")
    query(db, "INSERT INTO keyless VALUES ('a', 1), ('a', 1)")
    assert query(db, "DESC types")[1][:2] == ("b", "boolean")  # daft-doris refuses tinyint(1)
    assert [row[0] for row in query(db, "DESC late")] == ["v", "b", "u", "id"]


def test_listings(c, db):
    mine = "TABLE_SCHEMA = DATABASE()"
    expected = {
        "SHOW SCHEMAS FROM internal": [("d",), ("information_schema",)],
        "SHOW FULL TABLES WHERE Table_type = 'BASE TABLE' AND Tables_in_d < 'q'": [
            ("keyed", "BASE TABLE"),
            ("parts", "BASE TABLE"),
        ],
        "SHOW TABLES LIKE '%s' ORDER BY 1 DESC LIMIT 2": [("types",), ("sums",)],
        "SHOW TABLES LIKE 'SUMS'": [],
        f"SELECT TABLE_NAME FROM information_schema.tables WHERE {mine} AND TABLE_NAME NOT IN "
        "(SELECT TABLE_NAME FROM information_schema.statistics WHERE SEQ_IN_INDEX IN "
        "(SELECT min(ORDINAL_POSITION) FROM information_schema.columns))": [("parts",)],
        "SELECT NULL IN (SELECT 1 WHERE 0), 1 IN (SELECT NULL), (SELECT 1 WHERE 0), "
        "(SELECT count(*) FROM information_schema.schemata) + 1": [(0, None, None, 3)],
        "SHOW TABLES WHERE Tables_in_d = 'SUMS'": [],
        "SELECT is_nullable = 'yes', column_key IN ('pri', 'uni') FROM information_schema.columns "
        "WHERE table_name = 'sums' AND 'K' = column_name AND data_type LIKE 'INT%'": [(1, 1)],
        "SHOW FULL TABLES IN INFORMATION_SCHEMA LIKE 'VIEWS'": [("VIEWS", "SYSTEM VIEW")],
        "DESC information_schema.keywords": [("WORD", "text", "YES", "", None, "")],
        "SHOW COLUMNS FROM keyed WHERE `Key` = 'MUL'": [
            ("v", "decimal(9,2)", "YES", "MUL", None, "")
        ],
        "SHOW FIELDS FROM types LIKE 'R'": [("r", "json", "YES", "", None, "")],
        "SHOW CHARACTER SET WHERE Maxlen > 3": [("utf8mb4", "UTF-8 Unicode", "utf8mb4_bin", 4)],
        "SHOW CATALOGS": [(0, "internal", "internal", "Yes", "", "", "The only catalog")],
        "SHOW ALTER TABLE COLUMN FROM d WHERE TableName = 'sums' ORDER BY CreateTime LIMIT 1": [],
        "SHOW PROCEDURE STATUS WHERE Db = 'd'": [],
        "SHOW CREATE SCHEMA IF NOT EXISTS d": [("d", "CREATE DATABASE IF NOT EXISTS `d`")],
        f"SELECT TABLE_NAME FROM information_schema.table_constraints WHERE {mine} ORDER BY 1": [
            ("keyed",),
            ("sums",),
            ("types",),
        ],
        "SELECT PARTITION_NAME, PARTITION_METHOD FROM information_schema.partitions "
        f"WHERE {mine} AND TABLE_NAME > 'l' AND TABLE_NAME < 't' ORDER BY 1": [
            (None, None),
            ("a", "LIST"),
            ("b", "LIST"),
        ],
        "SELECT COLUMN_TYPE FROM information_schema.columns WHERE COLUMN_NAME = 'r'": [
            ("struct<`Up`:int>",)
        ],
        "SELECT count(*) FROM information_schema.tables WHERE TABLE_SCHEMA = '__tidegate'": [(0,)],
    }
    for statement, rows in expected.items():
        assert query(db, statement) == rows, statement
    for statement in STATEMENTS:
        assert run(db, statement.format("d"))[0]
    for statement, code in {
        "SHOW TABLES WHERE nope = 1": 1054,
        "SHOW TABLE STATUS FROM nope WHERE Name = 't'": 1049,
        "SHOW KEYS FROM nope": 1146,
        "SELECT (SELECT 1 UNION SELECT 2)": 1242,
        "SELECT 1 IN (SELECT 1, 2)": 1241,
        "DELETE FROM keyed WHERE k IN (SELECT 1)": 1235,
        "DESC information_schema.catalogs": 1146,
        "SHOW DATABASES FROM hive": 1064,
        "SHOW TABLES WHERE 1 UNION SELECT 1 FROM information_schema.engines": 1235,
    }.items():
        with pytest.raises(pymysql.Error) as caught:
            query(db, statement)
        assert caught.value.args[0] == code, statement

    c.sql("CREATE USER ann IDENTIFIED BY 'secret-1'")
    c.sql("GRANT SELECT_PRIV ON d.sums TO ann")
    with connect(
        c.coordinators[0], user="ann", password="secret-1", database="information_schema"
    ) as ann:
        for (table,) in query(ann, "SHOW TABLES"):
            for where in "", "WHERE TABLE_SCHEMA = 'd' AND TABLE_NAME = 'keyed'":
                names, rows = run(ann, f"SELECT * FROM {table}")
                if where and {"TABLE_SCHEMA", "TABLE_NAME"} <= set(names):
                    rows = query(ann, f"SELECT * FROM {table} {where}")
                assert "keyed" not in repr(rows), table
        assert [row[0] for row in query(ann, "SHOW TABLE STATUS FROM d WHERE 1")] == ["sums"]
        with pytest.raises(pymysql.Error, match="denied"):
            query(ann, "SHOW KEYS FROM d.keyed WHERE 1")


def test_definitions_round_trip(c, db):
    add_mysql_tables(db)
    for dialect in 0, 1:
        query(db, f"SET sql_quote_show_create = {dialect}")
        query(db, f"CREATE DATABASE copy{dialect}")
        query(db, f"USE copy{dialect}")
        for name in tables(c):
            query(db, query(db, f"SHOW CREATE TABLE d.{name}")[0][1])
        assert definitions(c, f"copy{dialect}", dialect) == definitions(c, "d", dialect)

    # This name would end a comment, so that the rest of it would run as SQL.
    query(db, "CREATE TABLE marked (k INT, `*/ x` INT) DISTRIBUTED BY RANDOM BUCKETS 1")
    assert "/*" not in query(db, "SHOW CREATE TABLE marked")[0][1]


@pytest.mark.slow
def test_same_as_mariadb(db, mariadb):
    with connect(mariadb) as theirs:
        query(theirs, "CREATE DATABASE d")
        query(
            theirs,
            "CREATE TABLE d.keyed (k INT NOT NULL, j VARCHAR(5) NOT NULL DEFAULT 'a', "
            "v DECIMAL(9,2), s TEXT, PRIMARY KEY (k, j), KEY i (v) COMMENT 'by value')",
        )
        for statement in STATEMENTS:
            assert run(db, statement.format("d"))[0] == run(theirs, statement.format("d"))[0]
        for (table,) in query(db, "SHOW TABLES FROM information_schema"):
            ours, expected = (
                [
                    (row[0], "int" in row[1])
                    for row in query(one, f"DESC information_schema.{table}")
                ]
                for one in (db, theirs)
            )
            assert ours[: -2 if table == "COLUMNS" else None] == expected
        for table, columns in {
            "columns": "COLUMN_NAME, ORDINAL_POSITION, IS_NULLABLE, NUMERIC_PRECISION, "
            "NUMERIC_SCALE, CHARACTER_SET_NAME, COLUMN_KEY, EXTRA",
            "statistics": "NON_UNIQUE, INDEX_SCHEMA, INDEX_NAME, SEQ_IN_INDEX, COLUMN_NAME, "
            "SUB_PART, NULLABLE, COMMENT, INDEX_COMMENT, IGNORED",
            "key_column_usage": "CONSTRAINT_SCHEMA, CONSTRAINT_NAME, COLUMN_NAME, "
            "ORDINAL_POSITION, REFERENCED_TABLE_NAME",
            "table_constraints": "CONSTRAINT_SCHEMA, CONSTRAINT_NAME, CONSTRAINT_TYPE",
            "partitions": "PARTITION_NAME, TABLE_ROWS, UPDATE_TIME, PARTITION_COMMENT, NODEGROUP",
            "tables": "TABLE_TYPE, ROW_FORMAT, TABLE_ROWS, AUTO_INCREMENT, CREATE_OPTIONS",
        }.items():
            statement = (
                f"SELECT {columns} FROM information_schema.{table} "
                "WHERE TABLE_SCHEMA = 'd' AND TABLE_NAME = 'keyed'"
            )
            assert query(db, statement) == query(theirs, statement), table


def test_joins_and_subqueries(c, db):
    c.sql("CREATE DATABASE e")
    c.create_table("keyed", "other INT", db="e")
    keys = """SELECT c.column_name, t.table_type FROM information_schema.columns c
        LEFT JOIN information_schema.tables t USING (table_schema, table_name)
        WHERE c.table_schema = 'd' AND table_name = 'keyed' AND column_key = 'PRI' ORDER BY 1"""
    assert list(query(db, keys)) == [("j", "BASE TABLE"), ("k", "BASE TABLE")]
    # The table is fetched once, for two different conditions.
    both = """WITH c AS (SELECT * FROM information_schema.columns WHERE ordinal_position = 1)
        SELECT a.column_name, b.column_name FROM c a, c b WHERE a.table_name = b.table_name
        AND a.table_schema = 'd' AND b.table_schema = 'e'"""
    assert list(query(db, both)) == [("k", "other")]

    within = """SELECT column_name FROM information_schema.columns WHERE table_schema IN
        (SELECT schema_name FROM information_schema.schemata WHERE schema_name = 'e')
        AND EXISTS (SELECT * FROM information_schema.tables WHERE table_name = 'sums')"""
    assert query(db, within) == [("other",)]

    c.sql("INSERT INTO d.keyed (k) VALUES (1), (2), (3), (4), (5), (6), (7), (8)")
    body = '{"sql": "SELECT k FROM d.keyed"}'
    plan = tide.request(c.address(), "POST", "/api/d/keyed/_query_plan", body).json()
    parts = [query(db, f"SELECT k FROM keyed TABLET({id}) t") for id in plan["data"]["partitions"]]
    assert len(parts) == 2 and sorted(k for part in parts for (k,) in part) == list(range(1, 9))


def test_long_results_take_several_turns(c, db):
    names = [f"c{i}" for i in range(1000)]
    c.sql("CREATE DATABASE wide")
    for table in "abc":
        c.create_table(table, ", ".join(f"{name} INT" for name in names), db="wide")
    listing = "SELECT table_name, column_name FROM information_schema.columns"

    def listed(_):
        with connect(c.coordinators[0]) as other:
            return query(other, f"{listing} WHERE table_schema = 'wide'")

    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(listed, range(3))) == [list(itertools.product("abc", names))] * 3
    assert query(db, f"{listing} WHERE table_schema > 'j'") == listed(0)
    numbers = " UNION ALL ".join(f"SELECT {i} AS n" for i in range(150))
    pairs = query(db, f"WITH w AS ({numbers}) SELECT * FROM w a, w b")
    assert pairs == list(itertools.product(range(150), repeat=2))


def tool(program, node, *args, script=None):
    host, port = node.mysql.split(":")
    command = [program, "--no-defaults", "-h", host, "-P", port, "-u", "root", *args]
    result = subprocess.run(command, input=script, capture_output=True, timeout=tide.DEADLINE_S)
    assert (result.returncode, result.stderr) == (0, b"")
    return result.stdout


@pytest.mark.slow
def test_a_dump_keeps_bits_and_the_next_id(c, db, mariadb):
    node = c.coordinators[0]
    query(db, "CREATE DATABASE ids")
    query(db, "USE ids")
    query(db, "CREATE TABLE t (k INT AUTO_INCREMENT KEY, b BIT(8) DEFAULT 7, w BIT(64))")
    query(db, f"INSERT INTO t (b, w) VALUES (49, {2**64 - 1}), (0, 92), (1, 1)")
    query(db, "DELETE FROM t WHERE b = 1")
    query(db, "CREATE TABLE exhausted (k TINYINT AUTO_INCREMENT KEY)")
    query(db, "INSERT INTO exhausted VALUES (127)")
    dump = tool("mariadb-dump", node, "--databases", "ids")
    for target in node, mariadb:
        tool("mariadb", target, script=dump)
        with connect(target, database="ids", autocommit=True) as one:
            query(one, "INSERT INTO t (w) VALUES (0)")
            rows = query(one, "SELECT k > 3, b + 0, w + 0 FROM t ORDER BY k")
            assert [tuple(map(int, r)) for r in rows] == [(0, 49, 2**64 - 1), (0, 0, 92), (1, 7, 0)]
    query(db, "DROP DATABASE ids FORCE")


@pytest.mark.slow
def test_dump(c, db, mariadb):
    def contents(node):
        with connect(node, database="d", conv={}) as one:
            return [sorted(query(one, f"SELECT * FROM {name}"), key=repr) for name in tables(c)]

    node = c.coordinators[0]
    add_mysql_tables(db)
    for name, rows in ROWS.items():
        query(db, f"INSERT INTO {name} VALUES {rows}")
    expected = definitions(c, "d", dumped=True), contents(node)
    for options in [], ["--single-transaction", "--routines", "--events", "--hex-blob"]:
        dump = tool("mariadb-dump", node, *options, "--databases", "d")
        query(db, "DROP DATABASE d FORCE")
        tool("mariadb", node, script=dump)
        assert (definitions(c, "d", dumped=True), contents(node)) == expected
        tool("mariadb", mariadb, script=dump)
        assert contents(mariadb) == expected[1]

    query(db, "INSERT INTO types (k, f, d) VALUES ('special', 'nan', '-inf')")
    rows = contents(node)
    tool("mariadb", node, "d", script=tool("mariadb-dump", node, "d", "types"))
    assert contents(node) == rows
