# SPDX-License-Identifier: Apache-2.0
"""Loads and commits while participants and coordinators fail."""

import time

import pytest

import background
import tide


def start(cluster, coordinators, coordinator=(), participant=()):
    c = cluster(coordinators, 3, ["snapshot_bytes=64k", *coordinator], participant)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=4)
    return c


@pytest.fixture
def c(cluster):
    return start(cluster, 1)


def test_commit_with_one_replica_down(c):
    first, second, third = c.participants
    txn = c.precommit("t", "1\n2\n3\n4\n")
    third.kill()
    c.commit(txn)
    assert c.read("t", node=first.http) == c.read("t", node=second.http) == list("1234")
    c.load_ok("t", "5\n6\n7\n8\n", node=first.http)
    assert c.read("t", node=second.http) == list("12345678")
    third.start()
    assert c.read("t", node=third.http) == list("12345678")  # although its replicas lag


def test_commit_publishes_once_quorum_returns(c):
    txn = c.precommit("t", "1\n2\n3\n4\n", {"label": "a"})
    for node in c.participants[:2]:
        node.kill()
    c.wait_online(1)
    since = time.monotonic()
    assert c.end_txn(txn, "commit")["status"] == "Success"
    assert time.monotonic() >= since + 1.5  # it waits for commit_visible_wait_ms
    assert c.load_state("a") == "COMMITTED"
    tide.assert_load_failed(c.load("t", "5\n6\n7\n8\n", node=c.participants[2].http), "")
    c.tool("start")
    c.wait_load_state("a", "VISIBLE")
    assert c.read("t") == list("1234")


@pytest.mark.parametrize("cause", ["lease", "abort_by_label", "restart"])
def test_ingest_crash_aborts_load(cluster, cause):
    c = start(cluster, 1, [] if cause == "lease" else ["participant_lease_ms=600000"])
    other, node, _ = c.participants
    with c.stall_load("t", "a", node):
        node.kill()
        if cause == "abort_by_label":
            assert c.two_phase({"txn_operation": "abort", "label": "a"})["status"] == "Success"
        else:
            if cause == "restart":
                node.start()  # with a new epoch
            c.wait_load_state("a", "ABORTED")
        c.load_ok("t", "1\n", {"label": "a"}, node=other.http)
    assert c.read("t", node=other.http) == ["1"]


def test_outcomes_survive_failover(cluster):
    c = start(cluster, 3)
    c.load_ok("t", "1\n", {"label": "a"})
    aborted, pending = c.precommit("t", "2\n", {"label": "b"}), c.precommit("t", "4\n")
    assert c.end_txn(aborted, "abort")["status"] == "Success"
    c.leader().kill()
    c.commit(pending)
    c.load_ok("t", "3\n")
    feed = [line.split(",", 2)[2] for line in c.read("t", "_changes?after=0")]
    assert feed == ["insert,1", "insert,4", "insert,3"]
    assert c.load_state("b") == "ABORTED"
    c.load_ok("t", "5\n", {"label": "b"})
    c.tool("start")
    assert {c.load_state("a", node=node.http) for node in c.coordinators} == {"VISIBLE"}
    assert c.read("t") == list("1345")


@pytest.mark.long
def test_graceful_stop_under_load(c):
    """The participant stops while seals and binds from other nodes are in flight."""
    *others, node = c.participants
    with background.Loads(c, "t", threads=6, nodes=others) as loads:
        for i in range(tide.scale(6, 12, 50)):
            loads.wait_progress(20 + i * 61 % 40)
            assert " stopped\n" in c.tool("stop", node.name)  # without SIGKILL
            c.tool("restart", node.name)
    assert "bound but not readable" not in node.log()
    loads.verify(allow_failed=True)


@pytest.mark.long
def test_coordinators_converge_after_kills(cluster):
    def counts(node):
        names = """transactions_finished transactions_open transactions_publishing labels_bytes
            replicas_behind participants raft_applied_index"""
        metrics = node.metrics()
        return tuple(metrics[f"tidegate_{name}"] for name in names.split())

    c = start(cluster, 3, tide.WAIT_VISIBLE, tide.WAIT_VISIBLE)
    with background.Loads(c, "t", threads=3, nodes=c.participants) as loads:
        for i in range(tide.scale(5, 14, 50)):
            node = c.coordinators[(i * 7 + i // 3) % 3]
            node.kill()
            time.sleep(i * 37 % 200 / 1000)
            node.start()
            loads.wait_progress(20 + i * 61 % 40)
    loads.verify()
    assert loads.statuses == {"Success"}
    c.wait_equal_states()
    tide.wait_until("the metrics agree", lambda: len(set(map(counts, c.coordinators))) == 1)
