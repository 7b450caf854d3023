# SPDX-License-Identifier: Apache-2.0
"""Views: their statements, what they read after the catalog changes, and who may read them."""

import base64
import functools
from pathlib import Path

import pytest

import mysql_client
import tide
from mysql_client import rows_or_error

connect = functools.partial(mysql_client.connect, autocommit=True)


@pytest.fixture
def c(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, s VARCHAR(9)")
    c.sql("INSERT INTO d.t VALUES (1, 'a'), (2, 'b'), (3, 'a')")
    return c


# A statement, and its rows or error number, which are also MariaDB's.
SCRIPT = [
    ("CREATE VIEW v AS SELECT DISTINCT * FROM d.t WHERE k > 1", []),
    ("CREATE VIEW v AS SELECT 1", 1050),
    ("CREATE VIEW t AS SELECT 1", 1050),
    ("CREATE TABLE v (k INT)", 1050),
    ("CREATE OR REPLACE VIEW t AS SELECT 1", 1347),
    ("CREATE VIEW IF NOT EXISTS v AS SELECT 1", []),
    ("CREATE VIEW w AS SELECT * FROM missing", 1146),
    ("CREATE VIEW w AS SELECT missing FROM t", 1054),
    ("CREATE VIEW w AS SELECT k, k FROM t", 1060),
    ("CREATE VIEW w (a) AS SELECT k, s FROM t", 1353),
    ("ALTER VIEW w AS SELECT 1", 1146),
    (
        """/*!50001 CREATE ALGORITHM=UNDEFINED */ /*!50013 DEFINER=`root`@`localhost` SQL SECURITY
        INVOKER */ /*!50001 VIEW w (name, n) AS SELECT s, count(*) FROM v GROUP BY s */""",
        [],
    ),
    ("ALTER TABLE t ADD COLUMN added INT", []),
    ("SELECT v.* FROM v ORDER BY d.v.k", [(2, "b"), (3, "a")]),
    ("SELECT n FROM w WHERE name = 'a' UNION ALL SELECT count(*) FROM t", [(1,), (3,)]),
    ("SHOW FULL TABLES WHERE Table_type = 'VIEW' AND Tables_in_d > 'v'", [("w", "VIEW")]),
    (
        """SELECT column_name FROM information_schema.views JOIN information_schema.columns
        USING (table_schema, table_name) WHERE table_schema = 'd' ORDER BY 1""",
        [("k",), ("n",), ("name",), ("s",)],
    ),
    ("SHOW CREATE VIEW t", 1347),
    ("ALTER TABLE t RENAME COLUMN s TO renamed", []),
    ("SELECT n FROM w", 1356),
    ("ALTER VIEW v AS WITH t AS (SELECT k, renamed s FROM t) SELECT * FROM t", []),
    ("SELECT n FROM w WHERE name = 'a'", [(2,)]),
    ("DROP TABLE IF EXISTS v", []),
    ("DROP VIEW IF EXISTS t", []),
    ("DROP TABLE IF EXISTS v, w", []),
    ("RENAME TABLE t TO x, x TO v", 1050),
    ("RENAME TABLE v TO x, w TO v, v TO w, x TO v", []),
    ("SELECT count(*) FROM v", [(3,)]),
    ("CREATE TABLE u AS SELECT * FROM v WHERE k = (SELECT max(n) FROM w)", []),
    ("INSERT INTO u SELECT n, name FROM w WHERE name IN (SELECT s FROM u)", []),
    ("SELECT * FROM u ORDER BY k", [(1, "b"), (2, "b")]),
    ("DROP VIEW v", []),
    ("SELECT n FROM w", 1356),
    ("SELECT * FROM v", 1146),
    ("CREATE VIEW x AS SELECT 1", []),
    ("DROP VIEW IF EXISTS v, t, w, d.x", []),
    ("SHOW TABLES", [("t",), ("u",)]),
]


def run_script(node):
    with connect(node, database="d") as db:
        assert [(text, rows_or_error(db, text)) for text, _ in SCRIPT] == SCRIPT


def test_statements(c):
    run_script(c.coordinators[0])


@pytest.mark.slow
def test_statements_in_mariadb(mariadb):
    created = mariadb.run("""CREATE DATABASE d; CREATE TABLE d.t (k INT, s VARCHAR(9));
        INSERT INTO d.t VALUES (1, 'a'), (2, 'b'), (3, 'a')""")
    assert created.returncode == 0, created.stderr
    run_script(mariadb)


def test_refusals_and_privileges(c):
    c.sql("CREATE VIEW d.v COMMENT 'it''s' AS SELECT * FROM t", "d")
    c.sql("CREATE VIEW d.w AS SELECT k FROM d.v")
    refused = {
        "INSERT INTO v VALUES (4, 'c')": "is a view",
        "DELETE FROM v WHERE k = 1": "is a view",
        "UPDATE v SET s = ''": "is a view",
        "TRUNCATE TABLE v": "is a view",
        "DROP TABLE v": "is a view",
        "DROP TABLE t, v": "is a view",
        "DROP VIEW v, t": "is a table",
        "DROP VIEW v, v": "Unknown table or view",
        "ALTER TABLE t RENAME v": "already used",
        "SELECT * FROM v FOR VERSION AS OF 1": "cannot be read with AS OF",
        "ALTER VIEW v AS SELECT * FROM w": "would read itself",
        "CREATE VIEW x AS SELECT * FROM information_schema.tables": "cannot read",
        "CREATE VIEW x AS SELECT 1 FROM t, v": "joins are supported only",
        "CREATE VIEW x AS SELECT @@time_zone": "unknown variable",
        "CREATE VIEW x AS SELECT @a": "cannot read the variable",
        "CREATE VIEW x AS SELECT s || s FROM t": "depends on the session",
    }
    for text, message in refused.items():
        assert message in str(c.sql(text, "d", fails=True)), text
    assert "is a view" in c.load("v", "4\tc\n")["Message"]

    c.sql("CREATE USER u IDENTIFIED BY 'secret'")
    c.sql("GRANT SELECT_PRIV ON d.w TO u")
    c.sql("GRANT SELECT_PRIV, CREATE_PRIV ON d.v TO u")
    c.sql("GRANT CREATE_PRIV ON d.x TO u")
    with connect(c.coordinators[0], user="u", password="secret", database="d") as db:
        assert rows_or_error(db, "SELECT * FROM w") == 1227
        assert rows_or_error(db, "CREATE VIEW x AS SELECT * FROM w") == 1227
        assert rows_or_error(db, "CREATE OR REPLACE VIEW v AS SELECT 1") == 1227
        c.sql("GRANT DROP_PRIV ON d.w TO u")
        assert rows_or_error(db, "DROP VIEW w, v") == 1227
        c.sql("GRANT SELECT_PRIV ON d.t TO u")
        assert rows_or_error(db, "SELECT count(*) FROM w") == [(3,)]
        assert rows_or_error(db, "SHOW TABLES") == [("t",), ("v",), ("w",)]
        assert [row[:2] for row in rows_or_error(db, "DESCRIBE v")] == [
            ("k", "int"),
            ("s", "varchar(9)"),
        ]
        assert rows_or_error(db, "SHOW CREATE TABLE v")[0][1].endswith(
            "VIEW `v` (`k`, `s`) COMMENT 'it''s' AS SELECT `k`, `s` FROM t"
        )

    # Renaming can make a cycle that no CREATE has seen.
    c.sql("DROP VIEW d.v")
    c.sql("ALTER TABLE d.w RENAME v")
    assert "nested too deeply" in str(c.sql("SELECT * FROM d.v", fails=True))


def test_views_stay_with_their_database(c):
    c.sql("CREATE VIEW d.v AS SELECT count(*) FROM d.t")
    folder = Path(c.top, "backup")
    tide.run("tidegate", "backup", "create", "--url", c.address(), "-D", "d", folder)
    tide.run("tidegate", "backup", "restore", "--url", c.address(), "-D", "copy", folder)
    c.sql("INSERT INTO d.t VALUES (4, 'c')")
    c.sql("DROP DATABASE d FORCE")
    c.sql("RECOVER DATABASE d")
    c.sql("ALTER DATABASE d RENAME e")
    with connect(c.coordinators[0]) as db:
        assert rows_or_error(db, "SELECT * FROM copy.v UNION ALL SELECT * FROM e.v") == [(3,), (4,)]


def test_restored_views_are_parsed(c):
    """Their text is shown by SHOW CREATE VIEW, and so becomes part of dumps."""
    filler = "'..............................'"
    c.sql(f"CREATE VIEW d.v AS SELECT {filler}")
    (view,) = tide.request(c.address(), "GET", "/api/d/_backup").json()["data"]["views"]
    c.sql("DROP VIEW d.v")

    def restore(text):
        record = base64.b64decode(view["record"])
        record = record.replace(f"SELECT {filler}".encode(), f"SELECT {text:32}".encode())
        return tide.request(c.address(), "POST", "/api/d/_view", base64.b64encode(record)).text()

    for text in ("1 */; DROP DATABASE d; /*", "1; DROP DATABASE d", "1 \\! id", "'1"):
        assert "is not valid" in restore(text), text
    restore("1 /*M!999999 ; DROP TABLE t */")
    assert c.sql("SHOW CREATE VIEW d.v")["data"][0][1].endswith(" AS SELECT 1")


def test_no_space_before_the_database(c):
    c.sql("CREATE VIEW d.v AS SELECT count(*) FROM`d`.t")
    with connect(c.coordinators[0]) as db:
        assert rows_or_error(db, "SELECT * FROM d.v") == [(3,)]


def test_qualified_columns_survive_a_rename_of_the_database(c):
    c.sql("CREATE VIEW d.v AS SELECT d.t.k FROM d.t WHERE internal.d.t.s = 'b'")
    c.sql("ALTER DATABASE d RENAME e")
    with connect(c.coordinators[0]) as db:
        assert rows_or_error(db, "SELECT e.v.k FROM e.v") == [(2,)]
        assert rows_or_error(db, "SELECT d.v.k FROM e.v") == 1054


def test_parts_of_nested_columns(c):
    c.sql("CREATE TABLE d.n (k INT, a ARRAY<INT>, j JSON, s STRUCT<x:STRING>)")
    c.sql("INSERT INTO d.n VALUES (1, [7], '1', {'y'})")
    c.sql("CREATE VIEW d.v AS SELECT a[1], s['x'] FROM d.n WHERE size(a) > 0")
    with connect(c.coordinators[0]) as db:
        assert rows_or_error(db, "SELECT * FROM d.v") == [(7, "y")]


def test_a_subquery_without_an_alias_keeps_its_name(c):
    with connect(c.coordinators[0], database="d") as db:
        inner = "SELECT (SELECT max(k) FROM d.t), EXISTS (SELECT * FROM `t`)"
        assert rows_or_error(db, f"CREATE VIEW v AS SELECT * FROM ({inner}) x") == []
        assert rows_or_error(db, "SELECT * FROM v") == [(3, 1)]
