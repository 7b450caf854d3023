# SPDX-License-Identifier: Apache-2.0
"""Moving coordinators to new addresses with `tidegate coordinator set-address`."""

import os
import shutil
from pathlib import Path

import pytest

import tide
from tide import run, wait_until


def entry(node):
    rpc, http = (tide.split_address(address)[1] for address in (node.rpc, node.http))
    return f"{node.id}={node.raft}:{rpc}:{http}"


def addresses(node):
    return {"raft": node.raft, "rpc": node.rpc, "http": node.http}


def update_list(c, node):
    node.set_option("coordinators", ",".join(other.rpc for other in c.coordinators))


def move(c, nodes):
    """Restarts the coordinators on new ports. Only their own options are updated."""
    for node in nodes:
        node.kill()
        node.raft, node.rpc, node.http = (f"127.0.0.1:{c.ports.spare.pop()}" for _ in range(3))
    for node in nodes:
        node.set_ports()
        update_list(c, node)
        node.start(wait=False)


def admin(c, *args, **kwargs):
    return run("tidegate", "coordinator", *args, "--url", f"http://{c.leader().http}", **kwargs)


def wait_addresses_known(c):
    wait_until("all coordinators are alive", lambda: all(m["alive"] for m in c.members().values()))
    for node in c.coordinators:
        assert addresses(node).items() <= c.members()[node.id].items()
    saved = Path(c.participants[0].data, "coordinators")
    expected = [node.rpc for node in c.coordinators]
    wait_until("the participant has the addresses", lambda: saved.read_text().split() == expected)


def start_with_table(cluster):
    c = cluster(3, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    wait_until("the initial members are listed", lambda: len(c.members()) == 3)
    return c


@pytest.mark.long
def test_move_one_coordinator(cluster):
    c = start_with_table(cluster)
    first, _, moved = c.coordinators
    move(c, [moved])

    # The others keep their stale options.
    assert "updated" in admin(c, "set-address", entry(moved))
    c.make_leader(moved)
    wait_addresses_known(c)
    first.kill()
    c.load_eventually("t", b"1\n", {"label": "a"})
    c.wait_equal_states()


@pytest.mark.long
def test_unlisted_address_gets_no_vote(cluster):
    """The process at that address could be running on a stale copy of the data directory."""
    c = start_with_table(cluster)
    first, second, moved = c.coordinators
    first.kill()
    second.kill()
    move(c, [moved])
    second.set_option("log_level", "debug")
    second.start(wait=False)
    second.wait_log("unlisted address id=3")
    offset = second.log_size()
    wait_until(
        "only the listed address is tried",
        lambda: second.log(offset).count("raft connection failed to=3") >= 6,
    )
    assert c.find_leader() is None

    second.kill()
    update_list(c, second)
    second.start()
    moved.wait_log(f"tidegate coordinator set-address {entry(moved)}")


def test_copy_at_another_members_address_gets_no_vote(cluster):
    c = start_with_table(cluster)
    first, second, third = c.coordinators
    for node in c.coordinators:
        node.kill()
    shutil.rmtree(third.data)
    shutil.copytree(first.data, third.data)
    offset = third.log_size()
    third.start(wait=False)
    third.wait_log("started id=1", offset)
    offset = second.log_size()
    second.set_option("log_level", "debug")
    second.start(wait=False)
    wait_until(
        "only the member's own address is tried",
        lambda: second.log(offset).count("raft connection failed to=1") >= 12,
    )
    assert "member_found" not in second.log(offset) and c.find_leader() is None


def test_move_all_coordinators(cluster):
    c = start_with_table(cluster)
    c.load_ok("t", b"1\n")
    move(c, c.coordinators)
    for node in c.coordinators:
        admin(c, "set-address", entry(node))
        assert node.http in admin(c, "list")

    participant = c.participants[0]
    participant.kill()
    participant.set_option("coordinators", c.coordinators[0].rpc)
    participant.start()
    wait_addresses_known(c)
    c.coordinators[0].kill()
    c.load_eventually("t", b"2\n", {"label": "a"})
    assert c.scan("t") == [["1"], ["2"]]


def test_add_coordinator_at_vacated_address(cluster):
    c = cluster(1, 1)
    moved = c.coordinators[0]
    added = tide.Node(c, "coordinator", {"id": 2, **addresses(moved)})
    move(c, [moved])
    admin(c, "set-address", entry(moved))

    os.mkdir(added.folder)
    shutil.copy(moved.conf, added.conf)
    added.set_ports()
    added.set_option("mysql_port", c.ports.spare.pop())
    added.start(wait=False)
    wait_until("it is a voter", lambda: c.members().get(2, {}).get("role") == "voter")


def test_invalid_addresses_are_refused(cluster):
    c = cluster(1, 1)
    assert "coordinator 9" in admin(c, "set-address", "9=host:1:2:3", status=1)
    assert "wildcard" in admin(c, "set-address", "1=0.0.0.0:1:2:3", status=1)
    assert "wildcard" in admin(c, "set-address", "1=[::]:1:2:3", status=1)
    assert "port" in admin(c, "set-address", "1=host:1:0:3", status=1)
    assert addresses(c.coordinators[0]).items() <= c.members()[1].items()
