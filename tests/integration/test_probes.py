# SPDX-License-Identifier: Apache-2.0
"""GET /api/live and /api/ready, and the drain after SIGTERM."""

import contextlib
import itertools
import os
import random
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import tide
from faults import blocking_open
from tide import chunk, read_response, wait_until

LOAD = "/api/d/t/_stream_load"
QUIET_S = 1  # DRAIN_QUIET_MS and HEALTH_REDIRECT_MS


def draining_cluster(cluster, count, participants=None):
    options = ["drain_s=600"]
    c = cluster(count, participants or count, coordinator=options, participant=options)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=3)
    return c


def wait_unready(node, reason):
    wait_until(f"{node} says: {reason}", lambda: reason in node.why_unready())
    live = tide.request(node.http, "GET", "/api/live", auth=None)
    assert (live.status, live.headers["x-tidegate-supported-level"]) == (200, "6")


def wait_stopped(node):
    node.wait_exit()
    assert "drain done" in node.log() and "stopped" in node.log_tail(1)


def test_live_while_starting(cluster):
    c = cluster(1, 1, tls=True)
    coordinator, participant = c.nodes()
    for node, file, reason in (
        (participant, "lock", "opening its store"),
        (coordinator, "raft/metadata1", "opening its data directory"),
    ):
        node.kill()
        with blocking_open(os.path.join(node.data, file)):
            node.start(wait=False)
            wait_unready(node, reason)
            with tide.send(node.http, "GET", "/api/health", {}) as sock:
                response = read_response(sock)
            assert response.status == 503 and reason in response.text()
            if node is participant:
                coordinator.kill()
        if node is participant:
            wait_unready(node, "not registered")
    c.wait_probes()


@pytest.mark.slow
def test_live_while_waiting_for_peers(cluster):
    c = cluster(3, 1)
    for node in c.nodes():
        node.kill()
    empty, alone = c.coordinators[:2]
    empty.wipe()
    empty.start(wait=False)
    wait_unready(empty, "found no cluster")
    alone.start(wait=False)
    wait_unready(alone, "no leader")
    # The command passes over the one that is starting, and needs none that is ready.
    env = {"TIDEGATE_URL": f"{empty.http},{alone.http}"}
    env |= {"TIDEGATE_CA_FILE": f"{c.certs}/ca.crt"} if c.tls else {}
    assert "no_leader" in tide.run("tidegate", "status", "--json", status=None, env=env)


@pytest.mark.slow
def test_stopping_coordinator_does_not_begin_to_serve(cluster):
    c = cluster(3, 1)
    for node in c.nodes():
        node.kill()
    for node in c.coordinators:
        node.wipe()
        node.set_option("bootstrap", "true")
        node.set_option("bootstrap_wait_s", 0)
    stopping, *others = c.coordinators
    offset = stopping.log_size()
    stopping.start(wait=False)
    wait_unready(stopping, "needs all listed coordinators")
    # The unsent body delays its exit, while the others complete its discovery.
    with tide.send(stopping.http, "PUT", LOAD, {"Content-Length": "9"}) as sock:
        assert "x-tidegate-starting" in read_response(sock).headers
        stopping.signal(signal.SIGTERM)
        stopping.wait_log("coordinator stopping", offset)
        for node in others:
            node.start(wait=False)
        assert stopping.wait_exit() == 0
    assert "coordinator started" not in stopping.log(offset)


def test_single_node_drains_only_for_an_open_transaction(cluster):
    c = draining_cluster(cluster, 1)
    participant = c.participants[0]
    c.load_ok("t", "1\n")
    c.wait_published()
    participant.signal(signal.SIGTERM)
    wait_stopped(participant)
    assert "drain waiting" not in participant.log()

    participant.start()
    txn = c.precommit("t", "2\n")
    offset = participant.log_size()
    participant.signal(signal.SIGTERM)
    participant.wait_log("requests may still be on their way", offset)
    c.commit(txn)
    wait_stopped(participant)


@pytest.mark.slow
def test_drain_ends_with_the_period_or_a_second_signal(cluster):
    c = draining_cluster(cluster, 1)
    node = c.participants[0]
    with c.stall_load("t", "a", node):
        node.signal(signal.SIGTERM)
        wait_unready(node, "stopping")
        node.stop()
    assert "stopped" not in node.log()
    node.set_option("drain_s", 1)
    node.start()
    with c.stall_load("t", "b", node):
        assert node.stop() == 0
    assert "drain expired" in node.log()


@pytest.mark.slow
def test_drain_refuses_clients_that_keep_coming(cluster):
    c = draining_cluster(cluster, 1)
    node = c.coordinators[0]
    with tide.send(node.http, "POST", "/api/query/internal", {"Transfer-Encoding": "chunked"}) as s:
        s.sendall(chunk(b'{"stmt":'))
        node.get("/")  # a round trip, so the request above is running
        node.signal(signal.SIGTERM)
        wait_unready(node, "stopping")
        wait_until("the port is closed", lambda: not node.ready())
        s.sendall(chunk(b'"CREATE DATABASE e"}') + chunk(b""))
        assert read_response(s).json()["code"] == 0
    wait_stopped(node)


@pytest.mark.slow
def test_not_ready_while_a_transaction_lacks_it(cluster):
    c = draining_cluster(cluster, 3)
    first, second, third = c.participants
    second.kill()
    c.load_ok("t", "1\n2\n3\n4\n", node=first.http)
    txn = c.precommit("t", "5\n", node=first.http)
    with c.open_load("t") as finish:
        second.start()
        c.wait_repaired()
        wait_unready(second, f"transaction {txn + 1} ")  # the precommitted one is copied instead
        c.commit(txn)
        third.signal(signal.SIGTERM)  # too early, but the load has no quorum without it
        wait_until("it waits", lambda: "is writing to it" in third.log())
        assert finish(b"6\n").json()["Status"] == "Success"
    wait_stopped(third)
    c.load_ok("t", "7\n", node=first.http)
    wait_until("it is ready", lambda: not second.why_unready())


class Writers:
    """Clients that choose a ready coordinator and never repeat a request."""

    def __init__(self, c, auth=tide.AUTH):
        self.c = c
        self.login = {"Authorization": auth}
        self.numbers = itertools.count()
        self.acknowledged = []
        self.stopping = False

    def upload(self, address, number, headers, pauses):
        """Sends the row after `pauses` empty lines. With Expect, a coordinator redirects."""
        headers = {"Transfer-Encoding": "chunked", **self.login, **headers}
        with tide.send(address, "PUT", LOAD, headers) as sock:
            if "Expect" in headers:
                with sock.makefile("rb", buffering=0) as file:
                    head = b"".join(iter(file.readline, b"\r\n")).decode()
                if " 307 " in head:
                    return self.upload(head.split("@")[1].split("/")[0], number, headers, pauses)
                assert " 100 " in head, head
            for _ in range(pauses):
                sock.sendall(chunk(b"\n"))
                time.sleep(0.1)
            sock.sendall(chunk(b"%d\n" % number) + chunk(b""))
            return read_response(sock).json()

    def send(self, request):
        """Calls request(address). Only a client that was stalled may find that its node has gone."""
        while True:
            node, asked = random.choice(self.c.coordinators), time.monotonic()
            if node.why_unready():
                continue
            try:
                return request(node.http)
            except ConnectionRefusedError:
                if time.monotonic() - asked < QUIET_S:
                    raise

    def load(self, redirects, two_phase, is_slow):
        number = next(self.numbers)
        headers = {"label": f"l{number}", "two_phase_commit": str(two_phase).lower()}
        headers |= {"Expect": "100-continue"} if redirects else {}
        pauses = random.randint(3, 12) if is_slow else 0
        response = self.send(lambda address: self.upload(address, number, headers, pauses))
        assert response.get("Status") == "Success", response
        time.sleep(0.3 if is_slow else 0.02)
        if two_phase:
            commit = {"txn_id": str(response["TxnId"]), "txn_operation": "commit", **self.login}
            response = self.send(lambda address: self.c.two_phase(commit, node=address))
            assert response.get("status") == "Success", response
        self.acknowledged.append(number)

    def run(self, kind):
        while not self.stopping:
            self.load(*kind)

    @contextlib.contextmanager
    def running(self):
        """Runs every kind of load during the block. None may fail, be lost or be stored twice."""
        c, kinds = self.c, list(itertools.product([False, True], repeat=3))
        with ThreadPoolExecutor(len(kinds)) as pool:
            writers = [pool.submit(self.run, kind) for kind in kinds]
            try:
                wait_until("loads run", lambda: len(self.acknowledged) > 20)
                yield
            finally:
                self.stopping = True
        for writer in writers:
            writer.result()
        c.wait_published()
        assert sorted(int(row[0]) for row in c.scan("t")) == sorted(self.acknowledged)
        assert {c.load_state(f"l{number}") for number in self.acknowledged} == {"VISIBLE"}


def restart(node):
    offset = node.log_size()
    node.signal(signal.SIGTERM)
    wait_stopped(node)
    assert "drain done" in node.log(offset)
    node.start(wait=False)
    wait_until(f"{node} is ready", lambda: not node.why_unready())


@pytest.mark.slow
def test_rolling_restart_fails_no_load(cluster):
    c = draining_cluster(cluster, 3)
    c.wait_probes()

    def roll(nodes):
        for node in nodes:
            restart(node)

    with Writers(c).running(), ThreadPoolExecutor(2) as pool:
        # Kubernetes updates both sets at once. The leader goes last, so it has to hand over.
        leader = c.leader()
        coordinators = sorted(c.coordinators, key=lambda node: node is leader)
        list(pool.map(roll, [c.participants, coordinators]))
        restart(c.leader())  # a busy machine may have caused an election before its turn
    assert any("leadership_handed_over" in node.log() for node in coordinators)


@pytest.mark.slow
def test_change_of_cluster_secret_fails_no_load(cluster):
    """The procedure of docs/operate/security.md."""
    c = draining_cluster(cluster, 3)
    old = re.search(r"^cluster_secret = (.*)", Path(c.nodes()[0].conf).read_text(), re.M)[1]
    new = "another secret"
    c.wait_probes()

    with Writers(c).running():
        for first, second in (old, new), (new, old), (new, ""):
            for node in c.nodes():
                node.set_option("cluster_secret", first)
                node.set_option("second_cluster_secret", second)
                restart(node)
    assert not [node for node in c.nodes() if "cluster_secret differs" in node.log()]

    # Both kinds of link now refuse the old secret.
    outsider = c.coordinators[0]
    outsider.stop()
    outsider.set_option("cluster_secret", old)
    outsider.set_option("second_cluster_secret", new)
    outsider.start(wait=False)
    for event in "rpc connection refused", "raft link refused":
        wait_until(
            event,
            lambda e=event: any(
                re.search(f"{e}.*cluster_secret differs", n.log()) for n in c.coordinators[1:]
            ),
        )


@pytest.mark.slow
def test_restart_of_one_zone_at_a_time_fails_no_load(cluster):
    c = draining_cluster(cluster, 3, participants=6)
    zones = {name: c.nodes()[i::3] for i, name in enumerate("abc")}
    c.restart_in_zones({node: name for name, nodes in zones.items() for node in nodes})
    c.sql("DROP TABLE d.t FORCE")
    c.create_table("t", "k INT", buckets=6)  # placed by zone
    c.sql("CREATE USER loader IDENTIFIED BY 'password'")
    c.sql("GRANT LOAD_PRIV ON d.t TO loader")
    wait_until("there is no problem", lambda: c.status("/api/status")["status"] == "ok")

    with Writers(c, tide.basic_auth("loader", "password")).running(), ThreadPoolExecutor(3) as pool:
        for coordinator, *participants in zones.values():
            if coordinator is c.coordinators[1]:
                c.make_leader(coordinator)  # one zone has to hand over while its participants stop
            list(pool.map(restart, [coordinator, *participants]))
            problems = [problem["name"] for problem in c.status("/api/status")["problems"]]
            assert "zone_loss_stops_loads" not in problems
