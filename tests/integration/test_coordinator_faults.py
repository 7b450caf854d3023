#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A coordinator stops, crashes, or its disk fills up, fails or hangs. Another one takes over, no
acknowledged load is lost, and the faulty one recovers."""

import itertools
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import background
import tide
from faults import LoopDisk
from tide import request, wait_until

DISK_BYTES = 96 << 20


def create_schema(c):
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")


def test_stopping_leader_hands_over(cluster):
    c = cluster(3, 1)
    create_schema(c)
    firsts = itertools.count(0, 100000)

    def stop_leader():
        """False if the node was no longer the leader when the signal arrived."""
        leader = c.leader()
        offset = leader.log_size()
        others = [node for node in c.coordinators if node is not leader]
        with background.Loads(c, "t", threads=4, nodes=others, first=next(firsts)) as loads:
            loads.wait_progress(30)
            leader.stop()
            loads.wait_progress(30)
        assert not loads.unknown and not loads.failed
        leader.start()
        return "leadership_handed_over" in leader.log(offset)

    for _ in range(tide.scale(2, 3, 20)):
        wait_until("a stopping leader transfers leadership", stop_leader)


def compact_logs(c):
    """Writes large entries until the running coordinators have discarded their older ones."""
    metric = "tidegate_raft_snapshots_taken_total"
    before = {node: node.metric(metric) for node in c.coordinators if node.alive()}

    def compacted():
        c.create_table("wide", ", ".join(f"c{i:060} INT" for i in range(200)))
        c.sql("DROP TABLE d.wide")
        c.sql("PURGE TABLE d.wide")
        return all(node.metric(metric) >= count + 4 for node, count in before.items())

    wait_until("four snapshots are taken", compacted, every=0)


@pytest.mark.slow
def test_snapshot_install_survives_kills(cluster):
    """The sleeps only randomize when the kills happen."""
    rng = tide.seeded_random()
    c = cluster(3, 1, coordinator=["snapshot_bytes=64k"])
    create_schema(c)
    with background.Loads(c, "t", threads=3) as loads:
        lagging = rng.choice(c.coordinators)
        lagging.kill()
        loads.wait_progress(200)
        compact_logs(c)
        lagging.start(wait=False)
        for _ in range(tide.scale(10, 30, 500)):
            node = rng.choice(c.coordinators)
            time.sleep(rng.uniform(0.05, 0.6))
            node.kill()
            time.sleep(rng.uniform(0, 0.3))
            node.start(wait=False)
        c.wait_ready()
        loads.wait_progress(20)

        # Replace one coordinator, and kill its successor repeatedly while it joins.
        lost = c.follower()
        lost.kill()
        lost.wipe()
        wait_until(
            "the others are alive",
            lambda: sum(m["alive"] for m in c.members().values() if m["id"] != lost.id) == 2,
        )
        c.tool("drop-coordinator", lost.name)
        with ThreadPoolExecutor() as pool:
            adding = pool.submit(
                tide.run, "tidegate", "cluster", "add-coordinator", "--dir", c.folder, status=None
            )
            wait_until("coordinator 4 is admitted", lambda: 4 in c.members(), every=0.005)
            c.refresh()
            fresh = c.by_name["coordinator-4"]
            for _ in range(6):
                fresh.kill()
                fresh.start(wait=False)
                time.sleep(rng.uniform(0.02, 0.5))
            print(adding.result())
        # Killed before it has a log, it gets another id.
        wait_until("it votes", lambda: [m["role"] for m in c.members().values()] == ["voter"] * 3)
        loads.wait_progress(20)
    loads.verify(allow_failed=True)
    c.wait_ready()
    c.wait_equal_states()
    assert any("raft restored" in node.log() for node in c.coordinators)


def test_loads_need_a_majority_with_disk_space(cluster):
    c = cluster(3, 1)
    create_schema(c)
    if shutil.disk_usage(c.top).free > 999 << 30:
        pytest.skip("free space exceeds the largest disk reserve")
    opened = c.precommit("t", b"1\n", {"label": "opened"})

    def restart(node, reserve):
        node.stop()
        node.set_option("disk_reserve_bytes", reserve)
        node.start()

    def refused():
        response = c.load("t", b"2\n", {"label": f"late-{time.monotonic_ns()}"})
        return response["Status"] != "Success" and response["Message"]

    first, second, third = c.coordinators
    restart(first, "1000g")
    wait_until("the leader knows", lambda: c.members()[first.id]["disk"] != "free")
    # It does not stay the leader.
    request(c.address(), "POST", f"/api/coordinators/transfer?id={first.id}")
    c.leader(other_than=first)
    wait_until("loads work", lambda: not refused())

    restart(second, "1000g")
    names = f"no space left on coordinator 1 ({first.http}), coordinator 2 ({second.http});"
    wait_until("loads are refused", lambda: names in (refused() or ""))
    wait_until(f"{third} leads", lambda: c.leader() is third)
    wait_until("it refuses too", lambda: names in (refused() or ""))
    assert names in c.sql("CREATE DATABASE e", fails=True)
    wait_until("commits still work", lambda: c.end_txn(opened, "commit")["status"] == "Success")
    restart(second, "1m")
    wait_until("loads work again", lambda: not refused())


def remount(disk):
    disk.node.kill()
    disk.unmount()
    disk.mount()


@pytest.mark.privileged
@pytest.mark.parametrize(
    ("inject", "repair"),
    [
        (LoopDisk.fill, LoopDisk.free),
        (LoopDisk.cut_power, remount),
        (LoopDisk.freeze, LoopDisk.thaw),
    ],
    ids=["full", "failed", "hung"],
)
def test_leader_disk_fault(cluster, inject, repair):
    c = cluster(3, 1)
    create_schema(c)
    c.create_table("u", "k INT")
    node, *others = c.coordinators
    node.stop()
    disk = LoopDisk(node, DISK_BYTES)
    node.start()
    txns = [
        c.load_ok("u", f"{k}\n", {"label": f"u{k}", "two_phase_commit": "true"})["TxnId"]
        for k in range(40)
    ]
    c.make_leader(node)
    with background.Loads(c, "t", nodes=others) as loads:
        loads.wait_progress()
        inject(disk)
        leader = c.leader(other_than=node)
        for txn in txns[:20]:
            assert c.end_txn(txn, "commit", node=leader.http)["status"] == "Success"
        repair(disk)

        def recovered():
            c.start_stopped()  # the node may have exited on the I/O error
            return node.ready() and node.metric("tidegate_raft_append_seconds") == 0

        wait_until(f"{node} writes its log again", recovered)
        loads.wait_progress(20)
    wait_until(f"{node} is running", recovered)
    for txn in txns[20:]:
        c.commit(txn)
    c.make_leader(node)
    c.load_eventually("u", b"40\n", {"label": "u40"})  # free space is sampled periodically
    c.wait_equal_states()
    assert c.scan("u") == sorted([str(k)] for k in range(41))
    loads.verify(allow_failed=True)


@pytest.mark.privileged
def test_long_pause_is_not_a_disk_failure(cluster):
    """The disk is frozen only to keep a log write in flight until the process is suspended."""
    c = cluster(1, 1)
    create_schema(c)
    node = c.coordinators[0]
    node.stop()
    disk = LoopDisk(node, DISK_BYTES)
    node.start()
    with background.Loads(c, "t") as loads:
        loads.wait_progress()
        disk.freeze()
        time.sleep(1)  # the node may block in the write, so it cannot be asked
        node.signal(signal.SIGSTOP)
        disk.thaw()
        time.sleep(21)  # longer than a log write may take
        node.signal(signal.SIGCONT)
        loads.wait_progress()
    assert node.alive()
