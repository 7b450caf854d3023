# SPDX-License-Identifier: Apache-2.0
"""--recover-alone from a log that lacks entries which participants and clients have seen."""

import contextlib
import os
import shutil

import tide
from tide import wait_until


def start(cluster, participants, tables, options=()):
    c = cluster(1, participants, options, ["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    for table in tables:
        c.create_table(table, "k INT, v INT", "UNIQUE")
    return c


def recover(c):
    node = c.coordinators[0]
    node.kill()
    tide.run("tidegate-coordinator", "--config", node.conf, "--recover-alone", "--accept-loss")
    c.start_stopped()
    c.wait_ready()


@contextlib.contextmanager
def lost_entries(c):
    """The log loses what happens in the body."""
    node, copy = c.coordinators[0], os.path.join(c.top, "copy")
    node.stop()
    shutil.copytree(node.data, copy)
    node.start()
    c.wait_ready()
    yield
    c.wait_published()
    for other in c.nodes():
        other.kill()
    shutil.rmtree(node.data)
    shutil.move(copy, node.data)
    recover(c)


def put(c, table, value):
    c.load_eventually(table, f"1\t{value}\n", {"label": f"{table}-{value}"})


def test_ids_are_not_reused_and_lost_versions_take_no_loads(cluster):
    c = start(cluster, 3, ["same", "ahead", "empty"])
    put(c, "same", 1)
    put(c, "ahead", 1)
    open_txn = c.load_ok("same", b"2\t2\n", {"two_phase_commit": "true"})["TxnId"]
    with lost_entries(c):
        c.create_table("gone", "k INT, v INT", "UNIQUE")
        lost_txn = c.load_ok("gone", b"9\t9\n")["TxnId"]
        put(c, "ahead", 2)
        c.wait_equal_tablets()

    c.commit(open_txn)
    c.create_table("new", "k INT, v INT", "UNIQUE")
    for table in ("new", "empty"):
        put(c, table, 3)
        assert c.scan(table) == [["1", "3"]]
    put(c, "same", 3)
    assert c.scan("same") == [["1", "3"], ["2", "2"]]
    assert "not found" in c.end_txn(lost_txn, "commit")["msg"]

    wait_until("only one tablet lags", lambda: c.leader().metric("tidegate_replicas_behind") == 3)
    tide.assert_load_failed(c.load("ahead", b"1\t3\n"), "")
    assert c.scan("ahead") == [["1", "1"]]
    c.sql("DROP TABLE ahead", "d")
    c.sql("PURGE TABLE ahead", "d")
    c.wait_repaired()


def test_committed_transaction_is_published_after_recovery(cluster):
    c = start(cluster, 3, ["t"])
    put(c, "t", 1)
    txn = c.load_ok("t", b"1\t2\n", {"label": "a", "two_phase_commit": "true"})["TxnId"]
    for node in c.participants:
        node.kill()
    c.wait_online(0)
    with contextlib.suppress(TimeoutError):
        c.end_txn(txn, "commit", timeout=0.5)
    c.wait_load_state("a", "COMMITTED")
    recover(c)
    c.wait_load_state("a", "VISIBLE")
    c.wait_repaired()
    assert c.scan("t") == [["1", "2"]]


def test_cleaned_versions_stay_expired(cluster):
    c = start(cluster, 1, ["t"])

    def clean(keep):
        path = f"/api/d/t/_clean?keep={keep}"
        wait_until(
            "the clean completes",
            lambda: tide.request(c.address(), "POST", path).json()["data"]["state"] == "COMPLETED",
        )

    for value in range(1, 6):
        put(c, "t", value)
    with lost_entries(c):
        clean(1)
    put(c, "t", 6)
    clean(5)
    assert tide.request(c.address(), "GET", "/api/d/t/_scan?version=3").status == 410
    assert c.scan("t", "&version=5") == [["1", "5"]]


def test_archive_that_is_ahead_can_be_replaced(cluster):
    c = start(cluster, 1, ["t", "u"], ["archive_after_s=0"])

    def put_and_archive(table, value, count):
        put(c, table, value)
        wait_until(
            "the load is archived",
            lambda: c.leader().metric("tidegate_transactions_archived_total") >= count,
        )

    put_and_archive("t", 1, 1)
    with lost_entries(c):
        put_and_archive("u", 1, 2)
    c.sql("DROP TABLE u", "d")
    c.sql("PURGE TABLE u", "d")
    c.sql("DROP TABLE __tidegate.archive FORCE")
    c.wait_repaired()
    put_and_archive("t", 2, 2)
    assert c.load_state("t-2") == "VISIBLE"
    tide.assert_load_failed(c.load("t", b"1\t1\n", {"label": "t-1"}), "outcome is unknown")
