# SPDX-License-Identifier: Apache-2.0
"""Restore on real processes. Layouts and retention are in unit/participant/storage/compact."""

import pytest

import tide
from tide import wait_until

TENS = "PARTITION BY RANGE(k) (FROM (0) TO (20) INTERVAL 10) DISTRIBUTED BY HASH(k) BUCKETS 2"
MODELS = {  # and the values of key 1 after loading 5, undoing 9, and loading 7
    "dup": ("(k INT, v INT) DUPLICATE KEY(k)", "", ["5", "7"]),
    "mor": ("(k INT, v INT) UNIQUE KEY(k)", '"enable_unique_key_merge_on_write"="false"', ["7"]),
    "mow": ("(k INT, v INT) UNIQUE KEY(k)", '"enable_unique_key_merge_on_write"="true"', ["7"]),
    "seq": ("(k INT, v INT) UNIQUE KEY(k)", '"function_column.sequence_col"="v"', ["7"]),
    "agg": ("(k INT, v INT SUM) AGGREGATE KEY(k)", "", ["12"]),
}


def start(cluster, participants=1):
    c = cluster(1, participants, ["clean_interval_ms=50"], ["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    return c


def post(c, route, table="t"):
    return tide.request(c.address(), "POST", f"/api/d/{table}/{route}")


def restore(c, parameters, table="t"):
    response = post(c, f"_restore?{parameters}", table)
    assert response.status == 200, response.text()
    version = response.json()["data"]["version"]
    wait_until("it is visible", lambda: c.status(f"/api/d/{table}/_timeline")["version"] >= version)
    return version


def clean(c, table="t"):
    wait_until(
        "clean completes",
        lambda: post(c, "_clean?keep=1", table).json()["data"]["state"] == "COMPLETED",
    )


def partitions(c):
    return [row[1] for row in c.sql("SHOW PARTITIONS FROM d.t")["data"]]


def test_undo_leaves_the_recycle_bin_as_it_was(cluster):
    """The restore brings back one of two partitions, with fewer rows and a narrower type."""

    def entries():
        listed = c.status("/api/_recycle_bin")["entries"]
        return sorted((entry["name"], entry["id"]) for entry in listed)

    c = start(cluster)
    c.sql(f"CREATE TABLE d.t (k INT NOT NULL, v INT) DUPLICATE KEY(k) {TENS}")
    first = partitions(c)[0]
    for statement in [
        "INSERT INTO d.t VALUES (1, 1)",
        "ALTER TABLE d.t MODIFY COLUMN v BIGINT",
        "ALTER TABLE d.t ADD PARTITION late VALUES LESS THAN (30)",
        f"INSERT INTO d.t VALUES (2, {2**40}), (22, {2**40})",
        f"ALTER TABLE d.t DROP PARTITION {first}",
        "ALTER TABLE d.t DROP PARTITION late",
    ]:
        c.sql(statement)
    before = entries()
    for _ in range(2):
        restore(c, "version=1")
        assert "other columns" in str(c.sql("RECOVER PARTITION late FROM d.t", fails=True))
        restore(c, "version=5")
        assert entries() == before and c.scan("t") == []
    clean(c)
    for name in first, "late":
        c.sql(f"RECOVER PARTITION {name} FROM d.t")
    assert sorted(c.scan("t")) == [["1", "1"], ["2", str(2**40)], ["22", str(2**40)]]


def test_restore_that_dynamic_partitioning_would_make_permanent(cluster):
    c = start(cluster)
    c.sql(
        "CREATE TABLE d.t (day DATE NOT NULL) DUPLICATE KEY(day) PARTITION BY RANGE(day) "
        "(PARTITION old VALUES LESS THAN ('2001-01-01')) DISTRIBUTED BY HASH(day) BUCKETS 1"
    )
    for _ in range(2):
        c.load_ok("t", "2000-01-01\n")
    window = {"enable": "true", "time_unit": "DAY", "start": -1, "end": 1, "prefix": "p"}
    pairs = ", ".join(f"'dynamic_partition.{name}' = '{value}'" for name, value in window.items())
    c.sql(f"ALTER TABLE d.t SET ({pairs})")
    wait_until("the partition is dropped", lambda: "old" not in partitions(c))
    assert "would drop partition 'old' again" in post(c, "_restore?version=1").text()
    assert "drop it again" in c.sql("RECOVER PARTITION old FROM d.t", fails=True)
    restore(c, "version=2")


def test_every_key_model(cluster):
    c = start(cluster)
    for name, (columns, setting, values) in MODELS.items():
        c.sql(f"CREATE TABLE d.{name} {columns} {TENS}" + (setting and f" PROPERTIES ({setting})"))
        c.load_ok(name, b"1\t5\n")
        time = post(c, "_savepoint?name=s", name).json()["data"]["version_time"]
        c.load_ok(name, b"1\t9\n12\t9\n")
        bad = c.scan(name)
        txn = c.load_ok(name, b"1\t7\n", {"two_phase_commit": "true"})["TxnId"]
        for target, rows in [
            ("savepoint=s", [["1", "5"]]),
            ("version=2", bad),
            ("version=0", []),
            (f"as_of={time}", [["1", "5"]]),
        ]:
            restore(c, target, name)
            assert c.scan(name) == rows
        c.commit(txn)
        assert c.scan(name) == [["1", v] for v in values]
        assert c.scan(name, "&version=4") == bad
        instants = c.status(f"/api/d/{name}/_timeline?action=restore")["instants"]
        assert {i["version"]: i["restored_version"] for i in instants} == {3: 1, 4: 2, 5: 0, 6: 1}
        clean(c, name)
    for node in c.nodes():
        node.kill()
    c.start_stopped()
    c.wait_healthy()
    for name, (_, _, values) in MODELS.items():
        assert c.scan(name) == [["1", v] for v in values]


def test_partitions_return(cluster):
    c = start(cluster)
    c.sql(f"CREATE TABLE d.t (k INT) DUPLICATE KEY(k) {TENS}")
    c.load_ok("t", b"1\n11\n")
    before = partitions(c)
    c.sql(f"ALTER TABLE d.t DROP PARTITION {before[1]}")
    c.sql("ALTER TABLE d.t ADD PARTITION wide VALUES LESS THAN (50)")
    c.load_ok("t", b"12\n")
    txn = c.load_ok("t", b"40\n", {"two_phase_commit": "true"})["TxnId"]
    error = post(c, "_restore?version=1").text()
    assert f"transaction [{txn}]" in error and "has precommitted rows" in error
    assert restore(c, "version=1&force=true") == 4
    assert "was dropped" in c.end_txn(txn, "commit")["msg"]
    c.end_txn(txn, "abort")
    assert partitions(c) == before
    c.load_ok("t", b"13\n")
    restore(c, "version=3")
    assert partitions(c) == [before[0], "wide"]
    restore(c, "version=5")
    history = ["1 11", "1", "1 12", "1 11", "1 11 13", "1 12", "1 11 13"]
    for version, keys in enumerate(history, 1):
        assert c.scan("t", f"&version={version}") == [[k] for k in keys.split()]
    clean(c)
    assert c.scan("t") == [["1"], ["11"], ["13"]]


def test_columns_return(cluster):
    c = start(cluster)
    c.create_table("t", "k INT, a INT, b INT", "UNIQUE")
    c.load_ok("t", b"1\t2\t3\n")
    c.sql("ALTER TABLE d.t DROP COLUMN a")
    c.sql("ALTER TABLE d.t MODIFY COLUMN b BIGINT")
    txn = c.load_ok("t", b"1\t9000000000\n", {"two_phase_commit": "true"})["TxnId"]
    assert "do not fit the columns" in post(c, "_restore?version=1").text()
    c.commit(txn)
    restore(c, "version=1")
    c.load_ok("t", b"4\t5\t6\n")
    assert c.scan("t", "&version=4") == [["1", "9000000000"]]
    clean(c)
    assert c.scan("t") == [["1", "2", "3"], ["4", "5", "6"]]


def test_feed_spans_unrelated_widenings(cluster):
    c = start(cluster)
    c.create_table("t", "k INT, n INT, s CHAR(1)", "UNIQUE")

    def widen(number, text):
        restore(c, "version=0")
        c.sql(f"ALTER TABLE d.t MODIFY COLUMN n {number}, MODIFY COLUMN s {text}")

    def changes():
        return c.participants[0].get("/api/d/t/_changes?after=0&mode=cdc&format=csv")

    widen("BIGINT", "CHAR(3)")
    c.load_ok("t", f"1\t{2**62}\tabc")
    widen("DECIMAL(12,2)", "VARCHAR(2)")
    c.load_ok("t", "1\t0.25\tde")
    restore(c, "version=3")
    large, small = f"1,{2**62}.00,abc", "1,0.25,de"
    rows = [line.split(",", 3)[-1] for line in changes().text().splitlines()]
    assert rows == [large, large, small, small, large]
    widen("DECIMAL(38,28)", "STRING")
    assert "incompatible types" in changes().text()


def test_indexed_reads_fall_through(cluster):
    c = start(cluster)
    c.sql(
        "CREATE TABLE d.t (k INT, v INT, INDEX i (v)) UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1"
    )
    for offset in (0, 1):
        c.load_ok("t", "".join(f"{k}\t{k + offset}\n" for k in range(9000)).encode())
    post(c, "_compact")
    restore(c, "version=1")
    c.load_ok("t", b"8\t7\n")
    for _ in ("through the parent", "from its copy"):
        assert c.scan("t", "&where=v%3D7") == [["7", "7"], ["8", "7"]]
        assert c.scan("t", "&where=v%3D8") == []
        clean(c)


@pytest.mark.long
def test_replica_misses_a_restore_and_its_clean(cluster):
    c = start(cluster, 3)
    c.create_table("t", "k INT, v INT", "UNIQUE")
    c.load_ok("t", b"1\t1\n")
    c.load_ok("t", b"1\t2\n2\t2\n")
    late, *others = c.participants
    late.stop()
    c.load_eventually("t", b"3\t3\n", {"label": "l"}, node=others[0].http)
    restore(c, "version=1")
    clean(c)
    late.start()
    c.wait_repaired()
    c.wait_equal_tablets()
    for node in others:
        node.kill()
    assert c.scan("t", node=late.http) == [["1", "1"]]
