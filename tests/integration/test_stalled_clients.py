#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Hundreds of stalled clients neither block other requests nor leak resources."""

import contextlib
import os
import resource
import socket
import time

import pytest

import tide
from tide import assert_load_failed, connect, read_response, request_header, wait_until


@pytest.fixture(autouse=True)
def raise_descriptor_limit():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 65536), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def stall_uploads(node, labels, timeout):
    socks = [connect(node.http) for _ in labels]
    for i, (sock, label) in enumerate(zip(socks, labels)):
        framing = {"Content-Length": 100} if i % 2 else {"Transfer-Encoding": "chunked"}
        header = request_header(
            "PUT", "/api/d/t/_stream_load", {**framing, "timeout": timeout, "label": label}
        )
        sock.sendall(header + (b"1\n" if i % 2 else b"2\r\n1\n\r\n"))
    return socks


@pytest.mark.long
def test_stalled_bodies(cluster):
    count = tide.scale(40, 200, 900)
    # Enough memory for all of them, so that only the timeout ends them.
    c = cluster(
        1, 1, coordinator=["participant_lease_ms=30000"], participant=["loads_memory_bytes=4g"]
    )
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    node = c.participants[0]
    c.load_ok("t", b"1\n")
    before = node.descriptors()
    threads = node.proc_status("Threads")
    labels = [f"stalled-{i}" for i in range(count)]

    # A normal load overtakes uploads that are all still open afterwards.
    stalled = stall_uploads(node, labels, timeout=3600)
    c.wait_load_state(labels[-1], "PREPARE")
    c.load_ok("t", b"2\n")
    for sock, label in zip(stalled, labels):
        assert c.wait_load_state(label, "PREPARE", "ABORTED") == "PREPARE"
        sock.close()
    for label in labels:
        c.wait_load_state(label, "ABORTED")

    since = time.monotonic()
    for sock in stall_uploads(node, labels, timeout=3):
        with sock:
            assert_load_failed(read_response(sock).json(), "TIMEOUT")
        assert time.monotonic() >= since + 2.9
    assert {c.load_state(label) for label in labels} == {"ABORTED"}
    assert c.scan("t") == [["1"], ["2"]]
    c.load_ok("t", b"7\n", {"label": "stalled-0"})
    wait_until("descriptors are released", lambda: node.descriptors() <= before + 4)
    wait_until("threads exit", lambda: node.proc_status("Threads") <= threads + 8)
    wait_until("no rowset is open", lambda: node.metric("tidegate_rowsets_open") == 0)


@pytest.mark.slow
def test_stalled_headers(cluster):
    count = tide.scale(60, 300, 2000)
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    before = {node: node.descriptors() for node in c.nodes()}
    header = b"PUT /api/d/t/_stream_load HTTP/1.1\r\nHost: x\r\n"
    stalled = [connect(node.http) for node in c.nodes() for _ in range(count)]
    for i, sock in enumerate(stalled):
        sock.sendall((b"", b"PUT", header, header + b"X-")[i % 4])
    c.load_ok("t", b"1\n")
    for sock in stalled:  # the server must close each one
        with sock, contextlib.suppress(ConnectionResetError):
            while sock.recv(4096):
                pass
    for node in c.nodes():
        wait_until("descriptors are released", lambda: node.descriptors() <= before[node] + 4)
    assert c.scan("t") == [["1"]]


@pytest.mark.slow
@pytest.mark.alone
def test_stalled_readers(cluster):
    count = tide.scale(20, 80, 200)
    # Under a sanitizer, copying this much output can outlast the default lease.
    c = cluster(1, 1, coordinator=["participant_lease_ms=30000"], participant=["scans_max=8"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.create_table("big", "k INT, v STRING")
    for load in range(6):
        c.load_ok(
            "big",
            b"".join(
                b"%d,%s\n" % (load * 100000 + i, os.urandom(50).hex().encode())
                for i in range(20000)
            ),
            {"column_separator": ","},
        )
    node = c.participants[0]
    readers = []
    before = node.descriptors()
    memory = node.memory_kib()
    for _ in range(count):
        sock = socket.socket()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        sock.connect(tide.split_address(node.http))
        sock.sendall(request_header("GET", "/api/d/big/_scan?format=csv", {}))
        readers.append(sock)
    c.load_ok("t", b"1\n")
    # Memory is bounded by the scan slots (twice scans_max), not by the number of readers.
    grown = node.memory_kib() - memory
    assert grown < 16 * 16 * 1024 or tide.SHORT, f"{grown} KiB for {count} readers"
    # Small reads succeed although every scan slot is taken.
    for _ in range(5):
        assert c.scan("t") == [["1"]]
    for sock in readers:
        sock.close()
    wait_until("descriptors are released", lambda: node.descriptors() <= before + 4)
    assert len(c.scan("big", "&columns=k")) == 120000
