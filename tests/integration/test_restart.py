# SPDX-License-Identifier: Apache-2.0
"""Durability across crashes and restarts, and rejection of stale data directories.

There is one coordinator and one participant, so that replication cannot mask a loss."""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import tide


@pytest.fixture
def c(cluster):
    c = cluster(1, 1, tide.WAIT_VISIBLE, tide.WAIT_VISIBLE)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    return c


def test_kill_during_publish(c):
    """Kills the only replica 0 to 20 ms after the commit is sent."""
    (node,) = c.participants
    rows = [str(i) for i in range(tide.scale(8, 30, 200))]
    with ThreadPoolExecutor() as pool:
        for row in rows:
            txn = c.precommit("t", row, {"label": row}, node=node.http)
            commit = pool.submit(c.end_txn, txn, "commit")
            time.sleep(int(row) * 13 % 21 / 1000)
            node.kill()
            node.start()
            response = commit.result()
            assert response["status"] == "Success" or "not pre-committed" in response["msg"]
            c.wait_load_state(row, "VISIBLE")
    assert c.read("t") == rows
    for version in range(1, len(rows) + 1):
        assert c.read("t", f"_scan?order=key&version={version}") == rows[:version]


@pytest.mark.parametrize("graceful", [False, True])
def test_whole_cluster_crash_or_restart(c, graceful):
    coordinator, participant = c.nodes()
    c.load_ok("t", "1\n2\n", {"label": "VISIBLE"})
    pending = c.precommit("t", "3\n", {"label": "PRECOMMITTED"})
    assert c.end_txn(c.precommit("t", "4\n", {"label": "ABORTED"}), "abort")["status"] == "Success"
    c.begin("PREPARE")
    if graceful:
        c.tool("restart")
        assert "participant stopped" in participant.log()
        assert "coordinator stopped status=0" in coordinator.log()
    else:
        c.tool("kill", participant.name)
        c.tool("kill", coordinator.name)
        c.tool("start")
    assert c.read("t") == ["1", "2"]
    for label in "VISIBLE", "PRECOMMITTED", "ABORTED", "PREPARE":
        assert c.load_state(label) == label
    assert c.load("t", "9\n", {"label": "VISIBLE"})["Status"] == "Label Already Exists"
    c.commit(pending)
    assert c.read("t") == ["1", "2", "3"]


def test_stop_aborts_uploads(c):
    with c.stall_load("t", "a", c.participants[0]):
        assert " stopped\n" in c.tool("stop", "participant-1")  # without SIGKILL
    c.tool("start")
    c.wait_load_state("a", "ABORTED")
    assert c.read("t") == []
    c.load_ok("t", "2\n", {"label": "a"})


def test_wiped_coordinator_refused(c):
    """It may have acknowledged entries that it no longer has."""
    (node,) = c.coordinators
    node.stop()
    kept = shutil.move(node.data, c.top)
    os.mkdir(node.data)
    alone = tide.run("tidegate-coordinator", "--config", node.conf, "--coordinators=", status=1)
    assert "holds no log" in alone
    node.start(wait=False)
    node.wait_log("a cluster has existed here")
    assert not node.ready()
    node.stop()
    shutil.rmtree(node.data)
    shutil.move(kept, node.data)
    c.tool("start")
    c.load_ok("t", "1\n")


def test_copied_participant_fenced(c):
    """Whichever copy of a data directory registers first fences the other."""
    (node,) = c.participants
    c.load_ok("t", "1\n")
    node.stop()
    copy = shutil.copytree(node.data, f"{c.top}/copy")
    node.start()
    ports = "--http-port 0 --rpc-port 0 --thrift-port 0".split()
    tide.run("tidegate-participant", "--config", node.conf, "--data-dir", copy, *ports, status=3)
    assert c.read("t") == ["1"]


def test_coordinator_with_peers_exits_cleanly_if_it_cannot_start(cluster):
    """It has no leadership to hand over yet."""
    c = cluster(3, 1)
    node = c.coordinators[0]
    node.kill()
    Path(node.data, "lock").write_text("")
    output = tide.run("tidegate-coordinator", "--config", node.conf, status=1)
    assert "has no coordinator id" in output
