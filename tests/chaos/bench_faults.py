#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what clients notice of a sick node or zone, of overload and of repair.

  tests/chaos/bench_faults.py --only participant-syncs-500ms 'leader-*' --jobs 3
  tests/chaos/bench_faults.py --only participant-flapping --plot old new >latency.svg

Each scenario gets a new cluster with default options, whose data is in memory and whose syncs take
1 ms. Clients use the healthy coordinators and retry by label. A request counts as failed if its
first attempt fails, and its latency includes the retries. A node that its watchdog ends is
restarted, as a service manager would do.

The exit status is 1 if a target is missed, and 2 after wrong data or a crash. Needs root."""

import argparse
import contextlib
import fnmatch
import json
import math
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import net
import nodes
import tide
from bench_clients import Clients, Request
from bench_scenarios import HEAVY, OF_ZONES, SCENARIOS, SETTLE_S, sleep
from checks import percentile

MET, MISSED, BROKEN = range(3)


class Cluster(nodes.Cluster):
    defaults = {"coordinator": {}, "participant": {}}
    has_small_disk = False  # or balancing would move replicas off it during a measurement


class Run:
    """One scenario: its cluster, its clients and its figures."""

    def __init__(self, cluster, options):
        self.cluster = cluster
        self.seconds, self.replicas = options.seconds, options.replicas
        self.clients = Clients(cluster)
        self.healthy = cluster.coordinators
        self.figures = []
        self.statuses = []  # (time, {problem: names of its nodes})
        self.fault = (time.monotonic(),) * 2
        self.changes_max = None  # the target for elections and for repairs
        self.terms = set()
        self.clone_rounds = {}  # by process
        self.watchdog_exits = 0
        self.ended = threading.Event()

    def create_table(self, name, **kwargs):
        self.clients.create_table(name, **kwargs)
        self.clients.load(name)()

    def victim(self, role):
        """Picks the node for a fault. Clients avoid it if it is a coordinator."""
        cluster = self.cluster
        node = cluster.participants[1] if role == "participant" else getattr(cluster, role)()
        self.healthy = self.clients.nodes = [c for c in cluster.coordinators if c is not node]
        return node

    def hold_fault(self, seconds=None):
        self.fault = sleep(seconds or self.seconds)
        return self.fault

    def wait_repaired(self, node, seconds):
        """Returns the number of replicas that still lag after `seconds`."""

        def lagging():
            data = self.cluster.status("/api/nodes")
            return data["replicas_behind"] or data["tablets_low"]

        try:
            tide.wait_until(
                "all is repaired", lambda: node.ready() and not lagging(), seconds, 0.25
            )
        except tide.Timeout:
            return lagging()
        return 0

    def status_share(self, condition, begin, end):
        """The share of the statuses of that period for which condition(problems) holds."""
        held = [condition(problems) for at, problems in self.statuses if begin <= at < end]
        return sum(held) / max(1, len(held))

    def report(self, what, value, at_most=None, at_least=None, healthy=None):
        target, met = "", None
        if at_most is not None:
            target, met = f"<= {number(at_most)}", value <= at_most < math.inf
        if at_least is not None:
            target, met = f">= {number(at_least)}", value >= at_least
        self.figures.append(
            {"what": what, "value": value, "healthy": healthy, "target": target, "met": met}
        )

    def _sample_status(self):
        at, problems = time.monotonic(), {"(no status)": []}
        node = self.healthy[len(self.statuses) % len(self.healthy)]
        with contextlib.suppress(*tide.NETWORK_ERRORS, KeyError, TypeError):
            found = node.get("/api/status", timeout=5).json()["data"]["problems"]
            problems = defaultdict(list)
            for problem in found:
                problems[problem["name"]] += [f"{n['role']}-{n['id']}" for n in problem["nodes"]]
        self.statuses.append((at, problems))

    def _sample_counters(self):
        for node in self.cluster.nodes():
            with contextlib.suppress(*tide.NETWORK_ERRORS):
                if node.role == "coordinator":
                    self.terms.add(node.metrics(2)["tidegate_raft_term"])
                else:
                    self.clone_rounds[node.pid] = node.metrics(2)["tidegate_clone_rounds_total"]

    def _restart_exited(self):
        for node in self.cluster.nodes():
            if not node.alive() and node.up:
                if node.child.returncode == nodes.WATCHDOG_STATUS:
                    self.watchdog_exits += 1
                else:
                    self.clients.violations.append(f"{node} exited with {node.child.returncode}")
                node.start()

    def _repeat(self, action, seconds):
        while not self.ended.wait(seconds):
            action()

    def execute(self, scenario):
        self.cluster.wait_online(len(self.cluster.participants))
        self.cluster.wait_probes()
        self.cluster.sql("CREATE DATABASE d")
        self._sample_counters()
        first_term = max(self.terms)
        for args in (
            (self._sample_status, 1),
            (self._restart_exited, 1),
            (self._sample_counters, 5),
        ):
            threading.Thread(target=self._repeat, args=args, daemon=True).start()
        scenario(self)
        self.clients.wait()
        self._sample_counters()
        self.report("elections", max(self.terms) - first_term, self.changes_max)
        self.report("repair rounds", sum(self.clone_rounds.values()), self.changes_max)
        if self.watchdog_exits:
            self.report("exits by the watchdog", self.watchdog_exits, self.changes_max)
        if late_s := self.clients.late_s:
            self.report("delay in the clients p99, ms", 1000 * percentile(late_s, 0.99))
        self.clients.check_tables()

    def result(self):
        """Times are in seconds since the fault began."""
        since = lambda at: round(at - self.fault[0], 4)
        return {
            "figures": self.figures,
            "violations": self.clients.violations,
            "acknowledged": len(self.clients.acknowledged),
            "fault_began": time.time() - since(time.monotonic()),  # to find it in the logs
            "fault_s": since(self.fault[1]),
            "statuses": [(since(at), problems) for at, problems in self.statuses],
            "requests": [
                r._replace(begin=since(r.begin), end=since(r.end)) for r in self.clients.requests
            ],
        }


def measure(options, name):
    """Runs a scenario in this process, and writes NAME.json and the logs."""
    net.enter()
    tempfile.tempdir = "/run"  # a tmpfs of these namespaces
    # The forwarder is a single process, and could be overloaded before the disks or the nodes' CPUs.
    has_much_traffic = name.startswith("overload-") or name in OF_ZONES
    network = net.Net() if has_much_traffic else net.ShapedNet()
    zones = nodes.ZONES if name in OF_ZONES else ()
    participants = len(zones) * options.per_zone if zones else options.participants
    with Cluster(network, 1, options.option, 3, participants, zones=zones) as cluster:
        run = Run(cluster, options)
        threading.excepthook = lambda crash: run.clients.violations.append(repr(crash.exc_value))
        try:
            run.execute(SCENARIOS[name])
        finally:
            run.ended.set()
            (options.out / name).mkdir(exist_ok=True)
            for node in cluster.nodes():
                shutil.copy(node.log_path, options.out / name / f"{node}.log")
        (options.out / f"{name}.json").write_text(json.dumps(run.result()))


def read_result(folder, name):
    result = json.loads((folder / f"{name}.json").read_text())
    result["requests"] = [Request(*request) for request in result["requests"]]
    return result


def number(value):
    return "" if value is None else f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def describe(name, result):
    lines = [f"{name:38} {'figure':>8} {'healthy':>8}  target"]
    for figure in result["figures"]:
        verdict = {None: "", True: "met", False: "MISSED"}[figure["met"]]
        values = f"{number(figure['value']):>8} {number(figure['healthy']):>8}"
        lines.append(f"  {figure['what']:36} {values}  {figure['target']:9} {verdict}".rstrip())
    seen = defaultdict(list)
    for at, problems in result["statuses"]:
        for problem, named in problems.items():
            seen[" ".join([problem, *named])].append(at)
    lines += [f"  status, {at[0]:.0f} to {at[-1]:.0f} s: {what}" for what, at in seen.items()]
    errors = Counter(
        re.sub(r"\b\d{4,}|((?<=\bl)|(?<=txn )|(?<=tablet ))\d+", "N", r.error)
        for r in result["requests"]
        if r.error
    )
    lines += [
        f"  {count} times: {' '.join(error.split())}" for error, count in errors.most_common(3)
    ]
    lines += [f"  VIOLATION {violation}" for violation in result["violations"][:10]]
    if not result["violations"]:
        lines.append(f"  none of {result['acknowledged']} acknowledged loads is lost or doubled")
    return "\n".join(lines)


def run_scenario(options, name):
    """Runs a scenario in namespaces of its own, prints it and returns MET, MISSED or BROKEN."""
    # In a session of their own, the clients get the same share of the CPUs as each node.
    command = ["setpriv", "--pdeathsig=KILL", sys.executable, *sys.argv, "--measure", name]
    if subprocess.call(command, start_new_session=True) != 0:
        print(f"{name}: did not finish; the logs are in {options.out / name}\n", flush=True)
        return BROKEN
    result = read_result(options.out, name)
    print(describe(name, result) + "\n", flush=True)
    if result["violations"]:
        return BROKEN
    return MISSED if any(figure["met"] is False for figure in result["figures"]) else MET


def has_writes(folder, name):
    """Whether the scenario's results have the kind of request that plot() draws."""
    return any(request.kind == "write" for request in read_result(folder, name)["requests"])


def plot(folders, names):
    """An SVG with a chart for each scenario, and in it a colour for each folder of results."""
    columns = min(2, len(names))
    rows = math.ceil(len(names) / columns)
    script = f"""
        set terminal svg size 900,{40 + 250 * rows} font "sans-serif,12" background "white" noenhanced
        set multiplot layout {rows},{columns} title \
            "Loads in each second: median (line), longest (dotted), any failed (cross)"
        set border 3; set tics nomirror; set grid ytics; set key top left reverse Left samplen 1
        set logscale y; set yrange [1:40000]; set autoscale xfix
        set ylabel "ms"; set xlabel "seconds since the fault began"
    """
    for name in names:
        curves = []
        for n, folder in enumerate(folders, 1):
            result = read_result(folder, name)
            seconds = defaultdict(list)
            for request in result["requests"]:
                if request.kind == "write":
                    seconds[math.floor(request.begin)].append(request)
            script += f"\n$d{n} <<END\n"
            for second, requests in sorted(seconds.items()):
                ms = [(r.end - r.begin) * 1000 for r in requests]
                failed = max(ms) if any(r.error for r in requests) else "NaN"
                script += f"{second + 0.5} {percentile(ms, 0.5)} {max(ms)} {failed}\n"
            script += "END\n"
            curves += [
                f'$d{n} using 1:2 with lines linecolor {n} linewidth 2 title "{folder.name}"',
                f"$d{n} using 1:3 with lines linecolor {n} dashtype 3 notitle",
                f"$d{n} using 1:4 with points linecolor {n} pointtype 2 pointsize 0.6 notitle",
            ]
        script += f"""
            set object 1 rectangle from first 0, graph 0 to first {result["fault_s"]}, graph 1 \
                behind fillcolor "#f0f0f0" fillstyle solid noborder
            set title "{name}"
            plot {", ".join(curves)}
        """
    drawn = subprocess.run(["gnuplot"], input=script, text=True, capture_output=True, check=False)
    assert drawn.returncode == 0, drawn.stderr
    return drawn.stdout


def arguments():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    add = parser.add_argument
    add("--only", nargs="+", default=["*"], metavar="NAME", help="scenarios; * matches any text")
    add("--list", action="store_true", help="only print the names of the scenarios")
    add("--participants", type=int, default=3, help="for the scenarios without zones")
    add("--per-zone", type=int, default=4, help="participants in each zone, for zone-*")
    add("--seconds", type=float, default=26, help="duration of a fault")
    add("--replicas", type=int, default=20000, help="for repair-many-replicas")
    add("--jobs", type=int, default=1, help="how many of the mostly idle scenarios run at once")
    add("--option", action="append", default=[], help="ROLE:NAME=VALUE")
    add("--out", type=Path, default=tide.SOURCE / "build/bench-faults", help="for results and logs")
    add("--plot", nargs="+", type=Path, metavar="OUT", help="only draw earlier results, to stdout")
    add("--measure", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.seconds <= SETTLE_S:
        parser.error(f"the scenarios need more than {SETTLE_S} seconds")
    names = []
    for pattern in options.only:
        names += fnmatch.filter(SCENARIOS, pattern) or parser.error(
            f"no scenario matches {pattern}; see --list"
        )
    if options.participants < 3 and not all(name.endswith("-one-replica") for name in names):
        parser.error("scenarios with three replicas need at least 3 participants")
    return options, list(dict.fromkeys(names))


def main():
    options, names = arguments()
    if options.measure:
        return measure(options, options.measure)
    if options.list or options.plot:
        return print(plot(options.plot, names).rstrip() if options.plot else "\n".join(names))
    if reason := net.unsupported_reason():
        sys.exit(f"could not create network namespaces: {reason}")
    options.out.mkdir(parents=True, exist_ok=True)
    light = [name for name in names if name not in HEAVY]
    with ThreadPoolExecutor(options.jobs) as pool:
        outcomes = dict(zip(light, pool.map(lambda name: run_scenario(options, name), light)))
    outcomes.update({name: run_scenario(options, name) for name in names if name in HEAVY})
    for outcome, title in ((MET, "met"), (MISSED, "missed"), (BROKEN, "BROKEN")):
        if some := [name for name in names if outcomes[name] == outcome]:
            print(f"{title} ({len(some)}): {' '.join(some)}")
    drawable = [n for n in names if outcomes[n] != BROKEN and has_writes(options.out, n)]
    if shutil.which("gnuplot") and drawable:
        (options.out / "latency.svg").write_text(plot([options.out], drawable))
    print(f"results and logs: {options.out}")
    return max(outcomes.values())


if __name__ == "__main__":
    sys.exit(main())
