# SPDX-License-Identifier: Apache-2.0
"""Behind the shipped configuration of nginx, a dead host ends its requests, and a slow one does not.

The test plays the coordinator. A host without power is one whose packets are all dropped."""

import contextlib
import socket
import ssl
import subprocess
import time

import pytest

import faults
import tide
from test_relay_reuse import CHUNKED_HEAD, OK, ROW, Impostor, receive, send_load, start_nginx
from tide import read_response

pytestmark = [pytest.mark.privileged, pytest.mark.slow]

POLL = "/api/d/t/_changes?after=1&wait_ms=60000"
PLAIN_LOAD = "/api/d/t/_load"
DETECTION_S = 40  # the kernel needs about 25 seconds


@pytest.fixture
def gateway(private_network, cluster):
    """Yields an ExitStack, the address of nginx, its only upstream, and that one's address."""
    # These settings belong to the network namespace, so the machine keeps its own.
    subprocess.run(["sysctl", "-qp", tide.SOURCE / "packaging/nginx-sysctl.conf"], check=True)
    c = cluster(1, 1, tls=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(c.certs / "node.crt", c.certs / "node.key")
    with contextlib.ExitStack() as stack:
        server = Impostor(stack, c.coordinators[0], context)
        yield stack, start_nginx(stack, c).http, server, c.coordinators[0].http


def send_poll(stack, address):
    return stack.enter_context(tide.send(address, "GET", POLL, {}))


def begin_upload(stack, address, length):
    return stack.enter_context(tide.send(address, "PUT", PLAIN_LOAD, {"Content-Length": length}))


def accept_request(server, end=b"\r\n\r\n"):
    upstream = server.accept()
    assert receive(upstream, end).endswith(end)
    upstream.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)  # acknowledges it now
    return upstream


def test_requests_to_a_dead_host_end(gateway):
    stack, address, server, host = gateway
    polling = send_poll(stack, address)
    accept_request(server)
    committing = send_load(stack, address)
    accept_request(server, ROW)
    reading = send_poll(stack, address)
    accept_request(server).sendall(CHUNKED_HEAD + tide.chunk(ROW))
    assert receive(reading, ROW).endswith(ROW)
    uploading = begin_upload(stack, address, 2 * len(ROW))
    accept_request(server)
    finished = send_poll(stack, address)  # leaves an idle connection
    accept_request(server).sendall(OK)
    assert read_response(finished).body == b"ok"

    with faults.drop_packets([host]):
        # Nothing acknowledges these bytes, so keepalive does not apply to their connections.
        uploading.sendall(ROW)
        reusing = send_poll(stack, address)
        for client in polling, committing, reading, uploading, reusing:
            client.settimeout(DETECTION_S)
        for client in polling, uploading, reusing:
            assert read_response(client).status == 502
        assert receive(committing) == b""  # a _stream_load gets no error status
        assert b"0\r\n\r\n" not in receive(reading, b"0\r\n\r\n")


def test_requests_to_a_slow_host_go_on(gateway):
    stack, address, server, _ = gateway
    polling, polled = send_poll(stack, address), accept_request(server)
    committing, committed = send_load(stack, address), accept_request(server, ROW)
    # A coordinator reads nothing of an upload that has to wait for memory.
    uploading, uploaded = begin_upload(stack, address, 1 << 30), accept_request(server)
    uploading.settimeout(1)
    with pytest.raises(TimeoutError):
        uploading.sendall(bytes(64 << 20))

    time.sleep(DETECTION_S)
    uploading.settimeout(tide.DEADLINE_S)
    for client, upstream in (polling, polled), (committing, committed), (uploading, uploaded):
        upstream.sendall(OK)
        assert read_response(client).body == b"ok"
