# SPDX-License-Identifier: Apache-2.0
"""declare-lost on compacted, packed and cleaned tablets gives up only what is corrupt."""

import random
import re
from pathlib import Path

import pytest

import tide
from tide import wait_until

LOADS, ROWS = 8, 25


def value(k):
    """LZ4 does not shorten it, so it can be found in the files."""
    return bytes(random.Random(k).choices(range(0x30, 0x5B), k=40)).decode()


def rows_of(keys):
    return sorted([str(k), value(k)] for k in keys)


def load(c, keys):
    body = "".join(f"{k}\t{value(k)}\n" for k in keys)
    c.load_eventually("t", body.encode(), {"label": f"from{keys[0]}"})


def post(c, route):
    return tide.request(c.address(), "POST", f"/api/d/t/{route}", b"").json()


def complete(c, route):
    wait_until(route, lambda: post(c, route)["data"]["state"] == "COMPLETED")


def scan(node):
    """A late report of the corruption makes the replica unavailable until it is verified again."""
    path = "/api/d/t/_scan?format=csv"
    response = wait_until("a scan", lambda: (r := node.get(path)).status != 503 and r)
    return sorted(line.split(",") for line in response.text().splitlines())


def start(cluster, key_model, participants=1):
    c = cluster(
        1,
        participants,
        coordinator=["compare_interval_s=1", "clean_interval_ms=100"],
        participant=["compaction_block_rows=16", "heartbeat_ms=100"],
    )
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", key_model, lz4=True)
    return c


def corrupt(node, *keys):
    """Changes every stored copy of these rows. The node must be stopped."""
    for k in keys:
        text, found = value(k).encode()[10:30], 0
        for path in filter(Path.is_file, Path(node.data).rglob("*")):
            data = path.read_bytes()
            found += data.count(text)
            path.write_bytes(data.replace(text, text[::-1]))
        assert found > 0


def declare_lost(c):
    def declared():
        text = tide.run("tidegate", "declare-lost", "d", "t", "--url", c.address(), status=None)
        return "loads can resume" in text and text

    text = wait_until("the loss is declared", declared)
    assert "data after version" not in text
    c.wait_repaired()
    return text


@pytest.mark.parametrize("key_model,participants", [("UNIQUE", 3), ("DUPLICATE", 1)])
def test_corrupt_block_costs_its_keys(cluster, key_model, participants):
    c = start(cluster, key_model, participants)
    c.load_ok("t", b"100\told\n" if key_model == "UNIQUE" else b"")
    for i in range(LOADS):
        load(c, range(i, LOADS * ROWS, LOADS))
    complete(c, "_compact")
    complete(c, "_clean?keep=1")
    load(c, [1000])
    c.wait_equal_tablets()
    for node in c.participants:
        node.stop()
        # What only one replica lacks must survive.
        corrupt(node, 100, *([20 * node.id] if participants > 1 else []))
    c.start_stopped()

    lost = declare_lost(c)
    first, last = map(int, re.search(r'keys from "(\d+)" to "(\d+)" are lost', lost).groups())
    assert first <= 100 <= last < first + 16
    load(c, [1001])
    expected = rows_of([*range(first), *range(last + 1, LOADS * ROWS), 1000, 1001])
    for node in c.participants:
        assert scan(node) == expected
    if participants > 1:
        leader = c.leader()
        before = leader.metric("tidegate_comparisons_total")
        wait_until("a comparison", lambda: leader.metric("tidegate_comparisons_total") > before)
        assert leader.metric("tidegate_comparison_mismatches_total") == 0


@pytest.mark.parametrize("cleaned", [False, True])
def test_corrupt_bulk_load_costs_only_itself(cluster, cleaned):
    c = start(cluster, "DUPLICATE")
    (node,) = c.participants
    for keys in ([1], range(10000, 15000), range(20000, 25000), [2]):
        load(c, keys)
    complete(c, "_compact")
    if cleaned:
        complete(c, "_clean?keep=1")
    node.stop()
    corrupt(node, 12000)
    node.start()

    lost = declare_lost(c)
    assert "bulk loads in versions 2 to 2 are lost" in lost
    assert ("feed up to version 2 is lost" in lost) != cleaned
    node.stop()
    node.start()
    load(c, [3])
    assert scan(node) == rows_of([1, 2, 3, *range(20000, 25000)])
    response = node.get("/api/d/t/_changes?after=1")
    assert (response.status, response.json()["earliest_version"]) == (410, 4 if cleaned else 2)
    feed = node.get("/api/d/t/_changes?after=earliest")
    assert len(feed.body.splitlines()) == (1 if cleaned else 5002)
