# SPDX-License-Identifier: Apache-2.0
"""Kills a node at every failpoint, under load, and checks that no acknowledged data is lost.

Afterwards each committed row must exist once, no aborted row may exist, versions must be
contiguous, and a consumer of the change feed must have seen each row once. The table is cleaned up
to that consumer's position.

FAILPOINT_KILLS sets the number of kills (default: one per failpoint); FAILPOINT_ONLY selects one
failpoint."""

import json
import os
import random
import threading
import time

import pytest

import retention
import tide
import wire
from failpoints import NONFATAL, POINTS
from ledger import corruption_reports
from tide import wait_until

DB = "fp"
BUCKETS = 4
ROWS = 6
PAD = "x" * 10


class Load:
    def __init__(self, number, kind):
        self.number = number
        self.kind = kind
        self.label = f"l{number}"
        self.outcome = None  # "committed", "aborted", or None if unknown
        self.acked = False  # a response reported the commit


class Client(threading.Thread):
    """Loads continuously and records the responses."""

    def __init__(self, run, seed):
        super().__init__(daemon=True)
        self.test = run
        self.random = random.Random(seed)

    def run(self):
        while not self.test.stop.is_set():
            kind = self.random.choice(["plain", "plain", "commit", "abort"])
            load = self.test.next_load(kind)
            try:
                self.send(load)
            except wire.NoResponse:
                time.sleep(0.1)
            time.sleep(self.random.random() * 0.02)

    def send(self, load):
        node = self.random.choice(self.test.cluster.participants).http
        pad = PAD
        if load.kind == "abort" and load.number % 2 == 0:
            pad = self.random.randbytes(
                15000
            ).hex()  # large enough to be stored in separate extents
        rows = "".join(f"{load.number},{i},{pad}\n" for i in range(ROWS))
        headers = {"label": load.label, "column_separator": ","}
        if load.kind != "plain":
            headers["two_phase_commit"] = "true"
        response = wire.request(
            node, "PUT", f"/api/{DB}/t/_stream_load", headers, rows.encode()
        ).json()
        if response["Status"] == "Fail":
            load.outcome = "aborted"
        if response["Status"] not in ("Success", "Publish Timeout"):
            return
        if load.kind == "plain":
            load.acked = True
            return
        headers = {"txn_id": response["TxnId"], "txn_operation": load.kind}
        response = wire.request(
            self.random.choice(self.test.cluster.coordinators).http,
            "PUT",
            f"/api/{DB}/_stream_load_2pc",
            headers,
        ).json()
        if response["status"] == "Success":
            load.acked = load.kind == "commit"
            load.outcome = "aborted" if load.kind == "abort" else load.outcome


class FeedConsumer(threading.Thread):
    """Follows the change feed, advancing only after a complete response."""

    def __init__(self, run, seed):
        super().__init__(daemon=True)
        self.test = run
        self.random = random.Random(seed)
        self.position = "after=0"
        self.rows = []

    def run(self):
        while not self.test.stop.is_set():
            self.pull(self.random.choice([3, 20, 1000]))
            self.test.table.hold("feed", retention.version_of(self.position))
            time.sleep(0.05)

    def pull(self, limit):
        node = self.random.choice(self.test.cluster.participants).http
        query = f"{self.position}&columns=k,b&limit={limit}"
        try:
            response = wire.request(node, "GET", f"/api/{DB}/t/_changes?{query}")
        except wire.NoResponse:
            return None
        if response.status != 200:
            return None
        rows = [json.loads(line) for line in response.body.splitlines()]
        self.rows += rows
        self.position = f"token={response.headers['x-tidegate-token']}"
        return len(rows)


class Run:
    def __init__(self, cluster):
        self.random = tide.seeded_random()
        self.cluster = cluster
        self.table = retention.Table(cluster, DB, "t")
        self.stop = threading.Event()
        self.lock = threading.Lock()
        self.loads = []

    def next_load(self, kind):
        with self.lock:
            load = Load(len(self.loads) + 1, kind)
            self.loads.append(load)
        return load

    def arm(self, name, action, number, pid=None):
        line = f"{name} {action} {number}" + (f" {pid}" if pid else "")
        tide.write_atomically(self.cluster.failpoint_file, f"{line}\n")

    def disarm(self):
        tide.write_atomically(self.cluster.failpoint_file, "")

    def recover(self):
        """Restarts dead nodes and waits for a successful load through each participant."""
        self.disarm()
        self.cluster.start_stopped()
        for node in self.cluster.participants:
            wait_until(f"a load through {node} succeeds", lambda: self.probe(node))

    def probe(self, node):
        load = self.next_load("plain")
        rows = "".join(f"{load.number},{i},{PAD}\n" for i in range(ROWS))
        headers = {"label": load.label, "column_separator": ","}
        try:
            response = wire.request(
                node.http, "PUT", f"/api/{DB}/t/_stream_load", headers, rows.encode()
            ).json()
        except wire.NoResponse:
            return False
        load.acked = response["Status"] in ("Success", "Publish Timeout")
        return response["Status"] == "Success"

    def trigger(self, name, action, number, role, victim=None):
        """Arms a failpoint, waits until a node logs it, and returns that node."""
        offsets = {node: node.log_size() for node in self.cluster.nodes()}
        if victim:
            self.arm(name, action, number)
            victim.start(wait=False)
        elif role != "leader":
            self.arm(
                name, action, number, self.random.choice(getattr(self.cluster, role + "s")).pid
            )

        def hit():
            nonlocal victim
            for node, offset in offsets.items():
                alive = node.alive()
                if f"failpoint {name} " in node.log(offset):
                    return node
                assert alive, f"{node} exited, but not at {name}"
            if role == "leader" and (leader := self.cluster.find_leader()) not in (None, victim):
                victim = leader
                self.arm(name, action, number, leader.pid)
            return None

        return wait_until(f"{name} is hit", hit)

    def kill_at(self, name):
        role, most, action = POINTS[name]
        if action == "later":
            action = f"later:{self.random.randint(0, 10)}"
        number, victim = self.random.randint(1, most), None
        if role == "installed":
            victim = self.stop_until_lagging()
        elif role == "cloning":
            victim = self.stop_until_trimmed()
        self.trigger(name, action, number, role, victim).wait_exit()
        self.recover()

    def disturb(self, name, action, role):
        victim = self.trigger(name, action, 2, role)
        pid = victim.pid
        self.recover()
        assert tide.is_running(pid), f"{victim} exited after {action} at {name}"

    def stop_until_lagging(self):
        """Keeps a follower down until the entries it needs have been compacted away."""
        victim = self.cluster.follower()
        victim.kill()
        leader = self.cluster.leader()
        metric = "tidegate_raft_snapshots_taken_total"
        before = leader.metric(metric)
        wait_until("four snapshots are taken", lambda: leader.metric(metric) >= before + 4)
        return victim

    def stop_until_trimmed(self):
        """Keeps a participant down until the others have deleted a version that it missed."""
        self.cluster.wait_healthy()
        victim, other, _ = self.random.sample(self.cluster.participants, 3)
        victim.kill()
        wait_until("a load succeeds", lambda: self.probe(other))
        missed = wait_until(
            "a read succeeds",
            lambda: other.get(f"{self.table.path}_scan?limit=1").headers.get("x-tidegate-version"),
        )

        def trimmed():
            if other.get(f"{self.table.path}_scan?version={missed}&limit=1").status != 410:
                return False
            response = tide.request(
                self.cluster.address(), "POST", f"{self.table.path}_clean?keep=1"
            )
            return response.status == 200 and response.json()["data"]["state"] == "COMPLETED"

        wait_until(f"version {missed} is trimmed", trimmed)
        return victim

    def settle(self):
        """Aborts open transactions and compares each final state with what the client was told."""
        for load in self.loads:

            def finished():
                state = self.cluster.load_state(load.label, DB)
                if state == "PRECOMMITTED":
                    headers = {"label": load.label, "txn_operation": "abort"}
                    wire.request(
                        self.cluster.address(), "PUT", f"/api/{DB}/_stream_load_2pc", headers
                    )
                return state in ("VISIBLE", "ABORTED", "UNKNOWN") and state

            state = wait_until(f"{load.label} has finished", finished)
            final = "committed" if state == "VISIBLE" else "aborted"
            assert final == "committed" or not load.acked, f"acknowledged {load.label} is {state}"
            assert load.outcome in (None, final), load.label
            load.outcome = final

    def check(self, consumer):
        for node in self.cluster.participants:
            path = f"/api/{DB}/t/_scan?columns=k,b"
            response = wait_until(
                f"{node} serves a scan", lambda: (r := node.get(path)).status == 200 and r
            )
            rows = [json.loads(line) for line in response.body.splitlines()]
            compare(f"scan of {node.name}", rows, self.loads)
            assert not corruption_reports(node.log())
            newest = int(response.headers["x-tidegate-version"])

        wait_until("the change feed is drained", lambda: consumer.pull(1000) == 0)
        compare("changes", consumer.rows, self.loads)
        compare_versions(consumer.rows, newest)

    def execute(self, names):
        self.cluster.sql(f"CREATE DATABASE {DB}")
        self.cluster.sql(
            "CREATE TABLE t (k BIGINT, b INT, v VARCHAR(40000)) DUPLICATE KEY(k) "
            f"DISTRIBUTED BY HASH(b) BUCKETS {BUCKETS} PROPERTIES ({retention.NONE_RETAINED})",
            DB,
        )
        self.table.start_holds("feed")
        self.recover()
        clients = [Client(self, self.random.random()) for _ in range(3)]
        consumer = FeedConsumer(self, self.random.random())
        for thread in clients + [consumer]:
            thread.start()
        try:
            for name in names:
                print(f"killing at {name}", flush=True)
                self.kill_at(name)
            for fault in NONFATAL:
                self.disturb(*fault)
        finally:
            self.stop.set()
            for thread in clients + [consumer]:
                thread.join(60)
        self.settle()
        self.table.wait_cleaned()
        self.check(consumer)


def compare(what, rows, loads):
    """The rows must be those of the committed loads, each once."""
    expected = [
        (load.number, b) for load in loads if load.outcome == "committed" for b in range(ROWS)
    ]
    assert sorted((row["k"], row["b"]) for row in rows) == expected, what


def compare_versions(rows, newest):
    versions = [row["_version"] for row in rows]
    assert versions == sorted(versions)
    assert set(versions) >= set(range(1, newest + 1))


def test_checks_detect_loss():
    loads = [Load(number, "plain") for number in (1, 2, 3)]
    for load, outcome in zip(loads, ("committed", "aborted", "committed")):
        load.outcome = outcome

    def rows(*numbers):
        return [
            {"k": n, "b": b, "_version": v + 1} for v, n in enumerate(numbers) for b in range(ROWS)
        ]

    compare("", rows(1, 3), loads)
    for lost_duplicated_aborted_or_torn in (rows(1), rows(1, 3, 3), rows(1, 2, 3), rows(1, 3)[:-1]):
        with pytest.raises(AssertionError):
            compare("", lost_duplicated_aborted_or_torn, loads)
    compare_versions(rows(1, 3), 2)
    with pytest.raises(AssertionError):
        compare_versions(rows(1, 3), 3)
    with pytest.raises(AssertionError):
        compare_versions(rows(1, 3)[::-1], 2)


KILLS = int(os.environ.get("FAILPOINT_KILLS", len(POINTS)))


@pytest.mark.failpoints
@pytest.mark.timeout(600 + 30 * KILLS)
def test_kill_at_every_failpoint(cluster):
    coordinator = ["snapshot_bytes=64k", *tide.AGGRESSIVE_EXPIRY]
    run = Run(cluster(3, 3, coordinator, tide.AGGRESSIVE_COMPACTION, failpoints=True))
    names = [name for name in POINTS if os.environ.get("FAILPOINT_ONLY", "") in name]
    names = [names[i % len(names)] for i in range(KILLS)]
    if KILLS > len(POINTS):
        run.random.shuffle(names)
    run.execute(names)
