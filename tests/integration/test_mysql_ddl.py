# SPDX-License-Identifier: Apache-2.0
"""MySQL's forms of CREATE, ALTER, DROP and RENAME; LIKE and REPLACE WITH TABLE; loading a dump."""

import datetime
import subprocess

import pyarrow as pa
import pymysql
import pytest

import test_backup
import test_connector_reads as connector
import tide
from arrow_streams import ARROW, stream
from mysql_client import connect, query


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        yield c


@pytest.fixture
def db(c):
    """A connection to an empty database d."""
    c.sql("DROP DATABASE IF EXISTS d FORCE")
    c.sql("CREATE SCHEMA d DEFAULT CHARACTER SET = utf8mb4 COLLATE utf8mb4_bin")
    with connect(c.coordinators[0], database="d", autocommit=True) as db:
        yield db


def warnings(db):
    return "\n".join(row[2] for row in query(db, "SHOW WARNINGS"))


def names(db, table):
    return "".join(row[0] for row in query(db, f"DESCRIBE {table}"))


def check_round_trip(c, db, table):
    def definitions(name):
        statement = f"SHOW CREATE TABLE {name}"
        texts = query(db, statement)[0][1], c.sql(statement, "d")["data"][0][1]
        return [text.replace(f"TABLE `{name}`", "TABLE copy", 1) for text in texts]

    for statement in *definitions(table), f"CREATE TABLE copy LIKE d.{table}":
        query(db, statement)
        assert definitions("copy") == definitions(table)
        query(db, "DROP TABLE copy")


def test_key_in_any_position(c, db):
    query(db, "CREATE TABLE t (a TEXT, b INT, c DOUBLE, d VARCHAR(1), PRIMARY KEY (d, b))")
    query(db, "REPLACE INTO t VALUES ('old', 1, 0, '東'), ('a', 1, 0.5, '東')")
    c.load_ok("t", "b\t2\t1.5\tx\n")
    rows = [("a", 1, 0.5, "東"), ("b", 2, 1.5, "x")]
    assert query(db, "SELECT * FROM t ORDER BY b") == rows
    assert query(db, "SELECT c, d FROM t WHERE b = 2") == [(1.5, "x")]
    assert connector.read(connector.make_plan(c)) == rows
    assert c.read("t", "_get?key=x&key=2") == ["b,2,1.5,x"]
    schema = tide.request(c.address(), "GET", "/api/d/t/_schema").json()["data"]
    assert [column["name"] for column in schema["properties"]] == list("abcd")
    check_round_trip(c, db, "t")
    query(db, "UPDATE t SET a = 'new' WHERE b = 2")
    changes = "_changes?after=2&until=3&mode="
    for route in changes + "net", changes + "log", "_history?key=x&key=2":
        assert c.read("t", route)[-1].endswith("new,2,1.5,x"), route
    c.sql("REVERT TABLE t VERSION 3", "d")

    for change, order in [
        ("ADD e INT FIRST", "eabcd"),
        ("ADD f INT DEFAULT 7", "eabcdf"),
        ("ADD g INT AFTER b", "eabgcdf"),
        ("DROP e CASCADE, MODIFY a TEXT AFTER d", "bgcdaf"),
        ("CHANGE d h VARCHAR(2) NOT NULL FIRST, DROP COLUMN g", "hbcaf"),
    ]:
        query(db, f"ALTER TABLE t {change}")
        assert names(db, "t") == order
    query(db, "INSERT INTO t VALUES ('東京', 3, 2.5, 'c', 8)")
    assert query(db, "SELECT * FROM t WHERE b > 1 ORDER BY b") == [
        ("x", 2, 1.5, "b", 7),
        ("東京", 3, 2.5, "c", 8),
    ]


def test_columns_named_like_doris_clauses(c, db):
    query(db, "CREATE TABLE t (k INT PRIMARY KEY)")
    for name in "comment", "engine", "distribution", "rollup":
        for change in "ADD @ VARCHAR(9)", "MODIFY @ TEXT", "CHANGE @ @ TEXT", "DROP @":
            query(db, "ALTER TABLE t " + change.replace("@", name))
            assert names(db, "t") == ("k" if change == "DROP @" else "k" + name)
    for clause, rest in [
        ("ADD ROLLUP", "r (k)"),
        ("DROP ROLLUP", "r"),
        ("MODIFY COMMENT", "'a'"),
        ("MODIFY ENGINE", "TO odbc"),
        ("MODIFY DISTRIBUTION", "DISTRIBUTED BY HASH(k)"),
    ]:
        assert f"{clause} is not supported" in c.sql(f"ALTER TABLE d.t {clause} {rest}", fails=True)


def test_no_column_can_be_a_key(c, db, tmp_path):
    query(db, "CREATE TABLE t (a TEXT, b FLOAT(53))")
    query(db, "CREATE TABLE u (a JSON, b INT, c BLOB)")
    query(db, "INSERT INTO u VALUES ('[]', 1, X'FF')")
    query(db, "INSERT INTO t VALUES ('a', 1), ('a', 1)")
    c.load_ok("t", "b\t2\n")
    c.load_ok("t", stream(pa.table({"b": [3.0], "a": ["c"]})), ARROW)
    c.sql("REVERT TABLE t VERSION 2", "d")
    tide.run("tidegate", "recluster", "--url", c.address(), "d.t", "--buckets", "2")
    assert c.scan("t") == [["a", "1"], ["a", "1"], ["c", "3"]]
    assert c.read("t", "_changes?after=2&until=3")[0].endswith(",c,3")
    query(db, "ALTER TABLE t ADD c INT DEFAULT 5, ADD d INT FIRST, DROP a")
    assert query(db, "SELECT * FROM t WHERE b = 3") == [(None, 3, 5)]
    check_round_trip(c, db, "u")

    query(db, "CREATE TABLE v (a TEXT)")
    check_round_trip(c, db, "v")
    query(db, "INSERT INTO v VALUES ('x')")
    with pytest.raises(pymysql.Error, match="only column"):
        query(db, "ALTER TABLE v DROP a")
    before = test_backup.contents(c, "d")
    test_backup.backup(c.address(), "create", tmp_path / "b", "-D", "d")
    c.sql("DROP DATABASE d FORCE")
    test_backup.backup(c.address(), "restore", tmp_path / "b")
    assert test_backup.contents(c, "d") == before


def test_migrations(c, db):
    query(db, "SET unique_checks = 0, foreign_key_checks = 0")
    query(db, "CREATE TABLE t (id SERIAL PRIMARY KEY, `key` INT, name VARCHAR(9)) AUTO_INCREMENT 7")
    for statement, warning in [
        ("CREATE UNIQUE INDEX u ON t (name(3) DESC)", "UNIQUE 'u' is not enforced"),
        ("CREATE INDEX i USING BTREE ON t (`key`, id ASC)", ""),
        ("ALTER TABLE t ADD CONSTRAINT w UNIQUE (name)", "UNIQUE 'w' is not enforced"),
        ("ALTER TABLE t ADD KEY (name)", ""),
        ("ALTER TABLE t DROP KEY name", ""),
        ("ALTER TABLE t ADD FOREIGN KEY (`key`) REFERENCES p (id) ON DELETE SET NULL", "Foreign"),
        ("ALTER TABLE t DROP FOREIGN KEY f", "has no effect"),
        ("ALTER TABLE t ADD CHECK (id > (0))", "CHECK constraints are not enforced"),
        ("ALTER TABLE t DISABLE KEYS", ""),
        ("TRUNCATE t", ""),
    ]:
        query(db, statement)
        assert warning in warnings(db) and bool(warning) == bool(warnings(db))
    assert {row[2] for row in query(db, "SHOW INDEX FROM t")} == {"PRIMARY", "u", "i", "w"}
    query(db, "INSERT INTO t (name) VALUES ('a')")
    query(db, "ALTER TABLE t ADD COLUMN n INT DEFAULT 3 NOT NULL")
    query(db, "ALTER TABLE t ALTER COLUMN n DROP DEFAULT")
    assert "no default" in c.sql("INSERT INTO t (name) VALUES ('b')", "d", fails=True)
    assert query(db, "SELECT id, n FROM t") == [(7, 3)]


def test_rename_replace_and_drop(c, db):
    def tables():
        return {n: query(db, f"SELECT k FROM {n}")[0][0] for (n,) in query(db, "SHOW TABLES")}

    for k, name in enumerate("abc"):
        query(db, f"CREATE TABLE {name} (k INT) DISTRIBUTED BY RANDOM BUCKETS 1")
        query(db, f"INSERT INTO {name} VALUES ({k})")
    query(db, "RENAME TABLE a TO d.x, b TO a, d.x TO d.b")
    assert tables() == {"a": 1, "b": 0, "c": 2}
    for statement in [
        "RENAME TABLE a TO x, a TO y",
        "RENAME TABLE a TO x, b TO x",
        "RENAME TABLE a TO other.a",
        "DROP TABLE a, missing",
        "DROP TABLE a, a",
        "ALTER TABLE a REPLACE WITH TABLE a",
        "ALTER TABLE a REPLACE WITH TABLE missing PROPERTIES ('swap' = 'false')",
    ]:
        c.sql(statement, "d", fails=True)
    assert tables() == {"a": 1, "b": 0, "c": 2}

    for _ in range(5):  # so that the participant has a load lease for the name
        c.load_ok("a", "1\n")
    txn = c.precommit("b", "5\n")
    query(db, "ALTER TABLE a REPLACE WITH TABLE b FORCE")
    c.load_ok("a", "6\n")
    c.commit(txn)
    assert c.scan("a") == [["0"], ["5"], ["6"]] and c.scan("b") == [["1"]] * 6
    query(db, "ALTER TABLE a REPLACE WITH TABLE c PROPERTIES ('swap' = 'false')")
    assert tables() == {"a": 2, "b": 1}
    query(db, "DROP TABLE IF EXISTS missing, b")
    query(db, "RENAME TABLE a TO x")
    query(db, "RECOVER TABLE a")
    assert c.scan("a") == [["0"], ["5"], ["6"]] and set(tables()) == {"a", "x"}


def test_each_table_needs_its_privilege(c, db):
    for statement in [
        "CREATE TABLE mine (k INT)",
        "CREATE TABLE secret (k INT)",
        "CREATE TABLE hidden (k INT)",
        "CREATE USER u IDENTIFIED BY 'p'",
        "GRANT ALL ON d.mine TO u",
        "GRANT ALL ON d.new TO u",
        "GRANT ALTER_PRIV, CREATE_PRIV ON d.secret TO u",
    ]:
        query(db, statement)
    with connect(c.coordinators[0], "u", password="p", database="d", autocommit=True) as user:
        for statement in [
            "ALTER TABLE mine REPLACE WITH TABLE secret",
            "ALTER TABLE secret REPLACE WITH TABLE mine",
            "ALTER TABLE mine REPLACE WITH TABLE secret PROPERTIES ('swap' = 'false')",
            "ALTER TABLE secret REPLACE WITH TABLE mine PROPERTIES ('swap' = 'false')",
            "RENAME TABLE mine TO new, secret TO mine",
            "DROP TABLE mine, secret",
            "CREATE TABLE new LIKE hidden",
        ]:
            with pytest.raises(pymysql.Error, match="denied"):
                query(user, statement)
        query(user, "CREATE TABLE new LIKE mine")
        query(user, "ALTER TABLE mine REPLACE WITH TABLE new")


# ---- A dump of MariaDB ----

# The definition of a column, and values in SQL.
COLUMNS = [
    ("TINYINT UNSIGNED", 255),
    ("SMALLINT(3) ZEROFILL", 65535),
    ("MEDIUMINT UNSIGNED", 2**24 - 1),
    ("INT UNSIGNED DEFAULT 0x10", 2**32 - 1),
    ("BIGINT UNSIGNED", 2**64 - 1),
    ("BIGINT", -(2**63)),
    ("BOOL DEFAULT TRUE", 2),
    ("BIT DEFAULT b'0'", 1, "b'0'"),
    ("BIT(8)", "'1'", 0x5C, "0x27"),
    ("BIT(64)", 2**64 - 1),
    ("NUMERIC(38, 10) UNSIGNED DEFAULT (1.5)", "9" * 28 + ".0000000001"),
    ("REAL", "1.7976931348623157e308", "0.1"),
    ("FLOAT", "0.5"),
    ("YEAR", 2155, 0),
    ("TIME(6)", "'-838:59:58.000001'"),
    ("DATE", "'1000-01-01'"),
    ("DATETIME(6) DEFAULT current_timestamp(6)", "'9999-12-31 23:59:59.999999'"),
    ("TIMESTAMP NULL DEFAULT now() ON UPDATE now()", "'2038-01-19 03:14:07'"),
    ("ENUM('a', '東''s')", "'東''s'"),
    ("SET('a', 'b')", "'a,b'", "''"),
    ("NCHAR(2)", "'東京'"),
    ("CHAR(100)", "repeat('😀', 100)"),
    ("VARCHAR(5) DEFAULT '東京都東京' COMMENT 'it''s'", "'😀😀😀😀😀'", r"'\\N'", r"'\0\r\n\Z\"'"),
    ("VARCHAR(2) CHARACTER SET latin1 COLLATE latin1_swedish_ci", "'éé'"),
    ("TINYTEXT", "'NULL'"),
    ("TEXT", "''"),
    ("LONGTEXT", "repeat('é', 400000)", "repeat('x', 1048576)"),
    ("JSON", """'{"a": [1, "é"]}'"""),
    ("BINARY(3)", "X'FF'"),
    ("VARBINARY(256) DEFAULT 'ab'", f"X'{bytes(range(256)).hex()}'", "''", r"'\\N'"),
    ("MEDIUMBLOB", "repeat(X'00FF', 400000)"),
    ("UUID", "'123e4567-e89b-12d3-a456-426655440000'"),
    ("INET6", "'::1'"),
]
DEFINITIONS = ", ".join(f"c{i} {column[0]}" for i, column in enumerate(COLUMNS))
ROWS = ", ".join(
    "(" + "".join(f"{(*column[1:], 'NULL', 'NULL', 'NULL')[n]}, " for column in COLUMNS) + f"{n})"
    for n in range(4)
)
SOURCE = [
    "SET sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO'",
    f"""CREATE TABLE t ({DEFINITIONS}, id INT UNSIGNED AUTO_INCREMENT, PRIMARY KEY (id),
        UNIQUE KEY (c22), KEY text (c25(10), c0 DESC) USING BTREE COMMENT 'x', FULLTEXT (c24),
        CONSTRAINT positive CHECK (c0 > 0)) ENGINE=InnoDB, ROW_FORMAT=DYNAMIC COMMENT='all'""",
    f"INSERT INTO t VALUES {ROWS}",
    """CREATE TABLE child (note TEXT, id INT UNSIGNED,
        CONSTRAINT f FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE)""",
    "INSERT INTO child VALUES ('a', 1), ('a', 1)",
    "CREATE TABLE keyless (x DOUBLE, y TEXT) ENGINE=Aria",
    "INSERT INTO keyless VALUES (1, 'a')",
]


def check_same_rows(db, source):
    for statement in "t ORDER BY id", "child", "keyless":
        expected = query(source, f"SELECT * FROM {statement}")
        for got, row in zip(query(db, f"SELECT * FROM {statement}"), expected, strict=True):
            assert len(got) == len(row)
            assert [i for i in range(len(row)) if got[i] != row[i]] == []


def test_types_round_trip(c, db):
    for statement in "SET unique_checks = 0, foreign_key_checks = 0", *SOURCE[:3]:
        query(db, statement)
    query(db, "SET unique_checks = 1, foreign_key_checks = 1")
    check_round_trip(c, db, "t")
    query(db, "INSERT INTO t (c0) VALUES (1)")
    (row,) = query(db, "SELECT id > 3, c3, c6, c7, c22, c29, c17 FROM t WHERE c0 = 1")
    assert row[:-1] == (1, 16, 1, b"\0", "東京都東京", b"ab") and row[-1] > datetime.datetime(
        2020, 1, 1
    )
    for column, value in ("c7", "'1'"), ("c26", "repeat('x', 1048577)"), ("c0", 2**15):
        c.sql(f"INSERT INTO t ({column}) VALUES ({value})", "d", fails=True)


def declared_types(db, table):
    return query(
        db,
        f"""SELECT data_type, column_type, character_maximum_length, numeric_precision,
        numeric_scale, datetime_precision FROM information_schema.columns
        WHERE table_schema = 'd' AND table_name = '{table}' ORDER BY ordinal_position""",
    )


def test_catalog_has_the_declared_types(c, db, tmp_path):
    """An ORM drops and adds a column whose type differs from that of its model."""
    query(db, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a VARCHAR(1), b TEXT, c BOOL)")
    query(db, "CREATE TABLE doris (id INT, a VARCHAR(1), b TEXT) UNIQUE KEY (id)")
    for table in "t", "doris":
        query(db, f"ALTER TABLE {table} MODIFY COLUMN a VARCHAR(2), ADD COLUMN d CHAR(1)")
    query(db, "ALTER TABLE t ADD e ENUM('x', 'y''s'), ADD f TINYTEXT, MODIFY f STRING")
    query(db, "INSERT INTO t (a, d) VALUES ('東京', '東')")
    c.sql("INSERT INTO doris (id, a) VALUES (1, '東')", "d", fails=True)
    expected = [
        ("int", "int(11)", None),
        ("varchar", "varchar(2)", 2),
        ("text", "text", 65535),
        ("tinyint", "tinyint(1)", None),
        ("char", "char(1)", 1),
        ("enum", "enum('x','y''s')", 3),
        ("varchar", "text", 2**20),
    ]
    assert [row[1] for row in query(db, "SHOW COLUMNS FROM t")] == [row[1] for row in expected]
    assert [row[0] for row in declared_types(db, "doris")] == ["int", "varchar", "varchar", "char"]
    stored = c.sql("DESCRIBE t", "d")["data"]
    query(db, "CREATE TABLE u LIKE t")
    test_backup.backup(c.address(), "create", tmp_path / "b", "-D", "d")
    c.sql("DROP DATABASE d FORCE")
    test_backup.backup(c.address(), "restore", tmp_path / "b")
    for table in "t", "u":
        assert [row[:3] for row in declared_types(db, table)] == expected
        assert c.sql(f"DESCRIBE {table}", "d")["data"] == stored


def stored_types(c, table):
    return {row[0]: row[1].lower() for row in c.sql(f"DESCRIBE {table}", "d")["data"]}


def test_alter_follows_the_table_and_its_copies(c, db, tmp_path):
    tables = {
        "(k INT)": 20,
        "(k DATEV2)": 20,
        "(k LARGEINT, v INT)": 20,
        "(k STRING, v DOUBLE)": 20,
        "(k ENUM('a'))": 20,
        "(k INT UNSIGNED) ENGINE=OLAP": 5,
        "(k ENUM('a'), v INT) UNIQUE KEY(k)": 5,
        "(k TEXT) ENGINE=OLAP": 5,
        "(k INT, v VARCHAR(5) MYSQL) ENGINE=OLAP": 5,  # as ADD without COLUMN made it in 0.2.0
    }
    for i, definition in enumerate(tables):
        query(db, f"CREATE TABLE t{i} {definition}")
        query(db, f"CREATE TABLE u{i} LIKE t{i}")

    def check(prefix):
        for i, (definition, length) in enumerate(tables.items()):
            query(
                db,
                f"""ALTER TABLE {prefix}{i} ADD a VARCHAR(5), ADD COLUMN b VARCHAR(5),
                ADD (c VARCHAR(1), d VARCHAR(1), x VARCHAR(1)), MODIFY c VARCHAR(5),
                MODIFY COLUMN d VARCHAR(5), CHANGE x e VARCHAR(5),
                ADD f VARCHAR(5) CHECK (1) NOT ENFORCED,
                ADD marked VARCHAR(5) DEFAULT 'Grüße' MYSQL""",
            )
            types = stored_types(c, f"{prefix}{i}")
            assert {types[name] for name in "abcdef"} == {f"varchar({length})"}, definition
            assert types["marked"] == "varchar(20)"

    check("t")
    test_backup.backup(c.address(), "create", tmp_path / "b", "-D", "d")
    c.sql("DROP DATABASE d FORCE")
    test_backup.backup(c.address(), "restore", tmp_path / "b")
    check("u")


def test_a_modified_column_keeps_mysqls_meaning(c, db):
    query(db, "CREATE TABLE t (k INT, s VARCHAR(5) MYSQL, u TINYINT UNSIGNED MYSQL) ENGINE=OLAP")
    query(db, "ALTER TABLE t CHANGE s r VARCHAR(6), MODIFY u TINYINT UNSIGNED COMMENT 'x'")
    assert stored_types(c, "t")["r"] == "varchar(24)"
    assert "only 0 to 255" in c.sql("INSERT INTO t VALUES (1, '', -5)", "d", fails=True)


def test_an_aggregation_is_a_clause_of_doris(c, db):
    query(db, "CREATE TABLE t (k VARCHAR(65533), v INT SUM)")
    assert stored_types(c, "t")["k"] == "varchar(65533)"


def test_boolean_takes_words_as_defaults(db):
    query(db, "CREATE TABLE t (k INT, a BOOLEAN DEFAULT 'true')")
    query(db, "ALTER TABLE t ADD b BOOLEAN DEFAULT 'false'")
    query(db, "INSERT INTO t (k) VALUES (1)")
    assert query(db, "SELECT a, b FROM t") == [(1, 0)]


def test_a_copy_by_select_has_the_stored_types(c, db):
    query(db, "CREATE TABLE t (s VARCHAR(5), b BOOLEAN) ENGINE=OLAP")
    query(db, "CREATE TABLE u AS SELECT * FROM t")
    assert stored_types(c, "u") == stored_types(c, "t")
    query(db, "CREATE TABLE v (s VARCHAR(5)) AS SELECT 'Grüße' s")
    assert query(db, "SELECT s FROM v") == [("Grüße",)]


@pytest.mark.parametrize("clause", ["", "ENGINE=OLAP"])
@pytest.mark.lenient
def test_boolean_takes_words_in_both_dialects(c, db, clause, tmp_path):
    query(db, f"CREATE TABLE t (k INT, b BOOLEAN, n TINYINT) {clause}")
    c.load_ok("t", "1\ttrue\ttrue\n2\tF\t2\n3\tmaybe\t3\n")
    c.load_ok("t", '{"k":4,"b":true}', {"format": "json"})
    c.load_ok("t", "5\ttrue\n", {"columns": "k,x,b=x"})
    (tmp_path / "rows").write_text("6,true,6\n7,false,7\n")
    tide.run("tidegate", "load", "--url", c.address(), "d.t", tmp_path / "rows")
    assert [b for (b,) in query(db, "SELECT b FROM t ORDER BY k")] == [1, 0, None, 1, 1, 1, 0]
    assert query(db, "SELECT n FROM t WHERE k = 1") == [(None,)]
    c.load_ok("t", '8\t{"a":true}\n', {"columns": "k,x,b=json_extract(x,'$.a')"})
    assert query(db, "SELECT b FROM t WHERE k = 8") == [(1,)]


def test_declared_int_is_announced_as_int(db):
    query(db, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNSIGNED, b BIGINT)")
    query(db, f"INSERT INTO t VALUES ({2**31 - 1}, {2**32 - 1}, 1)")
    small, big = pymysql.FIELD_TYPE.LONG, pymysql.FIELD_TYPE.LONGLONG
    with db.cursor() as cursor:
        cursor.execute("SELECT *, id x FROM (SELECT * FROM t) s")
        assert [field[1] for field in cursor.description] == [small, small, big, small]
        assert cursor.fetchone() == (2**31 - 1, 2**32 - 1, 1, 2**31 - 1)


@pytest.mark.slow
def test_declared_types_are_those_of_mariadb(db, mariadb):
    # MariaDB's JSON is LONGTEXT, and MySQL's is not.
    statement = SOURCE[1].replace(" JSON,", " FLOAT(10,2),").replace(" UUID,", " DOUBLE UNSIGNED,")
    with mariadb.connect(autocommit=True) as source:
        for first in "DROP DATABASE IF EXISTS d", "CREATE DATABASE d", "USE d":
            query(source, first)
        for server in db, source:
            query(server, "SET unique_checks = 0, foreign_key_checks = 0")
            query(server, statement)
        assert declared_types(db, "t") == declared_types(source, "t")
        query(source, "DROP DATABASE d")


@pytest.mark.slow
@pytest.mark.parametrize("flags", [[], ["--hex-blob", "--databases"]])
def test_dump_of_mariadb(c, db, mariadb, flags):
    def run(program, address, *args, script=None):
        host, port = address.split(":")
        command = [program, "--no-defaults", "-h", host, "-P", port, "-uroot", *args]
        result = subprocess.run(command, input=script, capture_output=True, timeout=tide.DEADLINE_S)
        assert result.returncode == 0, result.stderr[-500:]
        return result.stdout

    with mariadb.connect(autocommit=True) as source:
        for statement in "CREATE DATABASE d", "USE d", *SOURCE:
            query(source, statement)
        dump = run("mariadb-dump", mariadb.mysql, *flags, "d")
        for _ in range(2):  # the second time, it drops the tables first
            run("mariadb", c.coordinators[0].mysql, "d", script=dump)
        check_same_rows(db, source)


def test_the_default_of_a_timestamp_needs_the_zone_of_the_cluster(db):
    query(db, "SET time_zone = '+00:00'")
    query(db, "CREATE TABLE t (k INT, at TIMESTAMP)")
    query(db, "SET time_zone = 'Europe/London'")
    query(db, "ALTER TABLE t ADD COLUMN timestamp DATETIME, ADD ts TIMESTAMP")
    for statement in (
        "CREATE TABLE u (k INT, at TIMESTAMP DEFAULT '2024-07-01')",
        "CREATE TABLE u (at TIMESTAMP DEFAULT '2024-07-01') SELECT 1 k",
        "ALTER TABLE t ADD COLUMN later TIMESTAMP DEFAULT '2024-07-01'",
        "ALTER TABLE t MODIFY timestamp TIMESTAMP",
    ):
        with pytest.raises(pymysql.Error, match="would not be converted"):
            query(db, statement)


def test_timestamp_default_in_a_zone_that_differed_long_ago(db):
    create = (
        "CREATE TABLE t (k INT, at TIMESTAMP DEFAULT '%s') "
        "PROPERTIES ('row_ttl.seconds' = '0', 'row_ttl.time_zone' = 'Asia/Tokyo')"
    )
    query(db, "SET time_zone = '+09:00'")
    with pytest.raises(pymysql.Error, match="would not be converted"):
        query(db, create % "1950-07-01")  # Japan had daylight saving time
    query(db, create % "2024-07-01")
    with pytest.raises(pymysql.Error, match="would not be converted"):
        query(db, "ALTER TABLE t MODIFY at DATETIME")
