# SPDX-License-Identifier: Apache-2.0
"""The end of a round: waits for transactions and repairs to finish, then reads everything back."""

import functools
import json
import random
import time
from collections import Counter

import leaks
import tide
import wire
from connectors import read_records
from history import parse
from readers import FeedConsumer, Maintainer, Scanner
from writers import DB, Writer

QUIET_S = 30  # deadline for all transactions to finish
REPAIR_S = 60  # deadline for all replicas to be healthy
COLLECT_S = 30  # deadline for garbage collection
# If a session's coordinator dies, the participant waits SQL_IDLE_MS for its statement to be
# fetched, and as long again before it aborts its transaction.
ABANDONED_SQL_S = 120
FEED_S = 60  # deadline for a feed consumer to catch up
READY_S = 30  # deadline for /api/ready
TIMELINE_MAX = 10000
FINAL_STATES = ("VISIBLE", "ABORTED", "UNKNOWN")


class Final:
    def __init__(self, run):
        self.run = run
        self.history = run.history
        self.cluster = run.cluster
        self.slow = run.options.slow
        self.connections = {}

    def close(self):
        while self.connections:
            self.connections.popitem()[1].sock.close()

    def execute(self):
        if not self.settle() or not self.accepts_loads():
            self.violation("the cluster did not recover; skipping the final reads")
            return
        if self.cluster.zones:
            self.spread()
        self.repaired()
        self.finals()
        self.records()
        newest = self.last_scans()
        self.old_scans(newest)
        try:
            self.feeds()
            self.savepoints()
        except tide.Timeout as error:
            self.violation(str(error))
        self.timelines()
        self.states()
        self.tablets()
        self.stores()
        self.probes()

    def fact(self, what, **more):
        self.history.log(p="final", type="info", f=what, **more)

    def violation(self, text):
        self.fact("violation", text=text)

    def state(self, label, node, tries=30):
        """Reuses connections: a TLS handshake for each label would take longer than QUIET_S."""
        for _ in range(tries):
            try:
                path = f"/api/{DB}/get_load_state?label={label}"
                if node not in self.connections:
                    self.connections[node] = wire.Connection(node, timeout=5)
                self.connections[node].send(tide.request_header("GET", path, {}))
                response = self.connections[node].response().json()
                if response["code"] == 0:
                    return response["data"]
            except wire.NoResponse:
                self.close()
            time.sleep(0.3)
        return "no response"

    def settle(self):
        """Waits until every transaction has finished, aborting abandoned precommitted ones."""
        begin = time.monotonic()
        labels = [op.label for op in self.history.ops] + self.history.connector_labels
        labels = list(dict.fromkeys(labels))
        is_late = lambda: time.monotonic() - begin > QUIET_S * self.slow
        is_last = False  # one pass can outlast the deadline, so the last begins after it
        while labels and not is_last:
            pending, is_last = [], is_late()
            for at, label in enumerate(labels):
                state = self.state(label, random.choice(self.run.coordinators), tries=3)
                if state == "no response" and is_late():
                    pending += labels[at:]
                    break
                if state == "PRECOMMITTED":
                    self.abort(label)
                if state not in FINAL_STATES:
                    pending.append(label)
            labels = pending
            if labels:
                time.sleep(0.5)
        took = round(time.monotonic() - begin, 1)
        self.history.counts["settled after s"] = took
        self.fact("settled", s=took, open=labels)
        return not labels

    def abort(self, label):
        headers = {"label": label, "txn_operation": "abort"}
        try:
            node = random.choice(self.run.coordinators)
            wire.request(node, "PUT", f"/api/{DB}/_stream_load_2pc", headers)
        except wire.NoResponse:
            pass

    def accepts_loads(self):
        """A load into each table succeeds."""
        for table in self.run.tables:
            writer = Writer(self.run, 0, "again")
            for _ in range(20):
                op = writer.make("again")
                try:
                    if writer.load(op, table) == "success":
                        break
                except wire.NoResponse:
                    pass
                time.sleep(0.5 * self.slow)
            else:
                self.violation(f"loads into {table} keep failing: {op.messages}")
                return False
        return True

    def repaired(self):
        """Waits until no replica is lagging."""
        begin = time.monotonic()
        lagging = {"?": "no response"}
        while lagging and time.monotonic() - begin < REPAIR_S * self.slow:
            try:
                node = random.choice(self.run.coordinators)
                data = wire.request(node, "GET", "/api/nodes").json()["data"]
                what = ("replicas_behind", "tablets_low", "tablets_moving")
                lagging = {name: data[name] for name in what if data[name]}
                if self.run.features and data["moves_wait_for_txn"]:
                    # A move waits for a rebucketing, which may wait for an abandoned precommit.
                    for table in self.run.features.keys:
                        self.run.features.abort_waiting_rebucketing(table)
            except (wire.NoResponse, KeyError, TypeError):
                pass
            time.sleep(0.25 if lagging else 0)
        took = round(time.monotonic() - begin, 1)
        counts = self.history.counts
        counts["repaired after s"] = max(took, counts.get("repaired after s", 0))
        self.fact("repaired", s=took, lagging=lagging)

    def spread(self):
        """Waits until the catalog has equally many replicas in all zones. stores() then checks
        where each tablet is stored."""
        replicas = Counter()

        def is_even():
            members, _ = self.cluster.listing("nodes")
            replicas.clear()
            for member in (members or {}).values():
                replicas[member["zone"]] += member["tablets"]
            return replicas.keys() == set(self.cluster.zones) and len(set(replicas.values())) == 1

        try:
            tide.wait_until(
                "all zones have equally many replicas", is_even, REPAIR_S * self.slow, 0.25
            )
        except tide.Timeout as error:
            self.violation(f"{error}: {dict(replicas)}")

    def finals(self):
        for label in dict.fromkeys(op.label for op in self.history.ops):
            states = [self.state(label, node) for node in self.run.coordinators]
            self.fact("final", label=label, val=states)

    def records(self):
        """Records what the connectors' table holds."""
        read = lambda: {"val": read_records(random.choice(self.run.participants), self.run.sink)}
        try:
            self.fact("records", **tide.wait_until(f"{self.run.sink} can be read", read))
        except tide.Timeout as error:
            self.violation(f"{error}: {error.__cause__}")

    def probes(self):
        """Every node becomes ready, or a rolling restart would never finish."""
        for node in self.cluster.nodes():
            try:
                tide.wait_until(f"{node} is ready", node.is_probe_ready, READY_S * self.slow)
            except tide.Timeout as error:
                self.violation(f"{error}: {node.why_unready()}")

    def last_scans(self):
        """Scans every table on every node and returns the newest version of each table."""
        newest = {}
        for table in self.run.tables:
            for node in self.run.participants:
                scanner = Scanner(self.run, 0, "final")
                for _ in range(50):
                    try:
                        version = scanner.scan(table, "newest", "", node)
                        if version is not None:
                            newest[table] = version
                            break
                    except wire.NoResponse:
                        pass
                    time.sleep(0.3 * self.slow)
                else:
                    self.violation(f"{table} cannot be read from {node}")
        return newest

    def old_scans(self, newest):
        """Old versions from every node, which reads its own replicas."""
        for table in self.run.tables:
            held = min(self.run.holds[table].values())
            for node in self.run.participants:
                for _ in range(6):
                    version = random.randint(held, newest.get(table, held))
                    try:
                        Scanner(self.run, 0, "final").scan(
                            table, "version", f"&version={version}", node
                        )
                    except wire.NoResponse as error:
                        self.violation(f"{table} version {version} cannot be read: {error}")

    def feeds(self):
        """Drains the feed consumers. In a table that is not cleaned, "whole" only starts now."""
        for table in self.run.tables:
            for role in self.run.holds[table]:
                consumer = FeedConsumer(self.run, 0, table, f"{role} {table}")
                consumer.position = self.last_position(consumer.name)
                if not self.drain(consumer):
                    return
                tide.wait_until(f"the hold of {consumer.name} advances", consumer.save)

    def savepoints(self):
        """Savepoints and the newest versions are intact once everything else has been cleaned."""
        for name, table in self.run.cleaned.items():
            maintainer = Maintainer(self.run, 0, name)
            table.insist("POST", "_clean?keep=1&wait_ms=5000")
            table.wait_cleaned()
            for node in self.run.participants:
                for savepoint in maintainer.savepoints:
                    tide.wait_until(
                        f"{node} reads savepoint {savepoint} of {name}",
                        functools.partial(maintainer.read, *savepoint, node),
                    )
        self.last_scans()

    def drain(self, consumer):
        empty = 0
        begin = time.monotonic()
        while empty < 3:
            before = consumer.position
            received = consumer.pull()
            empty = empty + 1 if received is False else 0
            if received and consumer.position == before:
                self.violation(
                    f"{consumer.name}: position {before} returns changes but does not advance"
                )
                return False
            if time.monotonic() - begin > FEED_S * self.slow:
                self.violation(f"{consumer.name} never reaches the end of the feed")
                return False
        return True

    def last_position(self, name):
        self.history.file.flush()
        position = "after=0"
        with open(self.run.path, encoding="utf-8") as file:
            for line in file:
                if f'"p":"{name}"' not in line:
                    continue
                event = json.loads(line)
                if event["f"] == "restart":
                    position = event["at"]
                elif event["type"] == "ok":
                    position = event["to"]
        return position

    def timelines(self):
        for node in self.run.coordinators:
            for table in self.run.tables:
                instants = self.timeline(node, table)
                if instants is None:
                    self.violation(f"{node} returns no timeline for {table}")
                else:
                    self.fact("timeline", node=node, table=table, val=instants)

    def timeline(self, node, table):
        """[version, completion time, action, label] of completed versions, oldest first."""
        for _ in range(30):
            try:
                path = f"/api/{DB}/{table}/_timeline?limit={TIMELINE_MAX}&state=COMPLETED"
                response = parse(wire.request(node, "GET", path).body)
                if response.get("code") == 0:
                    return completed_versions(response["data"])
            except wire.NoResponse:
                pass
            time.sleep(0.3)
        return None

    def states(self):
        """Records each coordinator's state hash."""
        for node in self.run.coordinators:
            try:
                response = parse(wire.request(node, "GET", "/api/state").body).get("data", {})
                self.fact(
                    "replicated",
                    node=node,
                    at=response["applied_index"],
                    hash=response["state_hash"],
                )
            except (wire.NoResponse, KeyError):
                self.history.count("state hashes unavailable")

    def tablets(self):
        for node in self.run.participants:
            self.fact("tablets", node=node, val=self.tablets_of(node))

    def tablets_of(self, node):
        held, after = {}, 0
        while page := self.page(node, after):
            held.update({str(t["tablet"]): [t["version"], t["digest"]] for t in page})
            after = page[-1]["tablet"]
        return held

    def page(self, node, after):
        for _ in range(30):
            try:
                response = parse(wire.request(node, "GET", f"/api/_tablets?after={after}").body)
                return response["data"]["tablets"]
            except (wire.NoResponse, KeyError, TypeError):
                time.sleep(0.3)
        self.violation(f"{node} does not list its tablets")
        return []

    def stores(self):
        """Records the contents of each participant's store after garbage collection."""
        begin = time.monotonic()
        seconds = COLLECT_S * self.slow + (ABANDONED_SQL_S if self.run.features else 0)
        while True:
            facts = [
                {
                    "node": node.name,
                    "zone": node.zone,
                    "val": leaks.inspect(node.data, self.tablets_of(node.http)),
                }
                for node in self.cluster.participants
            ]
            if not leaks.check_stores(facts) or time.monotonic() - begin > seconds:
                break
            time.sleep(1)
        for fact in facts:
            self.fact("stores", **fact)
        self.history.counts["collected after s"] = round(time.monotonic() - begin, 1)


def completed_versions(data):
    instants = [i for i in data["instants"] if i["txn"] and i["version"]]
    return [[i["version"], i["completed_us"], i["action"], i["label"]] for i in reversed(instants)]
