#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Lets a program's n-th allocation, read, write, sync, truncation or opening of a file fail, or kills
it there, for many n, and looks whether it ends cleanly or goes on, and whether all that was
acknowledged is there after a restart. Most of the time goes into syncs: a TMPDIR in memory saves it.

  tests/sweep/sweep.py --bin build/bin --target participant --points 30 --seed 1
  tests/sweep/sweep.py --target coordinator --kinds alloc --points sites --jobs 4

A first, undisturbed life of the program tells its call sites: a site is a stack of return addresses.
A point is a call at a site and a way to fail: once, from then on at this site, from then on
everywhere; with ENOMEM, or with EIO or ENOSPC; or SIGKILL before the n-th call of a kind or in the
middle of a write.

  --points N      so many, evenly over kinds and ways
  --points sites  of each site the first, a middle and the last call; all kills
  --points all    every call of each site, all kills (hours)

The first calls of all sites come first, so that a run that is cut short (--minutes) has seen most.
With `sites`, a site whose first failed allocation ends the process on the spot, for want of memory, is
done with that: its other calls do the same, which is no more than a kill, and kills are points of
their own. So are the other sites of what allocates there, once ENOUGH of them have ended so and none
has not: that is tg_must_malloc, under a hundred callers."""

import ast
import collections
import concurrent.futures
import errno
import math
import os
import random
import shutil
import sys
import tempfile
import threading
import time

from clients import DB, DDL, Book, Client, Load, check_all, check_scan, make_table, patient_scan
from clients import statement
from cluster import SIGNALS, Cluster, Hang, wait_for, wire
from control import ALL, COUNT, FAIL, HERE, KILL, KINDS, ONCE, TORN, Control
from control import fixed_addresses, options_of, own_network

START_S = 30
HEAL_S = 60
ANSWER_S = 20  # no request may take longer
LAST_WORDS_S = 0.1  # who asked a program that has ended has heard of it by then, or waits for the next
HOPELESS_S = 2  # who has no memory at all is asked so long
TABLE_POINTS = 12
ENOUGH = 10
TRAILING = 64  # entries that raft keeps behind a snapshot
WHOLE = ("sites", "all")
NO_MEMORY = 71
CLEAN = {0, 1, 70, NO_MEMORY}  # stopped; could not start; the disk failed; no memory


WAYS = {ONCE: "once", HERE: "ever", ALL: "all"}


FIELDS = "action kind site n forever error caller"


class Point(collections.namedtuple("Point", FIELDS, defaults=[0])):
    def words(self):
        what = {FAIL: "fails", KILL: "killed", TORN: "killed half-way"}[self.action]
        if self.action == FAIL and self.kind != "alloc":
            what += " " + errno.errorcode[self.error]
        where = f"site {self.site:016x}" if self.site else "any site"
        how = ["", " for ever", " for ever, as all others"][self.forever]
        return f"{self.kind} {self.n} at {where} {what}{how}"

    def group(self):
        what = {FAIL: WAYS[self.forever], KILL: "kill", TORN: "torn"}[self.action]
        return self.kind, what

    def stage(self):
        """What is played earlier: each site's first call, how it fails for ever, the rest."""
        return self.forever if self.forever != ONCE or self.n == 1 or not self.site else 3


class Sweep:
    def __init__(self, options, directory):
        self.options = options
        self.random = random.Random(options.seed)
        self.cluster = Cluster(
            options.bin,
            directory,
            options.coordinators,
            3,
            [
                "coordinator:participant_lease_ms=1000",
                "coordinator:snapshot_bytes=64k",
                "coordinator:disk_reserve_bytes=1m",
                "participant:disk_reserve_bytes=1m",
                "participant:heartbeat_ms=200",
                "participant:scrub_interval_s=1",
            ],
        )
        self.target = {
            "coordinator": self.cluster.coordinators,
            "participant": self.cluster.participants,
        }[options.target][0]
        self.others = [node for node in self.cluster.nodes if node is not self.target]
        self.control = Control(os.path.join(directory, "shim"), os.path.abspath(options.shim))
        self.book = None
        self.client = None
        self.lives = 0
        self.table = collections.Counter()
        self.bad = 0
        self.final = set()  # sites whose failure ends the process on the spot
        self.ended = collections.Counter()  # by the innermost return address, how many did so
        self.went_on = set()  # addresses with a site that did not
        self.unanswered = []  # threads of clients whose question the target took with it

    # ---- one life ----

    def fresh_table(self):
        if self.book is not None:
            for rest in ("", "one", "gone", "wide"):
                drop = f"DROP TABLE IF EXISTS {self.book.table}{rest}"
                statement(self.cluster.coordinators, drop)
        self.book = Book(f"t{self.lives}")
        self.client = Client(self.cluster, self.book, self.lives)
        make_table(self.cluster, self.book.table, 3)
        make_table(self.cluster, self.book.table + "one", 2, 1)

    def step(self, faults, name, do):
        """One thing a client does. It may fail, but is answered, or the connection ends. Once the
        target has ended, the client goes on waiting beside its restart."""

        def ask():
            try:
                do()
            except (wire.Broken, Hang, RuntimeError, KeyError, TypeError, ValueError):
                pass

        begin = time.monotonic()
        client = threading.Thread(target=ask, daemon=True)
        client.start()
        while client.is_alive() and self.target.runs():
            client.join(0.05)
        client.join(LAST_WORDS_S)
        if client.is_alive():
            self.unanswered.append(client)
        took = time.monotonic() - begin
        if took > ANSWER_S and self.target.runs() and self.client.patience > 0:
            faults.append(f"{name} took {took:.0f} s")
        return took

    def operate(self, load, operation, node):
        for _ in range(3):
            try:
                if self.client.operate(load, operation, node):
                    return
            except wire.Broken:
                time.sleep(0.05)

    def two_phase(self, operation, node):
        load = self.book.new()
        if self.client.upload(load, True, node, timeout=self.client.patience // 2 + 1)[0] == "Success":
            self.operate(load, operation, node)

    def live(self, forever):
        """What its clients do with a program; sentences about what should not be. Of one that has no
        memory or no disk any more they expect no answers, only that it ends when it is told to."""
        cluster, client, book = self.cluster, self.client, self.book
        home = self.target if self.target.role == "participant" else cluster.participants[0]
        away = cluster.participants[1]
        faults = []
        answer_s = HOPELESS_S if forever == ALL else ANSWER_S
        client.patience = 0 if forever == ALL else 15

        def load(node, **how):
            client.upload(book.new(), node=node, timeout=min(answer_s, 8), **how)

        def ddl():
            name = f"x{self.lives}"
            where, seconds = cluster.coordinators[:1], min(answer_s, 5)
            statement(where, f"CREATE DATABASE IF NOT EXISTS d{name}", "", seconds)
            statement(where, "SHOW TABLES", seconds=seconds)
            statement(where, f"DROP DATABASE IF EXISTS d{name}", "", seconds)

        def other_table(node, name="one"):
            one = Client(cluster, Book(book.table + name), 1)
            one.patience = client.patience
            only = Load(1, f"{book.table}-{name}-{random.random()}")
            one.upload(only, node=node, timeout=min(answer_s, 8))

        def drop():
            where, seconds = cluster.coordinators[:1], min(answer_s, 5)
            statement(where, DDL.format(f"IF NOT EXISTS {book.table}gone", 1, 3), seconds=seconds)
            other_table(home, "gone")
            statement(where, f"DROP TABLE {book.table}gone", seconds=seconds)

        def get(node, path):
            wire.get_following(node.http, path, answer_s)

        table = f"/api/{DB}/{book.table}"
        steps = [
            ("ddl", ddl),
            ("snapshot", lambda: self.snapshot(cluster.coordinators[:1], min(answer_s, 5))),
            ("drop", drop),
            ("load", lambda: load(home)),
            ("json", lambda: load(home, as_json=True)),
            ("load elsewhere", lambda: load(away)),
            ("commit", lambda: self.two_phase("commit", home)),
            ("abort", lambda: self.two_phase("abort", home)),
            ("commit elsewhere", lambda: self.two_phase("commit", away)),
            ("one copy", lambda: other_table(home)),
            ("scan", lambda: get(home, f"{table}/_scan?format=csv")),
            ("scan elsewhere", lambda: get(away, f"{table}one/_scan?format=json")),
            ("scan of others", lambda: get(home, f"{table}one/_scan?format=json&order=key")),
            ("version", lambda: get(home, f"{table}/_scan?format=csv&version=1")),
            ("changes", lambda: get(home, f"{table}/_changes?after=0&limit=5")),
            ("timeline", lambda: get(self.target, f"/api/{DB}/_timeline?limit=5")),
            ("cluster", lambda: get(self.target, "/api/cluster")),
            ("metrics", lambda: get(self.target, "/metrics")),
            ("tablets", lambda: get(self.target, "/api/_tablets")),
        ]
        for name, do in steps:
            if not self.target.runs() or (forever != ONCE and self.control.hits > 200):
                break
            if self.step(faults, name, do) > HOPELESS_S / 2 and forever == ALL:
                break
        if forever == ONCE and self.target.runs():

            def whole():
                return not self.target.runs() or cluster.behind() == 0

            self.step(faults, "repair", lambda: wait_for("repair", ANSWER_S + 1, whole))
        return faults

    def snapshot(self, where, seconds):
        """One entry of the log that is longer than what is written between two snapshots."""
        name = f"{self.book.table}wide"
        columns = ", ".join(f'{"c" * 50}{i} VARCHAR(99) DEFAULT "{"d" * 90}"' for i in range(500))
        make = f"CREATE TABLE IF NOT EXISTS {name} (k INT, {columns}) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) "
        copies = 'BUCKETS 1 PROPERTIES ("replication_num" = "1")'
        statement(where, make + copies, seconds=seconds)
        statement(where, f"DROP TABLE IF EXISTS {name}", seconds=seconds)

    def leave_behind(self):
        """What the target misses, so that it has to be repaired, or sent a snapshot."""
        if self.target.role == "participant":
            for _ in range(2):
                self.client.upload(self.book.new(), node=self.cluster.participants[1], timeout=20)
        elif len(self.cluster.coordinators) > 1 and not self.options.give:
            self.write_log(self.cluster.coordinators[1:], START_S)

    def write_log(self, where, seconds):
        """So much that whoever is not there needs a snapshot."""
        for _ in range(TRAILING // 2 + 1):
            statement(where, "CREATE DATABASE IF NOT EXISTS behind", "", seconds)
            statement(where, "DROP DATABASE IF EXISTS behind", "", seconds)
        self.snapshot(where, seconds)

    def give(self):
        """Others get from the target what they miss."""
        try:
            if self.target.role == "participant":
                self.repair_others()
            else:
                self.lead()
        except (wire.Broken, Hang, RuntimeError):
            pass
        for node in self.others:
            if not node.runs():
                node.start()

    def repair_others(self):
        """One misses loads; when it is back, only the target has them."""
        _, second, third = self.cluster.participants
        third.terminate()
        for _ in range(2):
            self.client.upload(self.book.new(), node=self.target, timeout=5)
        second.terminate()
        third.start()
        wait_for("repair", START_S / 3, lambda: not self.target.runs() or self.cluster.behind() == 0)

    def lead(self):
        """The target becomes the leader, and has to send a snapshot to another one."""
        def leads():
            if self.target.metric("tidegate_raft_is_leader") != 1 and self.target.runs():
                path = f"/api/coordinators/transfer?id={self.target.id}"
                wire.ask(self.cluster.coordinators[1].http, "POST", path)
                time.sleep(0.1)
                return False
            return True

        self.cluster.coordinators[-1].terminate()
        wait_for("the target leads", START_S / 3, leads)
        self.write_log([self.target], 1)

    def life(self, order):
        """From start to stop under the shim: (exit status, its log, faults)."""
        self.lives += 1
        faults = []
        forever = order.get("forever", ONCE)
        self.target.terminate()
        if self.lives % TABLE_POINTS == 1 or self.book is None:
            self.target.start()
            self.cluster.wait_serves()
            self.fresh_table()
            self.target.terminate()
        self.leave_behind()
        size = self.target.log_size()
        self.control.order(**order)
        self.target.start(self.control.env(), fixed_addresses)
        try:
            wait_for("start", START_S, lambda: not self.target.runs() or self.target.healthy())
        except Hang:
            if forever == ONCE:
                faults.append(f"neither serves nor ends within {START_S} s")
        if self.options.give and self.target.runs():
            self.give()
        faults += self.live(forever)
        try:
            status = self.target.terminate()
        except Hang as hang:
            faults.append(str(hang))
            status = None
        return status, self.target.log_since(size), faults

    def verify(self):
        """After a restart without the shim: what was acknowledged is there, on every node."""
        faults = []
        self.target.start()
        try:
            self.cluster.wait_serves(HEAL_S)
        except Hang as hang:
            return [f"after the restart: {hang}"]
        while self.unanswered:
            self.unanswered.pop().join(HEAL_S)
        must = [self.book.told(what) for what in ("visible", "committed", "aborted")]
        for node in self.cluster.participants:
            faults += check_scan(node, self.book, *must)
        return faults

    def verify_all(self):
        faults = check_all(self.cluster, self.book, self.lives)
        patient_scan(self.cluster.participants[2], self.book.table)
        return faults + self.cluster.compare()

    # ---- points ----

    def judge(self, point, status, log, faults):
        faults = list(faults)
        killed = point.action != FAIL
        if status is not None and status < 0 and not (killed and status == -9):
            faults.append(f"ended by {SIGNALS.get(-status, -status)}")
        elif status is not None and status > 0 and status not in CLEAN:
            if not (status == 2 and "memory" in log):
                faults.append(f"ended with {status}")
        for line in log.splitlines():
            if "check failed" in line or "Assertion" in line or "corrupted" in line:
                faults.append(line)
            if "store corrupt" in line or "store hole" in line or "chain_dropped" in line:
                faults.append(line)
        # A disk that fails a write or a sync is not believed any more. (At its start raft only tries
        # what the disk can; later its syncs are of what it makes ready, whose failure shows later.)
        final = ["write", "sync"]
        if self.target.role == "coordinator":
            final = ["write"] if 0 <= log.find("started id=") < log.find("shim:") else []
        anew = "a snapshot cannot be written, it is tried again" in log  # from its first byte
        if point.action == FAIL and point.error == errno.EIO and point.kind in final:
            if self.control.hits > 0 and status == 0 and not anew:
                faults.append("went on after EIO")
        if status in (1, 70, 71, 2) and "ERROR" not in log and "memory" not in log:
            faults.append(f"ended with {status} without a word")
        return faults

    def learn(self, point, ended):
        if not ended:
            self.went_on.add(point.caller)
        elif point.site not in self.final:
            self.final.add(point.site)
            self.ended[point.caller] += 1

    def is_known(self, point):
        """Whether its end is known from others."""
        alike = self.ended[point.caller] >= ENOUGH and point.caller not in self.went_on
        return self.options.points == "sites" and point.kind == "alloc" and (
            alike or point.site in self.final
        )

    def play(self, point):
        order = point._asdict()
        order["kinds"] = [order.pop("kind")]
        begin = time.monotonic()
        status, log, faults = self.life(order)
        hits = self.control.hits
        faults = self.judge(point, status, log, faults)
        if point.kind == "alloc" and point.forever == ONCE and hits > 0:
            self.learn(point, status == NO_MEMORY)
        try:
            faults += self.verify()
            if self.lives % TABLE_POINTS == 0 and not faults:
                faults += self.verify_all()
        except (wire.Broken, RuntimeError, AssertionError) as error:
            faults.append(f"after the restart: {error}")
        if hits == 0:
            outcome = "untouched"
        elif status is None:
            outcome = "hang"
        else:
            outcome = {0: "went on", 1: "no start", 2: "no start"}.get(status, f"status {status}")
        self.table[point.group() + (outcome,)] += 1
        if faults or self.options.verbose:
            took = time.monotonic() - begin
            print(f"{'BAD' if faults else 'ok '} {point.words()}: {outcome}, {took:.1f} s", flush=True)
            for line in faults:
                print(f"    {line}")
            for line in log.splitlines():
                if line.startswith("shim:") or "ERROR" in line or "out of memory" in line:
                    print(f"    | {line[:400]}")
        if faults:
            self.bad += 1
            with open(self.options.bad_points, "a", encoding="utf-8") as file:
                print(repr(tuple(point)), file=file)
            sys.stdout.flush()
        return not faults

    def sites(self):
        """The call sites of an undisturbed life: {site: (kind, how often)}."""
        status, log, faults = self.life({"kinds": KINDS, "record": True, "action": COUNT})
        if status != 0 or faults:
            raise RuntimeError(f"an undisturbed life ends with {status}: {faults} {log[-600:]}")
        faults = self.verify()
        if faults:
            raise RuntimeError(f"after an undisturbed life: {faults}")
        return self.control.sites(), self.control.counts

    def calls(self, count):
        """Which of a site's calls fail."""
        if self.options.points == "all":
            return list(range(1, count + 1))
        return sorted({1, self.random.randint(1, count), count})

    def points(self, sites, counts):
        """All points, or as many as asked for, evenly over kinds and ways."""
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
        found = [point for point in found if point.group()[1] in self.options.ways]
        for point in found:
            groups.setdefault(point.group(), []).append(point)
        for group in groups.values():
            self.random.shuffle(group)
        chosen = []
        wanted = len(found) if self.options.points in WHOLE else int(self.options.points)
        while len(chosen) < wanted and any(groups.values()):
            for group in groups.values():
                if group and len(chosen) < wanted:
                    chosen.append(group.pop())
        return sorted(chosen, key=Point.stage)

    def survey(self):
        """The points, after a life without faults."""
        sites, counts = self.sites()
        points = self.points(sites, counts)
        kinds = collections.Counter(kind for kind, *_ in sites.values())
        print(
            f"{self.options.target}: a life has "
            + ", ".join(f"{counts[k]} {k} at {kinds[k]} sites" for k in KINDS)
            + f"; {len(points)} points",
            flush=True,
        )
        return points

    def run(self, points):
        deadline = time.monotonic() + 60 * self.options.minutes
        for point in points:
            if time.monotonic() > deadline:
                self.table[point.group() + ("not played",)] += 1
            elif self.is_known(point):
                self.table[point.group() + ("as others",)] += 1
            elif not self.play(point) and not self.target.runs():
                self.target.start()
        if self.bad == 0:
            faults = self.verify_all()
            self.bad += bool(faults)
            print("\n".join(faults), end="\n" if faults else "", flush=True)


def work(options, number, points):
    """Plays points with a cluster of its own; without points: returns them. (points, bad, table)"""
    if options.jobs > 1:
        own_network()
    directory = tempfile.mkdtemp(prefix=f"tidegate-sweep-{number}-")
    sweep = None
    done = False
    try:
        sweep = Sweep(options, os.path.join(directory, "cluster"))
        sweep.cluster.start()
        sweep.cluster.wait_serves()
        if points is None:
            points = sweep.survey()
        else:
            sweep.run(points)
        done = sweep.bad == 0
        return points, sweep.bad, sweep.table
    finally:
        if sweep is not None:
            sweep.cluster.close()
        if done:
            shutil.rmtree(directory, ignore_errors=True)
        else:
            print(f"what is left: {directory}", flush=True)


def play(options):
    """How many were bad."""
    # A process of its own for each: a network is a process's, and one that breaks costs only itself.
    with concurrent.futures.ProcessPoolExecutor(options.jobs, max_tasks_per_child=1) as pool:
        if options.again:
            with open(options.again, encoding="utf-8") as file:
                points = [Point(*ast.literal_eval(line)) for line in file]
        else:
            points = pool.submit(work, options, 0, None).result()[0]
        begin = time.monotonic()
        parts = [[] for _ in range(options.jobs)]
        for i, point in enumerate(points):  # a site's all in one
            parts[(point.site or i) % options.jobs].append(point)
        running = [pool.submit(work, options, i, part) for i, part in enumerate(parts) if part]
        ended = [each.result() for each in running]
    bad = sum(each[1] for each in ended)
    table = sum((each[2] for each in ended), collections.Counter())
    print(
        f"seed {options.seed}: {len(points)} points in {time.monotonic() - begin:.0f} s, {bad} bad"
    )
    for key, count in sorted(table.items()):
        print(f"  {key[0]:9} {key[1]:5} {key[2]:12} {count}")
    return bad


def add_options(parser):
    parser.add_argument("--target", default="participant", choices=["participant", "coordinator"])
    parser.add_argument("--coordinators", type=int, default=1)
    give = "others get from it what they miss: of several coordinators it leads"
    parser.add_argument("--give", action="store_true", help=give)
    parser.add_argument("--kinds", type=lambda text: text.split(","), default=KINDS)
    ways = list(WAYS.values()) + ["kill", "torn"]
    parser.add_argument("--ways", type=lambda text: text.split(","), default=ways)
    parser.add_argument("--jobs", type=int, default=1, help="clusters side by side (root)")
    parser.add_argument("--minutes", type=float, default=math.inf, help="after these, no more points")
    parser.add_argument("--again", help="a file of points, as --bad-points writes it")
    parser.add_argument("--bad-points", default=os.devnull)
    parser.add_argument("--verbose", action="store_true")


def main():
    options = options_of(__doc__, "30", add_options)
    return 1 if play(options) else 0


if __name__ == "__main__":
    sys.exit(main())
