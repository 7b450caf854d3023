# SPDX-License-Identifier: Apache-2.0
"""Forming a cluster, growing it, and returning with an empty disk."""

import os
import shutil
from pathlib import Path

import pytest

import background
import tide
from tide import wait_until

OPTIONS = ["participant_lease_ms=2000", "bootstrap_wait_s=0"]


def port(address):
    return tide.split_address(address)[1]


def listed(node):
    return f"{node.name}.test:{port(node.rpc)}"


def set_list(nodes, coordinators):
    for node in nodes:
        node.set_option("coordinators", ",".join(map(listed, coordinators)))


def set_dns(node, ip):
    tide.write_atomically(Path(node.cluster.top, f"{node.name}.test"), ip)


@pytest.fixture
def unnumbered(cluster):
    """Makes stopped, empty clusters with no participant_id. dns_shim.c resolves the coordinators."""

    def create(coordinators, participants):
        # The invalid option leaves the directories without waiting for a cluster to form.
        c = cluster(coordinators, participants, [*OPTIONS, "log_level=none"], start=False)
        c.start(status=1)
        c.env = {
            "LD_PRELOAD": f"{tide.BIN}/tests/libdns_shim.so",
            "TIDEGATE_TEST_DNS": c.top,
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
        }
        for node in c.nodes():
            node.kill()
            node.wipe()
            node.log_path.write_text("")
        set_list(c.nodes(), c.coordinators)
        for node in c.coordinators:
            set_dns(node, "127.0.0.1")
            node.set_option("log_level", "info")
            node.set_option("bootstrap", "true")
            node.set_option("advertise_host", f"{node.name}.test")
        for node in c.participants:
            node.set_option("participant_id", 0)
        return c

    return create


def wait_voters(c, above=0):
    """Waits until the members are exactly c.coordinators, and an id is `above`. Returns the ids."""

    def voters():
        members = {m["rpc"]: m for m in c.members().values() if m["role"] == "voter" and m["alive"]}
        ids = [members[listed(node)]["id"] for node in c.coordinators if listed(node) in members]
        return len(ids) == len(c.coordinators) == len(c.members()) and max(ids) > above and ids

    c.leader()
    return wait_until("all coordinators vote", voters)


def start_with_table(c):
    c.start_stopped()
    c.wait_ready()
    c.wait_online(len(c.participants))
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=2)


def unmount(node):
    """Kills the node and leaves it an empty directory. Returns a function that undoes that."""
    node.kill()
    os.rename(node.data, node.data + ".away")
    os.mkdir(node.data)

    def mount():
        node.kill()
        shutil.rmtree(node.data)
        os.rename(node.data + ".away", node.data)

    return mount


def start_and_wait_for(node, text):
    offset = node.log_size()
    node.start(wait=False)
    node.wait_log(text, offset)


def replacements(c):
    lines = tide.run("tidegate", "audit", "--url", c.address()).splitlines()
    return [line for line in lines if "replace_node" in line]


@pytest.mark.long
def test_nodes_return_with_empty_disks(unnumbered):
    c = unnumbered(3, 3)
    start_with_table(c)
    assert wait_voters(c) == [1, 2, 3]
    first, participant = c.coordinators[0], c.participants[0]
    with background.Loads(c, "t", nodes=c.participants[1:]) as loads:
        loads.wait_progress()
        mounts = [unmount(first), unmount(participant)]
        set_dns(first, "127.0.0.2")
        first.set_option("host", "127.0.0.2")
        first.http = f"127.0.0.2:{port(first.http)}"
        c.start_stopped()
        c.wait_ready()
        assert wait_voters(c, above=3) == [4, 2, 3]
        loads.wait_progress()
        c.wait_repaired()

        # The old disks come back.
        for mount in mounts:
            mount()
        c.start_stopped()
        assert first.wait_exit() == 75
        first.start()
        c.wait_ready()
        assert wait_voters(c, above=4) == [5, 2, 3]
        loads.wait_progress()
    c.wait_repaired()
    loads.verify(allow_failed=True)
    c.wait_equal_tablets()
    c.wait_equal_states()
    assert [node["id"] for node in c.status("/api/nodes")["nodes"]] == [1, 2, 3]
    assert len(replacements(c)) == 4


@pytest.mark.slow
def test_single_node_grows_to_five(unnumbered):
    c = unnumbered(5, 1)
    everyone = c.coordinators
    first = everyone[0]
    c.coordinators = [first]
    for name in ("coordinators", "advertise_host"):
        first.set_option(name, "")
    start_with_table(c)
    c.load_ok("t", b"1\n")

    # The new ones come first, and must not form a cluster of their own.
    first.stop()
    first.set_option("advertise_host", f"{first.name}.test")
    c.coordinators = everyone[:3]
    set_list(c.coordinators, c.coordinators)
    for node in everyone[1:3]:
        node.start(wait=False)
    everyone[1].wait_log("discovery waiting")
    first.start()
    assert sorted(wait_voters(c)) == [1, 2, 3]

    c.coordinators = everyone  # the first three keep the shorter list
    c.start_stopped()
    assert sorted(wait_voters(c)) == [1, 2, 3, 4, 5]
    for node in everyone:
        node.kill()
    for node in (first, *everyone[3:]):
        node.start(wait=False)
    c.load_eventually("t", b"2\n", {"label": "after"})
    assert c.scan("t") == [["1"], ["2"]]


@pytest.mark.slow
def test_empty_coordinators_form_no_second_cluster(unnumbered):
    c = unnumbered(3, 1)
    first, second, third = c.coordinators
    participant = c.participants[0]
    start_with_table(c)
    c.load_ok("t", b"1\n")
    tablets = participant.tablets
    c.wait_published()
    before = tablets()

    # Two are empty, then all three.
    mounts = [unmount(first), unmount(second)]
    second.start(wait=False)
    start_and_wait_for(first, "belongs to a cluster, but no leader responds")
    mounts.append(unmount(third))
    for node in (first, second):
        node.kill()
    first.set_option("bootstrap_wait_s", 3600)
    c.start_stopped()
    first.wait_log("a cluster has existed here")

    # Without the participant nothing tells them, and they form one. It keeps its data.
    for node in c.nodes():
        node.kill()
    first.set_option("bootstrap_wait_s", 0)
    for node in c.coordinators:
        node.start(wait=False)
    wait_voters(c)
    start_and_wait_for(participant, "other_cluster")
    wait_until("the status says so", lambda: "other_cluster" in first.get("/api/status").text())
    assert "old directories" in tide.run("tidegate", "status", "--url", first.http, status=None)

    # A coordinator of the old cluster has an id of the new one, but must not speak Raft with it.
    mounts[2]()
    start_and_wait_for(third, "raft link refused")
    for mount in mounts[:2]:
        mount()
    assert participant.alive() and third.alive()
    c.start_stopped()
    c.wait_ready()
    assert tablets() == before
    assert c.scan("t") == [["1"]]


@pytest.mark.slow
def test_interrupted_bootstrap(unnumbered):
    c = unnumbered(5, 1)
    first, second, third, twin, _ = c.coordinators
    del c.coordinators[3:]
    set_list([*c.coordinators, twin], c.coordinators)

    # The others cannot resolve the first, so they never learn that it has bootstrapped a cluster.
    for node in (second, third):
        node.start(wait=False, env={"TIDEGATE_TEST_DNS": node.folder})
    for _ in range(2):
        first.kill()
        first.wipe()
        start_and_wait_for(first, "raft bootstrapped")
    for node in c.coordinators:
        node.kill()
    second.wipe()
    for node in c.coordinators:
        node.start(wait=False)
    assert wait_voters(c, above=3) == [1, 4, 3]

    # An initial member that has lost only its log may have voted too.
    third.kill()
    shutil.rmtree(Path(third.data, "raft"))
    third.start()
    assert wait_voters(c, above=4) == [1, 4, 5]

    # A node with the name of a member does not evict it, nor replace it while the name leads elsewhere.
    twin.set_option("host", "127.0.0.2")
    twin.set_option("advertise_host", f"{third.name}.test")
    for name in ("raft", "rpc", "http"):
        twin.set_option(f"{name}_port", port(getattr(third, name)))
    start_and_wait_for(twin, "coordinator 5 has this address")
    offset = twin.log_size()
    third.kill()
    twin.wait_log("could not contact it", offset)
    assert sorted(c.members()) == [1, 4, 5]


@pytest.mark.slow
def test_growth_after_recovery(unnumbered):
    c = unnumbered(3, 1)
    first, second, third = c.coordinators
    start_with_table(c)
    c.load_ok("t", b"1\n")
    c.wait_equal_states()

    for node in c.coordinators:
        node.kill()
    for node in (first, third):
        node.wipe()
    tide.run("tidegate-coordinator", "--config", second.conf, "--recover-alone", "--accept-loss")
    first.start(wait=False)
    second.start()

    c.coordinators = [first, second]
    assert wait_voters(c, above=3) == [4, 2]

    third.start()
    c.coordinators.append(third)
    wait_voters(c)
    for node in (first, third):
        node.kill()
    third.start()
    c.load_eventually("t", b"2\n", {"label": "after"})
    assert c.scan("t") == [["1"], ["2"]]


def test_directories_without_lists_of_members(cluster):
    """A cluster that was formed with configured ids may have none."""
    c = cluster(3, 1, OPTIONS)
    first = c.coordinators[0]
    start_with_table(c)
    c.load_ok("t", b"1\n")
    c.wait_equal_states()
    for node in c.nodes():
        node.kill()
    for node in c.coordinators:
        node.set_option("bootstrap", "true")
        for name in ("members", "initial_members"):
            Path(node.data, name).unlink()
    first.wipe()
    c.start_stopped()
    c.wait_ready()
    assert sorted(c.members()) == [2, 3, 4]
    c.load_eventually("t", b"2\n", {"label": "after"})
    assert c.scan("t", node=first.http) == [["1"], ["2"]]


@pytest.mark.slow
def test_only_copy_is_not_replaced(unnumbered):
    c = unnumbered(1, 1)
    participant = c.participants[0]
    start_with_table(c)
    c.load_ok("t", b"1\n")
    txn = c.precommit("t", b"2\n")
    mount = unmount(participant)
    start_and_wait_for(participant, "no running participant has its tablet")
    mount()
    participant.start()
    c.commit(txn)
    assert c.scan("t") == [["1"], ["2"]]
    assert not replacements(c)
