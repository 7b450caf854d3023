# SPDX-License-Identifier: Apache-2.0
"""The kinds of fault, their assignment to rounds, and a monitor for unexpected exits."""

import random
import threading
import time

from disks import Disk, SlowDisk, Sync
from members import Members, Participants
from nemesis import (
    Clock,
    Delay,
    Depose,
    Flaky,
    Kill,
    Outage,
    Partition,
    Pause,
    Reset,
    RollingRestart,
    Sick,
    Slow,
    Storm,
    Swizzle,
)
from points import Point

KINDS = {
    "members": Members,
    "participants": Participants,
    "kill": Kill,
    "restart": RollingRestart,
    "outage": Outage,
    "point": Point,
    "pause": Pause,
    "sick": Sick,
    "partition": Partition,
    "flaky": Flaky,
    "reset": Reset,
    "slow": Slow,
    "delay": Delay,
    "swizzle": Swizzle,
    "disk": Disk,
    "slowdisk": SlowDisk,
    "sync": Sync,
    "clock": Clock,
    "depose": Depose,
    "storm": Storm,
}


def shuffled_forever(rng, kinds):
    while True:
        yield from rng.sample(kinds, len(kinds))


def plan_rounds(rounds, seed, kinds, always=(), has_zones=False):
    """Picks up to three kinds per round, cycling through all of them. Kinds in `always` are in
    every round; a kind listed twice runs in two threads. With zones, each round also takes the
    next of the kinds that can hit a whole zone."""
    rng = random.Random(seed)
    any_kind = shuffled_forever(rng, kinds)
    zone_kinds = [kind for kind in kinds if has_zones and KINDS[kind].ZONE_ACTIONS]
    zone_kind = shuffled_forever(rng, zone_kinds)
    plan = []
    for _ in range(rounds):
        chosen = [kind for kind in always if kind in kinds]
        if zone_kinds and (kind := next(zone_kind)) not in chosen:
            chosen.append(kind)
        while len(set(chosen)) < min(3, len(kinds)):
            if (kind := next(any_kind)) not in chosen:
                chosen.append(kind)
        plan.append(chosen)
    return plan


def plan_clusters(zones, rounds, seconds, clock=time.monotonic):
    """Yields (whether it has zones, the numbers of its rounds) for each cluster of a run. The run has
    `rounds` rounds or, if that is 0, starts new ones for `seconds`.

    `zones` is "none", "all" or "half". With "half", a cluster without zones gets half of the rounds
    or a third of the time. A cluster with zones then runs at least as many rounds."""
    begin = clock()
    number = 0

    def numbers(at_least, until_s):
        nonlocal number
        while number < at_least or (not rounds and clock() - begin < until_s):
            yield number
            number += 1

    if zones == "half" and rounds != 1:
        yield False, numbers(rounds // 2, seconds / 3)
    yield zones != "none", numbers(max(rounds, 2 * number), seconds)


class ExitMonitor(threading.Thread):
    """Records and restarts nodes that exit unexpectedly."""

    def __init__(self, cluster, history, stop):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.history = history
        self.stop = stop

    def run(self):
        while not self.stop.wait(0.1):
            for node in self.cluster.nodes():
                if not node.up or node.alive() or node.may_exit or not node.claimed.acquire(False):
                    continue
                if node.up and not node.alive() and not node.may_exit:
                    self.history.log(
                        p="guard",
                        type="info",
                        f="died",
                        node=node.name,
                        status=node.child.returncode,
                        tail=node.log_tail(25),
                    )
                    node.start()
                node.claimed.release()
