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
from pathlib import Path
from urllib.parse import quote

import pymysql
import pytest

import background
import routine_load
import test_routine_load_avro as avro
import tide
import tidegate
from change_stream import ChangeStream, create_table
from export_history import Export
from features import MODELS, Features
from lake_features import LakeFeatures
from mysql_client import connect, query
from object_server import with_s3
from test_iceberg import assert_keys, start_keeping
from test_instants import types_of
from test_labels import assert_refused, expire_versions
from test_snapshots import grow_state

LEVEL = 6
HELD = "hold_feature_level=true"
READER = tide.basic_auth("reader", "secret")
NOW = datetime.datetime.now(datetime.UTC)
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


def call(c, method, path, body=b""):
    response = tide.request(c.address(), method, path, body).json()
    assert response["code"] == 0, f"{path}: {response}"
    return response["data"]


def populate(c, db, s3):
    """Creates a database with data of every kind that feature level 1 has."""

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
    # Read in another zone, both rows or neither would have expired.
    load("expiring", (1, hours_ago(0)), (2, hours_ago(4)))
    c.sql(
        f"LOAD LABEL {db}.{db} (DATA INFILE ('s3://b/*.tsv') INTO TABLE fetched) {with_s3(s3.url)}"
    )
    show = f"SHOW LOAD FROM {db}"
    tide.wait_until("the Broker Load ends", lambda: "FINISHED" in c.sql(show)["data"][0])
    for table in ("updated", "sums", "indexed"):
        call(c, "POST", f"/api/{db}/{table}/_compact")
    load("sums", (1, 1, "unflushed"))


LEVEL_2_STATEMENTS = """
    CREATE TABLE mine (v VARCHAR(5), id INT UNSIGNED PRIMARY KEY, b BLOB, f BIT(3))
    INSERT INTO mine VALUES ('Grüße', 1, X'00FF', 5), ('b', 2, NULL, 0), ('c', 3, '', 1)
    UPDATE mine SET v = 'wrong' WHERE id = 2
    REVERT TABLE mine VERSION 2
    CREATE TABLE journal (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 4
    INSERT INTO journal VALUES (1), (2), (3)
    INSERT INTO journal VALUES (4), (5)
    REVERT TABLE journal VERSION 1
    BEGIN
    INSERT INTO journal VALUES (6), (7)
    DELETE FROM mine WHERE id = 3
    COMMIT
    CREATE VIEW named AS SELECT id, v, hex(b) h FROM mine
    CREATE TABLE dropped AS SELECT k FROM journal
    DROP TABLE dropped
    CREATE TABLE sparse (k INT, a INT, b INT) UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 \
        PROPERTIES ('enable_unique_key_merge_on_write' = 'true')
    INSERT INTO sparse VALUES (1, 1, 1), (2, 2, 2)
""".strip().splitlines()


def populate_level_2(c, db):
    """Adds what only level 2 can store, except exports, which table_features has."""
    with connect(c.leader(), database=db, autocommit=True) as session:
        for statement in LEVEL_2_STATEMENTS:
            query(session, statement)
    headers = {"format": "json", "read_json_by_line": "true", "partial_columns": "true"}
    c.load_ok("sparse", '{"k":1,"a":7}\n{"k":2,"b":8}', {**headers, "columns": "k,a,b"}, db=db)


def check_level_2(c, db):
    def rows(table):
        return c.sql(f"SELECT * FROM {table} ORDER BY 1", db)["data"]

    assert rows("named") == [[1, "Grüße", "00FF"], [2, "b", None]]
    assert rows("journal") == [[4], [5], [6], [7]]
    assert rows("sparse") == [[1, 7, 1], [2, 2, 8]]


LEVEL_4_STATEMENTS = """
    CREATE TABLE checked (k INT, at TIMESTAMP, s STRUCT<p:INT>) UNIQUE KEY(k) \
        PROPERTIES ('exact' = 'true', 'erasure_seconds' = '864000', 'export' = 'false', \
        'row_ttl.seconds' = '0', 'row_ttl.time_zone' = 'UTC')
    INSERT INTO checked VALUES (1, '2024-02-29 12:00:00', '{"p":1}')
    ALTER TABLE checked MODIFY COLUMN s STRUCT<p:BIGINT,q:STRING>
    CREATE TABLE rerun (k INT NOT NULL, v INT) AUTO PARTITION BY LIST (k) ()
    INSERT INTO rerun VALUES (1, 1), (2, 1)
    INSERT OVERWRITE TABLE rerun PARTITION (*) VALUES (2, 2)
""".strip().splitlines()


def populate_level_4(c, db):
    """Adds the tables that only level 4 can store. The tests of jobs and reports have the rest."""
    for statement in LEVEL_4_STATEMENTS:
        c.sql(statement, db)
    c.load_ok("rerun", "3\t3", {"label": "run+1", "comment": "why"}, db=db)
    call(c, "POST", f"/api/{db}/rerun/_freshness", '{"within_s": 86400}')


def check_level_4(c, db):
    ((_, at, nested),) = c.sql("SELECT * FROM checked", db)["data"]
    assert (at, json.loads(nested)) == ("2024-02-29 12:00:00", {"p": 1, "q": None})
    definition = c.sql("SHOW CREATE TABLE checked", db)["data"][0][1]
    for text in '"exact" = "true"', '"erasure_seconds" = "864000"', '"export" = "false"':
        assert text in definition
    assert c.sql("SELECT * FROM rerun ORDER BY k", db)["data"] == [[1, 1], [2, 2], [3, 3]]
    assert c.load("rerun", "", {"label": "run+1"}, db=db)["ExistingJobStatus"] == "FINISHED"
    assert call(c, "POST", f"/api/{db}/rerun/_freshness", '{"incomplete": []}')["due_in_s"] > 0


def populate_level_5(c, db):
    """Adds what only level 5 can store. The tests of jobs and clients have the rest."""
    c.sql("CREATE TABLE packed (k INT, v VARCHAR(3)) PROPERTIES ('compression' = 'lz4')", db)
    c.sql("ALTER TABLE packed SET ('time_zone' = 'Asia/Tokyo')", db)
    c.load_ok("packed", "1\ttruncated", {"exact": "false"}, db=db)
    begun = c.two_phase({"txn_operation": "begin", "label": "joined"}, db)
    part = {"txn_id": begun["txn_id"], "label": "part"}
    c.precommit("packed", "2\tb", part, db=db)
    c.commit(begun["txn_id"], db)


def check_level_5(c, db):
    assert c.scan("packed", db=db) == [["1", "tru"], ["2", "b"]]
    definition = c.sql("SHOW CREATE TABLE packed", db)["data"][0][1].lower()
    assert '"compression" = "lz4"' in definition and "asia/tokyo" in definition
    assert c.load_state("joined", db) == "VISIBLE"


def populate_all(c, db, s3):
    populate(c, db, s3)
    populate_level_2(c, db)
    populate_level_4(c, db)
    populate_level_5(c, db)


def check_all(c, db):
    """Checks the tables that observe() does not read."""
    check_level_2(c, db)
    check_level_4(c, db)
    check_level_5(c, db)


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
        if table != "updated":  # level 6 changes its default feed; see test_safe_defaults.py
            routes.append("_changes?after=0")
        for route in (*routes, "_changes?after=0&mode=cdc"):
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
def table_features(c, exports):
    """Changes and checks one table of each key model meanwhile, with SQL writes and exports."""
    kinds = [LakeFeatures] + [Features] * (len(MODELS) - 1)
    workloads = [kind(c, "d", {}, (), number) for number, kind in enumerate(kinds)]
    workloads[0].folder = exports
    workloads[1].replication = True
    stop = threading.Event()
    for workload in workloads:
        workload.prepare()
        workload.start(stop)
    try:
        yield
    finally:
        stop.set()
    # The first to finish purges the recycle bin, where another may have left its table.
    for workload in workloads:
        for thread in workload.threads:
            thread.join(tide.DEADLINE_S)
        workload.model.recover()
    for workload in workloads:
        assert workload.finish(tide.DEADLINE_S) == []
        assert len(workload.model.versions) > 10, workload.counts


def test_rolling_upgrade(release, cluster, s3, broker, tmp_path):
    old, new = release, tide.BIN
    c = cluster(3, 3, ["snapshot_bytes=64k"], [f"export_folders={tmp_path}"], programs=old)
    c1, c2, c3 = c.coordinators
    p1, p2, p3 = c.participants
    c.sql("CREATE USER reader IDENTIFIED WITH caching_sha2_password BY 'secret'")
    populate_all(c, "before", s3)
    audit = c.sql("SHOW AUDIT LIMIT 1000")["data"]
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
        check_all(c, "before")

    def check_new_database(db, leader):
        c.make_leader(leader)
        populate_all(c, db, s3)
        check_all(c, db)
        for node in (p1, p3):
            assert observe(c, node, db) == expected, f"{db} on {node}"
        assert all(node.alive() for node in c.nodes())

    def levels():
        return {node.metric("tidegate_feature_level") for node in c.coordinators}

    with background.Loads(c, "t") as loads, table_features(c, tmp_path):
        c1.set_option("hold_feature_level", "true")
        for node in (p1, c1):
            restart(node, new)
        check_new_database("old_leader", c3)
        check_new_database("new_leader", c1)
        for node in (p2, c2, c3, p3):
            restart(node, new)
        check_new_database("held", c2)
        assert levels() == {LEVEL - 1}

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
            assert re.search("at feature level|incompatible version", node.refuses(old))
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
    assert c.sql("SHOW AUDIT LIMIT 10000")["data"][-len(audit) :] == audit


def test_jobs_on_a_new_participant_report_to_an_old_leader(release, cluster, s3, broker):
    """The loads round a key, so their reports count a changed value."""
    c = cluster(1, 1, programs=release)
    (participant,) = c.participants
    participant.stop()
    participant.programs = tide.BIN
    participant.start()
    c.wait_healthy()

    job = routine_load.start(c, broker.address, "streamed", exact="false")
    broker.produce("streamed", ["1.5\ta"])
    job.wait_keys([1])

    s3.objects["c.tsv"] = b"3.5\tc\n"
    c.create_table("fetched", "k INT, v STRING")
    c.sql(f"LOAD LABEL d.l (DATA INFILE ('s3://b/*.tsv') INTO TABLE fetched) {with_s3(s3.url)}")
    show = "SHOW LOAD FROM d"
    tide.wait_until("the Broker Load ends", lambda: "FINISHED" in c.sql(show)["data"][0])
    assert sorted(k for k, _ in c.scan("fetched")) == ["1", "2", "3"]


def wait_level(c, level):
    tide.wait_until(
        f"the level is {level}", lambda: c.leader().metric("tidegate_feature_level") == level
    )


def upgrade_in_turn(c):
    """Yields before the upgrade of a cluster of two nodes, between the nodes, and at the new level."""
    yield
    for node in c.participants + c.coordinators:
        node.stop()
        node.programs = tide.BIN
        node.start()
        c.wait_healthy()
        yield
    wait_level(c, LEVEL)
    yield


def test_routine_loads_continue(release, cluster, broker):
    """One job orders change events, one reads Avro, and one adds columns."""
    c = cluster(1, 1, programs=release)
    r, stream = tide.seeded_random(), ChangeStream(2)
    broker.create_topic("changes", 2)
    broker.create_topic("t")
    with contextlib.closing(avro.StubRegistry()) as registry:
        registry.add(1, routine_load.record("Row", k="int", v="string"))
        from_avro = avro.start(c, broker, registry)
        create_table(c, "changes")
        ordered = routine_load.Job(c, broker.address, "changes", envelope="debezium")
        c.create_table("streamed", "k INT, position BIGINT")
        metadata = "INCLUDE METADATA (OFFSET AS position)"
        evolving = routine_load.Job(
            c, broker.address, "streamed", metadata, format="json", evolve="true"
        )
        for step, _ in enumerate(upgrade_in_turn(c)):
            sent = len(stream.records)
            stream.write_randomly(r, keys=30, count=100)
            broker.produce_records("changes", stream.records[sent:])
            broker.produce("t", [avro.message(1, step, "a")])
            broker.produce("streamed", [json.dumps({"k": step, f"f{step}": "a"})])
            stream.check(ordered)
            for job in from_avro, evolving:
                job.wait_keys(range(step + 1))
            newest = f"SELECT position, f{step} FROM d.streamed WHERE k = {step}"
            assert c.sql(newest)["data"] == [[step, "a"]]


def test_exports_continue(release, cluster, tmp_path):
    """One export keeps a dropped partition, and one has instants and an erasure deadline."""
    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"], programs=release)
    c.lake = tmp_path
    c.sql("CREATE DATABASE d")
    keeping = start_keeping(c, "keeping")
    erasing = Export(c, "erasing", "(k INT, v TIMESTAMP) UNIQUE KEY(k)")
    erasing.sql("ALTER TABLE @ SET ('erasure_seconds' = '864000')")
    erasing.start()
    keys = [1, 101, 201]
    for step, _ in enumerate(upgrade_in_turn(c)):
        keys.append(102 + step)
        keeping.insert(keys[-1:])
        erasing.insert([step], "'2024-01-01 12:00:00'")
        assert_keys(keeping, *keys)
        keeping.refuses("ALTER TABLE @ MODIFY COLUMN v LARGEINT", "add a new column")
        table = erasing.wait()
        assert types_of(table)["v"][1] == "timestamptz"
        assert len(table.read(table.version)[1]) == step + 1


def test_labels_and_reports_remain(release, cluster):
    c = cluster(1, 1, ["precommit_timeout_s=1", "clean_interval_ms=50"], programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", key="UNIQUE")
    c.load_ok("t", "1", {"label": "undone", "comment": "why"})
    c.sql("REVERT TABLE d.t VERSION 1")
    expire_versions(c, "t")
    c.precommit("t", "2", {"label": "forgotten"})
    c.wait_load_state("forgotten", "ABORTED")
    incomplete = [{"table": "refunds", "reason": "no file today", "stopped": True}]
    call(c, "POST", "/api/d/t/_freshness", json.dumps({"incomplete": incomplete}))
    for _ in upgrade_in_turn(c):
        assert_refused(c, "t", "undone", "was reverted")
        assert "why" in [i.get("comment") for i in c.status("/api/d/t/_timeline")["instants"]]
        problems = {problem["name"] for problem in c.status("/api/status")["problems"]}
        assert {"precommit_expired", "tables_stopped"} <= problems


def test_daily_job_during_the_upgrade(release, cluster, tmp_path):
    """The previous command works at each step. This release's recognizes what that one has loaded."""
    c = cluster(1, 1, programs=release)
    (path := tmp_path / "rows.csv").write_text("id,note,at\n1,,2026-01-01T00:00:00Z\n2,x,\n")
    old = Path(release, "tidegate")

    def load(program, table, *flags):
        return tide.run(program, "load", "--url", c.address(), f"d.{table}", path, *flags)

    for flags in ["--create"], ["--label", "old"]:
        load(old, "t", *flags)
    for step, _ in enumerate(upgrade_in_turn(c)):
        check = f"--check=SELECT * FROM t{step} WHERE id < 0"
        load(old, f"t{step}", "--create", "--key=id", "--shared-keys=refuse", check)
        assert [row[:2] for row in c.scan(f"t{step}")] == [["1", "\\N"], ["2", "x"]]
    for program in old, "tidegate":
        assert "Already loaded" in load(program, "t")
        assert "stored the same input" in load(program, "t", "--label", "old")
    assert len(c.scan("t")) == 4


def test_files_of_the_previous_command_enter_the_list(release, cluster, tmp_path, monkeypatch):
    c = cluster(1, 1, tide.WAIT_VISIBLE, programs=release)
    monkeypatch.setenv("TIDEGATE_URL", c.address())
    (inbox := tmp_path / "inbox").mkdir()
    paths = [inbox / f"day{day}.csv" for day in range(4)]
    for day, path in enumerate(paths):
        path.write_text(f"day,note\n{day},x\n")
    for names in paths[:1], paths[1:3]:
        tide.run(Path(release, "tidegate"), "load", "d.t", *names, "--create")
    upgrade_at_once(c)
    assert "1 loaded, 3 known" in tide.run("tidegate", "load", "d.t", inbox)
    # Only the flags of the new command's own load are known.
    output = tide.run("tidegate", "load", "d.t", inbox, "--where=day >= 0", status=1)
    assert "0 loaded, 3 known, 0 waiting, 1 rejected: day3.csv" in output
    assert tide.run("tidegate", "files", "d.t").count("imported") == 3 and len(c.scan("t")) == 4


def test_clients_are_upgraded_last(release, cluster, tmp_path, monkeypatch):
    """Until all nodes are upgraded they send nothing, except for the commands that serve an upgrade."""
    c = cluster(1, 1, tide.WAIT_VISIBLE, programs=release)
    monkeypatch.setenv("TIDEGATE_URL", c.address())
    (path := tmp_path / "rows.csv").write_text("k,v,at\n1,a,2026-01-01T00:00:00Z\n2,,\n")
    commands = [
        ("load", "d.t", path, "--create", "--key=k"),
        ("sql", "CREATE DATABASE e"),
        ("scan", "d.t"),
        ("backup", "create", "--all", tmp_path / "backup"),
    ]
    client = tidegate.connect(c.address())

    for node in c.coordinators + c.participants:
        for command in commands:
            assert "upgrade the cluster first" in tide.run("tidegate", *command, status=1)
        with pytest.raises(tidegate.RequestError, match="upgrade the cluster first"):
            client.load("d.frames", {"k": [1]}, create=True)
        assert not {"d", "e"} & {name for (name,) in c.sql("SHOW DATABASES")["data"]}
        for command in "status", "status --ready", "node list", "coordinator list":
            assert "upgrade the cluster" not in tide.run("tidegate", *command.split(), status=None)
        node.stop()
        node.programs = tide.BIN
        if node in c.coordinators:
            node.set_option("hold_feature_level", "true")
        node.start()
        c.wait_healthy()

    assert c.leader().metric("tidegate_feature_level") == LEVEL - 1
    for command in commands:
        tide.run("tidegate", *command)
    with pytest.raises(tidegate.RequestError, match="would erase its value"):
        client.load("d.t", {"k": [1]})
    txn = client.transaction("d", if_unchanged=True)
    txn.load("frames", {"k": [1], "at": [NOW]}, create=True, key="k")
    txn.commit()
    assert client.read("d.frames").num_rows == 1
    assert [row[:2] for row in c.scan("t")] == [["1", "a"], ["2", "\\N"]]


def test_truncate_of_the_previous_mirror(release, cluster):
    """It sends an overwrite of zero bytes. tests/mirror/test_previous_release.py runs that program."""
    c = cluster(1, 1, programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", key="UNIQUE")
    for step, _ in enumerate(upgrade_in_turn(c)):
        c.load_ok("t", b"1\n")
        txn = c.begin(f"mirror-1-{step}")
        c.precommit("t", b"", {"txn_id": txn, "strict_mode": "true", "overwrite": "true"})
        c.commit(txn)
        assert c.scan("t") == []


def switch(c, programs, is_held):
    """Kills all nodes, and starts them with these programs."""
    for node in c.nodes():
        node.kill()
        node.programs = programs
    for node in c.coordinators:
        node.set_option("hold_feature_level", str(is_held).lower())
    c.start_stopped()
    c.wait_healthy()


def upgrade_at_once(c):
    switch(c, tide.BIN, is_held=False)
    wait_level(c, LEVEL)


def test_both_releases_replay_the_log_alike(release, cluster, s3):
    c = cluster(3, 3, programs=release)
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate_all(c, "d", s3)
    node = c.follower()
    node.stop()
    node.programs = tide.BIN
    node.start()
    c.make_leader(node)
    c.wait_equal_states()


def test_upgraded_coordinators_agree(release, cluster, s3):
    """One restores a snapshot of the previous release, and the others replay its whole log."""
    c = cluster(3, 3, programs=release)
    restoring = c.follower()
    restoring.stop()
    restoring.set_option("snapshot_bytes", "64k")
    restoring.start()
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate_all(c, "d", s3)
    grow_state(c, "large")
    tide.wait_until("it has a snapshot", lambda: list(Path(restoring.data).glob("raft/snap*.meta")))
    upgrade_at_once(c)
    for node in c.coordinators:
        restoring.wait_log(f"state_agrees id={node.id}")
    assert "restored index" in restoring.log()
    assert not any("state_differs" in node.log() for node in c.coordinators)


def test_backup_and_recycle_bin(release, cluster, s3, tmp_path):
    old, new = cluster(programs=release), cluster()
    old.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate_all(old, "d", s3)
    old.sql("SET GLOBAL time_zone = 'Europe/Berlin'")
    expected = latest_rows(old.participants[0], "d")
    tide.run(f"{release}/tidegate", "backup", "create", "--url", old.address(), "--all", tmp_path)
    tide.run("tidegate", "backup", "restore", "--url", new.address(), "--all", tmp_path)
    upgrade_at_once(old)
    for c in old, new:
        assert latest_rows(c.participants[0], "d") == expected
        check_all(c, "d")
        read(c.participants[0], "d", "types", "_scan", auth=READER)
        assert c.load("types", b"", {"label": "used"})["ExistingJobStatus"] == "FINISHED"
        assert c.sql("SELECT @@global.time_zone")["data"] == [["Europe/Berlin"]]
    old.sql("RECOVER TABLE d.dropped")
    assert old.scan("dropped") == old.scan("journal")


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


def responses(node):
    """What a coordinator responds over HTTP and MySQL, without times and the ids of tables."""
    seen = []
    for statement in STATEMENTS:
        body = json.dumps({"stmt": statement})
        seen.append(tide.request(node.http, "POST", "/api/query/internal/d", body).text())
    with connect(node, database="d") as db:
        for statement in STATEMENTS:
            with db.cursor() as rows:
                rows.execute(statement)
                seen.append(repr((rows.description, rows.fetchall(), rows.warning_count)))
    for method, route in ROUTES:
        seen.append(tide.request(node.http, method, f"/api/{route}").text())
    seen.append(str(node.get("/rest/v2/manager/node/frontends").json()["data"]["columnNames"][:10]))
    times = r'"(time|closed|closed_us)":[^,}]+|(?<=900, )\d+|(?<=900,)[^],]+'
    ids = r'"table_id":\d+,|,"table_id":\d+(?=})'
    return [re.sub(f"{times}|{ids}", "", r) for r in seen]


def descriptions(node):
    """The rows of each description as dictionaries, over HTTP and MySQL."""
    seen = {}
    with connect(node, database="d") as db:
        for statement in DESCRIPTIONS:
            body = json.dumps({"stmt": statement})
            data = tide.request(node.http, "POST", "/api/query/internal/d", body).json()["data"]
            names = [column["name"] for column in data["meta"]]
            seen[statement, "http"] = [dict(zip(names, row, strict=True)) for row in data["data"]]
            with db.cursor(pymysql.cursors.DictCursor) as rows:
                rows.execute(statement)
                seen[statement, "mysql"] = list(rows.fetchall())
    return seen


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
            assert descriptions(node) == described

    def members_seen_by(node):
        listing = tide.request(node.http, "GET", "/api/coordinators").json()
        return listing["code"] == 0 and [one["id"] for one in listing["data"]["coordinators"]]

    # Coordinators can be replaced through either version, whichever leads.
    c.programs = tide.BIN
    for leader, node in (old, new), (new, old):
        c.make_leader(leader)
        c.tool("add-coordinator")
        added = max(c.members())
        assert tide.wait_until("it is listed", lambda node=node: members_seen_by(node))[-1] == added
        tide.run(f"{node.programs}/tidegate", "coordinator", "drop", added, "--url", node.http)
        assert sorted(c.members()) == [1, 2, 3]


def test_nested_values_between_versions(release, cluster):
    """Each version loads for the other's replicas, reads from them, and hashes their rows alike."""
    c = cluster(1, 2, ["compare_interval_s=1"], programs=release)
    c.sql("CREATE DATABASE d")
    columns = "k INT, s STRUCT<f:ARRAY<FLOAT>,m:MAP<DATE,STRING>>"
    c.create_table("spread", columns, key="UNIQUE", buckets=4, replicas=1)
    c.create_table("copied", columns, key="UNIQUE", replicas=2)
    value = {"f": [0.1, None, "nan"], "m": {"2026-01-02": "é\n"}}
    expected = []

    for _ in upgrade_in_turn(c):
        for node in c.participants:
            rows = [{"k": len(expected) + n, "s": value} for n in range(8)]
            expected += rows
            for table in "spread", "copied":
                c.load_ok(
                    table,
                    json.dumps(rows),
                    {"format": "json", "strip_outer_array": "true"},
                    node=node.http,
                )
        for node, table in itertools.product(c.participants, ["spread", "copied"]):
            where = quote("s['m']['2026-01-02'] IS NOT NULL")
            lines = node.get(f"/api/d/{table}/_scan?order=key&where={where}").text().splitlines()
            assert [json.loads(line) for line in lines] == expected
        c.wait_published()
        enough = c.leader().metric("tidegate_comparisons_total") + 2
        tide.wait_until(
            "the replicas are compared",
            lambda enough=enough: c.leader().metric("tidegate_comparisons_total") >= enough,
        )
        assert c.leader().metric("tidegate_comparison_mismatches_total") == 0


def test_new_format_needs_a_new_participant(release, cluster):
    c = cluster(1, 1, programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.coordinators[0].stop()
    c.coordinators[0].programs = tide.BIN
    c.coordinators[0].start()
    c.wait_healthy()
    path = "/api/query/default_cluster/d?format=arrow"
    response = tide.request(c.address(), "POST", path, json.dumps({"stmt": "SELECT * FROM t"}))
    assert "upgrade all nodes" in response.text()


def test_sql_means_the_same_on_both_versions(release, cluster):
    """A statement gives the same rows wherever it runs."""
    c = cluster(3, 2, programs=release)
    new, _, old = c.coordinators
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, s STRING", buckets=4, replicas=1)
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
        with connect(node, database="d") as db, db.cursor() as rows:
            for _ in 2 * c.participants:
                rows.execute(statement)
                seen.add(tuple(rows.fetchall()))
        return seen

    for leader in old, new:
        c.make_leader(leader)
        for statement, rows in (
            ("SELECT /*!40001 SQL_NO_CACHE */ count(*) FROM t", ((8,),)),
            (f"SELECT k FROM t WHERE s != '{'x' * 70000}' /*!50000 AND k = 1*/", ((1,),)),
            ("SHOW /*!50002 FULL*/ TABLES LIKE 't'", (("t", "BASE TABLE"),)),
        ):
            assert outcomes(new, statement) == {rows}, statement[:80]
        for node in old, new:
            for condition in "s LIKE 'a!%1' ESCAPE '!'", "k = 0x01", "[k][1] = 1", "hex(k) = '1'":
                assert outcomes(node, f"SELECT k FROM t WHERE {condition}") == {((1,),)}
        assert outcomes(old, "SELECT X'61' FROM t LIMIT 1") == {((b"a",),)}
    c.wait_equal_states()

    # Jobs store the same text as this header.
    columns = "0x1, both, k = 0x1 + 10, s = trim(both)"
    for node in c.participants:
        c.load_ok("t", b"5\t x \n", {"columns": columns}, node=node.http)
    assert c.scan("t").count(["15", "x"]) == 2
