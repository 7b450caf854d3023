# SPDX-License-Identifier: Apache-2.0
"""New loads are delayed and then refused while compaction is stalled, and accepted once it has caught up."""

import base64
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from tide import assert_load_failed, wait_until

FLUSH_ROWSETS = 8
TAIL_MAX = FLUSH_ROWSETS + 2000  # BACKPRESSURE_TAIL_MAX


@pytest.mark.failpoints
def test_stalled_flush_refuses_only_new_loads(cluster):
    c = cluster(1, 1, participant=[f"compaction_flush_rowsets={FLUSH_ROWSETS}"], failpoints=True)
    node = c.participants[0]
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("other", "k INT")

    def precommit(i):
        return c.load_ok("t", b"1\n", {"label": f"l{i}", "two_phase_commit": "true"})["TxnId"]

    with node.hold("compact.before_swap") as point:
        with ThreadPoolExecutor(16) as pool:
            last, *txns = pool.map(precommit, range(TAIL_MAX + 1))
            list(pool.map(c.commit, txns))
        point.wait_reached()
        wait_until(
            "the leader knows the backlog",
            lambda: "tables_overloaded" in str(c.status("/api/status")),
        )

        leader = c.leader()
        delayed = leader.metric("tidegate_loads_delayed_total")
        assert c.end_txn(c.precommit("t", b""), "abort")["status"] == "Success"
        assert leader.metric("tidegate_loads_delayed_total") == delayed

        with ThreadPoolExecutor(1) as pool:
            of_unknown_length = pool.submit(c.load_ok, "t", [b"3\n"], {"timeout": "30"})
            response = c.load("t", b"2\n" * 100_000, {"label": "new", "timeout": "30"})
            of_unknown_length.result()
        assert_load_failed(response, "compaction of tablet")
        assert response["LoadBytes"] == 0
        assert leader.metric("tidegate_loads_delayed_total") > delayed + 2, "they were not deferred"
        assert leader.metric("tidegate_loads_refused_total") == 1
        assert c.load("t", b"1\n", {"label": "l1"})["Status"] == "Label Already Exists"
        c.commit(last)
        c.load_ok("other", b"1\n")

        # With no further publishes, only heartbeats can tell the node which versions it may flush.
        node.kill()
    node.start()
    wait_until("the tail is flushed", lambda: node.metric("tidegate_compaction_flushes_total") > 0)
    c.load_eventually("t", b"2\n", {"label": "new"})
    assert len(c.scan("t")) == TAIL_MAX + 3


@pytest.mark.failpoints
def test_unflushed_bytes_delay_only_keyed_loads(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50"], failpoints=True)
    node, leader = c.participants[0], c.leader()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", "UNIQUE", buckets=1, lz4=True)
    c.create_table("bulk", "k INT, v STRING", "DUPLICATE", buckets=1, lz4=True)
    rows = b"".join(b"%d\t%s\n" % (k, base64.b64encode(os.urandom(6000))) for k in range(2000))

    with node.hold("compact.before_swap") as point:
        for txn in [c.precommit("t", rows) for _ in range(12)]:
            c.commit(txn)
        point.wait_reached()
        wait_until(
            "the status says so", lambda: "tables_overloaded" in str(c.status("/api/status"))
        )
        assert node.metric("tidegate_compaction_unflushed_bytes") >= 128 << 20
        for _ in range(6):
            c.load_ok("bulk", rows)
        c.load_ok("t", b"")
        assert leader.metric("tidegate_loads_delayed_total") == 0
        assert_load_failed(c.load("t", rows[:200_000], {"timeout": "6"}), "MiB (limit 128)")
        wait_until(
            "another worker flushes", lambda: node.metric("tidegate_compaction_flushes_total")
        )
