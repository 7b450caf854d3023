# SPDX-License-Identifier: Apache-2.0
"""Follows the remedies for a participant's lost or unusable data, as errors and the runbook give them."""

import os
import shutil
from pathlib import Path

import pytest

import tide
from tide import wait_until

# The start of a data file that LMDB 1.0.2 wrote: the page header, magic number and data version.
LMDB_1_0_HEADER = bytes(18) + bytes.fromhex("080000000000 dec0efbe 03000000")
MAGIC_AT, DATA_VERSION_AT = 16, 20  # in a file of LMDB 0.9


def start(cluster, participants, replicas=0):
    c = cluster(1, participants, ["participant_lease_ms=2000"], ["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=replicas)
    c.load_ok("t", b"1\n")
    c.wait_published()
    c.wait_repaired()
    return c


def cli(c, *args, status=0):
    return tide.run("tidegate", *args, "--url", c.address(), status=status)


def wait_output(c, text, *args):
    """Repeats a command until its output, which is returned as one line, contains `text`."""

    def output():
        line = " ".join(cli(c, *args, status=None).split())
        return text in line and line

    return wait_until(f"{args} prints {text!r}", output, every=0.1)


def holders(c):
    (tablet,) = c.status("/api/_replicas?db=d&table=t")["tablets"]
    return [c.by_name[f"participant-{replica['participant']}"] for replica in tablet["replicas"]]


def flip_header_bit(node, offset):
    node.stop()
    path = Path(node.data, "meta/data.mdb")
    data = bytearray(path.read_bytes())
    data[offset] ^= 2
    path.write_bytes(data)


def move_aside(node):
    node.kill()
    os.rename(node.data, node.data + ".old")
    os.mkdir(node.data)


def contents(node):
    return {path: path.is_file() and path.read_bytes() for path in Path(node.data).rglob("*")}


def test_file_of_lmdb_1_0_is_left_unchanged(cluster):
    c = start(cluster, 1)
    (node,) = c.participants
    node.stop()
    for name in ("meta", "blocks-64k", "blocks-256k"):
        path = Path(node.data, name, "data.mdb")
        original = path.read_bytes()
        path.write_bytes(LMDB_1_0_HEADER + original[len(LMDB_1_0_HEADER) :])
        before = contents(node)
        error = node.refuses(node.programs)
        assert f"{name}/data.mdb needs LMDB 1.0" in error and "is corrupt" not in error
        assert contents(node) == before
        path.write_bytes(original)
    node.start()
    assert c.scan("t") == [["1"]]


@pytest.mark.parametrize("offset", [MAGIC_AT, DATA_VERSION_AT])
def test_single_node_is_told_to_keep_its_data(cluster, offset):
    (node,) = start(cluster, 1).participants
    flip_header_bit(node, offset)
    error = node.refuses(node.programs)
    assert "keep its directory" in error and "you need a backup" in error
    assert "empty" not in error and "--rejoin" not in error


@pytest.mark.long
def test_corrupt_single_node_is_restored_from_its_backup(cluster, tmp_path):
    c = start(cluster, 1)
    cli(c, "backup", "create", "--all", str(tmp_path / "backup"))
    flip_header_bit(c.participants[0], MAGIC_AT)
    wait_output(c, "only from a backup", "status")
    new = cluster(1, 1)
    cli(new, "backup", "restore", "--all", str(tmp_path / "backup"))
    assert new.scan("t") == [["1"]]


@pytest.mark.long
def test_corrupt_participant_is_replaced(cluster):
    c = start(cluster, 3)
    node, *others = c.participants
    flip_header_bit(node, MAGIC_AT)
    assert "tidegate status" in node.refuses(node.programs)
    wait_output(c, "Other participants have all their data", "status")
    move_aside(node)
    c.tool("restart", node.name, "--rejoin")
    c.wait_repaired()
    for other in others:
        other.kill()
    assert c.scan("t", node=node.http) == [["1"]]


@pytest.mark.long
@pytest.mark.parametrize("participants", [1, 2])
def test_only_copy_survives_a_mistaken_rejoin(cluster, participants):
    c = start(cluster, participants, replicas=1)
    (node,) = holders(c)
    move_aside(node)
    error = node.refuses(node.programs)
    assert "of table t" in error and "you need a backup" in error
    status = wait_output(c, "Keep their data directories", "status")
    assert "backup" in status and "can be replaced" not in status

    c.tool("restart", node.name, "--rejoin")
    node.kill()
    shutil.rmtree(node.data)
    os.rename(node.data + ".old", node.data)
    error = node.refuses(node.programs)
    assert "keep the directory" in error and "empty" not in error
    c.tool("restart", node.name, "--rejoin")
    c.wait_repaired()
    assert c.scan("t") == [["1"]]


@pytest.mark.long
def test_drop_needs_a_running_copy(cluster):
    c = start(cluster, 3, replicas=2)
    first, second = holders(c)
    second.kill()
    first.kill()
    wait_output(c, "no running participant has its tablet", "node", "drop", str(first.id))
    second.start()
    wait_output(c, "dropped", "node", "drop", str(first.id))
    assert c.scan("t", node=second.http) == [["1"]]


@pytest.mark.long
@pytest.mark.parametrize("replicas", [1, 2])
def test_hosts_with_the_last_copies_are_given_up(cluster, replicas):
    c = start(cluster, 3, replicas=replicas)
    lost = holders(c)
    for node in lost:
        node.kill()
    wait_output(c, "runbook.md#lost-data", "node", "drop", str(lost[0].id))
    assert "replace its participant first" in cli(c, "declare-lost", "d", "t", status=1)
    for node in lost:
        move_aside(node)
        c.tool("restart", node.name, "--rejoin")
    wait_output(c, "loads can resume", "declare-lost", "d", "t")
    c.load_eventually("t", b"2\n", {"label": "after"})
    assert c.scan("t") == [["2"]]
