# SPDX-License-Identifier: Apache-2.0
"""A slow participant is named and avoided, is used when a quorum needs it, and returns by itself."""

import signal
import time
from pathlib import Path

import pytest

import faults
from tide import run, wait_until

pytestmark = pytest.mark.slow


def start(cluster, coordinators=1):
    """Returns the cluster, and the faults of its third participant."""
    c = cluster(coordinators, 3)
    page = faults.FaultPage(c.participants[2])
    c.participants[2].stop()
    c.participants[2].start(env=page.env)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=3)
    return c, page


def slow_nodes(c):
    return [n["id"] for n in c.status("/api/nodes")["nodes"] if n["verdict"] != "ok"]


def problems(c):
    return {p["name"]: p for p in c.status("/api/status")["problems"]}


def offered(c):
    return [b["is_alive"] for b in c.status("/api/backends")["backends"]]


def load(c):
    return c.load_ok("t", b"1\n", node=c.participants[0].http)


def load_until_left_out(c):
    wait_until("it is slow", lambda: load(c) and slow_nodes(c) == [3])
    wait_until("it lags", lambda: load(c) and c.status("/api/nodes")["nodes"][2]["behind"])


def wait_heartbeats(c):
    """Waits until the leader has got another heartbeat from each participant."""
    began = time.monotonic()

    def all_are_newer():
        elapsed_ms = (time.monotonic() - began) * 1000
        return all(n["silent_ms"] < elapsed_ms for n in c.status("/api/nodes")["nodes"])

    wait_until("each has sent a heartbeat", all_are_newer)


def test_verdict_outlasts_an_election_and_ends_on_an_idle_cluster(cluster):
    c, page = start(cluster, 3)
    page.delay_syncs(300)
    load_until_left_out(c)
    assert [n["id"] for n in problems(c)["node_slow"]["nodes"]] == [3]
    assert c.status("/api/nodes")["nodes"][2]["sync_us"] > 100_000
    assert "it is slow" in run("tidegate", "node", "list", "--url", c.address())
    assert offered(c) == [True, True, False]
    wait_until("the table is named", lambda: load(c) and "'table': 't'" in str(problems(c)))

    # The new leader learns the verdict from the participants, which get it in a heartbeat's response.
    wait_heartbeats(c)
    wait_heartbeats(c)
    c.make_leader(c.follower())
    wait_until("all are heard", lambda: all(n["version"] for n in c.status("/api/nodes")["nodes"]))
    assert slow_nodes(c) == [3]

    page.delay_syncs(0)
    wait_until("it is used again", lambda: all(offered(c)))
    c.wait_repaired()
    c.wait_equal_tablets()


def test_participant_with_a_hung_disk_completes_loads(cluster):
    c, page = start(cluster)
    page.hang_syncs(True)
    c.load_ok("t", b"1\n", node=c.participants[2].http)
    wait_until("it is named", lambda: "disk_stalled" in problems(c))
    assert c.scan("t") == [["1"]]
    page.hang_syncs(False)
    wait_until("it is used again", lambda: all(offered(c)))


@pytest.mark.slow
def test_heartbeats_do_not_wait_for_the_disk(cluster):
    """A participant saves the list of coordinators until that has succeeded once."""
    c = cluster(1, 1)
    node, page = c.participants[0], faults.FaultPage(c.participants[0])
    node.stop()
    Path(node.data, "coordinators").unlink(missing_ok=True)
    (obstacle := Path(node.data, "coordinators.new")).mkdir()
    node.start(env=page.env)
    c.wait_ready()
    seen = len(c.coordinators[0].log())
    page.hang_syncs(True)
    try:
        obstacle.rmdir()
        wait_until("the list is being saved", obstacle.is_file)
        time.sleep(6)  # a lease lasts 5 s
        assert "lease_expired" not in c.coordinators[0].log()[seen:]
    finally:
        page.hang_syncs(False)


def test_load_waits_for_the_slow_replica_after_another_fails(cluster):
    c, page = start(cluster)
    page.delay_syncs(500)
    load_until_left_out(c)
    before = len(c.scan("t"))
    load(c)
    c.participants[1].kill()
    wait_until("the leader has noticed", lambda: not offered(c)[1])
    load(c)
    assert len(c.scan("t")) == before + 2


@pytest.mark.parametrize("inserts", [0, 3])
def test_silent_participant_is_avoided_without_a_verdict(cluster, inserts):
    c, _ = start(cluster)
    load(c)
    wait_until(
        "pings run", lambda: all(n["round_trip_us"] for n in c.status("/api/nodes")["nodes"])
    )
    for _ in c.participants:  # opens the connections
        c.sql("SELECT k FROM d.t")
    c.participants[2].signal(signal.SIGSTOP)
    time.sleep(0.02)  # a write that follows a response within 10 ms is sent without a ping
    for k in range(inserts):
        c.sql(f"INSERT INTO d.t (k) VALUES ({k + 100})")
    for _ in c.participants:
        assert len(c.sql("SELECT k FROM d.t")["data"]) == 1 + inserts
    wait_until("it is avoided", lambda: not offered(c)[2])
    assert "lease_expired" not in c.leader().log()
    c.participants[2].signal(signal.SIGCONT)
    wait_until("it is used again", lambda: all(offered(c)))
    assert "slow node=" not in c.leader().log()
