# SPDX-License-Identifier: Apache-2.0
"""Routine work on either side neither interrupts the mirror nor undoes what its user has set."""

import contextlib
from pathlib import Path

import pytest

import tide
from lossy_proxy import LossyProxy
from mirrored import Mirrored, read_lake

pytestmark = pytest.mark.long

PARTITIONED = """CREATE TABLE p (k int PRIMARY KEY) PARTITION BY RANGE (k);
    CREATE TABLE p0 PARTITION OF p FOR VALUES FROM (0) TO (10);
    CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (10) TO (20);
    INSERT INTO p VALUES (1), (11)"""
TABLE = "CREATE TABLE t (k int PRIMARY KEY, v int, at date); INSERT INTO t VALUES (1, 1), (2, 2)"


@pytest.fixture
def m(postgres, node):
    with contextlib.closing(Mirrored(postgres, node)) as m:
        m.lake = Path(node.folder, "exports", m.db)
        yield m


def wait_logged(m, text):
    tide.wait_until(f"the log has '{text}'", lambda: text in m.log())


def test_mirror_is_no_archive(m):
    export = "--export", str(m.lake), "--property"
    m.source(PARTITIONED)
    for refused in "keep_dropped_partitions=TRUE", "skip_to_version=1", "accept_loss=1":
        assert "does not apply to a mirror" in m.run("--once", *export, refused, status=1)
    assert [m.db] not in m.cluster.sql("SHOW DATABASES")["data"]

    m.start(*export, "keep_dropped_partitions=false")
    tide.wait_until("it is exported", (m.lake / "_tidegate/set.json").exists)
    warning = f"export {m.db}.lake has keep_dropped_partitions"
    assert warning not in m.log()
    m.target("PAUSE EXPORT lake")
    m.target("ALTER EXPORT lake PROPERTIES ('keep_dropped_partitions' = 'true')")
    m.source("DROP TABLE p0")
    wait_logged(m, warning)


def test_another_write_mode_than_that_of_the_export(m):
    export = "--once", "--export", str(m.lake), "--property"
    m.source(TABLE)
    m.run(*export, "write_mode=merge-on-read")
    output = m.run(*export, "write_mode=copy-on-write")
    assert f"export {m.db}.lake stays merge-on-read" in output
    for statement in output.split("to change it, run: ")[1].splitlines()[0].split(";"):
        m.target(statement)
    assert "stays" not in m.run(*export, "write_mode=copy-on-write")


def test_maintenance_in_tidegate_causes_no_copy(m):
    m.source(TABLE)
    m.sync()
    m.target("CLUSTER TABLE t BUCKETS 2")
    m.target("CLUSTER TABLE t")
    m.target("CREATE INDEX by_v ON t (v)")
    m.target("ALTER TABLE t SET ('retention_seconds' = '1000')")
    m.target("CLUSTER TABLE t BUCKETS 3")
    m.source("ALTER TABLE t ADD w int; UPDATE t SET w = k")
    assert not m.sync()
    m.target("CLUSTER TABLE t BUCKETS 4")
    m.target("DELETE FROM t WHERE k = 1")
    m.target("CLUSTER TABLE t BUCKETS 5")
    assert m.sync() == {"t"}


@pytest.mark.parametrize("has_write", [False, True])
def test_rebucketing_directly_before_a_load(m, has_write):
    m.source(TABLE)
    with contextlib.closing(LossyProxy(m.cluster.coordinators[0].http)) as proxy:
        m.start(addresses=proxy.address)
        m.wait_equal()
        with proxy.hold(b'"txn_id"') as wait_held:  # the response that begins a transaction
            m.source("UPDATE t SET v = 3 WHERE k = 2")
            wait_held()
            if has_write:
                m.target("DELETE FROM t WHERE k = 1")
            m.target("CLUSTER TABLE t BUCKETS 2")
        tide.wait_until("it arrives", lambda: m.target("SELECT k FROM t WHERE v = 3"))
        m.source("UPDATE t SET v = 4 WHERE k = 2")
        m.wait_equal()
    assert ("it was changed in Tidegate" in m.log()) == has_write


def test_mirror_follows_while_verify_waits_for_a_transaction(m):
    def begin(connection):
        connection.execute("BEGIN")
        return connection.execute("SELECT pg_current_xact_id()::text").fetchone()[0]

    def assert_follows(value):
        m.source(f"UPDATE t SET v = {value}")
        m.wait_equal()

    m.source(TABLE)
    m.start()
    m.wait_equal()
    with m.postgres.connect("postgres") as first, m.postgres.connect("postgres") as second:
        xid = begin(first)
        verify = m.start("--verify")
        wait_logged(m, f"it waits for transaction {xid} to end")
        assert_follows(3)
        assert "making way" not in m.log()
        xid = begin(second)  # only the snapshot finds this one
        first.execute("COMMIT")
        wait_logged(m, f"it waits for transaction {xid} to end")
        assert "could not take a snapshot" in m.log()
        assert_follows(4)
    assert verify.wait(100) == 0


def table_id(m, name):
    return {entry["table"]: entry["id"] for entry in m.listed_tables()}[name]


def rebuild(value, columns="k int PRIMARY KEY, v int, at date"):
    return f"""CREATE TABLE n ({columns}); INSERT INTO n (k, v) VALUES (7, {value});
        DROP TABLE t; ALTER TABLE n RENAME TO t"""


def test_rebuilt_table_keeps_its_table_and_its_folder(m):
    m.source(TABLE)
    m.sync("--export", str(m.lake), "--property", "interval=1")
    before = table_id(m, "t")
    m.source("UPDATE t SET v = 0", rebuild(3), "INSERT INTO t VALUES (8)")
    assert m.sync() == {"t"}

    # The next one is rebuilt again, and the mirror killed, before its copy can begin.
    m.source(rebuild(4))
    with m.postgres.connect(m.db) as writer:
        writer.execute("BEGIN; INSERT INTO t VALUES (9)")
        child = m.start()
        wait_logged(m, "the copy of table t is delayed")
        child.kill()
        assert m.states()["t"] == "copying"
        assert m.target("SELECT k, v FROM t ORDER BY k") == [[7, 3], [8, None]]
    m.source(rebuild(5))
    assert m.sync() == {"t"} and table_id(m, "t") == before
    tide.wait_until("it is exported", lambda: read_lake(m.lake)[1].get("t") == m.expected()["t"])
    assert {path.name for path in m.lake.iterdir()} == {"t", "_mirror", "_tidegate"}

    m.source(rebuild(6, "v int, k int PRIMARY KEY, at date"))
    assert m.sync() == {"t"} and "dropping table" not in m.log()


def settings(m):
    """The lines of t's indexes and properties."""
    lines = m.target("SHOW CREATE TABLE t")[0][1].splitlines()
    return {line.strip(" ,") for line in lines if line.startswith(('"', "  INDEX", "  UNIQUE"))}


@pytest.mark.parametrize("state", ["current", "copying", "skipped"])
def test_rebuild_from_a_table_that_the_mirror_has_seen(m, state):
    m.source(TABLE)
    m.sync()
    m.target("ALTER TABLE t SET ('erasure_seconds' = '99999999', 'export' = 'false')")
    before = table_id(m, "t"), settings(m)
    m.source("CREATE TABLE n (LIKE t); INSERT INTO n VALUES (7)")
    add_key = "ALTER TABLE n ADD PRIMARY KEY (k);"
    with m.postgres.connect(m.db) as writer:
        if state == "skipped":  # t stops too, so its drop does not wait for the position
            m.source("ALTER TABLE t REPLICA IDENTITY NOTHING")
        else:
            m.source(add_key)
        if state == "copying":
            writer.execute("BEGIN; INSERT INTO n VALUES (8)")
        child = m.start()
        tide.wait_until(f"n is {state}", lambda: m.states().get("n") == state)
        child.kill()
    m.source(f"{add_key if state == 'skipped' else ''} DROP TABLE t; ALTER TABLE n RENAME TO t")
    assert m.sync() == {"t"} and (table_id(m, "t"), settings(m)) == before


def test_rebuild_outlasts_a_refused_drop_and_a_kill(m):
    m.source(TABLE, "CREATE TABLE n (LIKE t INCLUDING ALL); INSERT INTO n VALUES (7)")
    m.sync()
    before = table_id(m, "t")
    m.source("DROP TABLE t; ALTER TABLE n RENAME TO t")
    with contextlib.closing(LossyProxy(m.cluster.coordinators[0].http)) as proxy:
        # The refusal never ends, because the proxy may read the last request after the kill.
        proxy.refused_text = b"DROP TABLE IF EXISTS `n`"
        child = m.start(addresses=proxy.address)
        wait_logged(m, "table t is delayed")
        child.kill()
    assert m.target("SELECT k FROM t ORDER BY k") == [[1], [2]]
    m.target("DROP TABLE n")  # as if the mirror had been killed directly after that statement
    assert m.sync() == {"t"} and table_id(m, "t") == before


def test_replaced_table_keeps_its_properties(m):
    m.source(TABLE, "UPDATE t SET at = '2999-01-01'")
    m.sync()
    for properties in (
        "'retention_seconds' = '31536000', 'retention_versions' = '5', 'clustering_loads' = 'off'",
        "'erasure_seconds' = '99999999', 'export' = 'false'",
        "'bloom_filter_columns' = 'v'",
        "'exact' = 'true'",
        "'export.partition_by' = 'day(at)'",
        "'time_zone' = 'Europe/Berlin'",
        "'row_ttl.column' = 'at', 'row_ttl.seconds' = '1000'",
    ):
        m.target(f"ALTER TABLE t SET ({properties})")
    m.target("CREATE UNIQUE INDEX one_v ON t (v) NOT ENFORCED")
    m.sync()
    before, old_id = settings(m), table_id(m, "t")
    m.source("ALTER TABLE t ALTER k TYPE bigint")
    assert m.run("--once").count("copied table") == 1
    assert table_id(m, "t") != old_id and settings(m) == before and not m.sync()

    m.source(rebuild(1, "k int PRIMARY KEY, v int"))
    assert 'the setting "row_ttl.column" = "at", ' in m.run("--once")
    kept = {line for line in before if "row_ttl" not in line and "partition_by" not in line}
    assert settings(m) == kept and not m.sync()


def test_source_changes_the_column_that_partitions_the_export(m):
    m.source(TABLE)
    m.sync()
    m.target("ALTER TABLE t SET ('export.partition_by' = 'v')")
    m.source("ALTER TABLE t ALTER v TYPE bigint")
    m.sync()
    assert any("partition_by" in line for line in settings(m))
    m.source("ALTER TABLE t DROP v")
    m.sync()
    assert not any("partition_by" in line for line in settings(m))


def test_refused_setting_does_not_stop_a_replacement(m):
    m.source(TABLE)
    m.sync()
    m.target("ALTER TABLE t SET ('time_zone' = 'Europe/Berlin')")
    m.sync()
    m.source("ALTER TABLE t ADD seen timestamptz; UPDATE t SET seen = '2020-06-01 10:00+00'")
    m.source("ALTER TABLE t ALTER k TYPE bigint")
    assert m.sync() == {"t"} and 'the setting "time_zone" = "Europe/Berlin"' in m.log()


def test_replaced_table_keeps_its_compression_and_its_replicas(postgres):
    with (
        tide.Cluster(participants=2) as cluster,
        contextlib.closing(Mirrored(postgres, cluster)) as m,
    ):
        m.source(TABLE)
        m.sync()
        m.target("DROP TABLE t")
        m.target("""CREATE TABLE t (k int) UNIQUE KEY(k)
            PROPERTIES ('compression' = 'lz4', 'replication_num' = '1')""")
        assert m.sync() == {"t"}
        assert {'"compression" = "lz4"', '"replication_num" = "1"'} <= settings(m)


def test_wait_for_a_deletion_is_not_reported_as_a_copy(m):
    m.source(PARTITIONED)
    m.sync()
    m.source("DROP TABLE p0", TABLE)
    with m.postgres.connect(m.db) as writer:
        writer.execute("BEGIN; INSERT INTO p VALUES (12); INSERT INTO t VALUES (3)")
        m.start()
        wait_logged(m, "the copy of table t is delayed")
        # A second copy that waits, whose report comes after any for p.
        m.source("CREATE TABLE u (k int); ALTER TABLE u REPLICA IDENTITY FULL")
        wait_logged(m, "the copy of table u is delayed")
        assert m.states()["p"] == "altering" and "the copy of table p" not in m.log()
    m.wait_equal()
