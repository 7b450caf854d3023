# SPDX-License-Identifier: Apache-2.0
"""A replica may be deleted while it is in use. That is neither corruption nor a failure."""

import contextlib
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from tide import wait_until

ALARMING = re.compile(r"ERROR|corrupt|CORRUPT|(flush|merge|verify|build)_failed")
FAST = ["heartbeat_ms=50"]


def start(cluster, participants=1, options=()):
    c = cluster(1, participants, participant=[*FAST, *options], failpoints=True)
    c.sql("CREATE DATABASE d")
    c.sql(
        "CREATE TABLE d.t (k INT NOT NULL, v STRING) UNIQUE KEY(k) PARTITION BY RANGE(k) "
        "(PARTITION p VALUES LESS THAN (1000000)) DISTRIBUTED BY HASH(k) BUCKETS 1 "
        "PROPERTIES ('replication_num' = '1')"
    )
    return c


def load(c, count=1):
    """Each rowset is large enough to have extents."""
    for _ in range(count):
        c.load_ok("t", "".join(f"{k}\t{os.urandom(500).hex()}\n" for k in range(100)))
    c.wait_published()


def purge(c):
    c.sql("DROP TABLE d.t FORCE")
    c.sql("PURGE TABLE d.t")


def wait_dropped(node):
    node.wait_log("dropped tablet=")


def assert_no_alarm(c):
    for node in c.participants:
        assert node.metric("tidegate_compaction_failures_total") == 0
    problems = {problem["name"] for problem in c.status("/api/status")["problems"]}
    assert not problems & {"compaction_failing", "corruption_found"}
    for node in c.participants:
        node.stop()  # waits for the work that was held
        assert not [line for line in node.log().splitlines() if ALARMING.search(line)]


@pytest.mark.long
@pytest.mark.parametrize("drop_is_finished", [False, True])
@pytest.mark.parametrize(
    ("point", "option"),
    [
        ("compact.before_flush", "compaction_flush_rowsets=1"),
        ("scrub.before_verify", "scrub_interval_s=1"),
    ],
)
def test_background_work(cluster, point, option, drop_is_finished):
    c = start(cluster, options=[option])
    (node,) = c.participants

    def has_ended():
        if point.startswith("compact"):
            return node.metric("tidegate_compaction_tablets") == 0
        return node.metric("tidegate_scrub_passes_total") > passes

    with contextlib.ExitStack() as drop:
        deleting = drop.enter_context(node.hold("gc.tablet_extents_deleted"))
        with node.hold(point) as work:
            load(c)
            work.wait_reached()
            passes = node.metric("tidegate_scrub_passes_total")
            purge(c)
            deleting.wait_reached()
            if drop_is_finished:
                drop.close()
                wait_dropped(node)
        wait_until("the work has ended", has_ended)
    wait_dropped(node)
    assert_no_alarm(c)


@pytest.mark.long
def test_flush_that_has_begun_to_write(cluster):
    c = start(cluster, options=["compaction_flush_rowsets=1"])
    (node,) = c.participants
    with node.hold("compact.mid_write") as flush:
        c.load_ok("t", "".join(f"{k}\t{os.urandom(100).hex()}\n" for k in range(80_000)))
        flush.wait_reached()
        purge(c)
        wait_dropped(node)
    wait_until("the flush has ended", lambda: node.metric("tidegate_compaction_tablets") == 0)
    assert_no_alarm(c)


def test_read_of_a_purged_table(cluster):
    c = start(cluster, options=["compaction_flush_rowsets=0"])
    (node,) = c.participants
    load(c)
    with ThreadPoolExecutor() as pool, node.hold("gc.tablet_extents_deleted") as deleting:
        with node.hold("read.state_taken") as read:
            response = pool.submit(node.get, "/api/d/t/_scan")
            read.wait_reached()
            purge(c)
            deleting.wait_reached()
        assert "was purged" in response.result().text()
    wait_dropped(node)
    assert_no_alarm(c)


def test_source_of_a_clone(cluster):
    c = start(cluster, 2, ["compaction_flush_rowsets=0"])
    load(c)
    (source,) = [node for node in c.participants if "digest" in node.tablets()[0]]
    (target,) = [node for node in c.participants if node is not source]
    with source.hold("gc.tablet_extents_deleted") as deleting:
        with source.hold("clone.before_read") as serving:
            c.sql("ALTER TABLE d.t SET ('replication_num' = '2')")
            serving.wait_reached()
            purge(c)
            deleting.wait_reached()
        wait_until("the clone has ended", lambda: re.search("clone (done|failed)", target.log()))
    wait_dropped(source)
    assert_no_alarm(c)


def test_lagging_replica_of_a_purged_table_awaits_no_repair(cluster):
    """A precommit keeps the record of the table, and with it that of the lagging replica."""
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.participants[2].stop()
    c.load_ok("t", "1\n", node=c.participants[0].http)
    c.load_ok("t", "2\n", {"two_phase_commit": "true"}, node=c.participants[0].http)
    wait_until("a replica lags", lambda: c.leader().metric("tidegate_replicas_behind") == 1)
    purge(c)
    assert c.leader().metric("tidegate_replicas_behind") == 0
    assert c.status("/api/nodes")["replicas_behind"] == 0
