# SPDX-License-Identifier: Apache-2.0
"""Repair, rebalancing and decommission of tablets whose changelog has been trimmed."""

import contextlib
import ctypes
import hashlib
import json
import re
import struct
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import tide
from tide import wait_until

KEYS = 600
BLOCK_AT_LENGTH = 8  # see participant/storage/block/block_format.h


def value(k, version):
    """Incompressible, so that it can be found in the data files."""
    return hashlib.sha256(f"{k} {version}".encode()).hexdigest()


class Table:
    """A table that retains its latest version and a savepoint at version 1, and its model."""

    def __init__(self, cluster, key_model, buckets=1):
        options = [*tide.AGGRESSIVE_COMPACTION, "heartbeat_ms=100"]
        self.cluster = cluster(1, 3, ["clean_interval_ms=200"], options)
        self.unique = key_model == "UNIQUE"
        self.version = 0
        self.rows = []
        self.cluster.sql("CREATE DATABASE d")
        self.cluster.create_table("t", "k INT, v STRING", key_model, buckets)
        self.load(range(KEYS))
        self.post("/api/d/t/_savepoint?name=first")
        self.cluster.sql('ALTER TABLE t SET ("retention_seconds" = "0")', "d")

    def post(self, path):
        response = tide.request(self.cluster.address(), "POST", path).json()
        assert response["code"] == 0, response
        return response["data"]

    def load(self, keys=range(10), columns="k,v"):
        self.version += 1
        rows = [(k, value(k, self.version)) for k in keys]
        body = "".join(f"{k}\t{v}\n" for k, v in rows).encode()
        node = self.cluster.participants[1]
        headers = {"label": f"v{self.version}", "columns": columns}
        self.cluster.load_eventually("t", body, headers, node=node.http)
        self.rows += rows

    @contextlib.contextmanager
    def loading(self):
        stop = threading.Event()

        def load():
            while not stop.is_set():
                self.load()

        with ThreadPoolExecutor() as pool:
            loader = pool.submit(load)
            try:
                yield
            finally:
                stop.set()
            loader.result()

    def clean(self):
        wait_until(
            "clean completes", lambda: self.post("/api/d/t/_clean?keep=1")["state"] == "COMPLETED"
        )

    def check(self, node):
        latest = dict(self.rows).items() if self.unique else self.rows
        for query, expected in (("", latest), ("savepoint=first", self.rows[:KEYS])):
            response = node.get(f"/api/d/t/_scan?{query}")
            assert response.status == 200, response.text()
            rows = [(row["k"], row["v"]) for row in map(json.loads, response.body.splitlines())]
            assert sorted(rows) == sorted(expected)


def snapshots(node):
    return node.metric("tidegate_clone_snapshots_total")


def corrupt(node, text):
    """Overwrites every stored copy of the text, even if part of it is in another extent."""
    found = False
    for path in Path(node.data).rglob("*.mdb"):
        content = original = path.read_bytes()
        for at in range(0, len(text), 16):
            content = content.replace(text[at : at + 16].encode(), b"x" * 16)
        if content != original:
            path.write_bytes(content)
            found = True
    assert found


@pytest.mark.long
def test_repair_and_decommission_under_load(cluster):
    table = Table(cluster, "UNIQUE")
    c = table.cluster
    lagging, _, leaving = c.participants
    lagging.kill()
    table.load()
    wait_until(
        "the missed version expires",
        lambda: table.load() or leaving.get("/api/d/t/_scan?version=2").status == 410,
    )
    table.clean()
    with table.loading():
        lagging.start()
        c.wait_healthy()
        joining = c.add_participant()
        table.post(f"/api/nodes/{leaving.id}/decommission")
        wait_until(
            "the replica has moved",
            lambda: snapshots(joining) and leaving.metric("tidegate_run_bytes") == 0,
        )
    c.wait_repaired()
    assert snapshots(lagging) > 0
    table.check(lagging)
    table.check(joining)


def test_rebalancing_under_load(cluster):
    table = Table(cluster, "DUPLICATE", buckets=4)
    c = table.cluster
    table.load(range(KEYS, 20000))  # a bulk version in each tablet
    c.wait_equal_tablets()
    table.clean()
    with table.loading():
        joining = c.add_participant()
        wait_until(
            "replicas have moved",
            lambda: snapshots(joining) and c.status("/api/nodes")["tablets_moving"] == 0,
        )
    c.wait_repaired()
    for node in c.participants:
        table.check(node)


def forge(node, text):
    """Changes the text in every block that has it and corrects the checksum, as a bug would."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.argtypes, xxh3.restype = [ctypes.c_char_p, ctypes.c_size_t], ctypes.c_uint64

    def checksum(block):
        return xxh3(bytes(block), len(block)).to_bytes(8, "little")

    for path in Path(node.data).rglob("*.mdb"):
        data = bytearray(path.read_bytes())
        for at in [match.start() for match in re.finditer(text.encode(), data)]:
            for start in range(at - 4096, at):
                end = start + struct.unpack_from("<I", data, start + BLOCK_AT_LENGTH)[0] - 8
                if at < end < at + 4096 and checksum(data[start:end]) == data[end : end + 8]:
                    data[at] = ord("x")
                    data[end : end + 8] = checksum(data[start:end])
        path.write_bytes(data)


def test_replica_with_other_rows_is_replaced(cluster):
    table = Table(cluster, "UNIQUE")
    c = table.cluster
    (leader,), wrong = c.coordinators, c.participants[2]
    table.load()
    c.wait_equal_tablets()
    c.wait_repaired()
    table.clean()
    wrong.stop()
    forge(wrong, value(0, 2)[:16])
    wrong.set_option("scrub_interval_s", 0)
    wrong.start()
    leader.stop()
    leader.set_option("compare_interval_s", 1)
    leader.start()
    wait_until("the replica is replaced", lambda: snapshots(wrong))
    assert leader.metric("tidegate_comparison_mismatches_total") > 0
    c.wait_healthy()
    table.check(wrong)


@pytest.mark.parametrize("key_model", ["UNIQUE", "DUPLICATE"])
def test_replicas_corrupt_in_different_blocks_heal(cluster, key_model):
    table = Table(cluster, key_model)
    c = table.cluster
    c.sql("ALTER TABLE d.t ADD COLUMN added INT DEFAULT 7")
    table.load([KEYS - 1], "k,v,added=8")
    table.load()
    c.wait_equal_tablets()
    table.clean()
    for node in c.participants:
        node.stop()
        corrupt(node, value(150 * node.id, 1))
    c.start_stopped()  # the scrubber starts with a pass
    for node in c.participants:
        wait_until(
            f"{node} is repaired",
            lambda: (
                node.metric("tidegate_clone_snapshots_total")
                + node.metric("tidegate_range_repairs_total")
            ),
        )
    c.wait_healthy()
    assert any(node.metric("tidegate_range_repairs_total") for node in c.participants)
    table.load()
    for node in c.participants:
        table.check(node)
    c.wait_equal_tablets()
    table.post("/api/d/t/_compact")
    assert c.scan("t", "&columns=k,added&where=NOT(added%3C%3D%3E7)") == [[str(KEYS - 1), "8"]]
