#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Fails a node's n-th allocation or file operation, or kills it there, for many n.

The node must continue or exit cleanly, and have all acknowledged data after a restart. Syncs
dominate the run time, so a TMPDIR on tmpfs helps.

  tests/sweep/sweep.py --target participant --points 30 --seed 1
  tests/sweep/sweep.py --target coordinator --kinds alloc --points sites --jobs 4

A first run without faults records the call sites (stacks of return addresses). A point is one call
at one site plus a failure mode: ENOMEM, EIO or ENOSPC, either once, from then on at that site, or
from then on everywhere; or SIGKILL before the call or halfway through a write.

  --points N      N points, spread evenly over kinds and modes
  --points sites  the first, a middle and the last call of each site, and all kills
  --points all    every call of each site, and all kills (hours)

First calls run first, so that a run limited by --minutes covers most sites. `sites` prunes
allocations that are known to exit at once, since those are equivalent to kills: further calls of
such a site, and further sites of an allocator (tg_must_malloc) that exited PRUNE_AFTER times."""

import ast
import collections
import concurrent.futures
import errno
import math
import os
import random
import re
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import tide
import wire
from ledger import (
    DB,
    DDL,
    FAILURES,
    Client,
    Ledger,
    Load,
    check_all,
    check_scan,
    corruption_reports,
    make_table,
    purge,
    scan_eventually,
    statement,
)
from shim import ALL, COUNT, FAIL, HERE, KILL, KINDS, ONCE, TORN, Shim, disable_aslr, parse_options

START_S = 30
HEAL_S = 60
RESPONSE_S = 20  # a request that takes longer counts as hung
EXIT_GRACE_S = 0.1  # time for a client to notice that the target has exited
DEGRADED_S = 2  # request timeout while every call in the target fails
TABLE_POINTS = 12
PRUNE_AFTER = 10
TRAILING = 64  # log entries that Raft retains before a snapshot
EXHAUSTIVE = ("sites", "all")
NO_MEMORY = 71
CLEAN = {0, 1, 70, NO_MEMORY}  # stopped, failed to start, disk error, out of memory


MODES = {ONCE: "once", HERE: "site", ALL: "all"}


FIELDS = "action kind site n forever error caller"


class Point(collections.namedtuple("Point", FIELDS, defaults=[0])):
    def describe(self):
        what = {FAIL: "fails", KILL: "killed", TORN: "killed half-way"}[self.action]
        if self.action == FAIL and self.kind != "alloc":
            what += " " + errno.errorcode[self.error]
        where = f"site {self.site:016x}" if self.site else "any site"
        how = ["", " from then on", " from then on, at every site"][self.forever]
        return f"{self.kind} {self.n} at {where} {what}{how}"

    def group(self):
        what = {FAIL: MODES[self.forever], KILL: "kill", TORN: "torn"}[self.action]
        return self.kind, what

    def stage(self):
        """Sort key: first calls, then persistent failures, then the rest."""
        return self.forever if self.forever != ONCE or self.n == 1 or not self.site else 3


class Sweep:
    def __init__(self, options, cluster):
        self.options = options
        self.random = random.Random(options.seed)
        self.cluster = cluster
        self.target = {
            "coordinator": self.cluster.coordinators,
            "participant": self.cluster.participants,
        }[options.target][0]
        self.others = [node for node in self.cluster.nodes() if node is not self.target]
        self.shim = Shim(cluster.top)
        self.ledger = None
        self.client = None
        self.run_count = 0
        self.table = collections.Counter()
        self.failed = 0
        self.fatal = set()  # sites whose failure makes the process exit at once
        self.ended = collections.Counter()  # number of such sites per innermost return address
        self.survived = set()  # return addresses with a site that survived
        self.waiting = []  # client threads still waiting after the target exited

    # ---- one run of the target, from start to exit ----

    def fresh_table(self):
        if self.ledger is not None:
            for rest in ("", "one", "gone", "wide"):
                drop = f"DROP TABLE IF EXISTS {self.ledger.table}{rest} FORCE"
                statement(self.cluster.coordinators, drop)
            purge(self.cluster.coordinators)
        self.ledger = Ledger(f"t{self.run_count}")
        self.client = Client(self.cluster, self.ledger, self.run_count)
        make_table(self.cluster, self.ledger.table, 3)
        make_table(self.cluster, self.ledger.table + "one", 2, 1)

    def step(self, violations, name, do):
        """Runs one client action, which may fail but must not hang. If the target exits, the client
        keeps waiting during the restart."""

        def attempt():
            try:
                do()
            except (*FAILURES, KeyError, TypeError, ValueError):
                pass

        begin = time.monotonic()
        client = threading.Thread(target=attempt, daemon=True)
        client.start()
        while client.is_alive() and self.target.alive():
            client.join(0.05)
        client.join(EXIT_GRACE_S)
        if client.is_alive():
            self.waiting.append(client)
        took = time.monotonic() - begin
        if took > RESPONSE_S and self.target.alive() and self.client.grace_s > 0:
            violations.append(f"{name} took {took:.0f} s")
        return took

    def operate(self, load, operation, node):
        for _ in range(3):
            try:
                if self.client.operate(load, operation, node):
                    return
            except wire.NoResponse:
                time.sleep(0.05)

    def two_phase(self, operation, node):
        load = self.ledger.new()
        if (
            self.client.upload(load, True, node, timeout=self.client.grace_s // 2 + 1)[0]
            == "Success"
        ):
            self.operate(load, operation, node)

    def workload(self, forever):
        """Runs the workload and returns the violations. A target in which every call fails need not
        respond; it only has to stop on SIGTERM."""
        cluster, client, ledger = self.cluster, self.client, self.ledger
        local = self.target if self.target.role == "participant" else cluster.participants[0]
        remote = cluster.participants[1]
        violations = []
        timeout_s = DEGRADED_S if forever == ALL else RESPONSE_S
        client.grace_s = 0 if forever == ALL else 15

        def load(node, **how):
            client.upload(ledger.new(), node=node, timeout=min(timeout_s, 8), **how)

        def ddl():
            name = f"x{self.run_count}"
            where, seconds = cluster.coordinators[:1], min(timeout_s, 5)
            statement(where, f"CREATE DATABASE IF NOT EXISTS d{name}", "", seconds)
            statement(where, "SHOW TABLES", seconds=seconds)
            statement(where, f"DROP DATABASE IF EXISTS d{name}", "", seconds)

        def other_table(node, name="one"):
            one = Client(cluster, Ledger(ledger.table + name), 1)
            one.grace_s = client.grace_s
            only = Load(1, f"{ledger.table}-{name}-{random.random()}")
            one.upload(only, node=node, timeout=min(timeout_s, 8))

        def drop():
            where, seconds = cluster.coordinators[:1], min(timeout_s, 5)
            statement(where, DDL.format(f"IF NOT EXISTS {ledger.table}gone", 1, 3), seconds=seconds)
            other_table(local, "gone")
            statement(where, f"DROP TABLE {ledger.table}gone FORCE", seconds=seconds)
            statement(where, "SHOW CATALOG RECYCLE BIN", seconds=seconds)
            purge(where, seconds)

        def get(node, path):
            wire.request(node.http, "GET", path, timeout=timeout_s)

        table = f"/api/{DB}/{ledger.table}"
        steps = [
            ("ddl", ddl),
            ("snapshot", lambda: self.snapshot(cluster.coordinators[:1], min(timeout_s, 5))),
            ("drop", drop),
            ("load", lambda: load(local)),
            ("json", lambda: load(local, as_json=True)),
            ("load elsewhere", lambda: load(remote)),
            ("commit", lambda: self.two_phase("commit", local)),
            ("abort", lambda: self.two_phase("abort", local)),
            ("commit elsewhere", lambda: self.two_phase("commit", remote)),
            ("single replica", lambda: other_table(local)),
            ("scan", lambda: get(local, f"{table}/_scan?format=csv")),
            ("scan elsewhere", lambda: get(remote, f"{table}one/_scan?format=json")),
            ("remote scan", lambda: get(local, f"{table}one/_scan?format=json&order=key")),
            ("version", lambda: get(local, f"{table}/_scan?format=csv&version=1")),
            ("changes", lambda: get(local, f"{table}/_changes?after=0&limit=5")),
            ("timeline", lambda: get(self.target, f"/api/{DB}/_timeline?limit=5")),
            ("cluster", lambda: get(self.target, "/api/cluster")),
            ("metrics", lambda: get(self.target, "/metrics")),
            ("tablets", lambda: get(self.target, "/api/_tablets")),
        ]
        for name, do in steps:
            if not self.target.alive() or (forever != ONCE and self.shim.hits > 200):
                break
            if self.step(violations, name, do) > DEGRADED_S / 2 and forever == ALL:
                break
        if forever == ONCE and self.target.alive():
            self.step(violations, "repair", lambda: self.wait_repaired(RESPONSE_S + 1))
        return violations

    def wait_repaired(self, seconds):
        def done():
            leader = self.cluster.find_leader()
            return (
                not self.target.alive()
                or leader
                and leader.metrics(2).get("tidegate_replicas_behind") == 0
            )

        tide.wait_until("no replica lags", done, seconds)

    def snapshot(self, where, seconds):
        """Forces a snapshot with one log entry larger than snapshot_bytes."""
        name = f"{self.ledger.table}wide"
        columns = ", ".join(f'{"c" * 50}{i} VARCHAR(99) DEFAULT "{"d" * 90}"' for i in range(500))
        make = f"CREATE TABLE IF NOT EXISTS {name} (k INT, {columns}) "
        make += "DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) "
        copies = 'BUCKETS 1 PROPERTIES ("replication_num" = "1")'
        statement(where, make + copies, seconds=seconds)
        statement(where, f"DROP TABLE IF EXISTS {name}", seconds=seconds)
        purge(where, seconds)

    def make_target_lag(self):
        """Writes while the target is down, so that it needs a repair or a snapshot."""
        if self.target.role == "participant":
            for _ in range(2):
                self.client.upload(self.ledger.new(), node=self.cluster.participants[1], timeout=20)
        elif len(self.cluster.coordinators) > 1 and not self.options.as_source:
            self.write_log(self.cluster.coordinators[1:], START_S)

    def write_log(self, where, seconds):
        """Writes enough that an absent coordinator needs a snapshot."""
        for _ in range(TRAILING // 2 + 1):
            statement(where, "CREATE DATABASE IF NOT EXISTS behind", "", seconds)
            statement(where, "DROP DATABASE IF EXISTS behind", "", seconds)
        self.snapshot(where, seconds)

    def as_source(self):
        """Makes the target the source of a repair or a snapshot."""
        try:
            if self.target.role == "participant":
                self.repair_others()
            else:
                self.lead()
        except FAILURES:
            pass
        for node in self.others:
            if not node.alive():
                node.start(wait=False)

    def repair_others(self):
        """One participant misses loads and returns when only the target has them."""
        _, second, third = self.cluster.participants
        third.stop()
        for _ in range(2):
            self.client.upload(self.ledger.new(), node=self.target, timeout=5)
        second.stop()
        third.start(wait=False)
        self.wait_repaired(START_S / 3)

    def lead(self):
        """The target becomes the leader, and has to send a snapshot to another one."""

        def leads():
            if self.target.alive() and not self.cluster.find_leader([self.target]):
                path = f"/api/coordinators/transfer?id={self.target.id}"
                wire.request(self.cluster.coordinators[1].http, "POST", path)
                time.sleep(0.1)
                return False
            return True

        self.cluster.coordinators[-1].stop()
        tide.wait_until("the target leads", leads, START_S / 3)
        self.write_log([self.target], 1)

    def run_target(self, injection):
        """Runs the target under the shim and returns (exit status, log, violations)."""
        self.run_count += 1
        violations = []
        forever = injection.get("forever", ONCE)
        self.target.stop()
        if self.run_count % TABLE_POINTS == 1 or self.ledger is None:
            self.target.start(wait=False)
            self.cluster.wait_healthy()
            self.fresh_table()
            self.target.stop()
        self.make_target_lag()
        size = self.target.log_size()
        self.shim.arm(**injection)
        self.target.start(self.shim.env, wait=False)
        try:
            tide.wait_until(
                "it starts", lambda: not self.target.alive() or self.target.ready(), START_S, 0.02
            )
        except tide.Timeout:
            if forever == ONCE:
                violations.append(f"neither ready nor exited after {START_S} s")
        if self.options.as_source and self.target.alive():
            self.as_source()
        violations += self.workload(forever)
        try:
            status = self.target.stop(START_S)
        except tide.Timeout as error:
            violations.append(str(error))
            self.target.kill()
            status = None
        return status, self.target.log(size), violations

    def verify(self):
        """Restarts the target without the shim and checks the acknowledged loads on every node."""
        violations = []
        self.target.start(wait=False)
        try:
            self.cluster.wait_healthy(HEAL_S)
        except AssertionError as error:
            return [f"after the restart: {error}"]
        while self.waiting:
            self.waiting.pop().join(HEAL_S)
        expected = [self.ledger.reported(what) for what in ("visible", "committed", "aborted")]
        for node in self.cluster.participants:
            violations += check_scan(node, self.ledger, *expected)
        return violations

    def verify_all(self):
        violations = check_all(self.cluster, self.ledger, self.run_count)
        scan_eventually(self.cluster.participants[2], self.ledger.table)
        self.cluster.wait_equal_tablets()
        return violations

    # ---- points ----

    def judge(self, point, status, log, violations):
        violations = list(violations)
        killed = point.action != FAIL
        if status is not None and status < 0 and not (killed and status == -9):
            violations.append(f"killed by signal {-status}")
        elif status is not None and status > 0 and status not in CLEAN:
            if not (status == 2 and "memory" in log):
                violations.append(f"exited with status {status}")
        for line in log.splitlines():
            if "check failed" in line or "Assertion" in line or "corrupted" in line:
                violations.append(line)
        violations += corruption_reports(log)
        # EIO from a write or sync must be fatal. The exceptions are libraft's probing at startup and
        # its syncs of preallocated segments, whose failure surfaces later.
        fatal = ["write", "sync"]
        if self.target.role == "coordinator":
            fatal = ["write"] if 0 <= log.find("started id=") < log.find("shim:") else []
        retried = "could not write snapshot; retrying" in log
        # The file of running_work.h holds no data, and a node does without it.
        harmless = set(re.findall(r"shim_file: .*/(.*)", log)) == {"running"}
        if point.action == FAIL and point.error == errno.EIO and point.kind in fatal:
            if self.shim.hits > 0 and status == 0 and not retried and not harmless:
                violations.append("kept running after EIO")
        if status in (1, 70, 71, 2) and "ERROR" not in log and "memory" not in log:
            violations.append(f"exited with status {status} without an error message")
        return violations

    def learn(self, point, ended):
        if not ended:
            self.survived.add(point.caller)
        elif point.site not in self.fatal:
            self.fatal.add(point.site)
            self.ended[point.caller] += 1

    def is_known(self, point):
        """Whether earlier points already determine the outcome."""
        alike = self.ended[point.caller] >= PRUNE_AFTER and point.caller not in self.survived
        return (
            self.options.points == "sites"
            and point.kind == "alloc"
            and (alike or point.site in self.fatal)
        )

    def run_point(self, point):
        injection = point._asdict()
        injection["kinds"] = [injection.pop("kind")]
        begin = time.monotonic()
        status, log, violations = self.run_target(injection)
        hits = self.shim.hits
        violations = self.judge(point, status, log, violations)
        if point.kind == "alloc" and point.forever == ONCE and hits > 0:
            self.learn(point, status == NO_MEMORY)
        try:
            violations += self.verify()
            if self.run_count % TABLE_POINTS == 0 and not violations:
                violations += self.verify_all()
        except FAILURES as error:
            violations.append(f"after the restart: {error}")
        if hits == 0:
            outcome = "not reached"
        elif status is None:
            outcome = "hang"
        else:
            outcome = {0: "survived", 1: "no start", 2: "no start"}.get(status, f"status {status}")
        self.table[point.group() + (outcome,)] += 1
        if violations or self.options.verbose:
            took = time.monotonic() - begin
            print(
                f"{'FAILED' if violations else 'ok '} {point.describe()}: {outcome}, {took:.1f} s",
                flush=True,
            )
            for line in violations:
                print(f"    {line}")
            for line in log.splitlines():
                if line.startswith("shim:") or "ERROR" in line or "out of memory" in line:
                    print(f"    | {line[:400]}")
        if violations:
            self.failed += 1
            with open(self.options.failed_points, "a", encoding="utf-8") as file:
                print(repr(tuple(point)), file=file)
            sys.stdout.flush()
        return not violations

    def sites(self):
        """Runs without faults and returns the call sites and the call counts per kind."""
        status, log, violations = self.run_target({"kinds": KINDS, "record": True, "action": COUNT})
        if status != 0 or violations:
            raise RuntimeError(
                f"the fault-free run exited with {status}: {violations} {log[-600:]}"
            )
        violations = self.verify()
        if violations:
            raise RuntimeError(f"after the fault-free run: {violations}")
        return self.shim.sites(), self.shim.counts

    def calls(self, count):
        """Which of a site's calls fail."""
        if self.options.points == "all":
            return list(range(1, count + 1))
        return sorted({1, self.random.randint(1, count), count})

    def points(self, sites, counts):
        """Selects the points, spread evenly over kinds and modes."""
        found = []
        for site, (kind, count, caller) in sorted(sites.items()):
            if kind not in self.options.kinds:
                continue
            for error in [errno.ENOMEM] if kind == "alloc" else [errno.EIO, errno.ENOSPC]:
                calls = self.calls(count)
                found += [Point(FAIL, kind, site, n, ONCE, error, caller) for n in calls]
                found.append(Point(FAIL, kind, site, 1, HERE, error, caller))
                late = calls if self.options.points == "all" else calls[-1:]
                found += [Point(FAIL, kind, site, n, ALL, error, caller) for n in late]
        for kind in set(self.options.kinds) & {"write", "sync", "truncate", "name"}:
            for n in range(1, counts[kind] + 1):
                found.append(Point(KILL, kind, 0, n, ONCE, 0))
                if kind == "write":
                    found.append(Point(TORN, kind, 0, n, ONCE, 0))
        groups = {}
        found = [point for point in found if point.group()[1] in self.options.modes]
        for point in found:
            groups.setdefault(point.group(), []).append(point)
        for group in groups.values():
            self.random.shuffle(group)
        chosen = []
        wanted = len(found) if self.options.points in EXHAUSTIVE else int(self.options.points)
        while len(chosen) < wanted and any(groups.values()):
            for group in groups.values():
                if group and len(chosen) < wanted:
                    chosen.append(group.pop())
        return sorted(chosen, key=Point.stage)

    def survey(self):
        sites, counts = self.sites()
        points = self.points(sites, counts)
        kinds = collections.Counter(kind for kind, *_ in sites.values())
        print(
            f"{self.options.target}: one run makes "
            + ", ".join(f"{counts[k]} {k} at {kinds[k]} sites" for k in KINDS)
            + f"; {len(points)} points",
            flush=True,
        )
        return points

    def run(self, points):
        deadline = time.monotonic() + 60 * self.options.minutes
        for point in points:
            if time.monotonic() > deadline:
                self.table[point.group() + ("not run",)] += 1
            elif self.is_known(point):
                self.table[point.group() + ("pruned",)] += 1
            elif not self.run_point(point) and not self.target.alive():
                self.target.start(wait=False)
        if self.failed == 0:
            violations = self.verify_all()
            self.failed += bool(violations)
            print("\n".join(violations), end="\n" if violations else "", flush=True)


def work(options, points):
    """Runs `points` on a new cluster, or surveys if None. Returns (points, failures, outcomes)."""
    disable_aslr()
    coordinator = ["participant_lease_ms=1000", "snapshot_bytes=64k"]
    participant = ["heartbeat_ms=200", "scrub_interval_s=1", *tide.AGGRESSIVE_COMPACTION]
    with tide.Cluster(options.coordinators, 3, coordinator, participant) as cluster:
        sweep = Sweep(options, cluster)
        if points is None:
            points = sweep.survey()
        else:
            sweep.run(points)
        if sweep.failed:
            cluster.keep()
    return points, sweep.failed, sweep.table


def run_sweep(options):
    """Returns the number of failed points."""
    with concurrent.futures.ProcessPoolExecutor(options.jobs, max_tasks_per_child=1) as pool:
        if options.replay:
            with open(options.replay, encoding="utf-8") as file:
                points = [Point(*ast.literal_eval(line)) for line in file]
        else:
            points = pool.submit(work, options, None).result()[0]
        begin = time.monotonic()
        parts = [[] for _ in range(options.jobs)]
        for i, point in enumerate(points):  # keep each site in one job, for pruning
            parts[(point.site or i) % options.jobs].append(point)
        running = [pool.submit(work, options, part) for part in parts if part]
        ended = [each.result() for each in running]
    failed = sum(each[1] for each in ended)
    table = sum((each[2] for each in ended), collections.Counter())
    print(
        f"seed {options.seed}: {len(points)} points in {time.monotonic() - begin:.0f} s, {failed} failed"
    )
    for key, count in sorted(table.items()):
        print(f"  {key[0]:9} {key[1]:5} {key[2]:12} {count}")
    return failed


def add_options(parser):
    parser.add_argument("--target", default="participant", choices=["participant", "coordinator"])
    parser.add_argument("--coordinators", type=int, default=1)
    parser.add_argument("--as-source", action="store_true", help="the target repairs its peers")
    parser.add_argument("--kinds", type=lambda text: text.split(","), default=KINDS)
    modes = list(MODES.values()) + ["kill", "torn"]
    parser.add_argument("--modes", type=lambda text: text.split(","), default=modes)
    parser.add_argument("--jobs", type=int, default=1, help="clusters to run in parallel")
    parser.add_argument("--minutes", type=float, default=math.inf, help="time limit")
    parser.add_argument("--replay", help="run the points in a file written by --failed-points")
    parser.add_argument("--failed-points", default=os.devnull)
    parser.add_argument("--verbose", action="store_true")


def main():
    options = parse_options(__doc__, "30", add_options)
    return 1 if run_sweep(options) else 0


if __name__ == "__main__":
    sys.exit(main())
