#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Packet loss: a client misses the response to a load, and participants are cut off from the
coordinators for longer than every timeout."""

import contextlib
import select
import time

import pytest

import faults
import tide
from tide import connect, read_response, request_header, wait_until

pytestmark = [pytest.mark.privileged, pytest.mark.usefixtures("private_network")]

FINAL = ("VISIBLE", "ABORTED")


def test_retry_after_lost_response(cluster):
    c = cluster(3, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=3)
    loads = tide.scale(6, 24, 200)
    for i in range(loads):
        label = f"b{i}"
        node = c.participants[i % 3].http
        body = b"%d\n" % i
        complete = i % 4 != 0  # otherwise the client disconnects in mid-body
        headers = {"label": label, "Content-Length": len(body) if complete else 400}
        with connect(node) as sock, faults.drop_packets([node], ["sport"]):
            sock.sendall(request_header("PUT", "/api/d/t/_stream_load", headers) + body)
            c.wait_load_state(label, "VISIBLE" if complete else "PREPARE")
            assert not select.select([sock], [], [], 0)[0], "the response was not dropped"
        state = c.wait_load_state(label, *FINAL)
        assert (state == "VISIBLE") == complete
        for coordinator in c.coordinators:
            assert c.load_state(label, node=coordinator.http) == state, (
                f"{label} at {coordinator.name}"
            )
        again = c.load("t", body, {"label": label}, node=c.participants[(i + 1) % 3].http)
        if state == "VISIBLE":
            assert (again["Status"], again["ExistingJobStatus"]) == (
                "Label Already Exists",
                "FINISHED",
            ), again
        else:
            assert again["Status"] == "Success", again
    assert c.scan("t") == sorted([str(i)] for i in range(loads))


def test_staged_rowsets_survive_partition(cluster):
    timeout = 5
    c = cluster(3, 3, coordinator=["precommit_timeout_s=3600"], participant=["heartbeat_ms=200"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=3, buckets=2)
    rows = 0
    for i in range(tide.scale(1, 1, 10)):
        held = [
            c.load_ok(
                "t",
                b"%d\n" % (10 * i + n),
                {"two_phase_commit": "true", "timeout": timeout, "label": f"txn-{i}-{n}"},
            )["TxnId"]
            for n in range(3)
        ]
        # One load is in mid-body when the partition starts.
        upload = connect(c.participants[0].http, 120)
        upload.sendall(
            request_header(
                "PUT",
                "/api/d/t/_stream_load",
                {"Content-Length": 5, "timeout": timeout, "label": f"txn-{i}-up"},
            )
            + b"99"
        )
        c.wait_load_state(f"txn-{i}-up", "PREPARE", "ABORTED")

        def decide(txn, operation, label, *states):
            leader = c.leader().http  # followers cannot forward during the partition
            with contextlib.suppress(TimeoutError):  # a commit may wait for its publish
                c.end_txn(txn, operation, node=leader, timeout=1)
            return c.load_state(label, node=leader) in states

        # Only RPC is cut; Raft and HTTP keep working.
        with faults.drop_packets([node.rpc for node in c.nodes()]):
            with contextlib.suppress(ConnectionError):
                upload.sendall(b"\n1\n")
            wait_until(
                "the commit is logged",
                lambda: decide(held[0], "commit", f"txn-{i}-0", "COMMITTED", "VISIBLE"),
            )
            wait_until(
                "the abort is logged", lambda: decide(held[1], "abort", f"txn-{i}-1", "ABORTED")
            )
            time.sleep(2 * timeout)  # the fault must outlast the load timeouts and the lease
        assert c.load_state(f"txn-{i}-2") == "PRECOMMITTED"
        rows += 1
        c.wait_load_state(f"txn-{i}-0", "VISIBLE")
        # The undecided transaction kept its rowsets and can still commit.
        c.commit(held[2])
        rows += 1
        # The uploading client gets the outcome recorded in the log, or no response.
        state = c.wait_load_state(f"txn-{i}-up", *FINAL)
        try:
            response = read_response(upload).json()["Status"]
            assert response == "Fail" if state == "ABORTED" else response != "Fail", (
                state,
                response,
            )
        except tide.NETWORK_ERRORS:
            pass
        upload.close()
        rows += 2 if state == "VISIBLE" else 0
        c.wait_repaired()
        for node in c.participants:
            assert len(c.scan("t", node=node.http)) == rows, f"rows at {node.name}"
            wait_until(
                f"{node} deletes the aborted rowsets",
                lambda n=node: n.metric("tidegate_staged_transactions") == 0,
            )
    c.wait_equal_tablets()
