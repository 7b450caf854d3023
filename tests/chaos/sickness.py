# SPDX-License-Identifier: Apache-2.0
"""Lasting faults of one node, for chaos and for bench_faults.py.

Each is a function of the node that returns a context, in which the fault lasts."""

import contextlib
import os
import signal
from functools import partial
from pathlib import Path

from net import both_ways, intermittent


@contextlib.contextmanager
def setting(setter, value, normal=0):
    setter(value)
    try:
        yield
    finally:
        setter(normal)


@contextlib.contextmanager
def together(contexts):
    with contextlib.ExitStack() as stack:
        for context in contexts:
            stack.enter_context(context)
        yield


def slow_syncs(node, ms):
    return setting(node.faults.delay_syncs, ms, node.cluster.sync_ms)


def slow_writes(node, bytes_per_s):
    return setting(node.faults.slow_writes, bytes_per_s)


def hung_disk(node):
    return setting(node.faults.hang_syncs, True)


def pauses(node):
    return intermittent(lambda: setting(node.signal, signal.SIGSTOP, signal.SIGCONT), 0.5, 1)


def clock_behind(node, seconds):
    return setting(node.faults.set_clock, -seconds)


def links(node):
    """Both directions to all other nodes and to the clients."""
    return both_ways([node.name], list(node.cluster.net.addresses))


def between(some, others):
    return both_ways([node.name for node in some], [node.name for node in others])


def cut(node, others):
    return node.cluster.net.dropping(between([node], others))


def cut_one_way(node, inbound):
    """Clients still reach the node."""
    pairs = between([node], node.cluster.nodes())
    return node.cluster.net.dropping([pair for pair in pairs if (pair[1] == node.name) == inbound])


@contextlib.contextmanager
def killed(node):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def power_off(node):
    """Unlike after a kill, nothing tells the peers that their connections are gone."""
    with node.cluster.net.dropping(links(node)), killed(node):
        yield


@contextlib.contextmanager
def cpu_limit(node, cores):
    """Limits the running process as a container runtime does, with cgroups version 1 or 2."""
    period_us = 20_000
    quota_us = int(cores * period_us)
    top = Path("/sys/fs/cgroup/cpu")
    files = {"cpu.cfs_period_us": period_us, "cpu.cfs_quota_us": quota_us}
    if not top.exists():
        top, files = top.parent, {"cpu.max": f"{quota_us} {period_us}"}
    group = top / f"{os.path.basename(node.cluster.top)}-{node}"
    group.mkdir()
    try:
        for name, value in {**files, "cgroup.procs": node.pid}.items():
            (group / name).write_text(str(value))
        yield
    finally:
        for pid in (group / "cgroup.procs").read_text().split():
            (top / "cgroup.procs").write_text(pid)
        group.rmdir()


OF_MACHINE = {
    "syncs-50ms": partial(slow_syncs, ms=50),
    "syncs-500ms": partial(slow_syncs, ms=500),
    "disk-1mbs": partial(slow_writes, bytes_per_s=10**6),
    "hung-disk": hung_disk,
    "pauses": pauses,
}
OF_LINKS = {
    "rtt-50ms": lambda node: node.cluster.net.shaping(links(node), delay_ms=25),
    "link-1mbs": lambda node: node.cluster.net.throttling(node.name, 10**6),
    "lossy": lambda node: node.cluster.net.dropping(links(node), percent=10),
    "flapping": lambda node: node.cluster.net.flapping(links(node), down_s=3, up_s=3),
    "cut-inbound": partial(cut_one_way, inbound=True),
    "cut-outbound": partial(cut_one_way, inbound=False),
    "cut-participants": lambda node: cut(node, node.cluster.participants),
    "cut-coordinators": lambda node: cut(node, node.cluster.coordinators),
}
