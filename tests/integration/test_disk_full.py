#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Participants with full disks reject loads with a clear error, keep serving everything else (also
after kill -9), and accept loads again once space is free."""

import base64
import itertools
import os
import shutil

import pytest

import background
import faults
from tide import request, wait_until

pytestmark = pytest.mark.privileged

MIB = 1 << 20


def move_to_small_disk(node, reserve_mib=8):
    node.stop()
    disk = faults.LoopDisk(node, (56 + reserve_mib) * MIB)
    node.set_option("disk_reserve_bytes", f"{reserve_mib}m")
    node.start()
    return disk


def free_bytes(node):
    disk = os.statvfs(node.data)
    return disk.f_bavail * disk.f_frsize


def rows_of(load, bytes_of_text=64):
    """Returns about 1 MiB of random rows and their count."""
    lines = [f"{load * 100000 + i},{os.urandom(bytes_of_text // 2).hex()}\n" for i in range(15000)]
    return "".join(lines).encode(), len(lines)


def is_full(response):
    return response["Status"] == "Fail" and "disk full: no space left" in response["Message"]


def load_until_full(c, table, first, node=None):
    """Loads until the disk is full and returns the number of acknowledged rows."""
    rows = 0
    for load in range(first, first + 400):
        body, count = rows_of(load)
        response = c.load(
            table, body, {"column_separator": ",", "label": f"{table}-{load}"}, node=node
        )
        if response["Status"] != "Success":
            assert is_full(response), response
            assert response["NumberLoadedRows"] == 0
            assert c.load_state(f"{table}-{load}") == (
                "ABORTED" if response["TxnId"] > 0 else "UNKNOWN"
            )
            return rows
        rows += count
    raise AssertionError("the disks never became full")


def count_rows(c, table):
    return len(c.scan(table, "&columns=k"))


def test_all_disks_full(cluster):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    disks = [move_to_small_disk(node) for node in c.participants]
    c.create_table("old", "k INT, v STRING", buckets=2, lz4=True)
    c.create_table("new", "k INT, v STRING", buckets=2, lz4=True)
    body, old_rows = rows_of(0)
    for i in range(10):
        c.load_ok("old", body, {"column_separator": ","})
    c.load_ok(
        "new",
        b"-1,two-phase\n",
        {"column_separator": ",", "label": "held", "two_phase_commit": "true"},
    )
    rows = load_until_full(c, "new", 1)
    for node in c.participants:
        assert free_bytes(node) > 0, f"{node} used up its disk reserve"
    # Reads and commits still work.
    assert count_rows(c, "new") == rows
    c.commit(txn_of(c, "held"))
    rows += 1
    assert count_rows(c, "new") == rows
    # Another program takes the remaining space, then every participant crashes.
    for disk in disks:
        disk.fill()
    for node in c.participants:
        assert free_bytes(node) < 64 * 1024
    assert is_full(c.load("new", b"1,x\n", {"column_separator": ","}))
    for node in c.participants:
        node.kill()
    for node in c.participants:
        node.start()
    assert count_rows(c, "new") == rows
    assert count_rows(c, "old") == 10 * old_rows
    assert is_full(c.load("new", b"1,x\n", {"column_separator": ","}))
    # DROP and PURGE work on a full disk, and the space is reused.
    c.sql("DROP TABLE old", "d")
    c.sql("PURGE TABLE old", "d")
    wait_until(
        "the tablets are deleted", lambda: all(len(p.tablets()) <= 2 for p in c.participants)
    )
    for disk in disks:
        disk.free()
    c.load_eventually("new", b"7,y\n", {"column_separator": ",", "label": "again"})
    rows += 1
    for i in range(3):
        body, count = rows_of(1000 + i)
        c.load_ok("new", body, {"column_separator": ","})
        rows += count
    assert count_rows(c, "new") == rows
    for node in c.participants:
        assert node.alive(), f"{node.name} died"


@pytest.mark.parametrize("key_model, buckets", [("UNIQUE", 1), ("UNIQUE", 32), ("DUPLICATE", 1)])
def test_clean_recovers_full_disk(cluster, key_model, buckets):
    """With many buckets, rowsets are small and fill another of the store's files."""
    c = cluster(1, 1, participant=["heartbeat_ms=100"])
    node = c.participants[0]
    # Cleaning may use a quarter of the reserve, and needs up to three copies of the 1 MiB it keeps.
    move_to_small_disk(node, reserve_mib=16)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", key_model, buckets=buckets, lz4=True)
    for _ in range(2):
        loads, stored = 0, b""
        while True:
            body, _ = rows_of(0)
            response = c.load("t", body, {"column_separator": ","})
            if response["Status"] != "Success":
                break
            loads, stored = loads + 1, body
        assert is_full(response) and loads >= 5, (loads, response)
        if key_model == "DUPLICATE":
            c.sql("TRUNCATE TABLE t", "d")
            stored = b""
        response = request(c.leader().http, "POST", "/api/d/t/_clean?keep=1")
        assert response.status in (200, 202), response.text()
        wait_until(
            "the space is free",
            lambda: node.metric("tidegate_store_free_bytes") + free_bytes(node) > 45 * MIB,
        )
        rows = sorted((int(k), v) for k, v in c.scan("t"))
        assert "".join(f"{k},{v}\n" for k, v in rows).encode() == stored


def fill_with_small_loads(c, table, until):
    """Loads rowsets that are small enough for the file `meta`."""
    c.create_table(table, "k INT, v STRING", "UNIQUE", buckets=32, lz4=True)
    for load in itertools.count():
        if until():
            return
        keys = range(320 * load, 320 * (load + 1))
        c.load_ok(
            table, b"".join(b"%d\t%s\n" % (k, base64.b64encode(os.urandom(600))) for k in keys)
        )


def meta_bytes(node):
    return os.stat(os.path.join(node.data, "meta", "data.mdb")).st_blocks * 512


@pytest.mark.long
def test_large_loads_get_the_space_of_small_ones(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50", "compaction_flush_rowsets=0"])
    node = c.participants[0]
    move_to_small_disk(node)
    c.sql("CREATE DATABASE d")
    c.create_table("big", "k INT, v STRING", lz4=True)
    at_first = free_bytes(node)
    fill_with_small_loads(c, "small", lambda: meta_bytes(node) > 35 * MIB)
    purge(c, "small")
    wait_until("the space is returned", lambda: free_bytes(node) > at_first - 21 * MIB)
    for loads in itertools.count():
        if (response := load_random(c, "big", f"big{loads}"))["Status"] != "Success":
            break
    assert is_full(response) and loads >= 10, (loads, response)

    def status_agrees():
        """Failed loads leave space that smaller ones can use."""
        response = c.load("big", b"1\t" + base64.b64encode(os.urandom(150_000)))
        return is_full(response) and "disk_full" in str(c.status("/api/status")["problems"])

    wait_until("loads fail, and the status says why", status_agrees)


@pytest.mark.long
def test_full_disk_with_holes_in_meta(cluster):
    """Binds and deletes must write into holes, although another program has taken their space."""
    c = cluster(1, 1, participant=["heartbeat_ms=50", "compaction_flush_rowsets=0"])
    node = c.participants[0]
    disk = move_to_small_disk(node)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    fill_with_small_loads(c, "second", lambda: meta_bytes(node) > 10 * MIB)
    fill_with_small_loads(c, "first", lambda: meta_bytes(node) > 35 * MIB)
    precommitted = [c.precommit("t", f"{k}\n") for k in range(50)]
    purge(c, "first")
    wait_until("the file has holes", lambda: meta_bytes(node) < 32 * MIB)

    def wait_while_filling(what, condition):
        wait_until(what, lambda: disk.fill() or condition())

    wait_while_filling("the first table is deleted", lambda: meta_bytes(node) < 17 * MIB)
    for txn in precommitted:
        disk.fill()
        c.commit(txn)
        c.wait_published()
    assert c.leader().metric("tidegate_replicas_behind") == 0
    purge(c, "second")
    wait_while_filling("both are deleted", lambda: node.tablets()[0].count("digest") == 1)
    node.kill()
    node.start()
    assert len(c.scan("t")) == len(precommitted)


def test_one_disk_full(cluster):
    """Two replicas of three take the loads; the third is repaired once it has space."""
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    node = c.participants[0]
    move_to_small_disk(node)
    c.create_table("t", "k INT, v STRING", buckets=2, lz4=True)
    rows = 0
    for load in range(70):
        body, count = rows_of(load)
        c.load_ok(
            "t",
            body,
            {"column_separator": ",", "label": f"t-{load}"},
            node=c.participants[load % 3].http,
        )
        rows += count
    assert free_bytes(node) < 8 * MIB
    assert free_bytes(node) > 0
    wait_until("its replicas lag", lambda: c.coordinators[0].metric("tidegate_replicas_behind") > 0)
    for other in c.participants:
        assert count_rows_at(other, "t") == rows, f"rows, on {other.name}"
    node.kill()
    node.start()
    assert count_rows_at(node, "t") == rows
    # The operator moves the data to a larger disk.
    node.kill()
    larger = os.path.join(c.folder, node.name, "larger")
    shutil.copytree(node.data, larger)
    node.set_option("data_dir", larger)
    node.start()
    c.wait_repaired()
    c.wait_equal_tablets()
    assert count_rows_at(node, "t") == rows


def share_disk(coordinator, participant, size):
    """Puts both on one small disk, with the default reserves."""
    for node in (coordinator, participant):
        node.stop()
        node.set_option("disk_reserve_bytes", 0)
    disk = faults.LoopDisk(coordinator, size)
    disk.add(participant)
    for node in (coordinator, participant):
        node.start()
    return disk


def load_random(c, table, label):
    """Loads 3 MiB that do not compress."""
    body = b"".join(b"%d,%s\n" % (i, base64.b64encode(os.urandom(30000))) for i in range(100))
    return c.load(table, body, {"column_separator": ",", "label": label})


@pytest.mark.slow
def test_full_host_does_not_stop_loads(cluster):
    c = cluster(3, 3, participant=["heartbeat_ms=200"])
    coordinator, participant = c.coordinators[0], c.participants[0]
    disk = share_disk(coordinator, participant, 160 * MIB)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("big", "k INT, v STRING", lz4=True)
    c.make_leader(coordinator)
    with background.Loads(c, "t") as loads:
        # The participant stops long before the coordinator is at risk.
        for i in itertools.count():
            assert load_random(c, "big", f"big{i}")["Status"] == "Success" and i < 100
            if (
                c.leader().metric("tidegate_replicas_behind") > 0
                and free_bytes(participant) < 64 * MIB
            ):
                break
        loads.wait_progress()
        assert free_bytes(participant) > 24 * MIB
        assert c.members()[coordinator.id]["disk"] == "free"
        # Another program takes the rest.
        wait_until(
            "the others know", lambda: disk.fill() or c.members()[coordinator.id]["disk"] == "full"
        )
        c.leader(other_than=coordinator)
        loads.wait_progress(30)
        # Deleting the table frees the disk for both nodes.
        purge(c, "big")
        wait_until(
            "the coordinator has space", lambda: c.members()[coordinator.id]["disk"] == "free"
        )
        disk.free()
        loads.wait_progress()
    assert coordinator.alive() and participant.alive()
    assert not [r for r in loads.failed.values() if "no space left" in r["Message"]]
    loads.verify(allow_failed=True)  # an election may abort a load
    c.wait_repaired()
    c.wait_equal_states()


def test_purge_ends_outage_of_only_host(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=100"])
    coordinator, participant = c.nodes()
    disk = share_disk(coordinator, participant, 200 * MIB)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("big", "k INT, v STRING", lz4=True)
    # A purged table keeps its rows until these two transactions are aborted.
    precommitted = c.precommit("big", b"1\tx\n")
    stalled = c.stall_load("big", "stalled", participant)
    for i in itertools.count():
        if (response := load_random(c, "big", f"big{i}"))["Status"] != "Success":
            break
    assert "disk full: no space left on participant 1" in response["Message"]
    assert "purge" in response["Message"]

    def refused():
        """Another program takes the rest, including what the participant still returns."""
        disk.fill()
        message = c.load("big", b"1\tx\n")["Message"]
        actions = {p["name"]: p["action"] for p in c.status("/api/status")["problems"]}
        return (
            f"no space left on coordinator 1 ({coordinator.http})" in message
            and c.members()[coordinator.id]["disk"] == "full"
            and "Add disk space" in actions.get("coordinators_full", "")
        )

    wait_until("the coordinator's disk is full", refused)
    stalled.close()
    purge(c, "big")
    assert c.end_txn(precommitted, "abort")["status"] == "Success"
    c.load_eventually("t", b"2\n", {"label": "again"})
    assert c.scan("t") == [["2"]]


def test_new_tablets_avoid_a_full_participant(cluster):
    c = cluster(1, 2, participant=["heartbeat_ms=100"])
    if shutil.disk_usage(c.top).free > 999 << 30:
        pytest.skip("free space exceeds the largest disk reserve")
    full = c.participants[0]
    full.stop()
    full.set_option("disk_reserve_bytes", "1000g")
    full.start()
    wait_until("the leader knows", lambda: "disk_full" in str(c.status("/api/status")["problems"]))
    c.wait_online(2)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=4, replicas=1)
    c.load_ok("t", "".join(f"{k}\n" for k in range(100)))
    c.create_table("both", "k INT", replicas=2)


def test_clean_while_the_coordinator_is_full(cluster):
    c = cluster(1, 1, ["clean_interval_ms=50"], ["heartbeat_ms=50"])
    if shutil.disk_usage(c.top).free > 255 << 30:
        pytest.skip("free space exceeds a quarter of the largest disk reserve")
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", "UNIQUE", replicas=1)
    c.load_ok("t", b"1\n")
    c.sql("CREATE SAVEPOINT s ON t", "d")
    c.load_ok("t", b"1\n")
    assert c.scan("t") == [["1"]]
    c.sql(
        "CREATE TABLE p (k INT) DUPLICATE KEY(k) PARTITION BY LIST(k) (PARTITION a VALUES IN (1),"
        " PARTITION b VALUES IN (2), PARTITION c VALUES IN (3)) DISTRIBUTED BY HASH(k) BUCKETS 1",
        "d",
    )
    c.load_ok("p", b"1\n2\n3\n")

    def run(action):
        return request(c.address(), "POST", f"/api/d/t/{action}").text()

    wait_until("the loads are published", lambda: "COMPLETED" in run("_compact"))
    (node,) = c.coordinators
    node.stop()
    node.set_option("disk_reserve_bytes", "1024g")
    node.start()
    wait_until("compaction is refused", lambda: "disk full" in run("_compact"))
    c.sql("DROP SAVEPOINT s ON t", "d")
    wait_until("the clean completes", lambda: "COMPLETED" in run("_clean?keep=1"))
    assert request(c.address(), "GET", "/api/d/t/_scan?version=1").status == 410

    c.sql("ALTER TABLE p DROP PARTITION a", "d")
    c.sql("TRUNCATE TABLE p PARTITION (b)", "d")
    wait_until("the partitions are empty", lambda: c.scan("p") == [["3"]])
    c.sql("TRUNCATE TABLE t", "d")
    wait_until("the table is empty", lambda: c.scan("t") == [])
    wait_until("its rows are cleaned", lambda: "COMPLETED" in run("_clean?keep=1"))
    assert request(c.address(), "GET", "/api/d/t/_scan?version=2").status == 410


def purge(c, table):
    c.sql(f"DROP TABLE {table} FORCE", "d")
    c.sql(f"PURGE TABLE {table}", "d")


def count_rows_at(node, table):
    response = request(node.http, "GET", f"/api/d/{table}/_scan?format=csv&columns=k")
    assert response.status == 200, (response.status, response.body[:300])
    return response.body.count(b"\n")


def txn_of(c, label):
    data = c.sql(f"SHOW TRANSACTION WHERE label = '{label}'", "d")
    return int(data["data"][0][0])
