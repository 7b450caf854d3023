# SPDX-License-Identifier: Apache-2.0
"""Repairs and moves share their rounds, commands and commits, and end while loads go on."""

import random

import pytest

import background
import faults
import tide
from tide import wait_until

pytestmark = pytest.mark.slow

COMMANDS = "tidegate_raft_commands_proposed_total"
COMMITS = "tidegate_store_commits_total"
ROUNDS = "tidegate_clone_rounds_total"
TABLES, BUCKETS = 20, 50
KEYS = "".join(f"{k}\n" for k in range(1000))
NO_COMPACTION = ["compaction_flush_rowsets=0"]


def create_tables(c, replicas):
    for t in range(TABLES):
        c.create_table(f"t{t}", "k INT", buckets=BUCKETS, replicas=replicas)


def load_tables(c):
    for t in range(TABLES):
        c.load_ok(f"t{t}", KEYS, node=c.participants[0].http)
    c.wait_published()


def assert_rows_on(c, node):
    for other in c.participants:
        if other is not node:
            other.kill()
    for t in (0, TABLES - 1):
        assert len(c.read(f"t{t}", node=node.http)) == 1000


def test_replicas_that_missed_one_load_heal_together(cluster):
    c = cluster(1, 3, participant=NO_COMPACTION)
    c.sql("CREATE DATABASE d")
    leader, away = c.leader(), c.participants[2]
    create_tables(c, 3)
    away.kill()
    load_tables(c)
    expected = {"replicas_left": TABLES * BUCKETS}
    wait_until("the status counts them", lambda: c.status("/api/status").get("repair") == expected)
    commands = leader.metric(COMMANDS)
    away.start()
    c.wait_repaired()
    costs = (away.metric(ROUNDS), away.metric(COMMITS), leader.metric(COMMANDS) - commands)
    assert max(costs) < 0.1 * TABLES * BUCKETS
    c.wait_equal_tablets()
    assert_rows_on(c, away)


def test_replication_rises_for_many_tablets_at_once(cluster):
    c = cluster(1, 2, participant=[*NO_COMPACTION, "heartbeat_ms=100"])
    c.sql("CREATE DATABASE d")
    leader = c.leader()
    create_tables(c, 1)
    load_tables(c)
    commands = leader.metric(COMMANDS)
    for t in range(TABLES):
        c.sql(f"ALTER TABLE d.t{t} SET ('replication_num' = '2')")
    wait_until("all have risen", lambda: leader.log().count("replication_changed") >= 1000)
    costs = (sum(p.metric(ROUNDS) for p in c.participants), leader.metric(COMMANDS) - commands)
    assert max(costs) < 0.3 * TABLES * BUCKETS
    assert_rows_on(c, c.participants[1])


def maintain(c, route):
    def completed():
        response = tide.request(c.address(), "POST", f"/api/d/t/{route}").json()
        return response["data"]["state"] == "COMPLETED"

    wait_until(f"{route} completes", completed)


def test_snapshots_of_small_tablets_share_commits(cluster):
    c = cluster(1, 3, participant=["heartbeat_ms=100"])
    c.sql("CREATE DATABASE d")
    source, _, away = c.participants
    c.create_table("t", "k INT", key="UNIQUE", buckets=100, replicas=3)
    away.kill()
    for _ in range(3):
        c.load_ok("t", KEYS, node=source.http)
    maintain(c, "_compact")
    maintain(c, "_clean?keep=1")
    disk = faults.FaultPage(away)
    disk.delay_syncs(30)
    away.start(env=disk.env)
    c.wait_repaired()
    assert away.log().count("snapshot_installed") == 100
    assert away.metric(COMMITS) < 150  # two at a time take over 300
    assert len(c.read("t", node=away.http)) == 1000


def test_snapshot_stores_retained_rowsets_together(cluster):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    source, _, away = c.participants
    c.create_table("t", "k INT, v STRING", key="UNIQUE", replicas=3, lz4=True)
    rng = random.Random(1)
    away.kill()
    for _ in range(3):
        c.load_ok("t", "0\tx\n", node=source.http)
    maintain(c, "_clean?keep=1")
    for k in range(400):
        c.load_ok("t", f"{k % 4}\t{rng.randbytes(20000).hex()}\n", node=source.http)
    maintain(c, "_compact")
    page = faults.FaultPage(away)
    page.delay_syncs(30)  # writes share a commit only if they arrive during the one before it
    away.start(env=page.env)
    c.wait_repaired()
    assert "snapshot_installed" in away.log()
    assert away.metric(COMMITS) < 200  # each rowset alone takes three


@pytest.mark.parametrize("buckets", [1, 10])
def test_repair_ends_under_loads_and_with_older_transactions(cluster, buckets):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    away = c.participants[2]
    c.create_table("t", "k INT", buckets=buckets, replicas=3)
    away.kill()
    with background.Loads(c, "t", threads=16, nodes=c.participants[:2]) as loads:
        loads.wait_progress(1000)
        older = {k: c.precommit("t", f"{k}\n", node=c.participants[0].http) for k in (-1, -2, -3)}
        away.start()
        for k, txn in older.items():
            wait_until("no replica lags", lambda: c.status("/api/nodes")["replicas_behind"] == 0)
            c.commit(txn)
            loads.acknowledged.add(k)
        wait_until("no replica lags", lambda: c.status("/api/nodes")["replicas_behind"] == 0)
        assert away.metric(ROUNDS) < 50
    loads.verify()
    c.wait_equal_tablets()
