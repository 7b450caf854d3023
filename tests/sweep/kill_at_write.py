#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Kills a node before or halfway through its n-th file write, for many n.

  tests/sweep/kill_at_write.py --points 16 --seed 1     (--points all: every n up to 200)

After each restart the coordinators must have equal state hashes, and replaying the victim's log
must give that hash too. The participants must have equal versions and every acknowledged load."""

import os
import random
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import tide
from ledger import FAILURES, ClientPool, Ledger, check_all, check_scan, make_table, purge, statement
from shim import KILL, TORN, Shim, parse_options

N_MAX = 200
LOG_IS_SHORT = 3  # log_replay's exit status
TABLE_POINTS = 8


class Sweep:
    def __init__(self, options, cluster):
        self.options = options
        self.cluster = cluster
        self.shim = Shim(cluster.top)
        self.ledger = None
        self.points_run = 0
        self.killed = 0
        self.failed = 0
        self.replayed = 0

    def apply_log(self, node, index):
        """Runs log_replay on a copy of the node's log. Returns None if the log is still too short:
        a node may apply a committed entry before writing it to its own disk."""
        copy = os.path.join(self.cluster.top, "copy")
        program = os.path.join(tide.BIN, "tests", "log_replay")
        try:
            shutil.copytree(os.path.join(node.data, "raft"), copy)
            done = subprocess.run(
                [program, copy, str(index)], capture_output=True, text=True, check=False
            )
        except shutil.Error:
            return None  # a segment was renamed during the copy
        finally:
            shutil.rmtree(copy, ignore_errors=True)
        return None if done.returncode == LOG_IS_SHORT else done

    def replay(self, node, index, digest):
        what = f"{node.name}'s log on disk reaches entry {index}"
        done = tide.wait_until(what, lambda: self.apply_log(node, index))
        self.replayed += 1
        if done.returncode != 0 or done.stdout.strip() != digest:
            return [
                f"{node.name}: its log gives {done.stdout.strip()} {done.stderr.strip()} at entry "
                f"{index}, the state is {digest}"
            ]
        return []

    def run_until_killed(self, node, action, n, seed):
        """Runs the node under load until its n-th write."""
        node.stop()
        self.shim.arm(action, ["write"], n=n)
        node.start(self.shim.env, wait=False)
        clients = ClientPool(self.cluster, self.ledger, 4, seed)
        try:
            node.wait_exit(20)
            self.killed += 1
        except tide.Timeout:
            pass
        finally:
            clients.end()
        self.shim.arm()
        node.kill()

    def run_point(self, node, action, n, seed):
        if self.points_run % TABLE_POINTS == 0:
            if self.ledger is not None:
                statement(self.cluster.coordinators, f"DROP TABLE {self.ledger.table} FORCE")
                purge(self.cluster.coordinators)
            self.ledger = Ledger(f"t{self.points_run}")
            make_table(self.cluster, self.ledger.table)
        self.points_run += 1
        self.run_until_killed(node, action, n, seed)
        node.start(wait=False)
        self.cluster.wait_healthy()
        expected = [self.ledger.reported(what) for what in ("visible", "committed", "aborted")]
        violations = []
        for peer in self.cluster.participants:
            violations += check_scan(peer, self.ledger, *expected)
        index, digest = self.cluster.wait_equal_states()
        if node.role == "coordinator" or self.points_run % TABLE_POINTS == 0:
            replayed_node = node if node.role == "coordinator" else self.cluster.coordinators[0]
            violations += self.replay(replayed_node, index, digest)
        if self.points_run % TABLE_POINTS == 0:
            violations += check_all(self.cluster, self.ledger, seed)
        self.cluster.wait_equal_tablets()
        return violations

    def run(self):
        rng = random.Random(self.options.seed)
        numbers = list(range(1, N_MAX + 1))
        points = [(role, action, n) for n in numbers for role in (0, 1) for action in (KILL, TORN)]
        if self.options.points != "all":
            points = rng.sample(points, int(self.options.points))
        begin = time.monotonic()
        for role, action, n in points:
            nodes = (self.cluster.coordinators, self.cluster.participants)[role]
            node = rng.choice(nodes)
            try:
                violations = self.run_point(node, action, n, rng.randrange(1 << 30))
            except FAILURES as error:
                violations = [str(error)]
            if violations:
                self.failed += 1
                how = "half-way through" if action == TORN else "before"
                print(f"FAILED {node.name} killed {how} write {n}:")
                print("\n".join(f"    {violation}" for violation in violations), flush=True)
                break
        print(
            f"seed {self.options.seed}: {self.points_run} points in {time.monotonic() - begin:.0f} s, "
            f"{self.killed} killed, {self.replayed} logs replayed, {self.failed} failed"
        )


def main():
    options = parse_options(__doc__, "16")
    with tide.Cluster(3, 3, participant=tide.AGGRESSIVE_COMPACTION) as cluster:
        sweep = Sweep(options, cluster)
        sweep.run()
        if sweep.failed:
            cluster.keep()
    return 1 if sweep.failed or not sweep.killed else 0


if __name__ == "__main__":
    sys.exit(main())
