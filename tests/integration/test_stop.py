#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""SIGTERM stops a node even while it waits for peers that never respond."""

import signal

import pytest

import background
import tide
from tide import connect, request_header

pytestmark = pytest.mark.slow

LOAD = "/api/d/t/_stream_load"
STOP_S = 30  # far below the 600 s that the pending loads would wait


@pytest.fixture
def c(cluster):
    c = cluster(3, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=3)
    c.load_ok("t", "1\n2\n")
    return c


def send(node, method, path, body=b"", **headers):
    """Sends a request without waiting for the response."""
    sock = connect(node.http)
    sock.sendall(request_header(method, path, {"Content-Length": len(body), **headers}) + body)
    return sock


def begin_upload(node):
    """Returns an accepted upload that lacks its last two bytes."""
    sock = send(node, "PUT", LOAD, timeout=600, Expect="100-continue", **{"Content-Length": 4})
    assert sock.recv(100).startswith(b"HTTP/1.1 100")
    sock.sendall(b"1\n")
    return sock


def stop_while_blocked(c, nodes, peers, fault):
    """Sends `fault` to `peers`, leaves every kind of request pending on `nodes`, and stops them."""
    txn = c.load_ok("t", "3\n", {"two_phase_commit": "true"})["TxnId"]
    with background.Loads(c, "t", threads=8, nodes=c.participants) as loads:
        try:
            loads.wait_progress()
            pending = [begin_upload(node) for node in c.participants]
            abandoned = [begin_upload(node) for node in c.participants]
            for peer in peers:
                peer.signal(fault)
            for sock in pending:
                sock.sendall(b"2\n")
            for sock in abandoned:
                sock.close()
            for node in nodes:
                pending += [
                    send(node, "PUT", LOAD, b"4\n", timeout=600),
                    send(node, "GET", "/api/d/t/_scan"),
                    send(
                        node, "PUT", "/api/d/_stream_load_2pc", txn_id=txn, txn_operation="commit"
                    ),
                    send(
                        node, "POST", "/api/query/default_cluster", b'{"stmt": "CREATE DATABASE e"}'
                    ),
                ]
                node.metrics()  # a round trip, so the event loop has seen the requests above
                node.signal(signal.SIGTERM)
            for node in nodes:
                node.wait_exit(STOP_S)
        finally:
            for node in c.nodes():  # unblocks the background loads
                node.kill()


@pytest.mark.parametrize("fault", [signal.SIGSTOP, signal.SIGKILL], ids=["hung", "dead"])
def test_participants_stop_without_coordinators(c, fault):
    stop_while_blocked(c, c.participants, c.coordinators, fault)


def test_participant_stops_while_peers_hang(c):
    stop_while_blocked(c, c.participants[:1], c.participants[1:], signal.SIGSTOP)


@pytest.mark.parametrize("pick", [tide.Cluster.leader, tide.Cluster.follower])
def test_coordinator_stops_while_peers_hang(c, pick):
    node = pick(c)
    stop_while_blocked(c, [node], [n for n in c.nodes() if n is not node], signal.SIGSTOP)
