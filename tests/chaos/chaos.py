#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs a real cluster under load and random faults, then checks what its clients observed.

  tests/chaos/chaos.py --minutes 10 --seed 1
  tests/chaos/chaos.py --minutes 15 --zones all
  tests/chaos/chaos.py --check history-1000.jsonl

The set-up is that of docs/operate/deployment.md: TLS, an ordinary user, and packaging/nginx.conf for
every other writer. Some writers behave like Doris's connectors for Kafka and Flink. With --zones, each
of three zones has one coordinator and two participants, and faults can hit a whole zone.

Each round creates tables, runs clients with up to three kinds of fault, heals the cluster, waits for
repair while the clients continue, reads everything back and checks the history. Half of the tables
are cleaned as fast as their feeds are consumed. Some precommitted transactions stay open until the
repair has ended; with --features, every third round has those instead of the features.

After a violation the exit status is 1 and the histories, logs and data are kept. Network and
full-disk faults need root; --no-net runs without them."""

import argparse
import contextlib
import os
import random
import re
import statistics
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../lib"))

import checks
import history
import net
import nginx_proxy
import retention
import throughput
import tide
from connectors import SINK_DDL, FlinkJob, KafkaTask
from features import partitioned
from final import Final
from history import History
from ledger import divergence_reports, purge, quarantine_reports, statement, states_were_compared
from nodes import ZONES, Cluster
from readers import FeedConsumer, Maintainer, Scanner, Watcher
from schedule import KINDS, ExitMonitor, plan_clusters, plan_rounds
from writers import DB, DDL, LOGIN, PASSWORD, USER, Checkpointer, Writer

# Statistics for which the total is the maximum over all rounds, not the sum.
LARGEST = (
    "worst unavailability s",
    "worst stale read ms",
    "settled after s",
    "repaired after s",
    "collected after s",
    "throughput recovered after s",
)

UNKNOWN_MAX = 20  # percent
WARM_S = 2
# The first partitions get few loads, or none after a while, so that a rebucketing can succeed.
PARTITIONS = {"dup": ("i", 1000, 4000), "unique": ("g", 1, 2)}
FEATURE = "feature "  # prefix of the statistics of --features
RECOVERY_S = 30  # throughput must recover within this time
REPLACE_DEAD_S = 10  # replace_dead_after_s in a cluster with zones
ZONE_FAULT = re.compile(r"nemesis (\w+) zones?")  # the statistics of the faults of whole zones

crashed_threads = []


class Round:
    """One round, and the state that its clients and checks share."""

    def __init__(self, cluster, options, number, kinds):
        self.cluster = cluster
        self.options = options
        self.kinds = kinds
        self.seed = options.seed * 1000 + number
        self.prefix = f"r{self.seed}"
        self.path = os.path.join(cluster.top, f"history-{self.seed}.jsonl")
        self.history = History(self.path)
        self.stop = threading.Event()
        # While throughput is measured, clients do the same work before and after the faults: no
        # scans, whose cost grows with the tables, and no rare, long waits, which add noise.
        self.measuring = False
        self.pause = options.pause
        self.kind = {
            f"{name}{self.seed}": kind
            for name, kind in (("a", "dup"), ("b", "dup"), ("u", "unique"), ("v", "unique"))
        }
        self.tables = list(self.kind)
        self.sink = f"c{self.seed}"  # the table of the connectors
        self.cleaned = {name: retention.Table(cluster, DB, name) for name in self.tables[1::2]}
        # The highest version requested for each hold. Nothing from the lowest on may expire.
        self.holds = {name: {"pull": 0, "whole": 0} for name in self.tables}
        self.savepoints = {name: [] for name in self.cleaned}  # (name, version), oldest first
        # Precommitted transactions hold up rebucketings, drops and restores, which features need.
        self.holds_precommits = not options.features or number % 3 == 1
        self.partitioned, self.features = [], None
        if options.features and not self.holds_precommits:
            from lake_features import LakeFeatures  # slow to import

            self.partitioned = self.tables[1:3] if number % 2 else self.tables[::3]
            keys = {name: PARTITIONS[kind][0] for name, kind in self.kind.items()}
            keeps_data = "participants" not in kinds
            self.features = LakeFeatures(cluster, DB, keys, self.partitioned, self.seed, keeps_data)
            self.features.login, self.features.proxy = LOGIN, cluster.gateway
            self.features.has_wrong_clocks = "clock" in kinds

    @property
    def coordinators(self):
        return [node.http for node in self.cluster.coordinators]

    @property
    def participants(self):
        return [node.http for node in self.cluster.participants]

    def prepare(self):
        self.history.log(p="main", type="info", f="round", seed=self.seed, kinds=self.kinds)
        self.history.log(p="main", type="info", f="tables", val=self.kind)
        statement(self.cluster.coordinators, f"CREATE DATABASE IF NOT EXISTS {DB}", db="")
        for text in (
            f"CREATE USER IF NOT EXISTS {USER} IDENTIFIED BY '{PASSWORD}'",
            f"GRANT LOAD_PRIV, SELECT_PRIV ON {DB}.* TO {USER}",
            SINK_DDL.format(name=self.sink),
        ):
            statement(self.cluster.coordinators, text, DB)
        for name, kind in self.kind.items():
            ddl = DDL[kind].format(name=name)
            if name in self.partitioned:
                ddl = partitioned(ddl, *PARTITIONS[kind])
            statement(self.cluster.coordinators, ddl, DB)
        if self.features:
            self.features.prepare()
        for name, table in self.cleaned.items():
            table.start_holds(*self.holds[name])
            alter = f"ALTER TABLE {name} SET ({retention.NONE_RETAINED})"
            statement(self.cluster.coordinators, alter, DB)

    def execute(self):
        random.seed(self.seed)
        seed = random.Random(self.seed)
        options = self.options
        gateway = self.cluster.gateway
        clients = [
            writer(self, seed.random(), f"{name}{n}", None if n % 2 else gateway)
            for writer, name, count in (
                (Writer, "w", options.writers),
                (KafkaTask, "kafka", options.connectors),
                (FlinkJob, "flink", options.connectors),
            )
            for n in range(count)
        ]
        clients += [Scanner(self, seed.random(), f"s{n}") for n in range(options.scanners)]
        clients += [Watcher(self, seed.random(), f"l{n}") for n in range(2)]
        clients += [
            FeedConsumer(self, seed.random(), table, f"pull {table}") for table in self.tables
        ]
        for table in self.cleaned:
            clients.append(FeedConsumer(self, seed.random(), table, f"whole {table}"))
            clients.append(Maintainer(self, seed.random(), table))
        if self.holds_precommits:
            clients.append(Checkpointer(self, seed.random(), "checkpoints", gateway))
        ended, calm = threading.Event(), threading.Event()
        guard = ExitMonitor(self.cluster, self.history, ended)
        nemeses = [
            KINDS[kind](
                self.cluster, self.history, calm, seed.random(), options.every, options.slow
            )
            for kind in self.kinds
        ]
        for thread in clients + [guard]:
            thread.start()
        rate = self.baseline_rate()
        for thread in nemeses:
            thread.start()
        if self.features:  # only during the faults, so that throughput stays comparable
            self.features.start(calm)
        time.sleep(options.seconds)
        calm.set()
        for thread in nemeses:
            thread.join(120 * options.slow)
        self.wait_recovery(rate)
        calm_until = time.monotonic() + options.calm
        Final(self).repaired()  # in production, the writers do not stop for repair
        time.sleep(max(0, calm_until - time.monotonic()))
        self.history.log(p="main", type="info", f="stopped")
        self.stop.set()
        deadline = time.monotonic() + 90 * options.slow
        for thread in clients + nemeses:
            thread.join(max(0, deadline - time.monotonic()))
            if thread.is_alive():
                self.history.log(
                    p="main",
                    type="info",
                    f="violation",
                    text=f"{type(thread).__name__} {thread.name} hangs",
                )
        if self.features:
            for text in self.features.finish(90 * options.slow):
                self.history.log(p="main", type="info", f="violation", text=text)
            for what, count in self.features.counts.items():
                self.history.count(FEATURE + what, count)
        with contextlib.closing(Final(self)) as final:
            final.execute()
        ended.set()
        guard.join()

    def baseline_rate(self):
        """Commits per second before any fault, or None if not measured."""
        self.measuring = self.options.before > 0
        time.sleep(WARM_S if self.measuring else 0)
        begin = self.sample()
        self.reference_cost = statistics.median(throughput.reference_costs(self.options.before))
        self.before = (begin, self.sample())
        self.measuring = False
        return throughput.baseline(self.history.acks, begin.at, self.before[1].at)

    def sample(self):
        return throughput.Sample.now(
            time.monotonic_ns(), len(self.history.acks), self.cluster.nodes()
        )

    def wait_recovery(self, rate):
        """Waits until throughput is back at the baseline."""
        healed = time.monotonic_ns()
        took, best, machine_busy, half, slowdown = None, 0, False, None, None
        costs = []
        self.measuring = rate is not None
        while rate is not None and took is None:
            now = time.monotonic_ns()
            took, best = throughput.recovery(list(self.history.acks), rate, healed, now)
            if half is None and now - healed > RECOVERY_S * self.options.slow * 5e8:
                half, costs = self.sample(), []
            costs += throughput.reference_costs(0.25)
            if now - healed > RECOVERY_S * self.options.slow * 1e9:
                slowdown = statistics.median(costs) / self.reference_cost
                machine_busy = throughput.machine_is_busy(
                    self.before, (half, self.sample()), os.cpu_count(), slowdown
                )
                break
        self.measuring = False
        self.history.log(
            p="main",
            type="info",
            f="throughput",
            rate=rate,
            best=best,
            back=took,
            machine=machine_busy,
            slowdown=slowdown,
            s=RECOVERY_S * self.options.slow,
        )
        if machine_busy:
            self.history.count("throughput not checked: machine busy")
        if took is not None:
            self.history.counts["throughput recovered after s"] = took

    def close(self):
        """Checks the recorded history and returns (violations, statistics)."""
        self.history.close()
        recording = history.read(self.path)
        violations, feeds = checks.check(recording)
        counts = {**self.history.counts, **checks.statistics(recording, feeds)}
        for table in [*(self.features.keys if self.features else self.tables), self.sink]:
            statement(self.cluster.coordinators, f"DROP TABLE IF EXISTS {table} FORCE", DB)
        purge(self.cluster.coordinators)
        return violations, counts


def check_idle(cluster):
    """Without clients, no node may spin or hold many descriptors."""
    for _ in range(30):
        before = {node: node.cpu_seconds() for node in cluster.nodes()}
        time.sleep(2)
        violations = []
        for node, start in before.items():
            if (cpu := (node.cpu_seconds() - start) / 2) > 0.1:
                violations.append(f"{node} uses {cpu:.0%} CPU when idle")
            if (descriptors := node.descriptors()) > 200:
                violations.append(f"{node} has {descriptors} descriptors open")
        if not violations:
            break
    print("  memory: " + ", ".join(f"{n} {n.memory_kib() >> 10} MiB" for n in cluster.nodes()))
    return violations


def stop_all(cluster):
    """Stops all nodes and returns the number of unclean exits, bug reports and quarantines."""
    violations = quarantine_reports(cluster)
    for node in cluster.nodes():
        if node.terminate() is None or node.child.returncode != 0:
            violations.append(f"{node} exited with status {node.child.returncode}")
        if bug := node.bug_report():
            violations.append(f"{node} reported: {bug}")
        # Reads fall back to the changelog, which would hide a run that was written incorrectly.
        if "runs_discarded" in node.log():
            violations.append(f"{node} found a corrupt run")
    violations += divergence_reports(cluster)
    if not states_were_compared(cluster):
        violations.append("the coordinators never compared their states")
    for violation in violations:
        print("VIOLATION", violation)
    return len(violations)


def add(total, counts):
    for what, value in counts.items():
        if what in LARGEST:
            total[what] = max(total.get(what, 0), value)
        else:
            total[what] = total.get(what, [] if isinstance(value, list) else 0) + value


def format_counts(counts, everything=False):
    rare = lambda what: what.startswith(("error", "refused", "scan error", "pull error", "state"))
    return ", ".join(
        f"{what}: {value}"
        for what, value in sorted(counts.items())
        if not isinstance(value, list)
        and not what.startswith(FEATURE)
        and (everything or not rare(what))
    )


def report(total, seed, bad):
    waits = total.get("next commit s", [])
    print(f"seed {seed}: {bad} violations; total:")
    print("  " + format_counts(total, everything=True))
    if used := {k.removeprefix(FEATURE): n for k, n in total.items() if k.startswith(FEATURE)}:
        print("  features: " + format_counts(used, everything=True))
    zone_faults = {fault[1]: n for k, n in total.items() if (fault := ZONE_FAULT.fullmatch(k))}
    print(
        f"  rounds: {total.get('rounds', 0)}, with zones: {total.get('rounds with zones', 0)}, "
        f"rolling restarts by node: {total.get('rolling restarts by node', 0)}, "
        f"by zone: {total.get('rolling restarts by zone', 0)}"
    )
    if zone_faults:
        print(f"  {sum(zone_faults.values())} faults of whole zones: {format_counts(zone_faults)}")
    if waits:
        half, most = checks.percentile(waits, 0.5), checks.percentile(waits, 0.99)
        print(
            f"  next commit after {len(waits)} leader kills, amid other faults: "
            f"p50 {half} s, p99 {most} s, max {max(waits)} s"
        )
    loads = max(1, total.get("loads", 0))
    share = 100 * total.get("unknown", 0) / loads
    calls = [total.get("calls " + how, 0) for how in ("succeeded", "failed", "indeterminate")]
    print(
        f"  calls: {calls[0]} succeeded, {calls[1]} failed, {calls[2]} indeterminate "
        f"({100 * calls[2] / max(1, sum(calls)):.1f} %)"
    )
    print(
        f"  kills: {total.get('kills', 0)}, of leaders: {total.get('leader kills', 0)}, "
        f"partitions: {total.get('partitions', 0)}, pauses: {total.get('pauses', 0)}, "
        f"loads: {total.get('loads', 0)}, acknowledged: {total.get('acknowledged', 0)}, "
        f"unknown: {share:.1f} %, "
        f"worst unavailability: {total.get('worst unavailability s', 0)} s, violations: {bad}"
    )
    if share >= UNKNOWN_MAX:
        print(f"  WARNING: weak evidence, at least {UNKNOWN_MAX} % of the outcomes are unknown")


def arguments():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--minutes", type=float, default=2, help="start new rounds for this long")
    parser.add_argument("--rounds", type=int, default=0)
    parser.add_argument(
        "--seconds", type=float, default=45, help="duration of the faults in each round"
    )
    parser.add_argument(
        "--before",
        type=float,
        default=7,
        help="seconds of baseline measurement; 0 disables all timing checks",
    )
    parser.add_argument("--calm", type=float, default=3)
    parser.add_argument("--seed", type=int, default=int(time.time()) % 1000000)
    parser.add_argument("--writers", type=int, default=12)
    parser.add_argument("--connectors", type=int, default=2, help="Kafka tasks, and Flink jobs")
    parser.add_argument("--scanners", type=int, default=3)
    parser.add_argument("--coordinators", type=int, default=3)
    parser.add_argument("--participants", type=int, help="by default 3, or 6 with zones")
    parser.add_argument(
        "--zones",
        choices=("none", "half", "all"),
        default="none",
        help="the rounds that run in three zones; half means at least half",
    )
    parser.add_argument(
        "--pause", type=float, default=0.1, help="longest pause between loads, in seconds"
    )
    parser.add_argument("--every", type=float, default=1.5, help="seconds between faults of a kind")
    parser.add_argument("--kinds", help="fault kinds to use: " + ",".join(KINDS))
    parser.add_argument("--always", default="", help="kinds to include in every round, or 'all'")
    parser.add_argument("--slow", type=float, default=1, help="multiplier for all deadlines")
    parser.add_argument("--link-ms", type=float, default=0.5, help="one-way delay between nodes")
    parser.add_argument("--sync-ms", type=float, default=1, help="added to every sync")
    parser.add_argument("--features", action="store_true", help="add tests/lib/features.py")
    parser.add_argument("--no-tls", action="store_true", help="run without TLS and nginx")
    parser.add_argument(
        "--nginx-config", default=nginx_proxy.CONFIG, help="by default, packaging/nginx.conf"
    )
    parser.add_argument("--no-net", action="store_true", help="run on loopback, without root")
    parser.add_argument(
        "--keep", action="store_true", help="keep histories and logs after success too"
    )
    parser.add_argument("--check", nargs="+", metavar="FILE", help="only check histories")
    parser.add_argument("--option", action="append", default=[], help="ROLE:NAME=VALUE")
    return parser.parse_args()


def kinds_for(options, cluster):
    kinds = options.kinds.split(",") if options.kinds is not None else list(KINDS)
    kinds = [kind for kind in kinds if kind]
    unavailable = [kind for kind in kinds if not KINDS[kind].possible(cluster)]
    if unavailable and options.kinds:
        sys.exit(f"unavailable with --no-net, or without --zones all: {', '.join(unavailable)}")
    if unavailable:
        print(f"skipping unavailable fault kinds: {', '.join(unavailable)}", flush=True)
    return [kind for kind in kinds if kind not in unavailable]


def execute(options, cluster, number, kinds):
    """Runs one round and returns (violations, statistics)."""
    round_ = Round(cluster, options, number, kinds)
    begin = time.monotonic()
    round_.prepare()
    round_.execute()
    idle_violations = [] if tide.is_sanitized() else check_idle(cluster)
    violations, counts = round_.close()
    violations += idle_violations
    counts.update({"rounds": 1, "rounds with zones": int(bool(cluster.zones))})
    for violation in violations:
        print("VIOLATION", violation[:3000], flush=True)
    print(
        f"round {number} seed {round_.seed} ({', '.join(kinds)}) {time.monotonic() - begin:.0f} s: "
        f"{len(violations)} violations\n  {format_counts(counts)}",
        flush=True,
    )
    if not violations and not options.keep:
        os.remove(round_.path)
    return violations, counts


def record_crash(args):
    crashed_threads.append(args.thread)
    threading.__excepthook__(args)


def run_cluster(options, network, zones, numbers, total):
    """Runs the rounds with these numbers on a new cluster, and adds their statistics to `total`.
    Returns the number of violations."""
    bad = 0
    zone_options = [f"coordinator:replace_dead_after_s={REPLACE_DEAD_S}"] if zones else []
    with Cluster(
        network,
        options.seed,
        zone_options + options.option,
        options.coordinators,
        options.participants or (2 * len(zones) if zones else 3),
        not options.no_tls,
        options.sync_ms,
        None if options.no_tls else options.nginx_config,
        zones,
    ) as cluster:
        kinds = kinds_for(options, cluster)
        always = kinds if options.always == "all" else options.always.split(",")
        plan = plan_rounds(1000, options.seed, kinds, always, bool(zones))
        for number in numbers:
            violations, counts = execute(options, cluster, number, plan[number])
            bad += len(violations)
            add(total, counts)
        bad += stop_all(cluster)
        clones = sum(node.log().count("snapshot_installed") for node in cluster.nodes())
        add(total, {"snapshot clones": clones})
        if bad or crashed_threads or options.keep:
            cluster.keep()
    return bad


def main():
    options = arguments()
    if options.check:
        return checks.check_files(options.check)
    if not options.no_tls and not nginx_proxy.PROGRAM:
        sys.exit("could not find nginx; run scripts/setup ci, or use --no-tls")
    if not options.no_net:
        if reason := net.unsupported_reason():
            sys.exit(f"could not create network namespaces: {reason}; run as root or use --no-net")
        net.enter()
    threading.excepthook = record_crash
    total = {}
    bad = 0
    network = None if options.no_net else net.ShapedNet(options.link_ms)
    for has_zones, numbers in plan_clusters(options.zones, options.rounds, 60 * options.minutes):
        bad += run_cluster(options, network, ZONES if has_zones else (), numbers, total)
    bad += len(crashed_threads)
    report(total, options.seed, bad)
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
