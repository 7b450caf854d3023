# SPDX-License-Identifier: Apache-2.0
"""Coordinators compare their states. One is made to differ by editing its snapshot."""

import ctypes
import struct
from pathlib import Path

import pytest

import tide
from test_snapshots import grow_state
from tide import wait_until

pytestmark = pytest.mark.slow

RIGHT, WRONG = "default-0", "default-1"
HEADER_BYTES = 24  # of a snapshot; see coordinator/consensus/raft_fsm.h
DIFFERS = "tidegate_coordinator_state_differs"


def snapshots(node):
    return [path for path in Path(node.data).glob("raft/snapshot-*[0-9]") if path.stat().st_size]


def start(cluster, *options):
    c = cluster(3, 1, coordinator=["snapshot_bytes=64k", *options])
    c.sql("CREATE DATABASE d")
    c.create_table("t", f"k INT, v STRING DEFAULT '{RIGHT}'")
    grow_state(c, "large")
    return c


def flip_default(node):
    """Restarts the coordinator with one bit of the column's default changed."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.argtypes, xxh3.restype = [ctypes.c_char_p, ctypes.c_size_t], ctypes.c_uint64
    wait_until(
        "a snapshot has the table",
        lambda: any(RIGHT.encode() in path.read_bytes() for path in snapshots(node)),
    )
    node.stop()
    for path in snapshots(node):
        content = path.read_bytes()
        end = HEADER_BYTES + struct.unpack_from("<Q", content, 16)[0]
        edited = content[:end].replace(RIGHT.encode(), WRONG.encode())
        path.write_bytes(edited + struct.pack("<Q", xxh3(edited, end)) + content[end + 8 :])
    node.start()


def named(c, name):
    problems = c.status("/api/status")["problems"]
    return {
        node["id"] for problem in problems if problem["name"] == name for node in problem["nodes"]
    }


def wait_named(c, name, *nodes):
    ids = {node.id for node in nodes}
    wait_until(f"{name} names {nodes}", lambda: named(c, name) == ids)


def insert_default(c, key):
    c.sql(f"INSERT INTO d.t (k) VALUES ({key})")
    return c.sql(f"SELECT v FROM d.t WHERE k = {key}")["data"][0][0]


def test_follower_that_differs_is_named_until_it_is_replaced(cluster):
    """The interval is a day, so only the restarts cause comparisons."""
    c = start(cluster)
    odd = c.follower()
    others = [node for node in c.coordinators if node is not odd]
    for node in c.coordinators:
        node.wait_log(f"state_agrees id={odd.id}")
    flip_default(odd)
    wait_named(c, "coordinator_diverged", odd)
    wait_until("it has judged itself", lambda: odd.metric(DIFFERS) == 1)
    assert [node.metric(DIFFERS) for node in others] == [0, 0]

    def transfer_is_refused():
        path = f"/api/coordinators/transfer?id={odd.id}"
        return "differs from that of the majority" in tide.request(c.address(), "POST", path).text()

    wait_until("a transfer is refused", transfer_is_refused)

    for node in c.coordinators:
        node.kill()
    c.start_stopped()
    c.wait_ready()
    wait_named(c, "coordinator_diverged", odd)

    odd.stop()
    odd.wipe()
    odd.start()
    for node in c.coordinators:
        node.wait_log("state_agrees id=4")
    wait_named(c, "coordinator_diverged")
    c.wait_equal_states()
    for node in others:
        assert not any(
            f"state_differs id={other.id} from=majority" in node.log() for other in others
        )


def test_leader_that_differs_hands_over(cluster):
    """Only the odd coordinator compares, so it is found while it leads."""
    c = start(cluster, "compare_interval_s=0")
    odd = c.follower()
    odd.set_option("compare_interval_s", 1)
    flip_default(odd)

    def has_handed_over():
        tide.request(c.leader().http, "POST", f"/api/coordinators/transfer?id={odd.id}")
        return "reason=coordinator_diverged" in odd.log()

    wait_until("it has led, and hands over", has_handed_over, every=0.5)
    c.leader(other_than=odd)
    wait_named(c, "coordinator_diverged", odd)
    assert insert_default(c, 1) == RIGHT


def test_difference_without_a_majority_is_only_reported(cluster):
    c = start(cluster, "compare_interval_s=1")
    right, odd, absent = c.coordinators
    c.wait_equal_states()
    flip_default(odd)
    absent.kill()
    for node in right, odd:  # they may have compared while `absent` was running
        node.kill()
    for node in right, odd:
        node.start(wait=False)
    wait_named(c, "coordinators_differ", right, odd)
    assert named(c, "coordinator_diverged") == set()
    c.make_leader(odd)

    absent.start()
    wait_named(c, "coordinator_diverged", odd)
    wait_named(c, "coordinators_differ")
    c.leader(other_than=odd)
