#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A leader that is the odd one out, nodes that are cut off from the leader, and stalled disks.
tests/chaos/bench_faults.py measures how long clients notice them."""

import signal
import subprocess
import time

import pytest

import background
import faults
from tide import run, wait_until

pytestmark = pytest.mark.slow


def start(cluster):
    c = cluster(3, 1)
    pages = {node: faults.FaultPage(node) for node in c.nodes()}
    for node, page in pages.items():
        node.stop()
        node.start(env=page.env)
    c.wait_probes()
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    return c, pages


def problems(node):
    found = node.get("/api/status").json()["data"]["problems"]
    return {p["name"]: [(n["role"], n["id"]) for n in p["nodes"]] for p in found}


def wait_named(c, problem, node):
    wait_until(
        f"{problem} names {node}",
        lambda: problems(c.leader()).get(problem) == [(node.role, node.id)],
    )


def test_leader_with_slow_disk_hands_over(cluster):
    c, pages = start(cluster)
    slow = c.leader()

    def reports_the_delay():
        members = {m["id"]: m for m in c.status("/api/coordinators")["coordinators"]}
        return members[slow.id]["sync_us"] >= 400_000 and members[slow.id]["round_trip_us"] > 0

    with background.Loads(c, "t") as loads:
        pages[slow].delay_syncs(400)
        c.leader(other_than=slow)
        wait_named(c, "node_slow", slow)
        wait_until("the whole delay is reported", reports_the_delay)  # the verdict may come first
        pages[slow].delay_syncs(0)
        wait_until("the verdict ends", lambda: "node_slow" not in problems(c.leader()))
    loads.verify()


def test_leader_with_slow_clock_dates_no_commit(cluster):
    c, pages = start(cluster)
    slow = c.leader()
    c.load_ok("t", b"1\n")
    now_us = time.time_ns() // 1000
    pages[slow].set_clock(-300)
    c.load_ok("t", b"2\n")
    assert c.scan("t", f"&as_of={now_us}") == [["1"]]
    wait_named(c, "clock_skew", slow)


@pytest.mark.privileged
def test_leader_with_closed_port_hands_over(private_network, cluster):
    c, _ = start(cluster)
    closed = c.leader()
    with faults.drop_packets([closed.rpc]):
        c.load_eventually("t", b"1\n", {"label": "l"}, node=c.leader(other_than=closed).http)


@pytest.mark.privileged
def test_participant_cut_off_from_leader_ends_its_loads(private_network, cluster):
    c, _ = start(cluster)
    leader, node = c.leader(), c.participants[0]
    sockets = subprocess.check_output(["ss", "-Htnp", "dst", leader.rpc], text=True).splitlines()
    others = [line.split()[3] for line in sockets if f"pid={node.pid}," not in line]
    with (
        c.open_load("t", {"label": "l"}) as finish,
        faults.drop_packets([leader.rpc], ["dport"], others),
    ):
        assert finish(b"1\n").status == 503
        c.load_eventually("t", b"1\n", {"label": "l"}, node=c.leader(other_than=leader).http)
    assert c.scan("t") == [["1"]]


@pytest.mark.privileged
def test_follower_cut_off_from_leader(private_network, cluster):
    c, _ = start(cluster)
    node, txn = c.follower(), c.precommit("t", b"1\n")
    with faults.drop_packets([node.raft]):
        wait_until("it is not ready", lambda: "is cut off" in node.why_unready())
        assert "is cut off" in str(c.end_txn(txn, "commit", node=node.http))
        assert "no_leader" not in problems(node)
    c.wait_probes()
    c.commit(txn)


def test_command_line_skips_a_frozen_coordinator(cluster, tmp_path):
    c = cluster(3, 1)
    frozen, other = c.follower(), c.leader()
    frozen.signal(signal.SIGSTOP)
    url = "--url", f"{frozen.http},{other.http}"
    run("tidegate", "sql", *url, "CREATE DATABASE d")
    (tmp_path / "f.csv").write_text("k,v\n1,2\n")
    run("tidegate", "load", *url, "--create", "d.t", tmp_path / "f.csv")


def test_nodes_resume_after_their_disks_stalled(cluster):
    c, pages = start(cluster)
    with background.Loads(c, "t") as loads:
        loads.wait_progress()
        pages[c.participants[0]].hang_syncs(True)
        wait_until("it is not ready", lambda: "disk is stalled" in c.participants[0].why_unready())
        # An election blocks the loops, which store the new term.
        leader, blocked = c.leader(), c.follower()
        pages[blocked].hang_syncs(True)
        leader.kill()
        blocked.wait_log("action=disconnecting")
        with pytest.raises(ConnectionError):
            blocked.get("/api/live")
        leader.start()
        for page in pages.values():
            page.hang_syncs(False)
        blocked.wait_log("watchdog resumed")
        c.wait_probes()
        loads.wait_progress()
    loads.verify(allow_failed=True)


@pytest.mark.privileged
def test_leader_on_frozen_file_system_refuses_clients_and_resumes(cluster):
    c = cluster(3, 1)
    node = c.follower()
    node.stop()
    disk = faults.LoopDisk(node, 512 << 20)
    node.start()
    c.make_leader(node)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    disk.freeze()
    try:
        c.load_ok("t", b"1\n", node=c.participants[0].http)
        node.wait_log("action=disconnecting")
        with pytest.raises(ConnectionError):
            node.get("/api/live")
    finally:
        disk.thaw()
    c.wait_probes()
    c.load_ok("t", b"2\n", node=node.http)


def test_restarted_leader_cuts_no_participant_off(cluster):
    """Until their election timeout, the followers still name the restarted node as their leader."""
    c = cluster(3, 1, coordinator=["election_timeout_ms=5000"])
    c.leader().kill()
    c.start_stopped()
    c.wait_ready()
    assert "is cut off" not in c.participants[0].log_path.read_text()
