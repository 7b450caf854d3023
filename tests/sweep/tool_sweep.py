#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Fails each allocation and write of the `tidegate` tool, once and persistently.

The tool must not crash or hang, and may exit with 0 only if its output is complete. A full standard
output must be reported too.

  tests/sweep/tool_sweep.py [--points 60 --seed 1]      (default: every site)"""

import collections
import errno
import os
import random
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import tide
from ledger import DB, statement
from shim import ALL, COUNT, FAIL, ONCE, Shim, disable_aslr, parse_options

TIMEOUT_S = 60
KINDS = ["alloc", "write"]  # these commands write no durable files

Point = collections.namedtuple("Point", "command kind site forever error")


class Sweep:
    def __init__(self, cluster):
        self.cluster = cluster
        self.tool = os.path.join(tide.BIN, "tidegate")
        self.shim = Shim(cluster.top)
        self.directory = cluster.top
        self.runs = 0
        self.failed = 0
        self.table = collections.Counter()

    def commands(self):
        """The arguments of each command; {} is replaced by a unique number."""
        at = ["--url", self.cluster.participants[0].http]
        lead = ["--url", self.cluster.coordinators[0].http]
        table = ["-D", DB, "-t", "t", *at]
        load = ["load", "--raw", *table]
        rows = os.path.join(self.directory, "rows")
        return {
            "load": [*load, "-s", ",", "-l", "l{}", "-q", rows],
            "load json": [
                *load,
                "-f",
                "json",
                "-H",
                "read_json_by_line:true",
                "-l",
                "j{}",
                "-q",
                rows + ".json",
            ],
            "two phases": [*load, "-s", ",", "-l", "p{}", "--two-phase", "-q", rows],
            "scan": ["scan", *table, "-o", "-v", "1"],
            "scan csv": ["scan", *table, "-f", "csv", "-o", "-v", "1"],
            "changes": ["changes", *table, "--after", "0", "--until", "1"],
            "timeline": ["timeline", *table, "-n", "1", "--action", "deltacommit"],
            "state": ["txn", "state", "-D", DB, *lead, "-l", "l1"],
            "sql": ["sql", *lead, "-D", DB, "SHOW TABLES", "DESCRIBE t"],
            "sql json": ["sql", *lead, "-D", DB, "--json", "SHOW TABLES"],
            "status": ["cluster", "status", "--dir", self.cluster.folder],
            "nodes": ["node", "list", *lead],
            "coordinators": ["coordinator", "list", *lead],
        }

    def run(self, args, env=None, stdout=subprocess.PIPE):
        """Returns (exit status or None on timeout, stdout, stderr)."""
        self.runs += 1
        args = [self.tool] + [word.replace("{}", str(self.runs)) for word in args]
        try:
            done = subprocess.run(
                args,
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=subprocess.PIPE,
                timeout=TIMEOUT_S,
            )
        except subprocess.TimeoutExpired as late:
            return None, b"", late.stderr or b""
        return done.returncode, done.stdout, done.stderr

    def prepare(self):
        statement(self.cluster.coordinators, f"CREATE DATABASE {DB}", "")
        statement(
            self.cluster.coordinators,
            "CREATE TABLE t (i INT, s VARCHAR(64)) DUPLICATE KEY(i) DISTRIBUTED BY HASH(i) "
            'BUCKETS 2 PROPERTIES ("replication_num" = "1")',
        )
        with open(os.path.join(self.directory, "rows"), "w", encoding="utf-8") as file:
            file.writelines(f"{i},row {i}\n" for i in range(200))
        with open(os.path.join(self.directory, "rows.json"), "w", encoding="utf-8") as file:
            file.writelines(f'{{"i": {i}, "s": "row {i}"}}\n' for i in range(200))

    def survey(self):
        """Runs without faults and returns ({command: (exit status, output)}, all points)."""
        expected, points = {}, []
        for name, args in self.commands().items():
            self.shim.arm(COUNT, KINDS, record=True)
            status, out, err = self.run(args, self.shim.env)
            if status not in (0, 1):
                raise RuntimeError(f"{name} exited with {status} without faults: {out!r} {err!r}")
            expected[name] = status, out
            sites = self.shim.sites()
            # libcurl and OpenSSL reach our allocator hooks through hundreds of stacks, all with the
            # same outcome. Keep a few, so that they do not crowd the others out of a sample.
            stacks = collections.Counter(caller for _, _, caller in sites.values())
            kept = collections.Counter()
            for site, (kind, _, caller) in sorted(sites.items()):
                kept[caller] += 1
                if stacks[caller] > 30 and kept[caller] > 3:
                    continue
                number = errno.ENOMEM if kind == "alloc" else errno.ENOSPC
                points += [Point(name, kind, site, how, number) for how in (ONCE, ALL)]
        return expected, points

    def report(self, what, *violations):
        self.failed += 1
        print(f"FAILED {what}:")
        for violation in violations:
            print(f"    {violation}", flush=True)

    def run_point(self, point, expected):
        self.shim.arm(FAIL, [point.kind], 1, point.site, point.forever, point.error)
        status, out, err = self.run(self.commands()[point.command], self.shim.env)
        hits = self.shim.hits
        how = "once" if point.forever == ONCE else "all"
        outcome = "not reached" if hits == 0 else "survived" if status == 0 else f"status {status}"
        self.table[point.kind, how, outcome] += 1
        messages = [line for line in (out + err).splitlines() if not line.startswith(b"shim")]
        violations = []
        if status is None:
            violations.append(f"did not exit within {TIMEOUT_S} s")
        elif status < 0:
            violations.append(f"killed by signal {-status}")
        elif status == expected[0] and len(out.splitlines()) == len(expected[1].splitlines()):
            pass
        elif status == 0:
            violations.append(
                f"exited with 0 but printed {out[-200:]!r}, not {expected[1][-200:]!r}"
            )
        elif not any(messages):
            violations.append(f"exited with {status} without an error message")
        if violations:
            stderr_lines = err.decode(errors="replace").splitlines()
            self.report(
                f"{point.command}: {point.kind} at site {point.site:016x} {how}",
                *violations,
                *stderr_lines[:6],
            )

    def check_full_stdout(self):
        for name, args in self.commands().items():
            with open("/dev/full", "wb") as device:
                status, _, err = self.run(args, stdout=device)
            if status is None or status <= 0 or not err.strip():
                self.report(f"{name} > /dev/full", f"exited with {status}", err[:300])


def main():
    options = parse_options(__doc__, 0)
    disable_aslr()
    with tide.Cluster(1, 1) as cluster:
        sweep = Sweep(cluster)
        sweep.prepare()
        sweep.check_full_stdout()
        expected, points = sweep.survey()
        sites = len(points) // 2
        if options.points:
            points = random.Random(options.seed).sample(points, min(options.points, len(points)))
        begin = time.monotonic()
        for point in points:
            sweep.run_point(point, expected[point.command])
        print(
            f"tool: {len(expected)} commands with {sites} sites; {len(points)} points in "
            f"{time.monotonic() - begin:.0f} s, {sweep.failed} failed"
        )
        for key, count in sorted(sweep.table.items()):
            print(f"  {key[0]:6} {key[1]:5} {key[2]:12} {count}")
    return 1 if sweep.failed else 0


if __name__ == "__main__":
    sys.exit(main())
