# SPDX-License-Identifier: Apache-2.0
"""Garbage collection removes aborted data and nothing else."""

import contextlib
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import tide

ROWS = list("12345")


@pytest.fixture
def c(cluster):
    c = cluster(3, 3, participant=["heartbeat_ms=50"])  # their responses trigger the collection
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=3)
    return c


@contextlib.contextmanager
def paused(nodes):
    for node in nodes:
        node.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for node in nodes:
            node.signal(signal.SIGCONT)


@pytest.mark.long
def test_gc_under_load(c):
    def load(k):
        """Alternates between plain loads, delayed commits and aborts."""
        node = c.participants[k // 3 % 3].http
        if k % 3 == 0:
            return c.load_ok("t", f"{k}\n", node=node)
        txn = c.precommit("t", f"{k}\n", node=node)
        time.sleep(k * 11 % 51 / 1000)
        operation = "commit" if k % 3 == 1 else "abort"
        assert c.end_txn(txn, operation, node=c.coordinators[k % 3].http)["status"] == "Success"

    keys = range(tide.scale(80, 400, 2000))
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(load, keys))
    c.wait_published()
    committed = [str(k) for k in keys if k % 3 != 2]
    assert c.read("t") == committed
    c.participants[0].wait_log("store dropped txn=")
    c.tool("restart")
    assert c.read("t") == committed


@pytest.mark.long
def test_coordinator_outage_drops_nothing(c):
    """The coordinators are unreachable for longer than the transaction's timeout."""
    txn = c.precommit("t", "\n".join(ROWS), {"timeout": 8})
    with paused(c.coordinators):
        time.sleep(10)
    c.wait_online(3)
    c.leader()
    c.commit(txn)
    assert c.read("t") == ROWS


@pytest.mark.long
def test_unseen_commit_kept(c):
    """Transactions commit while all participants are unreachable. The first usually does before the
    leader notices, and is then visible although no replica has bound it."""

    def unpublished():
        return [txn["label"] for txn in c.status("/api/_transactions")["transactions"]]

    first = c.precommit("t", "\n".join(ROWS[:1]), {"label": "a"})
    second = c.precommit("t", "\n".join(ROWS[1:]), {"label": "b"})
    with paused(c.participants):
        assert c.end_txn(first, "commit")["status"] == "Success"
        c.wait_online(0)
        assert c.end_txn(second, "commit")["status"] == "Success"
        assert c.load_state("b") == "COMMITTED"
        assert c.leader().metric("tidegate_transaction_unpublished_seconds") > 0
        tide.wait_until("both are listed", lambda: unpublished() == ["a", "b"])
        assert c.status("/api/cluster")["cluster"]["tables"][0]["published"] == 0
    c.wait_online(3)
    c.wait_load_state("b", "VISIBLE")
    assert c.leader().metric("tidegate_transaction_unpublished_seconds") == 0
    for node in c.participants:
        assert c.read("t", node=node.http) == ROWS


@pytest.mark.long
def test_unknown_outcome_resolved(c):
    """After a failover, every replica follows the Raft log."""
    for label in "012":
        txn = c.precommit("t", label, {"label": label})
        c.tool("kill", "leader")
        response = c.end_txn(txn, "commit")
        assert response["status"] == "Success" or "not pre-committed" in response["msg"]
        c.tool("start")
        c.wait_load_state(label, "VISIBLE")
    assert c.read("t") == list("012")
