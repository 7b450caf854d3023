# SPDX-License-Identifier: Apache-2.0
"""Process, network and clock faults. As in Jepsen, a nemesis is a thread that injects faults."""

import contextlib
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import sickness
import tide
from net import CLIENTS, both_ways
from nodes import WATCHDOG_S, WATCHDOG_STATUS

CLOCKS = [1, 10, 60, 3600, 86400]
TIMES = [0.3, 1, 2, 4, 8]
ZONE_CUT_TIMES = [1, 4, 8, 15]  # the longer ones leave time for verdicts and for repair
ZONE_SHARE = 0.5  # of the faults of a kind that has ZONE_ACTIONS, in a cluster with zones
RESET = "meta l4proto tcp reject with tcp reset"


class Nemesis(threading.Thread):
    """Repeatedly injects and heals one kind of fault until stopped."""

    ACTIONS = {}  # "method victims" -> weight
    ZONE_ACTIONS = {}  # likewise, for the victims "zone" and "zones"
    NEEDS_NET = False
    PAUSE = 1.0  # scales the pause between faults

    def __init__(self, cluster, history, stop, seed, every, time_factor):
        """`every` is the mean pause between faults in seconds. `time_factor` scales deadlines."""
        super().__init__(daemon=True)
        self.cluster = cluster
        self.history = history
        self.stop = stop
        self.random = random.Random(seed)
        self.every = every * self.PAUSE
        self.time_factor = time_factor

    @classmethod
    def possible(cls, cluster):
        return bool(cluster.net) or not cls.NEEDS_NET

    def actions(self):
        """Pauses and yields the name of an action, again and again until stopped."""
        while not self.stop.wait(self.every * (0.3 + self.random.random() * 1.4)):
            can_hit_zone = self.cluster.zones and self.ZONE_ACTIONS
            hits_zone = can_hit_zone and (not self.ACTIONS or self.random.random() < ZONE_SHARE)
            weights = self.ZONE_ACTIONS if hits_zone else self.ACTIONS
            yield self.random.choices(list(weights), list(weights.values()))[0]

    def run(self):
        for name in self.actions():
            verb, what = name.split(" ", 1)
            wanted = self.victims(what)
            victims = [v for v in wanted if v.claimed.acquire(blocking=False)]
            is_part_of_zone = what == "zone" and victims != wanted
            try:
                if victims and not is_part_of_zone:
                    leads = (
                        self.cluster.current_leader()
                        if verb in ("kill", "terminate", "freeze")
                        else None
                    )
                    self.history.count("nemesis " + name)
                    self.record(name, victims, "begin", leads=leads in victims)
                    getattr(self, verb)(victims)
                    self.record(name, victims, "end")
            finally:
                for node in victims:
                    node.claimed.release()
        self.heal_all()

    def heal_all(self):
        pass

    def record(self, name, victims, phase, **more):
        who = [victim.name for victim in victims]
        self.history.log(
            p="nemesis", type="info", f="nemesis", kind=name, who=who, phase=phase, **more
        )

    def record_exit(self, node):
        self.history.log(
            p="nemesis",
            type="info",
            f="died",
            node=node.name,
            status=node.child.returncode,
            tail=node.log_tail(25),
        )

    def victims(self, what):
        usable = [c for c in self.cluster.coordinators if c.up and not c.frozen]
        workers = [p for p in self.cluster.participants if p.up and not p.frozen]
        if what == "leader":
            leader = self.cluster.current_leader()
            return [leader] if leader else []
        if what == "zone":  # if possible, one on which no other nemesis works
            zones = self.cluster.nodes_by_zone()
            free = [nodes for nodes in zones if not any(node.claimed.locked() for node in nodes)]
            return self.random.choice(free or zones)
        if what == "zones":
            first, second = self.random.sample(self.cluster.nodes_by_zone(), 2)
            return first + second
        if what == "majority":
            return self.random.sample(
                usable, min(len(usable), len(self.cluster.coordinators) // 2 + 1)
            )
        if what == "participants":
            return self.random.sample(
                workers, min(len(workers), len(self.cluster.participants) // 2 + 1)
            )
        some = {
            "coordinator": [self.random.choice(usable)] if usable else [],
            "participant": [self.random.choice(workers)] if workers else [],
            "node": [self.random.choice(usable + workers)] if usable + workers else [],
            "coordinators": usable,
        }
        return some.get(what, usable + workers)

    def hold(self, times=()):
        self.stop.wait(self.random.choice(times or TIMES))


class Kill(Nemesis):
    PAUSE = 0.5
    ACTIONS = {
        "kill leader": 34,
        "kill coordinator": 12,
        "kill participant": 14,
        "kill majority": 4,
        "kill coordinators": 2,
        "kill participants": 2,
        "kill everything": 1,
        "terminate leader": 4,
        "terminate coordinator": 2,
        "terminate participant": 4,
    }
    ZONE_ACTIONS = {"kill zone": 4, "terminate zone": 1}

    def kill_all(self, victims):
        for node in victims:
            node.up = False
            node.signal(signal.SIGKILL)
        self.history.count("kills", len(victims))
        for node in victims:
            node.wait_exit()

    def kill(self, victims):
        self.kill_all(victims)
        self.hold([0, 0, 0, 0.1, 0.5, 1, 2, 4])
        for node in self.random.sample(victims, len(victims)):
            node.start()

    def terminate(self, victims):
        """Stops all victims gracefully at the same time, and starts each again."""
        pauses_s = [self.random.random() for _ in victims]
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.terminate_node, victims, pauses_s))

    def terminate_node(self, node, pause_s):
        took = node.terminate()
        self.history.count("graceful stops")
        self.history.log(
            p="nemesis",
            type="info",
            f="stop",
            node=node.name,
            took=took,
            tail="" if took is not None and took < 8 else node.log_tail(),
        )
        if took is not None and not node.exited_cleanly():
            self.record_exit(node)
        self.stop.wait(pause_s)
        node.start()


class Outage(Kill):
    """A zone stays down for longer than replace_dead_after_s. Its nodes return one by one."""

    ACTIONS = {}
    ZONE_ACTIONS = {"keep_down zone": 1}
    PAUSE = 5

    @classmethod
    def possible(cls, cluster):
        return bool(cluster.zones)

    def keep_down(self, victims):
        replace_dead_s = int(self.cluster.options["coordinator"]["replace_dead_after_s"])
        self.kill_all(victims)
        # Unlike hold(), this outlasts the other faults, so that each outage passes the limit.
        time.sleep(replace_dead_s + self.random.choice([3, 10]))
        for node in self.random.sample(victims, len(victims)):
            node.start()
            self.hold([0, 2])


class RollingRestart(Kill):
    """Restarts one node or one zone at a time, and waits until it is ready before the next; see
    "Stopping and restarting" in docs/operate/operations.md.

    Other faults can keep a node from becoming ready for as long as they last. The first rolling
    restart of a round therefore continues after them. With zones, that one goes by zone."""

    READY_S = 60  # for each node or zone, once the other faults have ended

    def run(self):
        self.restart_all(by_zone=bool(self.cluster.zones), must_finish=True)
        while not self.stop.wait(self.every * self.random.random()):
            by_zone = bool(self.cluster.zones) and self.random.random() < ZONE_SHARE
            self.restart_all(by_zone, must_finish=False)

    def restart_all(self, by_zone, must_finish):
        if by_zone:
            groups = self.random.sample(self.cluster.nodes_by_zone(), len(self.cluster.zones))
        else:
            roles = self.random.sample([self.cluster.coordinators, self.cluster.participants], 2)
            groups = [[node] for role in roles for node in role]
        nodes = [node for group in groups for node in group]
        self.record("rolling restart", nodes, "begin")
        finished = all(self.restart(group, must_finish) for group in groups)
        if finished:
            self.history.count(
                "rolling restarts by zone" if by_zone else "rolling restarts by node"
            )
        self.record("rolling restart", nodes, "end", finished=finished)

    def restart(self, group, must_finish):
        """Restarts the nodes together. Returns whether all of them became ready again."""
        remaining = lambda: [node for node in group if node in self.cluster.nodes()]  # not dropped
        unready = lambda: [node for node in remaining() if not node.is_probe_ready()]
        with sickness.together(node.claimed for node in group):
            if self.stop.is_set() and not must_finish:
                return False
            for node in remaining():
                self.history.count(f"{node.role} restarts")
            self.terminate(remaining())
        while not self.stop.wait(0.2):
            if not unready():
                return True
        if not must_finish:
            return False
        try:
            seconds = self.READY_S * self.time_factor
            return tide.wait_until(f"{group} are ready", lambda: not unready(), seconds, 0.2)
        except tide.Timeout as error:
            reasons = {node: node.why_unready() for node in unready()}
            self.history.log(p="nemesis", type="info", f="violation", text=f"{error}: {reasons}")
            return False


class Pause(Nemesis):
    ACTIONS = {
        "freeze leader": 12,
        "freeze coordinator": 6,
        "freeze participant": 8,
        "freeze majority": 2,
        "freeze participants": 2,
    }
    ZONE_ACTIONS = {"freeze zone": 1}

    def freeze(self, victims):
        for node in victims:
            node.frozen = True
            node.signal(signal.SIGSTOP)
        self.history.count("pauses", len(victims))
        self.hold([0.1, 0.3, 1, 2, 2, 4, 4, 10, 30])
        for node in victims:
            node.signal(signal.SIGCONT)
            node.frozen = False


class Sick(Nemesis):
    """A node or a zone is slow, hung or half cut off for long enough that the cluster adapts."""

    ACTIONS = {"sicken leader": 3, "sicken coordinator": 1, "sicken participant": 6}
    ZONE_ACTIONS = {"sicken zone": 1}

    def sicken(self, victims):
        faults = {**sickness.OF_MACHINE, **(sickness.OF_LINKS if self.cluster.net else {})}
        name = self.random.choice(list(faults))
        self.history.count(f"lasting {name}")
        who = [node.name for node in victims]
        self.history.log(p="nemesis", type="info", f="sick", who=who, fault=name)
        begin = time.monotonic()
        with sickness.together(map(faults[name], victims)):
            self.hold([8, 15, WATCHDOG_S + 5])
        # The watchdog may have begun to end the process just before the disk returned. ExitMonitor
        # reports any other exit once the node is released.
        overdue = name == "hung-disk" and time.monotonic() - begin > WATCHDOG_S - 1
        for node in victims:
            if overdue and node.exits_within(3) and node.child.returncode == WATCHDOG_STATUS:
                self.history.count("exits on a hung disk")
                node.start()


class NetworkFault(Nemesis):
    """Base class for network faults."""

    NEEDS_NET = True

    def run(self):
        # Network faults may overlap with any other fault, so nodes are not claimed.
        for name in self.actions():
            verb, what = name.split(" ", 1)
            victims = self.victims(what)
            if victims:
                self.history.count("nemesis " + name)
                self.record(name, victims, "begin")
                getattr(self, verb)([victim.name for victim in victims])
                self.record(name, victims, "end")

    def names(self):
        return [node.name for node in self.cluster.nodes()]

    def cut(self, pairs, verdict="drop", times=()):
        rules = self.cluster.net.cut(pairs, verdict)
        self.hold(times)
        self.cluster.net.heal(rules)


class Partition(NetworkFault):
    ACTIONS = {
        "isolate leader": 14,
        "isolate node": 8,
        "halve all": 6,
        "ring all": 4,
        "drop_inbound leader": 5,
        "drop_outbound leader": 5,
        "drop_inbound node": 4,
        "drop_outbound node": 4,
        "cut_participants leader": 6,
        "cut_participants coordinators": 3,
        "cut_clients leader": 4,
        "cut_clients all": 1,
        "bridge leader": 4,
    }
    ZONE_ACTIONS = {"cut_off zone": 1, "separate zones": 1}

    def cut(self, pairs, verdict="drop", times=()):
        self.history.count("partitions")
        super().cut(pairs, verdict, times)

    def isolate(self, victims):
        """Cuts the victims off from all nodes, but not from clients."""
        self.cut(both_ways(victims, self.names()))

    def cut_off(self, victims):
        """The nodes of a zone reach only each other and the clients."""
        others = [name for name in self.names() if name not in victims]
        self.cut(both_ways(victims, others), times=ZONE_CUT_TIMES)

    def separate(self, victims):
        """Two zones do not reach each other, but both reach the third."""
        zone = lambda name: self.cluster.by_name[name].zone
        pairs = [(a, b) for a in victims for b in victims if zone(a) != zone(b)]
        self.cut(pairs, times=ZONE_CUT_TIMES)

    def halve(self, victims):
        some = self.random.sample(victims, len(victims) // 2)
        self.cut(both_ways(some, [name for name in victims if name not in some]))

    def ring(self, _):
        """Each node reaches only its two neighbours."""
        order = self.random.sample(self.names(), len(self.names()))
        near = {
            (a, b) for i, a in enumerate(order) for b in (order[i - 1], order[i - len(order) + 1])
        }
        self.cut([pair for pair in both_ways(order, order) if pair not in near])

    def drop_inbound(self, victims):
        self.cut([(other, victim) for victim in victims for other in self.names()])

    def drop_outbound(self, victims):
        self.cut([(victim, other) for victim in victims for other in self.names()])

    def cut_participants(self, victims):
        self.cut(both_ways(victims, [node.name for node in self.cluster.participants]))

    def cut_clients(self, victims):
        self.cut(both_ways(victims, [CLIENTS]))

    def bridge(self, victims):
        """The other coordinators reach the victim but not each other."""
        rest = [c.name for c in self.cluster.coordinators if c.name not in victims]
        self.cut(both_ways(rest, rest))


class Flaky(NetworkFault):
    ACTIONS = {"lose leader": 4, "lose node": 6, "lose all": 3}

    def lose(self, victims):
        self.history.count("flaky links")
        share = self.random.randint(1, 30)
        pairs = both_ways(victims, self.names() + [CLIENTS])
        with self.cluster.net.dropping(pairs, share):
            self.hold([1, 2, 4, 8])


class Reset(NetworkFault):
    ACTIONS = {
        "reset leader": 4,
        "reset node": 5,
        "reset all": 2,
        "disconnect node": 5,
        "disconnect all": 3,
    }
    PAUSE = 0.6

    def reset(self, victims):
        """The sender gets a reset; the receiver may not notice."""
        self.history.count("resets")
        pairs = both_ways(victims, self.names() + [CLIENTS])
        self.cut(pairs, RESET, [0.02, 0.1, 1])

    def disconnect(self, victims):
        """Closes both ends of every connection."""
        self.history.count("resets")
        for victim in victims:
            self.cluster.net.kill_connections(victim)


class Slow(NetworkFault):
    ACTIONS = {"throttle leader": 4, "throttle node": 6, "throttle all": 2}

    def throttle(self, victims):
        self.history.count("slow links")
        rate = self.random.choice([25_000, 125_000, 500_000])
        with contextlib.ExitStack() as stack:
            for victim in victims:
                stack.enter_context(self.cluster.net.throttling(victim, rate))
            self.hold([1, 2, 4, 8])


class Delay(NetworkFault):
    """Delays packets, evenly or by dropping them briefly so that TCP retransmits."""

    ACTIONS = {
        "stutter leader": 4,
        "stutter node": 5,
        "stutter all": 1,
        "delay leader": 4,
        "delay node": 5,
        "delay all": 1,
    }

    def delay(self, victims):
        self.history.count("delays")
        delay_ms = self.random.choice([5, 25, 100, 400])
        with self.cluster.net.shaping(both_ways(victims, self.names()), delay_ms):
            self.hold([1, 2, 4, 8])

    def stutter(self, victims):
        self.history.count("delays")
        end = time.monotonic() + self.random.choice([1, 2, 4])
        late = self.random.choice([0.02, 0.1, 0.3, 0.5])
        pairs = both_ways(victims, self.names())
        while time.monotonic() < end and not self.stop.is_set():
            self.cut(pairs, "drop", [late])
            self.stop.wait(0.05 + late * self.random.random())


class Swizzle(NetworkFault):
    """Isolates nodes one by one and reconnects them in a different order."""

    ACTIONS = {"swizzle all": 1}
    PAUSE = 2

    def swizzle(self, victims):
        self.history.count("swizzles")
        some = self.random.sample(victims, self.random.randint(2, len(victims)))
        cuts = []
        for name in some:
            cuts.append(self.cluster.net.cut(both_ways([name], self.names())))
            self.stop.wait(self.random.random())
        self.random.shuffle(cuts)
        for rules in cuts:
            self.cluster.net.heal(rules)
            self.stop.wait(self.random.random())


class Clock(Nemesis):
    """A node's wall clock jumps."""

    ACTIONS = {"jump leader": 4, "jump node": 5}

    def jump(self, victims):
        self.history.count("clock jumps")
        victims[0].faults.set_clock(self.random.choice(CLOCKS) * self.random.choice([-1, 1]))
        self.hold()
        if self.random.random() < 0.7:
            victims[0].faults.set_clock(0)

    def heal_all(self):
        for node in self.cluster.nodes():
            node.faults.set_clock(0)


class Depose(Nemesis):
    """Replaces the leader without its knowing: its clocks stop and it is isolated. Once its successor
    has had time to commit, one participant can reach only the old leader, and sends it reads."""

    ACTIONS = {"depose leader": 1}
    NEEDS_NET = True

    def depose(self, victims):
        self.history.count("depositions")
        net, leader = self.cluster.net, victims[0].name
        stray = self.random.choice(self.cluster.participants).name
        others = [c.name for c in self.cluster.coordinators if c.name != leader]
        rest = [p.name for p in self.cluster.participants if p.name != stray]
        victims[0].faults.stop_clocks(True)
        # Clients and participants get resets, so that they move on at once.
        isolation = net.cut(both_ways([leader], others))
        isolation += net.cut([(name, leader) for name in [*rest, CLIENTS]], RESET)
        rules = net.cut([(stray, leader)], RESET)
        self.hold([4])
        net.heal(rules)
        rules = net.cut([(stray, other) for other in others], RESET)
        self.hold([4])
        victims[0].faults.stop_clocks(False)
        net.heal(rules + isolation)


class Storm(Nemesis):
    """Runs snapshots, heartbeats and garbage collection as often as possible."""

    def run(self):
        self.history.count("storms")
        self.record("storm", self.cluster.nodes(), "begin")
        self.cluster.set_storm(True)
        self.stop.wait()
        self.cluster.set_storm(False)
        self.record("storm", self.cluster.nodes(), "end")
