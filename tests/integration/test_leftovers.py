#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Failed loads leak no rowsets, files, descriptors or memory."""

import gzip
import os

import pytest

import tide
from tide import assert_load_failed, connect, read_response, request, request_header, wait_until

pytestmark = pytest.mark.slow

PATH = "/api/d/t/_stream_load"
WARMUP_ROUNDS = 2


def rows(count, first=0):
    return b"".join(b"%d,%s\n" % (first + i, b"z" * 60) for i in range(count))


class Failures:
    """One method for each way a load can fail."""

    def __init__(self, cluster):
        self.c = cluster
        self.number = 0

    def node(self):
        return self.c.participants[self.number % len(self.c.participants)].http

    def headers(self, **more):
        self.number += 1
        return {"label": f"f{self.number}", "column_separator": ",", **more}

    def failed(self, body, headers, message):
        response = self.c.load("t", body, headers, node=self.node())
        assert_load_failed(response, message)

    def bad_rows(self):
        self.failed(rows(3000) + b"x,y\n", self.headers(), "DATA_QUALITY")

    def bad_header(self):
        self.failed(b"1,a\n", self.headers(max_filter_ratio="7"), "max_filter_ratio")

    def no_such_table(self):
        response = request(
            self.node(), "PUT", "/api/d/nothing/_stream_load", b"1\n", self.headers()
        ).json()
        assert response["Status"] == "Fail", response

    def broken_gzip(self):
        self.failed(gzip.compress(rows(20000))[:-300], self.headers(compress_type="gz"), "")

    def broken_json(self):
        self.failed(
            b'[{"k": 1, "v": "a"}, {"k": 2, ',
            {**self.headers(), "format": "json", "strip_outer_array": "true"},
            "",
        )

    def client_disconnects(self):
        """Disconnects after sending enough data for rowsets to be staged."""
        with connect(self.node()) as sock:
            sock.sendall(request_header("PUT", PATH, self.headers(**{"Content-Length": 8 << 20})))
            for i in range(3):
                sock.sendall(rows(14000, i * 14000))

    def client_disconnects_early(self):
        with connect(self.node()) as sock:
            sock.sendall(
                request_header("PUT", PATH, self.headers(**{"Content-Length": 100})) + b"1,"
            )

    def body_times_out(self):
        with connect(self.node()) as sock:
            sock.sendall(
                request_header("PUT", PATH, self.headers(**{"Content-Length": 100, "timeout": 1}))
            )
            response = read_response(sock).json()
            assert "TIMEOUT" in response["Message"], response

    def aborted_during_upload(self):
        headers = self.headers(**{"Content-Length": 100})
        with connect(self.node()) as sock:
            sock.sendall(request_header("PUT", PATH, headers) + b"1,a\n")
            self.c.wait_load_state(headers["label"], "PREPARE")
            done = request(
                self.c.address(),
                "PUT",
                "/api/d/_stream_load_2pc",
                b"",
                {"txn_operation": "abort", "label": headers["label"]},
            ).json()
            assert done["status"] == "Success", done
            response = read_response(sock).json()
            assert response["Status"] == "Fail", response

    def aborted_after_precommit(self):
        done = self.c.load_ok(
            "t", rows(5000), self.headers(two_phase_commit="true"), node=self.node()
        )
        response = self.c.end_txn(done["TxnId"], "abort")
        # The short precommit timeout may abort it first.
        assert response["status"] == "Success" or "already aborted" in response["msg"], response

    def precommit_expires(self):
        headers = self.headers(two_phase_commit="true")
        done = self.c.load_ok("t", rows(2000), headers, node=self.node())
        self.c.wait_load_state(headers["label"], "ABORTED")
        response = self.c.end_txn(done["TxnId"], "commit")
        assert response["status"] != "Success", response

    def prepare_expires(self):
        label = self.headers()["label"]
        begun = request(
            self.c.address(),
            "PUT",
            "/api/d/_stream_load_2pc",
            b"",
            {"txn_operation": "begin", "label": label, "timeout": "1"},
        ).json()
        assert begun["status"] == "Success", begun
        self.c.wait_load_state(label, "ABORTED")

    def used_label(self):
        response = self.c.load("t", rows(10), {**self.headers(), "label": "used"}, node=self.node())
        assert response["Status"] == "Label Already Exists", response

    def all(self):
        return [
            getattr(self, name)
            for name, value in sorted(vars(Failures).items())
            if callable(value) and name not in ("__init__", "node", "headers", "failed", "all")
        ]


def store_files(node):
    found = []
    for root, _, names in os.walk(node.data):
        found += [os.path.join(root, name) for name in names if "error_log" not in root]
    return sorted(found)


def resource_usage(c):
    return [(n.descriptors(), n.memory_kib(), store_bytes(n)) for n in c.nodes()]


def store_bytes(node):
    return sum(os.stat(file).st_blocks * 512 for file in store_files(node) if "raft" not in file)


def wait_collected(c):
    for node in c.participants:
        for gauge in ("rowsets_open", "staged_transactions", "loads_memory_bytes"):
            wait_until(f"{gauge} is 0 on {node}", lambda: node.metric(f"tidegate_{gauge}") == 0)
    wait_until(
        "no transaction is open",
        lambda: c.coordinators[0].metric("tidegate_transactions_open") == 0,
    )


@pytest.mark.alone
def test_failed_loads_leak_nothing(cluster):
    c = cluster(1, 3, coordinator=["precommit_timeout_s=1"], participant=["heartbeat_ms=200"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v STRING", buckets=3)
    c.load_ok("t", b"1,kept\n", {"column_separator": ",", "label": "used"})
    failures = Failures(c)
    for _ in range(WARMUP_ROUNDS):
        for fail in failures.all():
            fail()
    wait_collected(c)
    before = resource_usage(c)
    files = [store_files(n) for n in c.participants]
    for _ in range(tide.scale(2, 8, 60)):
        for fail in failures.all():
            fail()
    wait_collected(c)
    for node, (fds, kib, disk), names in zip(c.nodes(), before, [None] + files):
        wait_until(
            f"{node} is back to {fds} descriptors", lambda n=node, f=fds: n.descriptors() <= f + 2
        )
        grown = node.memory_kib() - kib
        assert grown < 24 * 1024 or tide.SHORT, f"{node.name} grew by {grown} KiB"
        if node.role == "participant":
            assert store_files(node) == names, f"files of {node.name}"
            grown = store_bytes(node) - disk
            assert grown < 24 << 20, f"the store of {node.name} grew by {grown} bytes"
    assert c.scan("t") == [["1", "kept"]]
    # A restart finds nothing staged either.
    for node in c.participants:
        node.kill()
    c.tool("start")
    for node in c.participants:
        assert node.metric("tidegate_staged_transactions") == 0, f"staged at {node.name}"
    assert c.scan("t") == [["1", "kept"]]


def test_load_of_dead_participant_is_aborted(cluster):
    c = cluster(1, 3, participant=["heartbeat_ms=200"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v STRING", buckets=3)
    for i in range(tide.scale(1, 3, 20)):
        node = c.participants[i % 3]
        sock = connect(node.http)
        sock.sendall(
            request_header(
                "PUT", PATH, {"label": f"w{i}", "Content-Length": 8 << 20, "column_separator": ","}
            )
            + rows(14000)
        )
        c.wait_load_state(f"w{i}", "PREPARE")
        node.kill()
        c.wait_load_state(f"w{i}", "ABORTED")  # by lease expiry: the load timeout is 600 s
        other = c.participants[(i + 1) % 3]
        c.load_ok("t", b"%d,b\n" % i, {"label": f"w{i}", "column_separator": ","}, node=other.http)
        sock.close()
        node.start()
        c.wait_repaired()
        for peer in c.participants:
            wait_until(
                f"{peer} deletes the staged rowsets",
                lambda n=peer: n.metric("tidegate_staged_transactions") == 0,
            )
    assert len(c.scan("t")) == tide.scale(1, 3, 20)
