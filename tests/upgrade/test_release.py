# SPDX-License-Identifier: Apache-2.0
"""Upgrades from the previous release, as docs/operate/upgrading.md describes them.

The previous release is the reference. What it returned before the upgrade must be returned at every
step, and the statements that it ran must give the same rows when later builds run them."""

import contextlib
import datetime
import itertools
import json
import re
import threading
from urllib.parse import quote

import pymysql
import pytest

import background
import kafka_mock
import routine_load
import tide
from features import MODELS, Features
from object_server import ObjectServer, with_s3

LEVEL = 2
READER = tide.basic_auth("reader", "secret")
NOW = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=8)))  # 0.1.0's time zone
TYPES = {
    "BOOLEAN": "1",
    "TINYINT": "-128",
    "SMALLINT": "32767",
    "BIGINT": "-9223372036854775808",
    "LARGEINT": "170141183460469231731687303715884105727",
    "FLOAT": "1.5",
    "DOUBLE": "1e-300",
    "DECIMAL(38,10)": "1234567890123456789012345678.0123456789",
    "DATE": "2024-02-29",
    "DATETIME(6)": "2024-02-29T23:59:59.999999Z",
    "CHAR(3)": "abc",
    "VARCHAR(20)": "東京都",
    "STRING": "x" * 3000,
    "JSON": '{"a":[1,null]}',
    "VARIANT": '{"b":"c"}',
    "IPV4": "10.0.0.1",
    "IPV6": "2001:db8::1",
    "ARRAY<INT>": "[1,null,3]",
    "MAP<STRING,INT>": '{"a":1}',
    "STRUCT<a:INT,b:STRING>": '{"a":1,"b":"x"}',
}
TABLES = {
    "types": f"(k INT, {', '.join(f'c{n} {name}' for n, name in enumerate(TYPES))}) "
    "DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 2",
    "updated": "(k INT, s INT, a STRING, b STRING DEFAULT 'b') UNIQUE KEY(k) "
    "DISTRIBUTED BY HASH(k) BUCKETS 2 PROPERTIES ('function_column.sequence_col' = 's', "
    "'enable_unique_key_merge_on_write' = 'true')",
    "sums": "(k INT, total BIGINT SUM, last STRING REPLACE_IF_NOT_NULL) AGGREGATE KEY(k) "
    "DISTRIBUTED BY HASH(k) BUCKETS 1",
    "indexed": "(k INT, s STRING, INDEX i (lower(s))) DUPLICATE KEY(k) "
    "DISTRIBUTED BY HASH(k) BUCKETS 1",
    "altered": "(k INT, v VARCHAR(3), gone INT) UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1",
    "listed": "(k INT NOT NULL, v INT) DUPLICATE KEY(k) AUTO PARTITION BY LIST (k) () "
    "DISTRIBUTED BY HASH(v) BUCKETS 1",
    "daily": "(k INT, day DATE) DUPLICATE KEY(k) PARTITION BY RANGE(day) () "
    "DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ('dynamic_partition.time_unit' = 'DAY', "
    "'dynamic_partition.start' = '-2', 'dynamic_partition.end' = '1', "
    "'dynamic_partition.create_history_partition' = 'true')",
    "expiring": "(k INT, seen DATETIME) UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 "
    "PROPERTIES ('row_ttl.column' = 'seen', 'row_ttl.seconds' = '7200')",
    "fetched": "(k INT, v STRING) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1",
}


def call(c, method, path):
    response = tide.request(c.address(), method, path).json()
    assert response["code"] == 0, f"{path}: {response}"
    return response["data"]


def populate(c, db, s3):
    """Creates a database with data of every kind."""

    def load(table, *rows, **headers):
        body = "".join("\t".join(map(str, row)) + "\n" for row in rows)
        c.load_ok(table, body.encode(), headers, db=db)

    def hours_ago(hours):
        return f"{NOW - datetime.timedelta(hours=hours):%Y-%m-%d %H:%M:%S}"

    c.sql(f"CREATE DATABASE {db}")
    for name, definition in TABLES.items():
        c.sql(f"CREATE TABLE {name} {definition}", db)
    c.sql(f"GRANT SELECT_PRIV ON {db}.types TO reader")

    load("types", (1, *TYPES.values()), (2, *["\\N"] * len(TYPES)), label="used")
    load("updated", (1, 5, "a", "x"), (2, 5, "a", "x"), (3, 5, "a", "x"))
    call(c, "POST", f"/api/{db}/updated/_savepoint?name=first")
    call(c, "POST", f"/api/{db}/updated/_hold?name=consumer")
    load("updated", (1, 4, "late", "late"), (2, 6, "new", "y"))
    load("updated", (2, "partial"), (4, "partial"), columns="k,a", partial_columns="true")
    load("updated", (3, 9), columns="k,s", merge_type="DELETE")
    for n in range(3):
        load("sums", (1, 10, n), (2, n, "\\N"))
    load("indexed", *((k, f"Name{k}") for k in range(9000)))  # a bulk version
    load("altered", (1, "abc", 1))
    for change in (
        "MODIFY COLUMN v VARCHAR(20)",
        "DROP COLUMN gone",
        "ADD COLUMN added INT DEFAULT '7'",
    ):
        c.sql(f"ALTER TABLE altered {change}", db)
    load("altered", (2, "abcdefgh", 2))
    c.sql("TRUNCATE TABLE altered", db)
    call(c, "POST", f"/api/{db}/altered/_restore?version=5")
    load("listed", (1, 1), (2, 2))
    load("listed", (3, 3), overwrite="true")
    load("daily", (1, NOW.date()))
    # Read as UTC, neither row would have expired.
    load("expiring", (1, hours_ago(0)), (2, hours_ago(4)))
    c.sql(
        f"LOAD LABEL {db}.{db} (DATA INFILE ('s3://b/*.tsv') INTO TABLE fetched) {with_s3(s3.url)}"
    )
    show = f"SHOW LOAD FROM {db}"
    tide.wait_until("the Broker Load ends", lambda: "FINISHED" in c.sql(show)["data"][0])
    for table in ("updated", "sums", "indexed"):
        call(c, "POST", f"/api/{db}/{table}/_compact")
    load("sums", (1, 1, "unflushed"))


def read(node, db, table, route, **options):
    response = tide.request(node.http, "GET", f"/api/{db}/{table}/{route}", **options)
    assert response.status == 200, f"{db}.{table} {route} on {node}: {response.text()}"
    return response


def latest_rows(node, db):
    return {table: sorted(read(node, db, table, "_scan").text().splitlines()) for table in TABLES}


def observe(c, node, db):
    """Everything that a client can read of the database, without the times of its versions."""
    seen = latest_rows(node, db)
    for table in TABLES:
        latest = int(read(node, db, table, "_scan?limit=1").headers["x-tidegate-version"])
        routes = [f"_scan?version={version}" for version in range(1, latest + 1)]
        for route in (*routes, "_changes?after=0", "_changes?after=0&mode=cdc"):
            text = re.sub(r'"_time_us":\d+', "", read(node, db, table, route).text())
            seen[table, route] = sorted(text.splitlines())
    for table, route in (
        ("updated", "_scan?savepoint=first"),
        ("updated", "_get?key=2"),
        ("indexed", "_scan?where=" + quote("lower(s) = 'name8000'")),
        ("types", "_scan?columns=k&where=" + quote("c9 = '2024-02-29T23:59:59.999999Z'")),
    ):
        seen[table, route] = sorted(read(node, db, table, route).text().splitlines())
        assert seen[table, route], route
    seen["select"] = c.sql("SELECT count(*), sum(total), max(last) FROM sums", db)["data"]
    seen["hold"] = call(c, "GET", f"/api/{db}/updated/_hold?name=consumer")["version"]
    seen["label"] = c.load("types", b"", {"label": "used"}, db=db)["ExistingJobStatus"]
    seen["grants"] = [
        tide.request(node.http, "GET", f"/api/{db}/{table}/_scan", auth=READER).status
        for table in ("types", "sums")
    ]
    return seen


@contextlib.contextmanager
def table_features(c):
    """Changes and checks one table of each key model meanwhile."""
    workloads = [Features(c, "d", {}, (), number) for number in range(len(MODELS))]
    stop = threading.Event()
    for workload in workloads:
        c.sql(workload.model.ddl, "d")
        workload.start(stop)
    try:
        yield
    finally:
        stop.set()
    for workload in workloads:
        assert workload.finish(tide.DEADLINE_S) == []
        assert len(workload.model.versions) > 10, workload.counts


@pytest.fixture
def s3():
    with ObjectServer() as server:
        server.objects.update({"a.tsv": b"1\ta\n", "b.tsv": b"2\tb\n"})
        yield server


@pytest.fixture
def broker():
    with contextlib.closing(kafka_mock.Broker()) as mock:
        mock.create_topic("streamed")
        yield mock


def test_rolling_upgrade(release, cluster, s3, broker):
    old, new = release, tide.BIN
    c = cluster(3, 3, coordinator=["snapshot_bytes=64k"], programs=old)
    c1, c2, c3 = c.coordinators
    p1, p2, p3 = c.participants
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(c, "before", s3)
    expected = observe(c, p1, "before")
    assert (len(expected["expiring"]), expected["grants"]) == (1, [200, 403])

    job = routine_load.start(c, broker.address, "streamed")
    for table in ("t", "prepared"):
        c.create_table(table, "k INT", buckets=3)
    c.create_table("numbered", "id BIGINT NOT NULL AUTO_INCREMENT, v INT", key="UNIQUE")
    c.load_ok("numbered", b"1\t-1\n2\t-2\n")
    prepared = c.load_ok("prepared", b"1\n", {"two_phase_commit": "true"})["TxnId"]
    steps = itertools.count()

    def restart(node, version):
        node.stop()
        node.programs = version
        node.start()
        loads.wait_progress()
        c.wait_healthy()
        broker.produce("streamed", routine_load.messages([next(steps)]))
        assert observe(c, node, "before") == expected, f"after restarting {node}"

    def check_new_database(db, leader):
        c.make_leader(leader)
        populate(c, db, s3)
        for node in (p1, p3):
            assert observe(c, node, db) == expected, f"{db} on {node}"
        assert all(node.alive() for node in c.nodes())

    def levels():
        return {node.metric("tidegate_feature_level") for node in c.coordinators}

    with background.Loads(c, "t") as loads, table_features(c):
        c1.set_option("hold_feature_level", "true")
        for node in (p1, c1):
            restart(node, new)
        check_new_database("old_leader", c3)
        check_new_database("new_leader", c1)
        for node in (p2, c2, c3, p3):
            restart(node, new)
        check_new_database("held", c2)
        assert levels() == {1}

        for node in (c2, p1):  # they must be able to read what the new build wrote
            restart(node, old)
        c.make_leader(c2)
        assert observe(c, p1, "held") == expected
        for node in (c2, p1):
            restart(node, new)

        c1.set_option("hold_feature_level", "false")
        restart(c1, new)
        tide.wait_until("the feature level rises", lambda: levels() == {LEVEL})
        check_new_database("raised", c3)

        for node in (p2, c2):
            assert re.search(
                "at feature level|incompatible version|store format", node.refuses(old)
            )
            restart(node, new)

    # A participant that stops aborts the loads that it is receiving.
    loads.verify(allow_failed=True)
    job.wait_keys(range(next(steps)))
    assert c.scan("prepared") == []
    c.commit(prepared)
    assert c.scan("prepared") == [["1"]]
    c.load_ok("numbered", b"3\n", {"columns": "v"})
    assert sorted(int(v) for _, v in c.scan("numbered")) == [-2, -1, 3]
    c.wait_equal_states()
    c.wait_equal_tablets()

    # The release must not open a store in which it would take new blocks for corrupt ones. Only p2 has
    # registered since the level rose.
    for node in (p1, p2):
        assert "store format 6 is not supported" in node.refuses(old)


def test_jobs_on_a_new_participant_report_to_an_old_leader(release, cluster, s3, broker):
    """The loads round a key, and the old leader cannot decode the count of changed values."""
    c = cluster(1, 1, programs=release)
    (participant,) = c.participants
    participant.stop()
    participant.programs = tide.BIN
    participant.start()
    c.wait_healthy()

    job = routine_load.start(c, broker.address, "streamed")
    broker.produce("streamed", ["1.5\ta"])
    job.wait_keys([1])

    s3.objects["c.tsv"] = b"3.5\tc\n"
    c.create_table("fetched", "k INT, v STRING")
    c.sql(f"LOAD LABEL d.l (DATA INFILE ('s3://b/*.tsv') INTO TABLE fetched) {with_s3(s3.url)}")
    show = "SHOW LOAD FROM d"
    tide.wait_until("the Broker Load ends", lambda: "FINISHED" in c.sql(show)["data"][0])
    assert sorted(k for k, _ in c.scan("fetched")) == ["1", "2", "3"]


def test_backup_restores_into_a_new_cluster(release, cluster, s3, tmp_path):
    old, new = cluster(programs=release), cluster()
    old.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(old, "d", s3)
    tide.run(f"{release}/tidegate", "backup", "create", "--url", old.address(), "-D", "d", tmp_path)
    tide.run("tidegate", "backup", "restore", "--url", new.address(), tmp_path)
    assert latest_rows(new.participants[0], "d") == latest_rows(old.participants[0], "d")
    assert new.load("types", b"", {"label": "used"})["ExistingJobStatus"] == "FINISHED"
    assert "+08:00" in new.sql("SHOW CREATE TABLE d.daily")["data"][0][1]


def test_delete_signs_other_than_1(release, cluster, tmp_path):
    """0.1.0 stored a delete sign as it was loaded."""
    c = cluster(programs=release)
    c.sql("CREATE DATABASE d")
    c.sql(f"CREATE TABLE d.t {TABLES['updated']}")
    signs = [0, 2, 0, 3, -1, 0, 4, 127, -128] * 8
    rows = "".join(f"{k}\t9\t{sign}\n" for k, sign in enumerate(signs))
    c.load_ok("t", rows, {"columns": "k,s,__DORIS_DELETE_SIGN__"})
    expected = c.scan("t")
    for node in c.nodes():
        node.stop()
        node.programs = tide.BIN
    c.start_stopped()
    c.wait_healthy()
    for verb, db in ("create", "d"), ("restore", "e"):
        tide.run("tidegate", "backup", verb, "--url", c.address(), "-D", db, tmp_path)
    for db in "de":
        c.load_ok("t", "".join(f"{k}\t1\n" for k in range(len(signs))), {"columns": "k,s"}, db=db)
        assert sorted(c.scan("t", db=db)) == sorted(expected)


# These leave the cluster as they found it, apart from its timeline.
STATEMENTS = """
    CREATE TABLE u (k INT) DISTRIBUTED BY HASH(k) PROPERTIES ('storage_format' = 'V2')
    SHOW FULL TABLES
    DROP TABLE u
    SHOW CREATE SCHEMA d
    SHOW PARTITIONS FROM t
    SHOW GRANTS
    SHOW TRANSACTION WHERE label = 'first'
    SHOW GLOBAL VARIABLES LIKE 'autoc%'
    SHOW VARIABLES LIKE 'autoc%'
    SHOW WARNINGS
    SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.columns WHERE TABLE_NAME = 't'
    SHOW TIMELINE FROM t ACTION deltacommit LIMIT 1
    SHOW SAVEPOINTS FROM t
    CREATE HOLD h ON t VERSION 2 TTL 900
    DROP HOLD h ON t
    SHOW HOLDS FROM t
""".strip().splitlines()
# A new leader responds to these in the form of its version; see in_common_form.
DESCRIPTIONS = [
    "SHOW CREATE TABLE t",
    "SHOW CREATE TABLE keyed",
    "DESC t",
    "DESCRIBE d.keyed",
    "SHOW FULL COLUMNS FROM t",
    "SHOW FULL COLUMNS FROM keyed",
    "SHOW INDEX FROM t",
    "SELECT * FROM information_schema.columns WHERE TABLE_SCHEMA = 'd'",
]
ROUTES = [
    ("GET", "d/t/_timeline?action=deltacommit&limit=1"),
    ("GET", "d/t/_savepoint"),
    ("GET", "d/t/_savepoint?name=kept"),
    ("POST", "d/t/_hold?name=h&version=2&ttl=900"),
    ("DELETE", "d/t/_hold?name=h"),
    ("GET", "d/t/_hold"),
    ("GET", "d/t/_hold?name=h"),
    ("POST", "d/t/_clean?keep=0"),
    ("GET", "_replicas?db=d&table=t"),
    ("GET", "_tables?db=d&table=none"),
    ("GET", "_transactions?db=d"),
    ("GET", "nodes?id=1"),
    ("POST", "d/t/_declare_lost"),
    ("POST", "d/t/_declare_lost?tablet=999&force=true"),
    ("POST", "nodes/1/recommission"),
    ("POST", "nodes/1/decommission"),
    ("POST", "nodes/9/drop"),
    ("POST", "coordinators/transfer?id=9"),
    ("POST", "coordinators/set-address?id=9&raft=h:1&rpc=h:2&http=h:3"),
]


def connect(node):
    host, port = tide.split_address(node.mysql)
    return pymysql.connect(host=host, port=port, user="root", database="d")


def responses(node):
    """What a coordinator responds over HTTP and MySQL, without times and newer fields."""
    seen = []
    for statement in STATEMENTS:
        body = json.dumps({"stmt": statement})
        seen.append(tide.request(node.http, "POST", "/api/query/internal/d", body).text())
    with connect(node) as db:
        for statement in STATEMENTS:
            with db.cursor() as rows:
                rows.execute(statement)
                seen.append(repr((rows.description, rows.fetchall(), rows.warning_count)))
    for method, route in ROUTES:
        seen.append(tide.request(node.http, method, f"/api/{route}").text())
    seen.append(str(node.get("/rest/v2/manager/node/frontends").json()["data"]["columnNames"][:10]))
    times = r'"(time|closed|closed_us)":[^,}]+|(?<=900, )\d+|(?<=900,)[^],]+'
    added = r'"db":"d",(?="table":"t","bucket")'
    return [re.sub(f"{times}|{added}", "", r) for r in seen]


def descriptions(node):
    """The rows of each description as dictionaries, over HTTP and MySQL."""
    seen = {}
    with connect(node) as db:
        for statement in DESCRIPTIONS:
            body = json.dumps({"stmt": statement})
            data = tide.request(node.http, "POST", "/api/query/internal/d", body).json()["data"]
            names = [column["name"] for column in data["meta"]]
            seen[statement, "http"] = [dict(zip(names, row, strict=True)) for row in data["data"]]
            with db.cursor(pymysql.cursors.DictCursor) as rows:
                rows.execute(statement)
                seen[statement, "mysql"] = list(rows.fetchall())
    return seen


def in_common_form(seen, reference):
    """Leaves out the columns that the reference lacks, and what 0.2 writes as MySQL does."""

    def cell(statement, name, value):
        if name == "Create Table":
            value = re.sub(r",\n  PRIMARY KEY \(`k`\)|/\* NOT PARTITIONED \*/|;$", "", value)
            value = re.sub(r"(?<=` )(INT|STRING|DECIMAL)\b", lambda m: m[0].lower(), value)
            value = value.replace('\\"', '"').replace("'", '"').replace("INDEX `", "KEY `")
            return re.sub(r"\s+", "", value).replace("`text", "`string")
        if name == "Type":
            return value.lower().replace("text", "string")
        if name in ("Key", "COLUMN_KEY"):  # the sort key of a DUPLICATE table is no key in MySQL
            return value in ("true", "YES", "UNI", "PRI") and not statement.endswith(" t")
        if name == "Extra":
            return re.sub("REPLACE|NONE", "", value)
        return value.upper() if name == "Null" else value

    def names(key):
        if key == ("SHOW INDEX FROM t", "mysql"):  # the others were Doris's
            return "Table", "Key_name", "Column_name"
        return reference[key][0]

    return {
        key: [{name: cell(key[0], name, row[name]) for name in names(key)} for row in rows]
        for key, rows in seen.items()
    }


def test_statements_and_operations_between_versions(release, cluster):
    c = cluster(3, 1, programs=release)
    new, _, old = c.coordinators
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING DEFAULT 'é\"' COMMENT 'note', INDEX i (v)")
    for label in "first", "second":
        c.load_ok("t", b"1\ta\n", {"label": label})
    c.sql("CREATE SAVEPOINT kept ON d.t VERSION 1")
    c.create_table("keyed", "k INT NOT NULL, v DECIMAL(5,2) DEFAULT '1.5'", key="UNIQUE")
    expected, described = responses(old), descriptions(old)
    assert sum('"code":0' in r for r in expected) == len(STATEMENTS) + len(ROUTES) - 10

    new.stop()
    new.programs = tide.BIN
    new.start()
    for leader in old, new:
        c.make_leader(leader)
        for node in old, new:
            assert responses(node) == expected, f"{node} with leader {leader}"
            seen = descriptions(node)
            assert leader is new or seen == described
            assert in_common_form(seen, described) == in_common_form(described, described)

    def members_seen_by(node):
        listing = tide.request(node.http, "GET", "/api/coordinators").json()
        return listing["code"] == 0 and [one["id"] for one in listing["data"]["coordinators"]]

    # Coordinators can be replaced through either version, whichever leads.
    for leader, node in (old, new), (new, old):
        c.make_leader(leader)
        c.tool("add-coordinator")
        added = max(c.members())
        assert tide.wait_until("it is listed", lambda node=node: members_seen_by(node))[-1] == added
        tide.run(f"{node.programs}/tidegate", "coordinator", "drop", added, "--url", node.http)
        assert sorted(c.members()) == [1, 2, 3]


def test_sql_means_the_same_on_both_versions(release, cluster):
    """A statement gives the same rows wherever it runs, or fails if it reaches an old node."""
    c = cluster(3, 2, programs=release)
    new, _, old = c.coordinators
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, s STRING", buckets=4, replicas=1)
    c.create_table("numbered", "k BIGINT NOT NULL AUTO_INCREMENT, v INT", key="UNIQUE")
    c.load_ok("t", "".join(f"{k}\ta%{k}\n" for k in range(8)))
    refused = "ALTER TABLE d.t ADD COLUMN c STRUCT<p:INT> DEFAULT '{\"col1\":1}'"
    c.sql(refused, fails=True)  # by the state machine, so the new version replays it
    for node in new, c.participants[0]:
        node.stop()
        node.programs = tide.BIN
        node.start()
        c.wait_healthy()

    def outcomes(node, statement):
        seen = set()
        with connect(node) as db, db.cursor() as rows:
            for _ in 2 * c.participants:
                try:
                    rows.execute(statement)
                    seen.add(tuple(rows.fetchall()))
                except pymysql.Error as error:
                    assert "corrupt" not in str(error)
                    seen.add("error")
        return seen

    for leader in old, new:
        c.make_leader(leader)
        for statement, rows in (
            ("SELECT /*!40001 SQL_NO_CACHE */ count(*) FROM t", ((8,),)),
            (f"SELECT k FROM t WHERE s != '{'x' * 70000}' /*!50000 AND k = 1*/", ((1,),)),
            ("SHOW /*!50002 FULL*/ TABLES LIKE 't'", (("t", "BASE TABLE"),)),
            ("INSERT INTO numbered VALUES (0, 1)", ()),
            ("SELECT * FROM numbered", ((0, 1),)),
        ):
            assert outcomes(new, statement) == {rows}, statement[:80]
        for node in old, new:
            for condition in "s LIKE 'a!%1' ESCAPE '!'", "k = 0x01", "[k][1] = 1", "hex(k) = '1'":
                assert outcomes(node, f"SELECT k FROM t WHERE {condition}") <= {((1,),), "error"}
        assert outcomes(old, "SELECT X'61' FROM t LIMIT 1") == {"error"}
    c.wait_equal_states()

    # Jobs store the same text as this header.
    columns = "0x1, both, k = 0x1 + 10, s = trim(both)"
    for node in c.participants:
        c.load_ok("t", b"5\t x \n", {"columns": columns}, node=node.http)
    assert c.scan("t").count(["15", "x"]) == 2


def test_cluster_stopped_by_an_unreadable_command_starts(release, cluster):
    c = cluster(3, 1, programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", b"1\n")
    statement = "ALTER TABLE d.t ADD COLUMN c DECIMAL(20,10) DEFAULT CURRENT_TIMESTAMP(7)"
    leader = c.leader()
    with contextlib.suppress(*tide.NETWORK_ERRORS):
        body = json.dumps({"stmt": statement})
        tide.request(leader.http, "POST", "/api/query/default_cluster", body)
    leader.wait_exit()
    assert "could not decode command" in leader.log()

    for node in c.nodes():
        node.kill()
    for node in c.nodes():
        node.programs = tide.BIN
        node.start(wait=False)
    c.wait_healthy()
    c.sql(statement, fails=True)
    c.load_eventually("t", b"2\n", {"label": "after"})
    assert c.scan("t") == [["1"], ["2"]]
    c.wait_equal_states()
