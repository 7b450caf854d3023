#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Coordinator membership: add, drop, replace, transfer leadership, recover from a lost quorum."""

import http.client
import json
import os
import socket
import subprocess

import pytest

import background
import tide
from tide import assert_load_failed, request, wait_until


def by_id(c, number):
    return c.by_name[f"coordinator-{number}"]


def admin(c, verb, error=None, **parameters):
    query = "&".join(f"{name}={value}" for name, value in parameters.items())
    response = request(c.address(), "POST", f"/api/coordinators/{verb}?{query}").json()
    if error is None:
        assert response["code"] == 0, f"{verb} {parameters}: {response['data']}"
    else:
        assert response["code"] != 0 and error in json.dumps(response), (
            f"{verb} {parameters}:",
            response,
        )


@pytest.mark.slow
def test_add_replace_and_drop_under_load(cluster):
    c = cluster(3, 3, coordinator=["snapshot_bytes=64k"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    with background.Loads(c, "t") as loads:
        for _ in range(2):
            c.tool("add-coordinator")
            loads.wait_progress()
        assert sorted(c.members()) == [1, 2, 3, 4, 5]
        assert all(one["role"] == "voter" for one in c.members().values()), c.members()

        # A wiped coordinator may return only under a new id.
        lost = by_id(c, 2)
        lost.kill()
        loads.wait_progress()
        lost.wipe()
        c.tool("restart", lost.name)
        wait_until("it votes", lambda: c.members().get(6, {}).get("role") == "voter")
        loads.wait_progress()
        assert sorted(c.members()) == [1, 3, 4, 5, 6]

        # Shrink to three, dropping the leader first. The tool knows it by its old name.
        lost.id = 6
        c.make_leader(lost)
        first = lost.name
        for name in (first, next(n.name for n in c.coordinators if n.name != first)):
            gone = next(node for node in c.coordinators if node.name == name)
            c.tool("drop-coordinator", name)
            assert not gone.alive(), f"{name} still runs after it was dropped"
            loads.wait_progress()
        assert len(c.members()) == 3
    loads.verify()
    c.wait_equal_states()

    # After a restart the nodes find each other, although their options list the original
    # members.
    c.tool("stop")
    c.tool("start")
    for node in c.participants:
        node.wait_ready()
    c.load_ok("t", b"-1\n", {"label": "after"})
    c.wait_equal_states()


@pytest.mark.long
def test_participant_persists_new_coordinators(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    for _ in range(2):
        c.tool("add-coordinator")
    # A node that just joined has only an open log segment, and must restart from it.
    by_id(c, 3).kill()
    by_id(c, 3).start()
    wait_until(
        "it is a voter that is alive",
        lambda: c.members()[3]["alive"] and c.members()[3]["role"] == "voter",
    )
    assert by_id(c, 3).log().count("discovery admitted") == 1
    stored = os.path.join(c.participants[0].data, "coordinators")
    wait_until(
        "the participant has stored three coordinators",
        lambda: os.path.exists(stored) and len(open(stored, encoding="ascii").readlines()) == 3,
    )
    c.participants[0].kill()
    c.tool("drop-coordinator", "coordinator-1")
    assert sorted(c.members()) == [2, 3]
    c.participants[0].start()
    c.load_ok("t", b"1\n", {"label": "a"})
    assert c.scan("t") == [["1"]]


def test_cli_rejects_participant_url(cluster):
    url = cluster(1, 1).participants[0].http
    for args in (["coordinator", "list"], ["node", "list"], ["sql", "SHOW DATABASES"]):
        assert "needs a coordinator's HTTP address" in tide.run(
            "tidegate", *args, "--url", url, status=1
        )


@pytest.mark.long
def test_unsafe_changes_are_rejected(cluster):
    # A new leader has not yet heard from anyone, so avoid spurious elections.
    c = cluster(3, 1, coordinator=["election_timeout_ms=3000"])
    leader = c.leader()
    dead = next(node for node in c.coordinators if node is not leader)
    other = next(node for node in c.coordinators if node not in (leader, dead))
    dead.kill()
    wait_until(
        "only it is reported dead",
        lambda: [m["id"] for m in c.members().values() if not m["alive"]] == [dead.id],
    )
    admin(c, "drop", error="no majority", id=other.id)
    admin(c, "drop", error="no majority", id=leader.id)
    admin(c, "drop", error="has no coordinator 9", id=9)
    admin(c, "transfer", error="is not responding", id=dead.id)
    admin(c, "transfer", error="has no coordinator 9", id=9)
    admin(c, "add", error="expected one of set-address, drop, transfer")
    admin(c, "drop", id=dead.id)
    wait_until("it is removed", lambda: len(c.members()) == 2)
    # A coordinator that was dropped while down finds out and exits.
    dead.start(wait=False)
    assert dead.wait_exit() == os.EX_TEMPFAIL
    assert "removed" in dead.log_tail(), dead.log_tail()


def test_concurrent_changes_are_rejected(cluster):
    c = cluster(1, 1)
    c.tool("add-coordinator")
    joiner = by_id(c, 2)
    c.tool("drop-coordinator", joiner.name)
    joiner.wipe()
    # It is admitted but cannot open its Raft port, so that the change stays pending.
    with socket.create_server(tide.split_address(joiner.raft)):
        joiner.start(wait=False)
        assert joiner.wait_exit() == 1
    assert c.members()[3]["standing"] == "joins"
    joiner.wipe()
    joiner.raft, joiner.rpc, joiner.http = (f"127.0.0.1:{port}" for port in c.ports.spare[:3])
    joiner.set_ports()
    joiner.start(wait=False)
    joiner.wait_log("coordinator 3 is still joining")
    admin(c, "drop", id=3)
    wait_until("the next one joins", lambda: sorted(c.members()) == [1, 4])


@pytest.mark.slow
def test_quorum_loss_and_recovery(cluster):
    c = cluster(3, 1, coordinator=["snapshot_bytes=64k"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    for number in range(20):
        c.load_ok("t", f"{number}\n".encode(), {"label": f"before-{number}"})
    expected = sorted([str(number)] for number in range(20))
    reader = c.participants[0].http
    response = request(reader, "GET", "/api/d/t/_scan?format=csv")
    version, when = response.headers["x-tidegate-version"], response.headers["x-tidegate-as-of"]
    survivor = c.follower()
    open_txn = c.load_ok("t", b"77\n", {"label": "open", "two_phase_commit": "true"})["TxnId"]
    c.wait_published()
    c.wait_equal_states()
    for node in c.coordinators:
        if node is not survivor:
            node.kill()

    # Reads that need no Raft barrier still work.
    for query in ("&consistency=local", f"&version={version}", f"&as_of={when}", "&as_of=1"):
        response = request(reader, "GET", "/api/d/t/_scan?format=csv" + query)
        if query == "&as_of=1":
            assert response.status != 200, response.text()
        else:
            assert response.status == 200, f"{query}: {response.text()}"
            assert sorted([line] for line in response.text().split()) == expected, query
    # Writes do not. If the outcome of a load is unknown, the connection closes without a
    # response.
    try:
        assert_load_failed(c.load("t", b"99\n", {"label": "late", "timeout": "2"}, node=reader), "")
    except http.client.RemoteDisconnected:
        pass
    response = request(
        survivor.http,
        "PUT",
        "/api/d/_stream_load_2pc",
        b"",
        {"txn_id": str(open_txn), "txn_operation": "commit"},
        timeout=60,
    ).json()
    assert response["status"] != "Success" and "coordinator leader" in response["msg"], response

    # Recovery from the one survivor requires --accept-loss.
    survivor.kill()
    recover = [
        os.path.join(tide.BIN, "tidegate-coordinator"),
        "--config",
        survivor.conf,
        "--recover-alone",
    ]
    for accept in ([], ["--accept-loss"]):
        done = subprocess.run(
            recover + accept,
            check=False,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        assert done.returncode == (0 if accept else 1), done.stdout
        assert "the log ends at index" in done.stdout, done.stdout
    assert "only member now" in done.stdout, done.stdout
    survivor.start()
    c.coordinators = [survivor]
    wait_until("the others are removed", lambda: len(c.members()) == 1)
    assert c.scan("t") == expected
    assert c.load_state("open") == "PRECOMMITTED"
    c.commit(open_txn)
    c.wait_repaired()
    c.load_ok("t", b"100\n", {"label": "after"})
    assert len(c.scan("t")) == 22
    running = subprocess.run(
        recover, check=False, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    assert "another coordinator is using it" in running.stdout, running.stdout
    survivor.kill()
    survivor.wipe()
    empty = subprocess.run(
        recover + ["--accept-loss"],
        check=False,
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert empty.returncode == 1 and "no log to recover from" in empty.stdout, empty.stdout


def test_leadership_transfer(cluster):
    c = cluster(3, 1)
    for target in (1, 2, 3, 1):
        c.make_leader(by_id(c, target))
    tool = os.path.join(tide.BIN, "tidegate")

    def transferred():
        done = subprocess.run(
            [tool, "coordinator", "--url", c.address(), "transfer"],
            check=False,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        assert (done.returncode == 0) == (done.stdout == "leadership transferred\n"), done
        return done.returncode == 0

    wait_until("the tool has transferred leadership", transferred)
    done = subprocess.run(
        [tool, "coordinator", "--url", c.address(), "list"],
        check=False,
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert len(done.stdout.splitlines()) == 4, done.stdout
