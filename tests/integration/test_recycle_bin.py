# SPDX-License-Identifier: Apache-2.0
"""RECOVER and PURGE on real processes. The rules are in unit/coordinator/machine/apply/test_recycle_bin.c."""

import json

import pytest

import ledger
import tide
from tide import wait_until

TENS = "PARTITION BY RANGE(k) (FROM (0) TO (20) INTERVAL 10) DISTRIBUTED BY HASH(k) BUCKETS 1"


def entries(c, auth=tide.AUTH):
    response = tide.request(c.address(), "GET", "/api/_recycle_bin", auth=auth)
    return response.json()["data"]["entries"]


def tool(c, command, status=0):
    return tide.run("tidegate", *command.split(), "--url", c.address(), status=status)


def keys(c, query="", table="t"):
    return sorted(int(row[0]) for row in c.scan(table, query))


def stored_tablets(node):
    return {t["tablet"] for t in node.get("/api/_tablets").json()["data"]["tablets"]}


def test_tables_partitions_and_labels(cluster):
    options = ["clean_interval_ms=50", "archive_after_s=0"]
    c = cluster(1, 1, options, ["heartbeat_ms=50"])
    (node,) = c.participants
    c.sql("CREATE DATABASE d")
    c.sql(f"CREATE TABLE d.t (k INT) {TENS}")
    txn = c.precommit("t", "1\n11\n", {"label": "first"})
    c.commit(txn)
    c.sql("CREATE SAVEPOINT s ON d.t")
    c.load_ok("t", "2\n")
    written = {t["tablet"] for t in c.status("/api/_replicas?db=d&table=t")["tablets"]}

    # A partition comes back although no version has it any more.
    c.sql("ALTER TABLE d.t DROP PARTITION p_0_10 FORCE")
    c.sql("DROP SAVEPOINT s ON d.t")
    c.sql("TRUNCATE TABLE d.t")
    wait_until("a clean", lambda: c.sql("CLEAN TABLE d.t KEEP 1")["data"][0][0] == "COMPLETED")
    c.sql("CREATE SAVEPOINT s ON d.t")
    (entry,) = entries(c)
    c.sql(f"RECOVER PARTITION p_0_10 {entry['id']} AS low FROM d.t")
    assert keys(c) == keys(c, "&partitions=low") == [1, 2]
    feed = tide.request(c.address(), "GET", "/api/d/t/_changes?after=4").text().splitlines()
    assert [(r["_version"], r["_op"], r["k"]) for r in map(json.loads, feed)] == [
        (5, "insert", 1),
        (5, "insert", 2),
    ]
    assert "recovered partition low" in c.sql("SHOW TIMELINE FROM d.t VERSION 5")["data"][0]

    # The name is free, but the label is not, and it does not claim that the rows are there.
    c.sql("DROP TABLE d.t FORCE")
    c.create_table("t", "k INT")
    wait_until("archiving", lambda: c.leader().metric("tidegate_transactions_archived_total") > 0)
    tide.assert_load_failed(c.load("t", "1\n", {"label": "first"}), "whose table was dropped")
    assert "is already visible, not pre-committed" in c.end_txn(txn, "commit")["msg"]
    wait_until("its size is known", lambda: entries(c)[0]["stored_bytes"] > 0)
    ((kind, name, _, table_id, *_),) = c.sql("SHOW CATALOG RECYCLE BIN WHERE NAME = 't'")["data"]
    assert (kind, name, entries(c)[0]["user"]) == ("Table", "t", "root")
    assert 86000 < entries(c)[0]["expires_in"] <= 86400
    assert "AS another name" in c.sql("RECOVER TABLE d.t", fails=True)
    assert tool(c, f"recover table d.t --id {table_id} --as old") == "old: recovered\n"
    assert (keys(c, table="old"), keys(c, "&savepoint=s", "old")) == ([1, 2], [])
    assert c.load("old", "1\n", {"label": "first"})["ExistingJobStatus"] == "FINISHED"

    # A grant on the name does not show what had that name before.
    c.sql("DROP TABLE d.old")
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    ann = tide.basic_auth("ann", "pw")
    for target, visible in ("d.old", 0), ("d.*", 1):
        c.sql(f"GRANT DROP_PRIV ON {target} TO ann")
        assert len(wait_until("a login", lambda: [entries(c, ann)])[0]) == visible

    c.sql("DROP DATABASE d FORCE")
    assert [line.split()[:2] for line in tool(c, "recycle-bin").splitlines()[1:]] == [
        ["Database", "d"],
        ["Table", "old"],
    ]
    assert "cannot be limited to a database" in tool(c, "purge all --db d", status=2)
    assert written <= stored_tablets(node)
    entry = entries(c)[0]
    assert tool(c, "purge database d") == f"d (id {entry['id']}): purged\n"
    assert entries(c) == []
    wait_until("the tablets are deleted", lambda: not written & stored_tablets(node))

    c.sql("CREATE DATABASE d")
    c.sql("""CREATE TABLE d.days (k DATE) PARTITION BY RANGE(k)
        (PARTITION old VALUES LESS THAN ('2001-01-01')) DISTRIBUTED BY HASH(k) BUCKETS 1
        PROPERTIES ("dynamic_partition.time_unit" = "DAY", "dynamic_partition.start" = "-9",
        "dynamic_partition.end" = "1", "dynamic_partition.prefix" = "p")""")
    (entry,) = wait_until("dynamic partitioning drops it", lambda: entries(c))
    assert (entry["type"], entry["name"], entry["user"]) == ("Partition", "old", "")


@pytest.mark.slow
def test_entries_expire(cluster):
    c = cluster(1, 1, ["recycle_bin_keep_s=1"], ["heartbeat_ms=50"])
    (node,) = c.participants
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", "1\n")
    (tablet,) = c.status("/api/_replicas?db=d&table=t")["tablets"]
    wait_until("it is bound", lambda: tablet["tablet"] in stored_tablets(node))
    c.sql("DROP TABLE d.t")
    wait_until("it is deleted", lambda: tablet["tablet"] not in stored_tablets(node))
    assert "the recycle bin has no table 't'" in c.sql("RECOVER TABLE d.t", fails=True)


@pytest.mark.slow
def test_drop_and_recover_under_writers(cluster):
    c = cluster(3, 3, participant=["heartbeat_ms=100"])
    loads, node = ledger.Ledger("t"), c.participants[2]
    ledger.make_table(c, "t", buckets=2)
    writers = ledger.ClientPool(c, loads, 4, 1, pause=0.01)

    def wait_loads(what, count):
        wanted = count() + 10
        wait_until(what, lambda: count() >= wanted)

    try:
        for kind, name in ("TABLE", f"{ledger.DB}.t"), ("DATABASE", ledger.DB):
            if kind == "TABLE":
                node.kill()
            wait_loads("loads succeed", lambda: len(loads.reported("visible")))
            c.sql(f"CREATE SAVEPOINT before_{kind} ON {ledger.DB}.t")
            saved = ledger.scan_eventually(c.participants[0], "t", f"&savepoint=before_{kind}")
            c.sql(f"DROP {kind} {name} FORCE")
            wait_loads("loads fail", lambda: len(loads.loads))
            if kind == "TABLE":  # its replicas are repaired in the bin, by another leader
                wait_until("replicas lag", lambda: c.leader().metric("tidegate_replicas_behind"))
                leader = c.leader()
                c.make_leader(next(n for n in c.coordinators if n is not leader))
                node.start()
                c.wait_repaired()
            ledger.statement(c.coordinators, f"RECOVER {kind} {name}")
            assert ledger.scan_eventually(node, "t", f"&savepoint=before_{kind}") == saved
        wait_loads("loads succeed", lambda: len(loads.reported("visible")))
    finally:
        writers.end()
    assert ledger.check_all(c, loads) == []
    c.wait_equal_tablets()
