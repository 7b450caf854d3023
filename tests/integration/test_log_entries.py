# SPDX-License-Identifier: Apache-2.0
"""Log entries that cannot be applied: keeping them out, and getting past them."""

import os
import re
import shutil
import struct
import time
from pathlib import Path

import pytest

import tide

# ALTER TABLE d.t ADD COLUMN c DECIMAL(20,10) DEFAULT CURRENT_TIMESTAMP(7), unchecked and padded.
COMMAND = bytes.fromhex(
    "c0a4726f6f747397a164a17400cf27077bebdc3c4279cf3d40874a9473b261919197009c01a16309140a00c3c203"
    "c0c007c2c2c2a0a0a000"
)


def offline(node, *args, status=0):
    return tide.run("tidegate-coordinator", "--config", node.conf, *args, status=status)


def log_end(node):
    output = offline(node, "--recover-alone", status=1)
    index, term = re.search(r"ends at index (\d+) of term (\d+)", output).groups()
    return int(term), int(index)


def crc32(data):
    """libraft's variant: most significant bit first, without inversion."""
    crc = 0
    for byte in data:
        crc ^= byte << 24
        for _ in range(8):
            crc = crc << 1 ^ (0x104C11DB7 if crc >> 31 else 0)
    return crc


def append_command(nodes):
    """Adds COMMAND to the most recent of the stopped nodes' logs, as a new libraft segment."""
    (term, index), node = max(((log_end(n), n) for n in nodes), key=lambda pair: pair[0])
    entry = struct.pack("<B3xIQQ", 1, 1, time.time_ns() // 1000, 0) + COMMAND
    header = struct.pack("<QQB3xI", 1, term, 1, len(entry))
    segment = struct.pack("<QII", 1, crc32(header), crc32(entry)) + header + entry
    Path(node.data, "raft", f"{index + 1:016}-{index + 1:016}").write_bytes(segment)
    return node, index + 1


def start_with_row(cluster, coordinators, options=()):
    c = cluster(coordinators, 1, options)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", b"1\n")
    return c


@pytest.mark.long
def test_operator_rejects_an_entry(cluster):
    c = start_with_row(cluster, 3)
    late = c.follower()
    others = [n for n in c.coordinators if n is not late]
    for node in (late, *others):
        node.stop()
    first, index = append_command(others)
    for node in others:
        node.start(wait=False)
    assert first.wait_exit() == 70
    assert f"tidegate-coordinator --show-entry {index}" in first.log()
    for node in others:
        node.kill()

    shown = offline(first, "--show-entry", index)
    assert 'ALTER_COLUMNS by="root" db="d" table="t"' in shown, shown
    assert "the value of default_scale is 7, not in 0..6" in shown, shown
    mark = re.search(r"--reject-entry (\S+)", shown)[1]
    assert "is not a mark" in offline(first, "--reject-entry", f"1{mark}", status=1)
    for node in others:
        offline(node, "--reject-entry", mark)
    for node in others:
        node.start(wait=False)
    c.load_eventually("t", b"2\n", {"label": "after"})
    late.start(wait=False)
    late.wait_log(f'here="" there="{mark}"')
    c.leader().wait_log("the coordinators have rejected different log entries")

    late.stop()
    assert log_end(late)[1] < index
    assert "has not received it yet" in offline(late, "--reject-entry", mark)
    late.start()
    c.tool("add-coordinator")
    c.wait_equal_states()
    assert c.scan("t") == [["1"], ["2"]]
    for node in c.coordinators:
        assert f"skipped rejected entry index={index}" in node.log(), node
    added = c.coordinators[-1]
    added.stop()
    assert "it is already marked" in offline(added, "--reject-entry", mark)


def damage_log(c, node):
    """Kills the node after many loads, and flips a bit in an early one. Returns the segment."""
    for k in range(2, 22):
        c.load_ok("t", b"%d\n" % k, {"label": f"load-{k}-of-many"})
    c.wait_equal_states()
    node.kill()
    for path in Path(node.data, "raft").glob("open-*"):
        data = bytearray(path.read_bytes())
        if (at := data.find(b"load-10-of-many")) >= 0:
            data[at] ^= 1
            path.write_bytes(data)
            return path
    raise AssertionError("no open segment has the load")


def refused_start(node, segment):
    """Returns the offset at which the error says that the damage begins."""

    def files():
        return {path: path.read_bytes() for path in Path(node.data).rglob("*") if path.is_file()}

    before, offset = files(), node.log_size()
    node.start(wait=False)
    assert node.wait_exit() == 1
    for args in ["--recover-alone"], ["--recover-alone", "--accept-loss"], ["--show-entry", "2"]:
        assert str(segment) in offline(node, *args, status=1)
    assert files() == before
    assert str(segment) in node.log(offset)
    return int(re.search(r"is damaged after byte (\d+)", node.log(offset))[1])


def test_damaged_log_of_a_single_coordinator_is_kept(cluster):
    c = start_with_row(cluster, 1)
    c.create_table("other", "k INT")
    c.load_ok("other", b"1\n")
    node = c.coordinators[0]
    segment = damage_log(c, node)
    intact_bytes = refused_start(node, segment)

    # The last resort of the runbook.
    c.participants[0].stop()
    os.truncate(segment, intact_bytes)
    offline(node, "--recover-alone", "--accept-loss")
    c.start_stopped()
    c.wait_ready()
    tide.wait_until("reads work", lambda: c.participants[0].get("/api/d/t/_scan").status == 200)
    assert c.scan("t") == [[str(k)] for k in range(1, 10)]
    c.load_eventually("other", b"2\n", {"label": "recovered"})


@pytest.mark.long
def test_coordinator_with_a_damaged_log_is_replaced(cluster):
    c = start_with_row(cluster, 3)
    node = c.follower()
    refused_start(node, damage_log(c, node))
    shutil.rmtree(node.data)
    node.start()
    assert len(c.scan("t")) == 21
