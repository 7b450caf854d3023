# SPDX-License-Identifier: Apache-2.0
"""Logs that lack entries which participants and clients have seen: old copies, --recover-alone."""

import contextlib
import shutil

import pytest

import background
import tide
from tide import wait_until

TERM = "tidegate_raft_term"


def start(cluster, participants, tables, options=()):
    c = cluster(1, participants, options, ["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    for table in tables:
        c.create_table(table, "k INT, v INT", "UNIQUE")
    return c


def recover_alone(node):
    node.kill()
    tide.run("tidegate-coordinator", "--config", node.conf, "--recover-alone", "--accept-loss")


def copy_directory(node):
    node.stop()
    shutil.copytree(node.data, f"{node.data}.old")
    node.start()


def restore_directory(node):
    node.kill()
    shutil.rmtree(node.data)
    shutil.copytree(f"{node.data}.old", node.data)


def recover(c):
    recover_alone(c.coordinators[0])
    c.start_stopped()
    c.wait_ready()


@contextlib.contextmanager
def lost_entries(c):
    """The log loses what happens in the body."""
    copy_directory(c.coordinators[0])
    c.wait_ready()
    yield
    c.wait_published()
    for other in c.nodes():
        other.kill()
    restore_directory(c.coordinators[0])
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


@pytest.mark.long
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


def assert_refused(c):
    """No read succeeds from the start, and soon the errors say why."""

    def refused():
        response = tide.request(c.participants[0].http, "GET", "/api/d/t/_scan")
        assert response.status == 503, response.text()
        return "could not read table d.t: the coordinators' log lacks" in response.text()

    wait_until("the read is refused with the reason", refused)
    response = c.load("late", "1\t9\n", node=c.participants[0].http)
    tide.assert_load_failed(response, "could not load table d.late: the coordinators' log lacks")


def assert_reported(coordinator):
    wait_until("the metric is set", lambda: coordinator.metric("tidegate_raft_log_is_old") == 1)
    wait_until("the status says why", lambda: "log_is_old" in coordinator.get("/api/status").text())


@pytest.mark.slow
def test_old_follower_is_repaired_and_old_majority_serves_nothing(cluster):
    c = cluster(3, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    newest, restored, absent = c.coordinators
    with background.Loads(c, "t", nodes=c.participants) as loads:
        copy_directory(restored)
        absent.stop()
        c.make_leader(newest)
        before = newest.metrics()
        loads.wait_progress()  # `restored` must acknowledge these
        absent.start()
        restore_directory(restored)
        restored.start()
        absent.stop()
        loads.wait_progress()
        # A new leader would have nothing to compare with.
        if before["tidegate_raft_is_leader"] and newest.metric(TERM) == before[TERM]:
            assert "follower lost entries id=2" in newest.log()
        loads.wait_progress()
    c.create_table("late", "k INT, v INT", "UNIQUE")
    put(c, "late", 1)
    loads.verify(allow_failed=True)

    restore_directory(restored)
    term = newest.metric(TERM)
    newest.kill()
    for node in restored, absent:
        node.start(wait=False)
    assert_refused(c)
    while (leader := c.leader()).metric(TERM) <= term:  # or `newest` could simply be elected
        leader.kill()
        leader.start()
    for node in restored, absent:
        assert_reported(node)
    local = tide.request(c.participants[1].http, "GET", "/api/d/t/_scan?consistency=local")
    assert local.status == 503

    newest.start(wait=False)
    assert newest.wait_exit() != 0
    assert "keep this data directory" in newest.log()
    for node in restored, absent:
        node.kill()
    recover_alone(newest)
    newest.start()
    c.wait_repaired()
    loads.verify(allow_failed=True)
    assert {c.load_state(loads.label(n), node=newest.http) for n in loads.acknowledged} == {
        "VISIBLE"
    }
    put(c, "late", 2)


@pytest.mark.slow
def test_old_log_is_noticed_after_all_nodes_restart(cluster):
    c = start(cluster, 1, ["t", "u"])
    (coordinator,), (participant,) = c.coordinators, c.participants
    put(c, "t", 1)
    copy_directory(coordinator)
    put(c, "t", 2)
    c.wait_published()
    participant.kill()
    restore_directory(coordinator)
    coordinator.start()
    c.sql("CREATE DATABASE later")  # the log passes the participant's point
    coordinator.stop()
    coordinator.start()
    participant.start(wait=False)
    participant.wait_log("the coordinators' log lacks")
    assert_reported(coordinator)
    assert not participant.ready()

    recover(c)
    put(c, "u", 1)
    assert c.scan("t") == [["1", "1"]]


def lose_precommit(c):
    c.load_ok("t", b"1\t2\n", {"two_phase_commit": "true"})
    c.participants[0].kill()


def lose_statement(c):
    (participant,) = c.participants
    commits = "tidegate_store_commit_duration_seconds_count"
    c.sql("CREATE DATABASE lost")
    before = participant.metric(commits)

    def stored():  # a few commits may have other causes
        c.sql("CREATE DATABASE IF NOT EXISTS lost")
        return participant.metric(commits) >= before + 8

    wait_until("the idle participant stores its point", stored)
    participant.kill()


def lose_load(c):
    put(c, "t", 2)
    c.wait_published()
    c.participants[0].kill()


@pytest.mark.slow
@pytest.mark.parametrize("lose", [lose_precommit, lose_statement, lose_load])
def test_late_participant_proves_the_log_old(cluster, lose):
    c = start(cluster, 1, ["t"])
    (coordinator,), (participant,) = c.coordinators, c.participants
    put(c, "t", 1)
    c.wait_published()
    copy_directory(coordinator)
    c.wait_ready()
    lose(c)
    restore_directory(coordinator)
    coordinator.start()
    c.sql("CREATE DATABASE later")
    participant.start(wait=False)
    assert_reported(coordinator)
    assert not participant.ready()
    wait_until("it is told why", lambda: "the coordinators' log lacks" in participant.log())
