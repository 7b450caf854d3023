#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Simulates power cuts: shuts down the nodes' file systems without a flush, under load.

  tests/powercut/powercut.py --cuts 20 --seed 1

After each cut the nodes are killed, remounted and restarted, and every acknowledged load must be
present. --nosync is the negative control: participants skip their syncs, and the run succeeds only
if it detects the loss. Needs root."""

import argparse
import os
import random
import sys
import threading
import time
from collections import Counter

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import tide
from faults import LoopDisk
from ledger import (
    DB,
    FAILURES,
    ClientPool,
    Ledger,
    check_all,
    check_old_versions,
    check_scan,
    corruption_reports,
    divergence_reports,
    make_table,
    purge,
    quarantine_reports,
    start_cleaning,
    statement,
    states_were_compared,
)
from shim import CUT, NOSYNC, Shim

TABLE_CUTS = 5  # cuts per table; a fresh table keeps the checks fast
TABLES = [(True, True), (False, False), (False, True)]  # (unique, cleaned), in turn


class PowerCuts:
    def __init__(self, options, cluster):
        self.options = options
        self.random = random.Random(options.seed)
        self.cluster = cluster
        self.violations = []
        self.disks = {}
        self.cuts = {}
        self.acked = 0
        self.aborted = 0
        self.unknown = 0
        self.leased = 0
        self.heal_s = []
        self.feature_counts = Counter()
        self.shims = {}
        self.responded, self.committing = threading.Event(), threading.Event()
        for node in cluster.nodes():
            node.stop()
            if node.role == "participant":
                node.set_option("export_folders", os.path.join(cluster.folder, "exports"))
            self.disks[node] = LoopDisk(node, options.disk_mb << 20, options.fs)
            self.disks[node].unmount()
            self.shims[node] = Shim(node.folder)
            if options.nosync and node.role == "participant":
                self.shims[node].arm(NOSYNC)

    def unexpected_exits(self):
        return [f"{n} exited:\n{n.log_tail()}" for n in self.cluster.nodes() if not n.alive()]

    def start(self, nodes):
        for node in nodes:
            self.disks[node].mount()
            node.start(self.shims[node].env, wait=False)

    def scope(self):
        """Picks the nodes that lose power: (description, nodes)."""
        coordinators, participants = self.cluster.coordinators, self.cluster.participants
        choice = self.random.choice(["one", "quorum", "all"])
        if self.options.nosync:
            choice = "participants"
        if choice == "one":
            return choice, [self.random.choice(self.cluster.nodes())]
        if choice == "all":
            return choice, self.cluster.nodes()
        if choice == "participants":
            return choice, participants
        some = self.random.sample(coordinators, len(coordinators) // 2 + 1)
        return choice, some + self.random.sample(participants, 2)

    def moment(self, nodes):
        """Waits for the time to cut: at random, just after a response, or during a commit. For a
        single node the shim can also cut at a write or sync."""
        aimed = ["sync", "sync", "write"] if len(nodes) == 1 else []
        choice = self.random.choice(["any", "response", "commit"] + aimed)
        time.sleep(0.1 + 0.5 * self.random.random())
        if choice == "any":
            return choice
        if choice in ("sync", "write"):
            shim = self.shims[nodes[0]]
            shim.arm(CUT, [choice], n=self.random.randint(1, 30))
            try:
                nodes[0].wait_exit(3)
            except tide.Timeout:
                pass  # it made too few such calls, so cut now
            shim.arm()
            return choice
        event = self.responded if choice == "response" else self.committing
        event.clear()
        event.wait(5)
        if choice == "commit":
            time.sleep(self.random.random() * 0.004)
        return choice

    def cut(self, nodes):
        """Shuts down all file systems before killing any process."""
        for node in self.random.sample(nodes, len(nodes)):
            self.disks[node].cut_power()
        for node in nodes:
            node.kill()
        for node in nodes:
            self.disks[node].unmount()

    def record(self, violations):
        for violation in violations:
            print("VIOLATION", violation, flush=True)
        self.violations += violations

    def run_cut(self, number, ledger):
        choice, nodes = self.scope()
        # A follower may still be replaying its log, and then serves no metrics.
        participants = [node for node in nodes if node.role == "participant"]
        self.leased += sum(node.metric("tidegate_loads_leased_total") for node in participants)
        moment = self.moment(nodes)
        before = {node.name: node.log_size() for node in nodes}
        self.cut(nodes)
        self.cuts[f"{choice}/{moment}"] = self.cuts.get(f"{choice}/{moment}", 0) + 1
        begin = time.monotonic()
        self.start(nodes)
        self.cluster.wait_healthy(20 if self.options.nosync else 90)
        self.heal_s.append(time.monotonic() - begin)
        # Snapshot the expectations first, because the clients keep running.
        expected = [ledger.reported(what) for what in ("visible", "committed", "aborted")]
        for node in self.cluster.participants:
            violations = check_scan(node, ledger, *expected)
            self.record(
                [f"cut {number} ({choice}, {moment}): {violation}" for violation in violations]
            )
        self.record(check_old_versions(self.cluster.participants, ledger, 2, number))
        self.record(
            [
                f"cut {number} ({choice}, {moment}): {violation}"
                for violation in self.unexpected_exits()
            ]
        )
        if self.options.verbose:
            print(
                f"cut {number} {choice} {moment} {nodes}: recovered after "
                f"{self.heal_s[-1]:.1f} s, checked after {time.monotonic() - begin:.1f} s, "
                f"{len(expected[0]) + len(expected[1])} acknowledged",
                flush=True,
            )
        for node in nodes:
            reports = corruption_reports(node.log(before[node.name]))
            self.record([f"cut {number} ({choice}, {moment}): {node}: {line}" for line in reports])

    def table(self, first, cuts):
        """Runs `cuts` cuts while loading one table, then checks the whole table."""
        unique, cleaned = TABLES[first // TABLE_CUTS % len(TABLES)]
        ledger = Ledger(f"t{first}", unique)
        bounds = (20, 60) if self.options.features else ()
        make_table(self.cluster, ledger.table, unique=unique, bounds=bounds)
        if self.options.features:
            from lake_features import LakeFeatures  # slow to import

            number = self.options.seed + first
            ledger.features = LakeFeatures(
                self.cluster, DB, {ledger.table: "i"}, [ledger.table], number
            )
            ledger.features.prepare()
        if cleaned:
            start_cleaning(self.cluster, ledger)
        clients = ClientPool(
            self.cluster,
            ledger,
            self.options.clients,
            self.options.seed + first,
            self.responded.set,
            self.committing.set,
        )
        if ledger.features:
            ledger.features.start(clients.stop)
        try:
            for number in range(first, first + cuts):
                self.run_cut(number, ledger)
                if self.violations:
                    break
        finally:
            clients.end()
        if ledger.features:
            self.record(ledger.features.finish(90))
        if not self.violations:
            self.record(check_all(self.cluster, ledger, first))
            self.cluster.wait_equal_tablets()
        reported = {load.reported for load in ledger.loads.values()}
        acked = ledger.reported("visible") | ledger.reported("committed")
        self.acked += len(acked)
        self.aborted += len(ledger.reported("aborted"))
        self.unknown += len(ledger.reported("unknown"))
        if not acked:
            self.record([f"nothing was acknowledged at all: {reported}"])
        if ledger.features:
            self.feature_counts += ledger.features.counts
        if not self.violations:
            for table in ledger.features.keys if ledger.features else [ledger.table]:
                statement(self.cluster.coordinators, f"DROP TABLE {table} FORCE")
            purge(self.cluster.coordinators)

    def run(self):
        self.start(self.cluster.nodes())
        self.cluster.wait_healthy()
        if self.options.nosync:  # lose the loads, not the nodes' registrations
            for disk in self.disks.values():
                disk.sync()
        number = 0
        while number < self.options.cuts and not self.violations:
            cuts = min(TABLE_CUTS, self.options.cuts - number)
            self.table(number, cuts)
            number += cuts
            self.record(divergence_reports(self.cluster) + quarantine_reports(self.cluster))
        if not self.violations:
            tide.wait_until("the states are compared", lambda: states_were_compared(self.cluster))

    def report(self, seconds):
        heal = sorted(self.heal_s) or [0.0]
        print(
            f"seed {self.options.seed}: {sum(self.cuts.values())} cuts in {seconds:.0f} s, "
            f"{self.acked} acknowledged, at least {self.leased} with a lease, "
            f"{self.aborted} aborted, {self.unknown} unknown, "
            f"{len(self.violations)} violations"
        )
        print("  cuts: " + ", ".join(f"{k} {v}" for k, v in sorted(self.cuts.items())))
        if used := sorted(self.feature_counts.items()):
            print("  features: " + ", ".join(f"{what}: {count}" for what, count in used))
        print(f"  recovery time: median {heal[len(heal) // 2]:.1f} s, maximum {heal[-1]:.1f} s")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--cuts", type=int, default=20)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--coordinators", type=int, default=3)
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--fs", default="ext4", choices=["ext4", "xfs"])
    parser.add_argument("--disk-mb", type=int, default=2048)
    parser.add_argument("--nosync", action="store_true", help="negative control: expect data loss")
    parser.add_argument("--features", action="store_true", help="add tests/lib/features.py")
    parser.add_argument("--verbose", action="store_true")
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("mounting loop devices needs root")
    begin = time.monotonic()
    reserve = ["disk_reserve_bytes=8m"]
    coordinator = [*reserve, *tide.AGGRESSIVE_EXPIRY, "compare_interval_s=2"]
    participant = [*reserve, *tide.AGGRESSIVE_COMPACTION, "heartbeat_ms=200", "load_lease_rate=1"]
    with tide.Cluster(options.coordinators, 3, coordinator, participant) as cluster:
        rig = PowerCuts(options, cluster)
        try:
            rig.run()
        except FAILURES as error:
            rig.record([str(error)] + rig.unexpected_exits())
        rig.report(time.monotonic() - begin)
        if rig.violations and not options.nosync:
            cluster.keep()
    if options.nosync:
        detected = rig.cuts and rig.violations
        print("data loss detected, as expected" if detected else "FAILED: no data loss detected")
        return 0 if detected else 1
    return 1 if rig.violations else 0


if __name__ == "__main__":
    sys.exit(main())
