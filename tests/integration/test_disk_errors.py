#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""I/O errors injected with strace. After EIO a node must exit with a clear message (LMDB alone
would continue) and recover all acknowledged data. ENOSPC only fails the load."""

import os
import subprocess

import pytest

from tide import assert_load_failed, wait_until

pytestmark = pytest.mark.privileged

FATAL = 70


class InjectedError:
    """Makes system calls of a running node fail for the duration of a `with` block."""

    def __init__(self, node, calls, error, path=None):
        self.node = node
        command = [
            "strace",
            "-f",
            "-qq",
            "-o",
            "/dev/null",
            "-e",
            f"trace={calls}",
            "-e",
            f"inject={calls}:error={error}",
            "-p",
            str(node.pid),
        ]
        if path:
            command[1:1] = ["-P", path]
        self.command = command

    def __enter__(self):
        self.strace = subprocess.Popen(self.command, stderr=subprocess.PIPE)
        tasks = f"/proc/{self.node.pid}/task"

        def traced():
            status = self.strace.poll()
            if status == 0:  # the node has exited: a background write met the error at once
                return True
            if status is not None:
                pytest.skip(f"strace cannot attach: {self.strace.stderr.read().decode()}")
            for task in os.listdir(tasks):
                with open(f"{tasks}/{task}/status", encoding="ascii") as status:
                    if "TracerPid:\t0\n" in status.read():
                        return False
            return True

        wait_until("strace has attached to all threads", traced)

    def __exit__(self, *_):
        self.strace.terminate()
        self.strace.wait(timeout=30)
        self.strace.stderr.close()


META, BLOCKS, INTENTS = "meta/data.mdb", "blocks-256k/data.mdb", "intent-log"


def body_of(i, lines=1):
    return "".join(f"{i * 100000 + n},{os.urandom(40).hex()}\n" for n in range(lines)).encode()


def load_some(c, first, loads, lines, node):
    """Loads through `node` and returns the number of acknowledged rows."""
    rows = 0
    for i in range(first, first + loads):
        c.load_ok(
            "t", body_of(i, lines), {"column_separator": ",", "label": f"l{i}"}, node=node.http
        )
        rows += lines
    return rows


def test_eio_is_fatal(cluster):
    # A background flush could hit the error, and end the node, while strace is still attaching.
    c = cluster(1, 3, participant=["compaction_flush_rowsets=0"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", buckets=2, lz4=True)
    node, other = c.participants[0], c.participants[1]
    c.tool("stop", node.name)
    node.start()
    rows = load_some(c, 0, 5, 1, other)
    done = 5
    for calls, path, lines in (
        ("pwrite64", INTENTS, 1),
        ("fdatasync", META, 1),
        ("pwrite64,pwritev,writev", META, 1),
        ("fdatasync", BLOCKS, 8000),
    ):
        c.wait_repaired()
        c.wait_published()  # so could a bind
        with InjectedError(node, calls, "EIO", os.path.join(node.data, path)):
            # The other two replicas form a quorum.
            rows += load_some(c, done, 2, lines, other)
            done += 2
            status = node.wait_exit()
        assert status == FATAL, f"exit status after EIO of {calls}: {node.log_tail()}"
        message = [line for line in node.log().splitlines() if "store fatal" in line][-1]
        during = "write" if path == INTENTS else "commit"
        assert f"during={during}" in message and "Input/output error" in message, message
        rows += load_some(c, done, 2, lines, other)
        done += 2
        node.start()
        c.wait_repaired()
        for at in c.participants:
            assert len(c.scan("t", "&columns=k", node=at.http)) == rows, f"rows at {at.name}"
    assert node.log().count("store fatal") == 4


def test_enospc_is_recoverable(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", buckets=1, lz4=True)
    node = c.participants[0]
    rows = load_some(c, 0, 3, 1, node)
    for i, (path, lines) in enumerate(((INTENTS, 1), (META, 1000), (BLOCKS, 8000))):
        file = os.path.join(node.data, path)
        c.wait_published()  # the injected error also takes the reserve, which binds would use
        with InjectedError(node, "pwrite64,pwritev,writev", "ENOSPC", file):
            response = c.load("t", body_of(90, lines), {"column_separator": ",", "label": "full"})
            assert_load_failed(
                response, "disk full: no space left on participant 1; add disk space"
            )
            assert len(c.scan("t", "&columns=k")) == rows
        c.load_eventually(
            "t", body_of(i + 10, lines), {"column_separator": ",", "label": f"again-{lines}"}
        )
        rows += lines
        assert len(c.scan("t", "&columns=k")) == rows
    # A load that the intent log has acknowledged waits there for space, even across a restart.
    c.wait_published()
    with InjectedError(node, "pwrite64,pwritev,writev", "ENOSPC", os.path.join(node.data, META)):
        rows += load_some(c, 20, 1, 1, node)
        assert node.alive()
        node.kill()
    c.tool("start")
    assert len(c.scan("t", "&columns=k")) == rows


def test_visible_commit_is_read_while_no_replica_can_write(cluster):
    c = cluster(1, 1, coordinator=["participant_lease_ms=120000"])  # it must count as reachable
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", key="UNIQUE", buckets=2)
    node = c.participants[0]
    rows = [str(k) for k in range(1, 7)]
    c.load_ok("t", "1\n")
    txns = [c.precommit("t", "\n".join(rows[:4]))]
    node.get("/api/_rowsets")  # moves the seal to LMDB
    c.wait_published()
    with InjectedError(node, "pwrite64,pwritev,writev", "ENOSPC", os.path.join(node.data, META)):
        txns.append(c.precommit("t", "\n".join(rows[2:])))  # stays in the intent log
        for txn in txns:
            c.commit(txn)
        assert c.read("t") == rows
        assert c.read("t", "_get?key=6") == ["6"]
        assert c.read("t", "_scan?order=key&version=2") == rows[:4]
        assert len(c.read("t", "_changes?after=2")) == 4
        assert c.status("/api/cluster")["cluster"]["tables"][0]["published"] == 1
    c.wait_published()
    assert c.read("t") == rows


def test_unreadable_raft_directory_is_fatal(cluster):
    c = cluster(1, 1)
    node = c.coordinators[0]
    node.kill()
    call = "getdents64"
    errors = []
    for n in range(1, 20):  # the coordinator lists the directory first, then libraft
        size = len(node.log())
        # LeakSanitizer does not work under ptrace.
        node.start(
            env={"ASAN_OPTIONS": "detect_leaks=0"},
            prefix=[
                "strace",
                "-f",
                "-qq",
                "-o",
                "/dev/null",
                "-P",
                f"{node.data}/raft",
                "-e",
                f"trace={call}",
                "-e",
                f"inject={call}:error=EIO:when={n}",
            ],
            wait=False,
        )
        wait_until(
            "it exits or becomes the leader",
            lambda at=size: not node.alive() or " raft became leader " in node.log()[at:],
        )
        if node.alive():
            if any(" raft exiting" in line for line in errors):
                break
            node.kill()  # some earlier listings only tighten permissions, which is best effort
            continue
        logged = [line for line in node.log()[size:].splitlines() if " ERROR " in line]
        assert node.wait_exit() in (1, FATAL) and logged, f"listing {n}: {node.log_tail()}"
        errors += logged
    assert any("raft exiting: could not list" in line for line in errors), errors
    node.kill()
