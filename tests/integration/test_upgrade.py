# SPDX-License-Identifier: Apache-2.0
"""A rolling upgrade under load, as docs/operate/upgrading.md describes it."""

import re
from pathlib import Path

import pytest

import background
import next_version
import tide


@pytest.mark.long
def test_every_coordinator_takes_a_snapshot_once_the_level_has_risen(cluster):
    c = cluster(3, 1, coordinator=["hold_feature_level=true"])

    def files(node, pattern):
        return list(Path(node.data, "raft").glob(pattern))

    def wait_snapshot(node):
        tide.wait_until(f"{node} has a snapshot", lambda: files(node, "snapshot-*.meta"))

    c.wait_equal_states()
    for node in c.coordinators:
        node.stop()
        assert not files(node, "snapshot-*")
        node.set_option("hold_feature_level", "false")
    crashed = c.coordinators[0]
    segments = {path: path.read_bytes() for path in files(crashed, "0*")}
    c.start_stopped()
    for node in c.coordinators:
        wait_snapshot(node)

    # Leave the directory as a crash before the snapshot would.
    crashed.kill()
    for path in files(crashed, "snapshot-*"):
        path.unlink()
    for path, content in segments.items():
        path.write_bytes(content)
    crashed.start()
    wait_snapshot(crashed)
    c.sql("CREATE DATABASE d")
    c.wait_equal_states()
    assert [len(files(node, "snapshot-*.meta")) for node in c.coordinators] == [1, 1, 1]


@pytest.mark.slow
@pytest.mark.unsanitized
def test_rolling_upgrade(cluster):
    old, new = tide.BIN, next_version.build()
    c = cluster(3, 3, coordinator=["snapshot_bytes=64k"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=3)
    level = c.status("/api/nodes")["nodes"][0]["feature_level"]
    c1, c2, c3 = c.coordinators
    p1, p2, p3 = c.participants

    def restart(node, version):
        node.stop()
        node.programs = version
        node.start()
        loads.wait_progress()
        c.wait_healthy()

    def assert_level_stays():
        """Has an upgraded leader try the new command for longer than a raise would take."""

        def attempts():
            c.make_leader(c1)
            return c1.metrics().get("tidegate_next_attempts_total", 0)

        before = attempts()
        tide.wait_until("the leader has tried", lambda: attempts() >= before + 5)
        assert (c1.metric("tidegate_feature_level"), c1.metric("tidegate_next")) == (level, 0)
        assert all(node.alive() for node in c.nodes())

    with background.Loads(c, "t") as loads:
        for node in (p1, p2, p3, c1, c2):
            restart(node, new)
        assert_level_stays()  # because of c3

        restart(p3, old)
        restart(c3, new)
        assert_level_stays()  # because of p3

        restart(c2, old)
        c2.set_option("hold_feature_level", "true")
        restart(c2, new)
        restart(p3, new)
        assert_level_stays()  # because of the option

        c2.set_option("hold_feature_level", "false")
        restart(c2, new)
        for node in c.coordinators:
            tide.wait_until(f"{node} uses the level", lambda: node.metric("tidegate_next") == 3)
            assert node.metric("tidegate_feature_level") == level + 1

        for node in (p1, c1):
            assert re.search("at feature level|incompatible version", node.refuses(old))
            restart(node, new)

    # A participant that stops aborts the loads that it is receiving.
    loads.verify(allow_failed=True)
    c.wait_equal_states()
    c.wait_equal_tablets()
