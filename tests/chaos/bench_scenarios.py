# SPDX-License-Identifier: Apache-2.0
"""The scenarios of bench_faults.py and their targets. Each is a function of a Run."""

import contextlib
import datetime
import math
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import sickness
import tide
from bench_clients import Clients, rows_of
from checks import percentile
from sickness import together

HEALTHY_S = 8
SETTLE_S = 10  # the cluster has this long to adapt to a fault
FIRST_S = 5  # the longest request while the cluster adapts, unless a scenario has another target
SMALL = ("write", "read")
NODE_VERDICTS = {"node_slow", "disk_stalled", "link_down"}


def latency_ms(requests, share):
    """A request that never succeeded took forever."""
    times = [(r.end - r.begin) * 1000 if r.ok else math.inf for r in requests]
    return percentile(times, share) if times else math.nan


def failures(requests):
    return sum(request.error is not None for request in requests)


def sleep(seconds):
    """Returns the period as (begin, end)."""
    begin = time.monotonic()
    time.sleep(seconds)
    return begin, time.monotonic()


def workload(run, large=False, retry=True):
    """Per second: 8 loads and 4 two-phase loads of 100 rows, 2 INSERTs, 8 gets and 2 scans. With
    `large`, also 21 MB every 12 s."""
    clients = run.clients
    run.create_table("t")
    stream = partial(clients.open_loop, retry=retry)
    streams = [
        stream("write", 8, lambda: clients.load("t")),
        stream("write", 4, lambda: clients.load("t", two_phase=True)),
        stream("write", 2, lambda: clients.insert("t")),
        stream("read", 8, lambda: clients.get("t")),
        stream("read", 2, lambda: clients.scan("t")),
    ]
    if large:
        run.create_table("large")
        rows_of(21000, 1000)  # generated now, so that no request waits for it
        streams += [stream("large", 1 / 12, lambda: clients.load("large", 21000, 1000))]
    return together(streams)


def report_latency(run, healthy, period, kind, targets=True):
    before = [r for r in run.clients.between(*healthy, kind) if r.end < healthy[1]]
    during = run.clients.between(*period, kind)
    for name, share, factor, slack in (("p50", 0.5, 2, 0), ("p99", 0.99, 3, 50)):
        normal = latency_ms(before, share)
        limit = factor * normal + slack if targets else None
        run.report(f"{kind} {name}, ms", latency_ms(during, share), limit, healthy=normal)


def report_fault(run, healthy, period, first_s, targets=True):
    begin, settled, end = period[0], period[0] + SETTLE_S, period[1]
    run.clients.wait()
    first = run.clients.between(begin, settled, *SMALL)
    run.report("longest in the first 10 s, s", latency_ms(first, 1) / 1000, first_s)
    later = run.clients.between(settled, end, *SMALL, "large")
    run.report(f"failed of {len(later)} from 10 s on", failures(later), 0)
    for kind in SMALL:
        report_latency(run, healthy, (settled, end), kind, targets)
    if large := run.clients.between(settled, end, "large"):
        run.report("longest load of 21 MB, s", latency_ms(large, 1) / 1000)


def measure_fault(run, fault, large, first_s, includes_injection=False):
    """Reports what clients notice while fault() lasts. Returns the period after SETTLE_S.

    The period begins once the fault is in place, because a load that is running on a node when it loses
    power waits for its client's timeout. With `includes_injection`, it begins before."""
    with contextlib.ExitStack() as stack, workload(run, large):
        healthy = sleep(HEALTHY_S)
        stack.enter_context(fault())
        if large:  # a limit on bandwidth has no effect until a load reaches it
            run.clients.start("large", run.clients.load("large", 21000, 1000))
        begin, end = run.hold_fault()
        run.fault = period = healthy[1] if includes_injection else begin, end
        stack.callback(time.sleep, 1)  # the last requests must not profit from the end of the fault
    report_fault(run, healthy, period, first_s)
    return period[0] + SETTLE_S, period[1]


def sick_node(run, role, fault, first_s=FIRST_S, or_named=()):
    node = run.victim(role)
    settled = measure_fault(run, partial(fault, node), role == "participant", first_s)
    names = {node.name, *or_named}
    names_node = lambda problems: any(names.intersection(named) for named in problems.values())
    share = run.status_share(names_node, *settled)
    run.report("statuses that name the node, %", 100 * share, at_least=90)


def participants_of(zone):
    return [node for node in zone if node.role == "participant"]


def sick_zones(run, zones, fault):
    """The targets are those of one participant. Every participant of one of the zones, which are
    lists of nodes, must get a verdict."""

    def has_verdicts(problems):
        named = {name for problem in NODE_VERDICTS for name in problems.get(problem, [])}
        return any(all(node.name in named for node in participants_of(zone)) for zone in zones)

    # The first node of a zone has its fault well before the last.
    settled = measure_fault(run, fault, large=True, first_s=FIRST_S, includes_injection=True)
    share = run.status_share(has_verdicts, *settled)
    run.report("statuses with a zone's verdicts, %", 100 * share, at_least=90)


def slow_zone(run):
    """The zone's coordinator is healthy, and clients keep using it."""
    zone = run.cluster.nodes_by_zone()[1]
    slow = [sickness.slow_syncs(node, 300) for node in participants_of(zone)]
    sick_zones(run, [zone], partial(together, slow))


def cut_between_zones(run):
    """Clients use the leader, which still reaches every node."""
    leader = run.cluster.leader()
    run.healthy = run.clients.nodes = [leader]
    zones = [zone for zone in run.cluster.nodes_by_zone() if leader not in zone]
    sick_zones(run, zones, partial(run.cluster.net.dropping, sickness.between(*zones)))


def leader_clock(run, seconds):
    def read_as_of_now():
        now = datetime.datetime.now(datetime.timezone.utc)
        return run.clients.scan("idle", f"&as_of={now:%Y-%m-%dT%H:%M:%S.%fZ}")

    @contextlib.contextmanager
    def fault(node):
        with (
            sickness.clock_behind(node, seconds),
            run.clients.open_loop("as_of", 2, read_as_of_now),
        ):
            yield

    run.create_table("idle")
    sick_node(run, "leader", fault, first_s=10)
    reads = run.clients.between(run.fault[0] + SETTLE_S, run.fault[1], "as_of")
    run.report(f"failed of {len(reads)} reads as of now", failures(reads), 0)


def second_failure(run, first, second):
    """The slow participant is needed for a quorum again, so latency has no target."""
    with contextlib.ExitStack() as stack, workload(run):
        healthy = sleep(HEALTHY_S / 2)
        stack.enter_context(first(run.victim("participant")))
        sleep(SETTLE_S + 2)
        stack.enter_context(second(run.cluster.participants[2]))
        period = run.hold_fault()
    report_fault(run, healthy, period, first_s=None, targets=False)


def no_sick_node(run, conditions):
    with contextlib.ExitStack() as stack, workload(run, large=True):
        healthy = sleep(HEALTHY_S)
        stack.enter_context(together(conditions(run)))
        period = run.hold_fault()
    report_fault(run, healthy, period, first_s=None, targets=False)
    verdicts = [problems for _, problems in run.statuses if NODE_VERDICTS & problems.keys()]
    run.report("statuses with a verdict", len(verdicts), 0)
    run.changes_max = 0


def all_syncs(run, ms):
    return [sickness.slow_syncs(node, ms) for node in run.cluster.nodes()]


def all_links(run):
    nodes = run.cluster.nodes()
    return [run.cluster.net.shaping(sickness.between(nodes, nodes), delay_ms=25)]


def busy(run):
    """Every participant uses all the CPU time that it has."""
    run.create_table("busy")
    writers = run.clients.closed_loop("busy", 16, lambda: run.clients.load("busy", 1000))
    return [*(sickness.cpu_limit(node, 0.15) for node in run.cluster.participants), writers]


def disk_mbs(rate):
    return partial(sickness.slow_writes, bytes_per_s=int(rate * 10**6))


def overload(run, limit, rows=1000, width=1000, writers=12, send=Clients.load):
    """Loads at 2.5 times the capacity that `writers` reach, and at half of it before and after."""
    clients = run.clients
    run.create_table("t")
    sys.setswitchinterval(0.5)  # or a thousand threads use the CPUs to ask for the interpreter
    load = partial(send, clients, "t", rows, width)
    impatient = partial(load, timeout=5)
    offer = lambda share: clients.open_loop("write", share * capacity, impatient, retry=False)

    def measure_capacity(seconds):
        with clients.closed_loop("capacity", writers, load):
            sleep(2)
            period = sleep(seconds)
        clients.wait()
        # By Little's law. Loads end in batches, so a count over a few seconds would be coarse.
        done = clients.between(*period, "capacity")
        return writers * sum(r.ok for r in done) / sum(r.end - r.begin for r in done)

    with together(map(limit, run.cluster.participants)):
        capacity = measure_capacity(run.seconds)  # the first seconds can be twice as fast
        with offer(0.5):
            healthy = sleep(HEALTHY_S - 2)
            with offer(2):
                begin, end = run.hold_fault()
            sleep(SETTLE_S)
            after = sleep(HEALTHY_S - 2)
        clients.wait()
        # Compaction costs more as the table grows, so the capacity falls even without overload.
        last_capacity = measure_capacity(run.seconds / 2)
    goodput = clients.rate(begin + 5, end, "write")
    run.report("capacity before, loads/s", capacity)
    run.report("capacity afterwards, loads/s", last_capacity)
    run.report("goodput / capacity before", goodput / capacity)
    run.report("goodput / mean capacity", 2 * goodput / (capacity + last_capacity), at_least=0.8)
    later = clients.between(*after, "write")
    run.report(f"failed of {len(later)} from 10 s after it", failures(later), 0)
    report_latency(run, healthy, after, "write")


def overload_without_expect(run, role):
    """The FIN of a client that gives up is behind its body, which nobody reads."""
    run.clients.expects_continue = False
    run.clients.nodes = getattr(run.cluster, role)
    overload(run, disk_mbs(10))


def checkpoints(run, subtasks, tablets, interval_s, megabytes, replicas=3):
    """A Flink job on one participant. Each subtask sends its rows at the start of the interval, and
    all end together. Meanwhile that participant gets a load of 2 MB each second."""
    clients, rows = run.clients, int(megabytes * 10**4)
    run.create_table("t", buckets=tablets, replicas=replicas)
    run.create_table("other", replicas=replicas)
    clients.nodes = run.cluster.participants[:1]
    for count in (rows, 20000):
        rows_of(count, 92)  # generated now, so that no request waits for it
    begin, delays = time.monotonic(), []
    with (
        clients.open_loop("write", 1, lambda: clients.load("other", 20000, 92), retry=False),
        ThreadPoolExecutor(subtasks) as pool,
    ):
        for _ in range(math.ceil(run.seconds / interval_s)):
            until = time.monotonic() + interval_s
            uploads = [clients.upload("t", rows, 92, until) for _ in range(subtasks)]
            list(pool.map(partial(clients.perform, "upload", retry=False), uploads))
            delays.append(time.monotonic() - until)
    run.fault = period = (begin, time.monotonic())
    clients.wait()
    uploads, others = (clients.between(*period, kind) for kind in ("upload", "write"))
    run.report(f"failed of {len(uploads)} uploads", failures(uploads), 0)
    run.report("longest checkpoint, s", max(delays))
    run.report("load of 2 MB p50, ms", latency_ms(others, 0.5))
    run.report("load of 2 MB at most, ms", latency_ms(others, 1), 5000)


def checkpoint_scenarios():
    """Add --option participant:memory_bytes=2g for the participant of the Helm chart."""
    for shape in ((200, 256, 30, 5), (200, 32, 30, 5), (200, 256, 10, 0.14), (16, 1024, 5, 1)):
        subtasks, tablets, interval_s, _ = shape
        name = f"overload-checkpoints-{subtasks}x{tablets}-{interval_s}s"
        yield name, lambda run, shape=shape: checkpoints(run, *shape)
    # All nodes share this machine's CPUs. With one replica, they do the work of a single participant.
    yield "overload-checkpoints-one-replica", lambda run: checkpoints(run, 200, 256, 30, 5, 1)


def participant_away(run):
    clients, participants = run.clients, run.cluster.participants
    # With more participants than replicas, one bucket might have no replica on the victim.
    run.create_table("t", buckets=1 if len(participants) == 3 else len(participants))
    node = run.victim("participant")
    # With redirects, these clients would be too slow to outrun any repair.
    clients.nodes = [other for other in participants if other is not node]
    with (
        run.cluster.net.shaping(sickness.between(participants, participants), delay_ms=1),
        clients.closed_loop("write", 32, lambda: clients.load("t", rows=10)),
    ):
        sleep(1)
        normal = clients.rate(*sleep(HEALTHY_S / 2), "write")
        with sickness.killed(node):
            _, back = run.hold_fault(5)
        left = run.wait_repaired(node, max(run.seconds, 16))
        end = time.monotonic()
    run.report("healthy after, s", math.inf if left else end - back, 15)
    rate = clients.rate(back, end, "write")
    run.report("loads/s during the repair", rate, at_least=normal / 2, healthy=normal)


def many_lagging(run):
    """The target is 20 times the 30 replicas a second of version 0.2.0."""
    clients, node = run.clients, run.victim("participant")
    tables = [f"t{n}" for n in range(run.replicas * len(run.cluster.participants) // 30)]
    clients.nodes = [other for other in run.cluster.participants if other is not node]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(partial(clients.create_table, buckets=10), tables))
        with sickness.killed(node):
            list(pool.map(lambda table: clients.perform("write", clients.load(table)), tables))
            run.cluster.wait_published()
            lagging = run.cluster.leader().metric("tidegate_replicas_behind")
    back = time.monotonic()
    repaired = lagging - run.wait_repaired(node, max(run.seconds, 35))
    run.report("lagging replicas", lagging)
    run.report("repaired per second", repaired / (time.monotonic() - back), at_least=600)


def new_replicas(run):
    """Every tablet that is being loaded gets a third replica, as in a move."""
    clients, cluster, tables = run.clients, run.cluster, [f"t{n}" for n in range(20)]
    clients.nodes = cluster.participants
    for table in tables:
        cluster.create_table(table, "k BIGINT NOT NULL, v STRING", buckets=10, replicas=2)
    with clients.closed_loop("write", 8, lambda: clients.load(random.choice(tables))):
        _, begin = sleep(2 * HEALTHY_S)
        for table in tables:
            cluster.sql(f'ALTER TABLE d.{table} SET ("replication_num" = "3")')
        tide.wait_until(
            "all replicas exist",
            lambda: (
                sum(n["tablets"] for n in cluster.status("/api/nodes")["nodes"]) >= 30 * len(tables)
            ),
            300,
            1,
        )
        cluster.wait_repaired(300)
        after = sleep(HEALTHY_S)
    normal, rate = clients.rate(*after, "write"), clients.rate(begin, after[0], "write")
    run.report("finished after, s", after[0] - begin)
    run.report("loads/s during the copies", rate, at_least=normal / 2, healthy=normal)


def latest_gets(run):
    clients = run.clients
    run.create_table("t")
    run.create_table("idle")
    with (
        together(all_syncs(run, 20)),
        clients.open_loop("write", 40, lambda: clients.load("t")),
        clients.open_loop("read", 8, lambda: clients.get("t")),
        clients.open_loop("idle", 8, lambda: clients.get("idle")),
    ):
        period = run.hold_fault()
    clients.wait()
    idle, loaded = (latency_ms(clients.between(*period, kind), 0.5) for kind in ("idle", "read"))
    run.report("get p50 of an idle table, ms", idle)
    run.report("get p50 beside loads, ms", loaded, 1.5 * idle)


def small_commits(run):
    """Loads of 100 rows in one phase, relayed by one follower. Round trips take 1 ms, like syncs."""
    clients, cluster = run.clients, run.cluster
    clients.nodes, clients.expects_continue = [cluster.follower()], False

    def counts():
        """Of all participants: the loads with a lease, and the syncs."""
        samples = [node.metrics() for node in cluster.participants]
        total = lambda name: sum(sample.get(f"tidegate_{name}_total", 0) for sample in samples)
        return total("loads_leased"), 2 * total("store_commits") + total("store_intent_syncs")

    with cluster.net.shaping(sickness.between(cluster.nodes(), cluster.nodes()), delay_ms=0.5):
        for buckets, writers in (10, 1), (1, 1), (10, 32):
            table = f"t{buckets}_{writers}"
            run.create_table(table, buckets=buckets)
            before = counts()
            with clients.closed_loop(table, writers, partial(clients.plain_load, table)):
                period = run.hold_fault(run.seconds / 3)
            clients.wait()
            leased, syncs = (new - old for new, old in zip(counts(), before))
            loads = clients.between(0, math.inf, table)
            case = f"buckets={buckets} clients={writers}"
            run.report(f"{case} p50, ms", latency_ms(loads, 0.5))
            run.report(f"{case} loads/s", clients.rate(*period, table))
            run.report(f"{case} leased, %", 100 * leased / len(loads), at_least=80)
            run.report(f"{case} syncs/load", syncs / len(loads))


def all_disks_stall(run):
    with workload(run, retry=False):  # hundreds of retrying threads would overload this process
        healthy = sleep(HEALTHY_S)
        with together(map(sickness.hung_disk, run.cluster.nodes())):
            _, end = run.hold_fault(60)
        sleep(SETTLE_S)
        after = sleep(HEALTHY_S)
    run.clients.wait()
    ends = [r.end for r in run.clients.between(end, after[1], "write") if r.ok]
    run.report("first new load after, s", min(ends, default=math.inf) - end)
    later = run.clients.between(*after, *SMALL)
    run.report(f"failed of {len(later)} from 10 s after it", failures(later), 0)
    report_latency(run, healthy, after, "write")


def sick_node_scenarios():
    for role in ("participant", "follower", "leader"):
        faults = {**sickness.OF_MACHINE, **sickness.OF_LINKS, "power-off": sickness.power_off}
        if role == "follower":
            faults["cut-leader"] = lambda node: sickness.cut(node, [node.cluster.leader()])
        if role != "participant":  # a coordinator needs less than 1 MB/s here
            del faults["disk-1mbs"], faults["link-1mbs"]
        for name, fault in faults.items():
            first_s = 3 if name == "power-off" else 10 if role == "leader" else FIRST_S
            if (role, name) == ("participant", "hung-disk"):
                first_s = 1.5
            yield f"{role}-{name}", partial(sick_node, role=role, fault=fault, first_s=first_s)


def one_link_scenarios():
    """One link of a participant. The status may name either end."""
    faults = {
        "cut": lambda net, link: net.dropping(link),
        "lossy": lambda net, link: net.dropping(link, percent=10),
        "rtt-50ms": lambda net, link: net.shaping(link, delay_ms=25),
        "flapping": lambda net, link: net.flapping(link, down_s=3, up_s=3),
    }

    def scenario(run, end, fault):
        other = run.cluster.leader() if end == "leader" else run.cluster.participants[0]
        of_node = lambda node: fault(run.cluster.net, sickness.between([node], [other]))
        sick_node(run, "participant", of_node, or_named=[other.name])

    for name, fault in faults.items():
        for end in ("peer", "leader"):
            yield f"link-to-{end}-{name}", partial(scenario, end=end, fault=fault)


# These use much CPU time or measure a rate, so each runs alone.
HEAVY = {
    "busy": partial(no_sick_node, conditions=busy),
    "small-commits": small_commits,
    "overload-disk": partial(overload, limit=disk_mbs(10)),
    # With a faster disk, these clients can fall behind their schedule and prolong the overload.
    "overload-disk-10kb": partial(overload, limit=disk_mbs(1), rows=10, writers=48),
    "overload-disk-10mb": partial(overload, limit=disk_mbs(20), rows=10000, writers=6),
    "overload-disk-no-expect": partial(overload_without_expect, role="participants"),
    "overload-disk-relayed": partial(overload_without_expect, role="coordinators"),
    "overload-disk-two-phase": partial(
        overload, limit=disk_mbs(10), send=partial(Clients.load, two_phase=True)
    ),
    "overload-disk-inserts": partial(overload, limit=disk_mbs(3), rows=200, send=Clients.insert),
    "overload-cpu": partial(
        overload, limit=partial(sickness.cpu_limit, cores=0.1), rows=10000, width=96
    ),
    **dict(checkpoint_scenarios()),
    "repair-under-loads": participant_away,
    "repair-many-replicas": many_lagging,
    "repair-new-replicas": new_replicas,
}
# These run in three zones, each with one coordinator and several participants.
OF_ZONES = {"zone-syncs-300ms": slow_zone, "zone-cut-from-zone": cut_between_zones}
SCENARIOS = {
    **dict(sick_node_scenarios()),
    **dict(one_link_scenarios()),
    **OF_ZONES,
    "leader-clock-3s": partial(leader_clock, seconds=3),
    "leader-clock-5min": partial(leader_clock, seconds=300),
    "slow-disk-then-kill": partial(
        second_failure, first=sickness.OF_MACHINE["syncs-500ms"], second=sickness.killed
    ),
    "slow-link-then-power-off": partial(
        second_failure, first=sickness.OF_LINKS["rtt-50ms"], second=sickness.power_off
    ),
    "healthy": partial(no_sick_node, conditions=lambda run: []),
    "all-syncs-50ms": partial(no_sick_node, conditions=partial(all_syncs, ms=50)),
    "all-syncs-500ms": partial(no_sick_node, conditions=partial(all_syncs, ms=500)),
    "all-rtt-50ms": partial(no_sick_node, conditions=all_links),
    "all-disks-stall": all_disks_stall,
    "latest-gets": latest_gets,
    **HEAVY,
}
