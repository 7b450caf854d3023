# SPDX-License-Identifier: Apache-2.0
"""What MySQL's types, a table's dialect and a session's time zone mean for the stored values."""

import re
import subprocess
import time
from datetime import datetime, timedelta

import mysql.connector
import pymysql
import pytest

import tide
from faults import FaultPage
from mysql_client import connect, query
from test_backup import backup
from test_mysql_ddl import check_round_trip, stored_types
from test_time_zones import offsets

UUID = "aaaaaaaa-0000-4000-8000-00000000000b"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1) as c:
        yield c


@pytest.fixture
def db(c):
    c.sql("DROP DATABASE IF EXISTS d FORCE")
    c.sql("CREATE DATABASE d")
    with connect(c.coordinators[0], database="d", autocommit=True, local_infile=True) as db:
        yield db


def run(db, script):
    """The first column of the last statement."""
    for statement in script.split(";"):
        rows = query(db, statement)
    return [row[0] for row in rows]


def refuse(db, message, script):
    for statement in script.split(";"):
        with pytest.raises(pymysql.Error, match=message):
            query(db, statement)
            pytest.fail(statement)


def stored(c, column):
    return [value for (value,) in c.sql(f"SELECT {column} FROM t ORDER BY k", "d")["data"]]


def test_times_of_two_zones_never_meet(c, db, tmp_path):
    (tmp_path / "f").write_text("3\n")
    run(
        db,
        f"""CREATE TABLE t (k INT PRIMARY KEY, seen DATETIME DEFAULT NOW(), plain DATETIME,
            ts TIMESTAMP NULL);
        CREATE VIEW v (a, b) AS SELECT k, seen FROM t;
        SET time_zone = '+02:00'; SET @now = now();
        INSERT INTO t (k, seen) VALUES (1, now()), (2, DEFAULT);
        LOAD DATA LOCAL INFILE '{tmp_path}/f' INTO TABLE t (k) SET seen = now();
        UPDATE t SET plain = now(), seen = greatest(seen, now()) WHERE seen > '2000-01-01'""",
    )
    refuse(
        db,
        "in its table's time zone",
        """DELETE FROM t WHERE seen < now() - INTERVAL 1 HOUR;
        DELETE FROM t WHERE CAST(seen AS DATE) < curdate(); DELETE FROM t WHERE seen < @now;
        DELETE FROM t WHERE seen < '2024-01-01T00:00:00Z'; DELETE FROM t WHERE seen = ts;
        UPDATE t SET plain = now(), seen = plain; UPDATE t SET ts = seen;
        INSERT INTO t (k, seen) SELECT 4, now(); INSERT INTO t (k, seen) VALUES (4, @now);
        DELETE FROM t WHERE seen < plain; UPDATE t SET plain = seen;
        INSERT INTO t (k, seen) VALUES (4, '2024-01-01T00:00:00Z');
        UPDATE t SET seen = '2024-01-01T00:00:00Z';
        SELECT unix_timestamp(seen) FROM t; SELECT a FROM v WHERE b < now();
        SELECT datediff(now(), max(seen)) FROM t; SELECT now() > (SELECT max(seen) FROM t);
        SELECT seen s FROM t GROUP BY s HAVING s < now()""",
    )
    assert (
        c.participants[0].get("/api/d/t/_scan?columns=k&timezone=-02:00&where=seen<now()").status
        == 400
    )
    assert (offsets(c, "t"), offsets(c, "t", "plain")) == ([0] * 3, [2] * 3)
    assert run(
        db,
        """SELECT k, seen, now() FROM t WHERE plain <= now() AND seen <= utc_timestamp()
        AND seen <= convert_tz(now(), '+02:00', 'UTC') ORDER BY seen, k""",
    ) == [1, 2, 3]
    assert run(db, "SET time_zone = '+00:00'; SELECT count(*) FROM t WHERE seen <= now()") == [3]


@pytest.mark.parametrize("clause", ["", "ENGINE=OLAP"])
def test_a_timestamp_is_an_instant(c, db, clause, tmp_path):
    noon, local = "2024-01-01 12:00:00", "2024-01-01 14:00:00"
    (tmp_path / "f").write_text(f"4\t{local}\n")
    run(
        db,
        f"""CREATE TABLE t (k INT PRIMARY KEY, at TIMESTAMP NULL DEFAULT '{noon}',
            seen TIMESTAMP DEFAULT NOW() ON UPDATE NOW()) {clause};
        SET time_zone = '+02:00';
        INSERT INTO t VALUES (1, '{local}', now()), (2, DEFAULT, DEFAULT), (9, NULL, NULL);
        BEGIN; INSERT INTO t (k) VALUES (3); COMMIT;
        LOAD DATA LOCAL INFILE '{tmp_path}/f' INTO TABLE t (k, at);
        UPDATE t SET at = '{local}' WHERE k = 9""",
    )
    zone = {"timezone": "+02:00"}
    c.load_ok("t", f"5\t{local}\n6\t{noon}Z", zone | {"columns": "k,at", "where": "hour(at) = 14"})
    c.load_ok("t", "7", zone | {"columns": "k,at=from_unixtime(1704110400),seen=now()"})
    c.load_ok("t", '{"k": 8}', zone | {"format": "json"})
    assert (stored(c, "at"), offsets(c, "t")) == ([noon] * 9, [0] * 9)
    assert run(db, f"SELECT hour(at) FROM t WHERE at = '{local}'") == [14] * 9
    assert c.participants[0].get("/api/d/t/_scan?timezone=-02:00").status == 400
    assert len(c.scan("t", "&timezone=-02:00&columns=k")) == len(c.scan("t", "&timezone=UTC")) == 9
    run(db, f"CREATE TABLE u AS SELECT k, at FROM t; DELETE FROM u WHERE k > 1 AND at = '{local}'")
    assert c.scan("u") == [["1", noon]]


@pytest.mark.long
def test_a_change_of_zone_moves_no_timestamp(cluster, tmp_path):
    c = cluster()
    keep = "ALTER TABLE t SET ('row_ttl.seconds' = '0', 'row_ttl.time_zone' = '{}')"
    with connect(c.coordinators[0], autocommit=True) as db:
        run(
            db,
            """CREATE DATABASE d; USE d; CREATE TABLE t (k INT KEY, at TIMESTAMP);
            INSERT INTO t VALUES (1, from_unixtime(9));
            CREATE TABLE p (k TIMESTAMP NOT NULL) PARTITION BY RANGE(k) () PROPERTIES (
                'dynamic_partition.time_unit' = 'DAY', 'dynamic_partition.end' = '1')""",
        )
        backup(c.address(), "create", tmp_path / "b", "-D", "d")
        refuse(
            db,
            "other instants",
            f"""SET GLOBAL time_zone = '+05:00'; {keep.format("+05:00")};
            ALTER TABLE p SET ('dynamic_partition.time_zone' = '+05:00')""",
        )
        run(db, keep.format("UTC") + "; SET GLOBAL time_zone = '+05:00'; SET time_zone = '+05:00'")
        refuse(db, "would not be converted", "ALTER TABLE t MODIFY at DATETIME")
        run(db, "ALTER TABLE t MODIFY at TIMESTAMP(3); RESTORE TABLE t TO VERSION 1")
        backup(c.address(), "restore", tmp_path / "b", "-D", "e")
        for table in "d.t", "e.t":
            assert run(db, f"SELECT unix_timestamp(at) FROM {table}") == [9]


@pytest.mark.lenient
def test_a_float_has_its_declared_decimals(c, db):
    run(
        db,
        """CREATE TABLE t (k INT KEY, f FLOAT(5,2), d DOUBLE(9,2)); ALTER TABLE t SET ('exact' = 'false');
        INSERT INTO t VALUES (1, 1.234, -1.236), (2, 1, NULL);
        UPDATE t SET f = 1.234, d = -1.236 WHERE k = 2""",
    )
    c.load_ok("t", "3\t1.234\t-1.236")
    run(db, "ALTER TABLE t ADD n DOUBLE(9,1) DEFAULT 0.26")
    assert query(db, "SELECT f, d, n FROM t") == [(1.23, -1.24, 0.3)] * 3
    refuse(db, "another precision", "ALTER TABLE t MODIFY d DOUBLE(9,1)")
    check_round_trip(c, db, "t")


def test_a_change_of_the_primary_key_is_never_ignored(db):
    run(db, "CREATE TABLE t (k INT); CREATE TABLE u (k INT KEY)")
    refuse(
        db,
        "PRIMARY KEY is not supported",
        "ALTER TABLE t MODIFY k INT PRIMARY KEY; ALTER TABLE u DROP CONSTRAINT `PRIMARY`",
    )


@pytest.mark.slow
def test_a_dump_has_its_timestamps_in_utc(cluster):
    c = cluster()
    c.sql("SET GLOBAL time_zone = 'Europe/Berlin'")
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k TIMESTAMP, d DATETIME DEFAULT NOW(), b BIT(9), t TIME, s SET('a'))")
    row = ["2024-07-01 14:00:00", "2024-07-01 14:00:00", "258", "-01:00:00", "a"]
    c.load_ok("t", "\t".join(row))
    host, port = tide.split_address(c.coordinators[0].mysql)
    options = ["--no-defaults", f"-h{host}", f"-P{port}", "-uroot", "d"]
    dump = subprocess.check_output(["mariadb-dump", *options])
    assert b"'2024-07-01 12:00:00','2024-07-01 14:00:00'" in dump
    subprocess.run(["mariadb", *options], input=dump, check=True)
    assert c.scan("t") == [row]


def test_a_timestamp_is_not_shown_in_a_zone_that_lacks_its_year(c, db):
    run(
        db,
        """CREATE TABLE t (k INT PRIMARY KEY, a TIMESTAMP(6) NULL);
        INSERT INTO t VALUES (1, '9999-12-31 23:59:59'), (2, NULL); SET time_zone = '+01:00'""",
    )
    refuse(
        db, "column 'a' is outside the years", "SELECT a FROM t; SELECT unix_timestamp(a) FROM t"
    )
    assert run(db, "SELECT k FROM t ORDER BY k") == [1, 2]
    run(db, "SET time_zone = '-01:00'")
    assert run(db, "SELECT unix_timestamp(a) FROM t WHERE k = 1") == [253402300799]
    refuse(db, "outside the years", "INSERT INTO t VALUES (3, '9999-12-31 23:59:59')")
    run(db, "SET time_zone = DEFAULT")
    refuse(db, "round", "UPDATE t SET a = coalesce(a, '2026-01-01 10:00:00.1234567')")


@pytest.mark.long
def test_a_timestamp_survives_daylight_saving_time(c, db):
    times = ["2024-10-27 00:30:00", "2024-10-27 01:30:00"]  # both 02:30 in Berlin
    run(
        db,
        """CREATE TABLE t (k TIMESTAMP PRIMARY KEY, a TIMESTAMP NULL, n INT)
            PARTITION BY RANGE(k) (FROM ('2024-10-27') TO ('2024-10-28') INTERVAL 1 HOUR)
            DISTRIBUTED BY HASH(k) BUCKETS 6;
        SET time_zone = 'Europe/Berlin';
        INSERT INTO t (k) VALUES ('2024-10-27 02:30:00'), ('2024-10-27 05:00:00')""",
    )
    c.load_ok("t", times[1], {"columns": "k"})
    run(db, "DELETE FROM t WHERE k = '2024-10-27 05:00:00'; UPDATE t SET a = k, n = hour(k)")
    assert (stored(c, "k"), stored(c, "a"), stored(c, "n")) == (times, times, [2, 2])
    refuse(db, "no unique local time", "CREATE TABLE u AS SELECT k FROM t")
    refuse(
        db,
        "skips",
        """UPDATE t SET a = '2024-03-31 02:30:00';
        INSERT INTO t VALUES ('2024-10-27 05:00:00', '2024-03-31 02:30:00', 0)""",
    )
    run(db, "BEGIN; INSERT INTO t (k) VALUES ('2024-10-27 06:00:00')")
    refuse(
        db,
        "COMMIT",
        "DELETE FROM t WHERE k = '2024-10-27 06:00:00'",
    )


@pytest.mark.parametrize(
    "script",
    [
        "CREATE TABLE t ({}, code INT UNIQUE)",
        "CREATE TABLE t ({}, code SERIAL)",
        "CREATE TABLE t ({}, code INT); CREATE UNIQUE INDEX i ON t (code)",
        "CREATE TABLE t ({}, code INT); ALTER TABLE t ADD CONSTRAINT i UNIQUE (code)",
        "CREATE TABLE t ({}); ALTER TABLE t ADD code INT UNIQUE",
    ],
)
def test_an_upsert_cannot_rely_on_unique(c, db, script):
    key = "k INT PRIMARY KEY" + ("" if "SERIAL" in script else " AUTO_INCREMENT")
    run(db, f"SET unique_checks = 0; {script.format(key)}; SET unique_checks = 1")
    run(db, "CREATE TABLE u LIKE t")
    check_round_trip(c, db, "t")
    refuse(
        db,
        "is not enforced",
        """REPLACE INTO u VALUES (2, 1);
        INSERT INTO t VALUES (NULL, 1) ON DUPLICATE KEY UPDATE code = VALUES(code)""",
    )


def test_an_upsert_ignores_other_indexes(db):
    assert run(
        db,
        """CREATE TABLE t (n INT, k INT KEY, KEY (n), UNIQUE (n, k));
        REPLACE INTO t VALUES (1, 1), (2, 1); SELECT n FROM t""",
    ) == [2]


@pytest.mark.parametrize(
    "kind, given, value",
    [
        ("UUID", UUID.upper().replace("-", ""), UUID),
        ("SET('b', 'a', 'c')", "a,b,a", "b,a"),
        ("CHAR(3)", "a ", "a"),
        ("BINARY(2)", "0x61", "0x6100"),
    ],
)
def test_one_spelling_is_stored(c, db, kind, given, value):
    a, b = (text if "BINARY" in kind else f"'{text}'" for text in (given, value))
    run(
        db,
        f"""CREATE TABLE t (k {kind} PRIMARY KEY, at DATETIME ON UPDATE NOW());
        REPLACE INTO t (k) VALUES ({a}), ({b})""",
    )
    c.load_ok("t", given, {"columns": "k"})
    run(db, f"ALTER TABLE t ADD v {kind} DEFAULT {a}; UPDATE t SET k = {a}, v = {a}")
    assert (stored(c, "k"), stored(c, "v"), stored(c, "at")) == ([value], [value], [None])
    key = given.replace(" ", "%20").replace(",", "%2C")
    response = c.participants[0].get(f"/api/d/t/_get?key={key}")
    assert (response.status, len(response.body.splitlines())) == (200, 1)
    check_round_trip(c, db, "t")


def test_a_uuid_equals_all_its_spellings(c, db):
    upper = f"'{UUID.upper()}'"
    run(
        db,
        f"""CREATE TABLE t (k UUID, s STRING) UNIQUE KEY(k);
        INSERT INTO t VALUES ('{UUID}', {upper})""",
    )
    for where in f"k={upper}", f"k in('x',{upper})", "s=k", f"ifnull(k,'')={upper}":
        assert run(db, f"SELECT k FROM (SELECT * FROM t) x WHERE {where} ORDER BY k") == [UUID]
        assert len(c.scan("t", "&where=" + where.replace(" ", "%20"))) == 1
    assert run(db, f"SELECT max(k) = {upper} FROM t") == [1]
    assert run(db, "SELECT count(*) FROM t WHERE k IN (SELECT s FROM t)") == [1]


def test_an_older_table_can_get_the_current_rules(db):
    run(
        db,
        f"""CREATE TABLE t (k uuid MYSQL, code INT, KEY (code)) UNIQUE KEY(k);
        REPLACE INTO t VALUES ('{UUID}', 1), (upper('{UUID}'), 1);
        CREATE UNIQUE INDEX code_unique ON t (code) NOT ENFORCED;
        CREATE TABLE u (k UUID PRIMARY KEY, code INT); REPLACE INTO u SELECT * FROM t""",
    )
    refuse(db, "is not enforced", f"REPLACE INTO t VALUES ('{UUID}', 1)")
    assert run(db, "SELECT k FROM u") == [UUID]


def test_an_older_column_keeps_its_spellings(c, db):
    assert run(
        db,
        f"""CREATE TABLE t (k uuid MYSQL, n INT) UNIQUE KEY(k);
        INSERT INTO t VALUES ('{UUID}', 1), (upper('{UUID}'), 2); ALTER TABLE t MODIFY k UUID;
        UPDATE t SET n = n * 10; DELETE FROM t WHERE k = upper('{UUID}'); SELECT n FROM t""",
    ) == [10]
    check_round_trip(c, db, "t")


@pytest.mark.parametrize(
    "clause, expected", [("", (2, 59, 59, 1, 0, 2)), ("ENGINE=OLAP", (0, 59, 10, 0, 1, 1.5))]
)
def test_writes_follow_the_dialect(db, clause, expected):
    run(
        db,
        f"""CREATE TABLE t (k BIGINT AUTO_INCREMENT PRIMARY KEY, lat INT, lon INT,
            at DATETIME DEFAULT NOW() ON UPDATE NOW(), n INT DEFAULT 1, d DECIMAL) {clause};
        ALTER TABLE t MODIFY at DATETIME, CHANGE n m INT;
        INSERT INTO t (k, lat, lon, at, d) SELECT 0, 10, 59, NULL, 3 / 2 UNION SELECT 1, 0, 0, NULL, 0;
        UPDATE t SET lat = lon, lon = lat""",
    )
    assert query(db, "SELECT k, lat, lon, at IS NULL, m <=> 1, d FROM t WHERE k <> 1") == [expected]


@pytest.mark.long
def test_definitions_survive_changes_and_backups(c, db, tmp_path):
    run(
        db,
        """CREATE TABLE a (k LARGEINT, s STRING); CREATE TABLE b (k ENUM('a')) ENGINE=OLAP;
        CREATE TABLE c (k LARGEINT PRIMARY KEY, n INT); ALTER TABLE c DROP n;
        CREATE TABLE d (k LARGEINT) ENGINE=OLAP; ALTER TABLE d ADD t TIME;
        CREATE TABLE e AS SELECT * FROM b; CREATE TABLE f LIKE a;
        CREATE TABLE t (k UUID PRIMARY KEY, n INT UNIQUE NOT ENFORCED)""",
    )
    backup(c.address(), "create", tmp_path / "b", "-D", "d")
    c.sql("DROP DATABASE d FORCE")
    backup(c.address(), "restore", tmp_path / "b")
    for table, length in zip("abcdef", (4, 1, 4, 1, 1, 4), strict=True):
        query(db, f"ALTER TABLE {table} ADD v VARCHAR(1)")
        assert stored_types(c, table)["v"] == f"varchar({length})", table
    refuse(db, "is not enforced", f"REPLACE INTO t VALUES ('{UUID}', 1)")
    assert run(db, f"INSERT INTO t VALUES (upper('{UUID}'), 1); SELECT k FROM t") == [UUID]


def test_a_unique_prefix_of_the_key_refuses_upserts(c, db):
    run(
        db,
        """CREATE TABLE t (k VARCHAR(9) KEY, UNIQUE (k(2)) NOT ENFORCED);
        CREATE TABLE copied LIKE t;
        CREATE TABLE u (k VARBINARY(9) KEY, s TEXT, UNIQUE (k, s(2)) NOT ENFORCED, KEY (k(2)));
        REPLACE u (k) VALUES ('a'); CREATE UNIQUE INDEX i ON u (k(3)) NOT ENFORCED""",
    )
    for table in "t", "copied", "u":
        refuse(db, "not enforced", f"REPLACE {table} (k) VALUES ('a')")


def test_the_passes_of_a_repeated_hour_differ(db):
    between = "'2026-10-25T01:00:00Z'"
    run(
        db,
        """CREATE TABLE t (k INT KEY, at TIMESTAMP, n BIGINT); INSERT INTO t (k, at) VALUES
            (1, '2026-10-25 00:30:00'), (2, '2026-10-25 01:30:00'), (3, '2026-10-25 02:00:00');
        SET time_zone = 'Europe/Berlin'; UPDATE t SET n = unix_timestamp(at)""",
    )
    assert run(db, "SELECT n - 1792888200 FROM t ORDER BY k") == [0, 3600, 5400]
    assert run(db, "SELECT hour(at) FROM t ORDER BY k") == [2, 2, 3]
    assert run(db, "SELECT k FROM t ORDER BY at DESC LIMIT 1") == [3]
    for where, expected in {
        f"at >= {between}": [2, 3],
        f"{between} > at": [1],
        "at <=> from_unixtime(1792891800)": [2],
        "unix_timestamp(at) = n": [1, 2, 3],
        "hour(convert_tz(at, 'Europe/Berlin', 'UTC')) = 1": [2],
        "at = '2026-10-25 02:30:00'": [1, 2],
        "at = (SELECT max(at) FROM t)": [3],
    }.items():
        assert run(db, f"SELECT k FROM t WHERE {where} ORDER BY k") == expected, where
    refuse(
        db,
        "zone repeats",
        f"""SELECT unix_timestamp(at) FROM t; SELECT at >= {between} FROM t WHERE k = 1;
        SELECT k FROM t ORDER BY at; SELECT min(at) FROM t; SELECT count(DISTINCT at) FROM t;
        DELETE FROM t WHERE ifnull(at, now()) > {between};
        DELETE FROM t WHERE at IN ('2026-10-25T01:30:00Z', '2020-01-01');
        SELECT k FROM t WHERE at = (SELECT at FROM t WHERE k = 2)""",
    )
    assert run(db, f"DELETE FROM t WHERE at >= {between}; SELECT k FROM t") == [1]


@pytest.mark.parametrize("null", ["NULL", "NOT NULL"])
def test_no_row_gets_a_zero_date(c, db, null):
    run(
        db,
        f"""CREATE TABLE t (k INT KEY, at DATETIME {null} DEFAULT '0000-00-00 00:00:00');
        INSERT INTO t VALUES (1, '2024-01-01')""",
    )
    check_round_trip(c, db, "t")
    refuse(
        db,
        "default",
        f"""INSERT INTO t (k) VALUES (2); INSERT INTO t VALUES (2, DEFAULT);
        UPDATE t SET at = DEFAULT; ALTER TABLE t ADD d DATE {null} DEFAULT '0000-00-00'""",
    )
    assert stored(c, "at") == ["2024-01-01 00:00:00"]


@pytest.mark.parametrize("prepared", [False, True])
def test_results_have_the_declared_types(c, db, prepared):
    run(
        db,
        """CREATE TABLE t (t TIME(3), at TIMESTAMP, y YEAR, u BIGINT UNSIGNED, e ENUM('a'),
        b BIT(9), n TIME)""",
    )
    host, port = tide.split_address(c.coordinators[0].mysql)
    row = (
        timedelta(hours=100, milliseconds=5),
        datetime(2024, 1, 1, 14),
        2024,
        2**64 - 1,
        "a",
        258,
        -timedelta(hours=48),
    )
    with mysql.connector.connect(
        host=host,
        port=port,
        user="root",
        database="d",
        autocommit=True,
        time_zone="+02:00",
        use_pure=True,
    ) as other:
        cursor = other.cursor(prepared=prepared)
        cursor.execute(
            "INSERT INTO t VALUES (%s, %s, %s, %s, %s, %s, %s)",
            ("100:00:00.005", *row[1:-1], "-48:00"),
        )
        cursor.execute("SELECT *, nullif(n, n) FROM t WHERE at = %s", row[1:2])
        assert cursor.fetchall() == [(*row[:5], b"\1\2" if prepared else 258, row[6], None)]
        assert [column[1] for column in cursor.description] == [11, 7, 2, 8, 254, 16, 11, 11]
    assert run(db, "SELECT b FROM t") == [b"\1\2"]


def test_a_table_with_daylight_saving_time_refuses_the_second_pass(c, db):
    first, second = "2026-10-25T00:30:00Z", "2026-10-25T01:10:00Z"
    run(
        db,
        f"""CREATE TABLE t (k INT KEY, plain DATETIME); ALTER TABLE t SET ('exact' = 'false');
        ALTER TABLE t SET ('row_ttl.seconds' = '0', 'row_ttl.time_zone' = 'Europe/Berlin');
        ALTER TABLE t ADD at TIMESTAMP; INSERT INTO t VALUES (1, '{second}', '{first}')""",
    )
    writes = f"INSERT INTO t (k, at) VALUES (2, '{second}'); UPDATE t SET at = '{second}'"
    refuse(
        db,
        "repeats",
        f"""DELETE FROM t WHERE at >= '{second}'; SELECT k FROM t WHERE '{second}' > at;
        DELETE FROM t WHERE ifnull(at, now()) IN (from_unixtime(1792891800), '2020-01-01');
        SELECT k FROM (SELECT * FROM t LIMIT 5) x WHERE at > '{second}'; {writes}""",
    )
    assert run(db, f"SELECT k FROM t WHERE at = '{first}' AND plain = '{second}'") == [1]
    assert run(db, f"SET time_zone = '+00:00'; SELECT k FROM t WHERE at < '{second}'") == [1]
    refuse(db, "repeats", writes)
    for strict in "true", "false":
        for zone in {}, {"timezone": "+00:00"}:
            headers = {"columns": "k,at", "strict_mode": strict, **zone}
            assert c.load("t", f"2\t{second}\n".encode(), headers)["Status"] == "Fail"


FIRST_PASS, SECOND_PASS = 1792888200, 1792891800  # 02:30 in Berlin


@pytest.mark.parametrize("zone", ["Europe/Berlin", "UTC"])
@pytest.mark.parametrize(
    "value",
    [
        "from_unixtime(n)",
        "from_unixtime(n, '%Y-%m-%d %H:%i:%s')",
        "coalesce(from_millisecond(n * 1000), now())",
        "convert_tz(seconds_add('1970-01-01', n), 'UTC', 'Europe/Berlin')",
        "cast(concat(seconds_add('1970-01-01', n), 'Z') AS DATETIME)",
    ],
)
def test_a_computed_second_pass_is_refused(c, db, tmp_path, zone, value):
    def writes(n):
        (tmp_path / "f").write_text(f"{n}\n")
        constant, variable = (re.sub(r"\bn\b", text, value) for text in (str(n), "@n"))
        run(db, f"REPLACE INTO t VALUES (1, {n}, NULL)")
        return f"""INSERT INTO t VALUES (2, 0, {constant}); UPDATE t SET at = {value} WHERE k = 1;
            INSERT INTO t SELECT 3, 0, max(v) FROM (SELECT {value} v FROM t WHERE k = 1) x;
            LOAD DATA LOCAL INFILE '{tmp_path}/f' INTO TABLE t (@n) SET k = 4, at = {variable}"""

    run(
        db,
        f"""CREATE TABLE t (k INT KEY, n BIGINT);
        ALTER TABLE t SET ('row_ttl.seconds' = '0', 'row_ttl.time_zone' = '{zone}');
        ALTER TABLE t ADD at TIMESTAMP; SET time_zone = 'Europe/Berlin'""",
    )
    refuse(db, "repeats", writes(SECOND_PASS))
    run(db, writes(FIRST_PASS))
    headers = {"columns": f"k,n,at={value}", "timezone": "Europe/Berlin", "max_filter_ratio": 1}
    c.load_ok("t", f"5\t{FIRST_PASS}\n6\t{SECOND_PASS}\n", headers)
    assert stored(c, "unix_timestamp(at)") == [FIRST_PASS] * 5


@pytest.mark.parametrize("column", ["k", "at"])
@pytest.mark.lenient
def test_a_second_pass_with_an_offset_is_exact(c, db, column):
    def insert(time):
        values = {"k": "2026-01-01 00:00:00Z", "at": "2026-01-01 00:00:00Z", column: time}
        headers = {"timezone": "Europe/Berlin", "strict_mode": "true"}
        run(db, "TRUNCATE TABLE t")
        changed = c.load_ok("t", "{k}\t{at}".format(**values), headers)["NumberChangedValues"]
        assert stored(c, f"unix_timestamp({column})") == [SECOND_PASS]
        run(db, "TRUNCATE TABLE t; INSERT INTO t VALUES ('{k}', '{at}')".format(**values))
        assert len(query(db, "SHOW WARNINGS")) == changed
        assert stored(c, f"unix_timestamp({column})") == [SECOND_PASS]
        return changed

    run(db, "CREATE TABLE t (k TIMESTAMP KEY, at TIMESTAMP NULL); SET time_zone = 'Europe/Berlin'")
    assert insert("2026-10-25T01:30:00Z") == 0
    if column == "at":
        run(db, "ALTER TABLE t SET ('exact' = 'false')")
        assert insert("2026-10-25T01:30:00.2Z") == 1


@pytest.mark.slow
def test_the_current_time_in_a_second_pass(cluster):
    c = cluster(1, 1)
    now = 2140045500  # 2037-10-25 01:05 UTC
    stamp = "TIMESTAMP DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP"
    c.sql("CREATE DATABASE d")
    for table, zone in ("t", "UTC"), ("b", "Europe/Berlin"):
        c.sql(f"CREATE TABLE d.{table} (k INT KEY, n INT)")
        c.sql(
            f"ALTER TABLE d.{table} SET ('row_ttl.seconds' = '0', 'row_ttl.time_zone' = '{zone}')"
        )
        c.sql(f"ALTER TABLE d.{table} ADD at {stamp}")
    c.sql(
        "CREATE TABLE d.s (k INT, at DATETIME DEFAULT CURRENT_TIMESTAMP) UNIQUE KEY (k) PROPERTIES "
        "('function_column.sequence_col' = 'at', 'row_ttl.seconds' = '0', "
        "'row_ttl.time_zone' = 'Europe/Berlin')"
    )
    for node in c.coordinators + c.participants:
        node.stop()
        clock = FaultPage(node)
        clock.set_clock(now - time.time())
        node.start(env=clock.env)
    c.load_eventually("b", b"1\t1\t2020-01-01\n", {"label": "first"})
    with connect(c.coordinators[0], database="d", autocommit=True) as db:
        writes = "INSERT @ (k) VALUES (2); INSERT @ VALUES (3, 0, DEFAULT); UPDATE @ SET n = 2"
        for zone in "+00:00", "Europe/Berlin":
            run(db, f"DELETE FROM t; SET time_zone = '{zone}'; {writes.replace('@', 't')}")
            refuse(db, "repeats", f"{writes.replace('@', 'b')}; INSERT b VALUES (4, 0, now())")
        refuse(db, "repeats", "INSERT s (k) VALUES (1); INSERT s VALUES (1, DEFAULT)")
        run(db, "INSERT s VALUES (1, '2037-10-25 01:00:00')")
        refuse(db, "repeats", f"ALTER TABLE b ADD later {stamp}")
        run(db, "INSERT b VALUES (5, 0, now() + INTERVAL 1 DAY); DELETE FROM b WHERE k = 1")
    for body, headers in (b"6\n", {"columns": "k"}), (b'{"k":6}', {"format": "json"}):
        assert "current hour" in c.load("b", body, headers | {"max_filter_ratio": 1})["Message"]
        assert "current hour" in c.load("s", body, headers)["Message"]
    assert min(stored(c, "unix_timestamp(at)")) >= now


def test_text_in_a_union_with_a_uuid_has_one_spelling(db):
    run(db, f"CREATE TABLE t (id UUID, s CHAR(36)); INSERT t VALUES ('{UUID}', upper('{UUID}'))")
    for a, b in ("id", "s"), ("s", "id"), ("id", "upper(id)"):
        assert run(db, f"SELECT {a} FROM t UNION SELECT {b} FROM t") == [UUID]
        both = f"SELECT {a} v FROM t UNION ALL SELECT {b} FROM t"
        for text in UUID, UUID.upper():
            assert run(db, f"SELECT v FROM ({both}) x WHERE v = '{text}'") == [UUID] * 2
    run(db, "CREATE TABLE u AS SELECT 1 k, id FROM t UNION SELECT 2, 'Total'")
    assert run(db, "SELECT id FROM u ORDER BY k") == [UUID, "Total"]


def test_a_later_assignment_sees_the_stored_form(db):
    run(
        db,
        """CREATE TABLE t (k INT KEY, c CHAR(5), b BINARY(3), f FLOAT(5,1), s TEXT);
        INSERT t (k) VALUES (1); UPDATE t SET c = 'a  ', b = 'é', s = concat(c, '|', hex(b))""",
    )
    assert run(db, "SELECT s FROM t") == ["a|C3A900"]
    refuse(db, "after assigning it", "UPDATE t SET f = 1.26, s = f")
