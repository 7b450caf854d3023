# SPDX-License-Identifier: Apache-2.0
"""Admission of loads. tests/unit/participant/ingest/test_admission.c checks goodput and fairness."""

import contextlib
import socket

import pytest

import overload
import tide
from overload import BODY

pytestmark = pytest.mark.slow
PATH = "/api/d/flood/_stream_load"


def test_patient_clients_are_only_slowed(cluster):
    c = cluster(1, 3)
    with overload.flood(c, chunked=False):
        node = c.participants[0].http
        c.create_table("t", "k INT, v STRING")
        c.commit(c.precommit("t", BODY, node=node))
        c.load_ok("t", BODY)
        c.sql("INSERT INTO d.t SELECT * FROM d.t")
        assert len(c.scan("t")) == 4 * overload.ROWS
    tide.wait_until("the overload has ended", lambda: not overload.is_reported(c))


@contextlib.contextmanager
def stalled(c, headers, body):
    """Hangs the disk, and sends loads until the first is queued. All must succeed afterwards."""
    (page,), node = overload.prepare(c), c.participants[0]
    with contextlib.ExitStack() as stack:
        loads = []

        def send():
            loads.append(stack.enter_context(tide.send(node.http, "PUT", PATH, headers, body)))
            return node.metric("tidegate_loads_queued")

        page.hang_syncs(True)
        try:
            tide.wait_until("a load is queued", send, every=0.2)
            yield node
        finally:
            page.hang_syncs(False)
        assert {tide.read_response(sock).json()["Status"] for sock in loads} == {"Success"}


def test_refusal_precedes_the_body_and_the_label(cluster):
    c = cluster(1, 1)
    length = {"Content-Length": len(BODY)}
    with stalled(c, length, BODY) as node:
        headers = {**length, "Expect": "100-continue", "label": "late", "timeout": 2}
        with tide.send(node.http, "PUT", PATH, headers) as sock:
            assert sock.recv(12, socket.MSG_PEEK | socket.MSG_WAITALL) == b"HTTP/1.1 200"
            tide.assert_load_failed(tide.read_response(sock).json(), "is overloaded")
        assert c.load_state("late") == "UNKNOWN"
    c.load_ok("flood", BODY, {"label": "late"})


def test_empty_loads_are_not_refused(cluster):
    c = cluster(1, 1)
    with stalled(c, {"Transfer-Encoding": "chunked"}, tide.chunk(BODY) + tide.chunk(b"")) as node:
        c.precommit("flood", [], {"timeout": "4"}, node=node.http)  # chunked
        queued = node.metric("tidegate_loads_queued_total")
        txn = c.precommit("flood", b"", node=node.http)
        assert node.metric("tidegate_loads_queued_total") == queued
        assert c.two_phase({"txn_id": str(txn), "txn_operation": "abort"})["status"] == "Success"


def test_empty_loads_pass_a_full_queue(cluster):
    c = cluster(1, 1, participant=["loads_max=32"])
    chunked = {"Transfer-Encoding": "chunked"}
    with contextlib.ExitStack() as stack:
        with stalled(c, chunked, tide.chunk(BODY) + tide.chunk(b"")) as node:
            empty = [
                stack.enter_context(tide.send(node.http, "PUT", PATH, chunked, tide.chunk(b"")))
                for _ in range(80)
            ]
            tide.wait_until("they are queued", lambda: node.metric("tidegate_loads_queued") > 40)
        assert {tide.read_response(sock).json()["Status"] for sock in empty} == {"Success"}


def enqueue(node, address, headers, body):
    """Returns once the load is queued, because a closed socket has no owner who could log in."""
    before = node.metric("tidegate_loads_queued_total")
    sock = tide.send(address, "PUT", PATH, headers, body)
    tide.wait_until(
        "the load is queued",
        lambda: node.metric("tidegate_loads_queued_total") > before,
        every=0.005,
    )
    return sock


def wait_dropped(node, label, headers):
    """Newer loads keep the load in the queue, since even a hung node admits one now and then."""
    with contextlib.ExitStack() as stack:

        def has_ended():
            stack.enter_context(tide.send(node.http, "PUT", PATH, headers))
            return f"label={label}" in node.log_path.read_text()

        tide.wait_until("the load has ended", has_ended, every=0.05)
    assert f"end status=fail txn=0 label={label}" in node.log_path.read_text()


@pytest.mark.parametrize("is_relayed", [False, True])
def test_queue_tells_closed_from_half_closed(cluster, is_relayed):
    """The FIN of a client that has sent its whole body is behind that body."""
    c = cluster(1, 1)
    length = {"Content-Length": len(BODY)}
    with stalled(c, length, BODY) as node:
        address = c.address() if is_relayed else node.http
        waiting = enqueue(node, address, length, BODY)
        waiting.shutdown(socket.SHUT_WR)
        enqueue(node, address, {**length, "label": "whole"}, BODY).close()
        enqueue(node, node.http, {**length, "label": "part"}, b"1").close()
        wait_dropped(node, "whole", length)
        wait_dropped(node, "part", length)
    with waiting:
        assert tide.read_response(waiting).json()["NumberLoadedRows"] == overload.ROWS
    assert c.load_state("whole") == "UNKNOWN"


def test_relay_passes_on_a_probe(cluster):
    """The body fills the sockets on both sides of the coordinator, which then sees no FIN either."""
    c = cluster(1, 1)
    chunked = {"Transfer-Encoding": "chunked"}
    with stalled(c, chunked, tide.chunk(BODY) + tide.chunk(b"")) as node:
        with tide.send(c.address(), "PUT", PATH, {**chunked, "label": "gone"}) as sock:
            sock.settimeout(1)
            with contextlib.suppress(TimeoutError):
                while True:
                    sock.sendall(tide.chunk(BODY))
        wait_dropped(node, "gone", chunked)
