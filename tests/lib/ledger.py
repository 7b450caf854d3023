# SPDX-License-Identifier: Apache-2.0
"""The workload and checks of the sweeps and power cuts: clients record each outcome in a ledger,
which is then compared with the table.

Load i writes the rows (i, 0) to (i, ROWS - 1), so counting reveals partial, lost and duplicated
loads. In a UNIQUE table it also overwrites the rows of "load 0", which leaves garbage to clean."""

import contextlib
import json
import random
import threading
import time
import zlib

import retention
import tide
import wire
from features import ROW_PRESERVING, partitioned

DB = "sweep"
ROWS = 8
DDL = (
    "CREATE TABLE {} (i BIGINT NOT NULL, s INT NOT NULL, c BIGINT, pad VARCHAR(65000)) "
    "DUPLICATE KEY(i, s) DISTRIBUTED BY HASH(i, s) BUCKETS {} "
    'PROPERTIES ("replication_num" = "{}")'
)
VISIBLE_WAIT_S = 1.9  # a commit acknowledged sooner than this is already visible
DEADLINE_S = 60
FAILURES = (AssertionError, RuntimeError, *tide.NETWORK_ERRORS)  # how a failed check surfaces
CORRUPTION_EVENTS = ("store corrupt", "replacing_replica", "runs_discarded")


def corruption_reports(log):
    return [line for line in log.splitlines() if any(event in line for event in CORRUPTION_EVENTS)]


def divergence_reports(cluster):
    """What the coordinators, also former ones, have logged of states or replicas that differ."""
    return [
        f"{node}: {line}"
        for node in list(cluster.by_name.values())
        if node.role == "coordinator"
        for line in node.log().splitlines()
        if " state_differs " in line or " replicas_differ " in line
    ]


def quarantine_reports(cluster):
    """Kills, pauses and disk faults must leave no work quarantined."""
    problems = cluster.status("/api/status")["problems"]
    return [f"quarantined: {p['tables']}" for p in problems if p["name"] == "work_quarantined"]


def states_were_compared(cluster):
    nodes = cluster.coordinators
    return len(nodes) == 1 or any(" state_agrees " in node.log() for node in nodes)


class Load:
    def __init__(self, number, label):
        self.number = number
        self.label = label
        self.reported = "unknown"  # or "committed", "visible", "aborted", as last reported


class Ledger:
    """All loads into one table, and checksums of the versions read so far."""

    def __init__(self, table, unique=False):
        self.table = table
        self.unique = unique
        self.lock = threading.Lock()
        self.loads = {}
        self.reads = {}  # version -> checksum
        self.next = 0
        self.changes = []  # the feed up to `position`
        self.position = "after=0"
        self.cleaned = None  # a retention.Table if old versions expire
        self.features = None  # a features.Features if it also works on the table
        self.scanning = threading.Lock()  # keeps the hold from passing a version being read

    def new(self):
        with self.lock:
            self.next += 1
            load = Load(self.next, f"{self.table}-{self.next}")
            self.loads[load.number] = load
            return load

    def reported(self, what):
        with self.lock:
            return {number for number, load in self.loads.items() if load.reported == what}


def statement(nodes, text, db=DB, seconds=DEADLINE_S):
    """Retries an idempotent SQL statement until it succeeds."""
    deadline = time.monotonic() + seconds
    body = json.dumps({"stmt": text}).encode()
    path = ("/api/query/default_cluster/" + db).rstrip("/")
    while True:
        try:
            response = wire.request(random.choice(nodes).http, "POST", path, body=body).json()
            if response["code"] == 0:
                return response["data"]
        except wire.NoResponse as error:
            response = error
        if time.monotonic() > deadline:
            raise RuntimeError(f"{text}: {response}")
        time.sleep(0.1)


def purge(nodes, seconds=DEADLINE_S):
    """Frees the space of all that was dropped."""
    statement(nodes, "PURGE CATALOG RECYCLE BIN", "", seconds)


def make_table(cluster, table, buckets=4, replicas=3, unique=False, bounds=()):
    statement(cluster.coordinators, f"CREATE DATABASE IF NOT EXISTS {DB}", "")
    text = DDL.format("IF NOT EXISTS " + table, buckets, replicas)
    text = partitioned(text, "i", *bounds) if bounds else text
    statement(cluster.coordinators, text.replace("DUPLICATE", "UNIQUE") if unique else text)


def start_cleaning(cluster, ledger):
    """From now on only unread changes and checked versions are retained. Call before any load."""
    ledger.cleaned = retention.Table(cluster, DB, ledger.table)
    ledger.cleaned.start_holds("feed")
    statement(cluster.coordinators, f"ALTER TABLE {ledger.table} SET ({retention.NONE_RETAINED})")


class Client:
    """Loads into one table. Calls `on_commit` before a commit request and `on_ack` after a
    commit."""

    def __init__(self, cluster, ledger, seed, on_ack=None, on_commit=None):
        self.cluster = cluster
        self.ledger = ledger
        self.random = random.Random(seed)
        self.on_ack = on_ack or (lambda: None)
        self.on_commit = on_commit or (lambda: None)
        self.grace_s = 15  # seconds to wait beyond the load's own timeout

    def body(self, load, as_json=False):
        size = self.random.choices([0, 3, 40, 300, 5000], [8, 8, 8, 4, 1])[0]
        rows = []
        for s in range(ROWS):
            pad = self.random.randbytes((size + 1) // 2).hex()
            rows.append({"i": load.number, "s": s, "c": zlib.crc32(pad.encode()), "pad": pad})
        if self.ledger.unique:
            rows += [{**row, "i": 0} for row in rows]
        if as_json:
            return "\n".join(json.dumps(row) for row in rows).encode()
        return "\n".join(",".join(str(value) for value in row.values()) for row in rows).encode()

    def upload(self, load, two_phase=False, node=None, as_json=False, timeout=30):
        """Sends a load, records a definite outcome, and returns (status, response)."""
        headers = {"label": load.label, "timeout": timeout, "column_separator": ","}
        if two_phase:
            headers["two_phase_commit"] = "true"
        if self.ledger.features:  # the table may have another column
            headers["columns"] = "i,s,c,pad"
        if as_json:
            headers.update({"format": "json", "read_json_by_line": "true"})
        node = node or self.random.choice(self.cluster.participants)
        path = f"/api/{DB}/{self.ledger.table}/_stream_load"
        body = self.body(load, as_json)
        response = wire.request(
            node.http, "PUT", path, headers, body, timeout + self.grace_s
        ).json()
        status = response.get("Status", response.get("status"))
        if status in ("Success", "Publish Timeout") and not two_phase:
            load.reported = "visible" if status == "Success" else "committed"
            self.on_ack()
        return status, response

    def operate(self, load, operation, node=None):
        """Sends one commit or abort. Returns whether the outcome is now known."""
        node = node or self.random.choice(self.cluster.nodes())
        headers = {"label": load.label, "txn_operation": operation}
        begin = time.monotonic()
        response = wire.request(node.http, "PUT", f"/api/{DB}/_stream_load_2pc", headers).json()
        msg = response.get("msg", "")
        if response.get("status") == "Success":
            load.reported = "aborted"
            if operation == "commit":
                seen = time.monotonic() - begin < VISIBLE_WAIT_S
                load.reported = "visible" if seen else "committed"
                self.on_ack()
        elif "already visible" in msg or "already committed" in msg:
            load.reported = "committed"
        elif "already aborted" in msg or "not found" in msg:
            load.reported = "aborted"
        return load.reported != "unknown"

    def decide(self, load, operation, stop=None):
        """Retries until the outcome is known, as an engine would."""
        deadline = time.monotonic() + DEADLINE_S
        while time.monotonic() < deadline and not (stop is not None and stop.is_set()):
            try:
                self.on_commit()
                if self.operate(load, operation):
                    return
            except wire.NoResponse:
                pass
            time.sleep(0.05)

    def once(self, stop=None):
        load = self.ledger.new()
        way = self.random.random()
        if way < 0.6:
            self.upload(load, as_json=self.random.random() < 0.3)
        elif self.upload(load, two_phase=True)[0] == "Success":
            self.decide(load, "commit" if way < 0.9 else "abort", stop)


class ClientPool:
    """Client threads that load until stopped."""

    def __init__(self, cluster, ledger, size, seed, on_ack=None, on_commit=None, pause=0.08):
        self.pause = pause  # longest pause between two loads, in seconds
        self.stop = threading.Event()
        self.clients = [
            Client(cluster, ledger, seed * 1000 + i, on_ack, on_commit) for i in range(size)
        ]
        self.threads = [
            threading.Thread(target=self._work, args=(client,), daemon=True)
            for client in self.clients
        ]
        if ledger.cleaned:
            self.threads.append(
                threading.Thread(target=self._consume, args=(cluster, ledger), daemon=True)
            )
        for thread in self.threads:
            thread.start()

    def _consume(self, cluster, ledger):
        while not self.stop.wait(0.2):
            with contextlib.suppress(wire.NoResponse):  # check_feed() reports a lasting error
                pull(random.choice(cluster.participants), ledger)
                advance_hold(ledger)

    def _work(self, client):
        while not self.stop.is_set():
            try:
                client.once(self.stop)
            except wire.NoResponse:
                time.sleep(0.05)
            time.sleep(client.random.random() * self.pause)

    def end(self):
        self.stop.set()
        for thread in self.threads:
            thread.join(90)
            if thread.is_alive():
                raise RuntimeError("a client hangs")


def scan(node, table, query="", timeout=30):
    """(version, {load: rows}, checksum) of a whole table as this node reads it."""
    path = f"/api/{DB}/{table}/_scan?format=csv&order=key&columns=i,s,c,pad{query}"
    response = wire.request(node.http, "GET", path, timeout=timeout)
    if response.status != 200:
        raise wire.NoResponse(f"{response.status} {response.body[:200]!r}")
    found = {}
    for line in response.body.decode().splitlines():
        i, s, c, pad = line.split(",")
        if zlib.crc32(pad.strip('"').encode()) != int(c):
            raise AssertionError(f"{table}: a wrong value in {line[:100]!r}")
        found.setdefault(int(i), []).append(int(s))
    version = int(response.headers["x-tidegate-version"])
    return version, found, zlib.crc32(response.body)


def scan_eventually(node, table, query="", seconds=DEADLINE_S):
    return tide.wait_until(f"{node} serves a scan", lambda: scan(node, table, query), seconds)


def check_scan(node, ledger, visible, committed, aborted):
    """Checks the newest version against three sets of load numbers and returns the violations.
    Loads that are only `committed` get time to become visible."""
    violations = []
    deadline = time.monotonic() + DEADLINE_S
    while True:
        with ledger.scanning:
            version, found, checksum = scan_eventually(node, ledger.table)
            if ledger.cleaned:
                ledger.cleaned.keep(version)
        if visible - set(found) or not committed - set(found) or time.monotonic() > deadline:
            break
        time.sleep(0.2)
    lost = sorted((visible | committed) - set(found))
    if lost:
        violations.append(f"{node}: {len(lost)} acknowledged loads are lost: {lost[:20]}")
    resurrected = sorted(aborted & set(found))
    if resurrected:
        violations.append(f"{node}: aborted loads are visible: {resurrected[:20]}")
    for number, rows in found.items():
        if sorted(rows) != list(range(ROWS)):
            violations.append(f"{node}: load {number} has rows {sorted(rows)}")
    with ledger.lock:
        before = ledger.reads.setdefault(version, checksum)
    if before != checksum:
        violations.append(f"{node}: version {version} has changed")
    return violations


def check_old_versions(nodes, ledger, picks=3, seed=0):
    """Versions that were read once must still read the same, from every node."""
    violations = []
    chosen = random.Random(seed)
    with ledger.lock:
        versions = list(ledger.reads.items())
    for version, checksum in chosen.sample(versions, min(picks, len(versions))):
        node = chosen.choice(nodes)
        if scan_eventually(node, ledger.table, f"&version={version}")[2] != checksum:
            violations.append(f"{node}: version {version} has changed")
    return violations


def label_state(nodes, label, seconds=DEADLINE_S):
    deadline = time.monotonic() + seconds
    while True:
        try:
            node = random.choice(nodes)
            response = wire.request(
                node.http, "GET", f"/api/{DB}/get_load_state?label={label}"
            ).json()
            if response["code"] == 0:
                return response["data"]
        except wire.NoResponse as error:
            response = error
        if time.monotonic() > deadline:
            raise RuntimeError(f"state of {label}: {response}")
        time.sleep(0.1)


def settle(cluster, ledger, client, seconds=DEADLINE_S):
    """Aborts leftover precommitted loads and returns the visible ones. No client may be running."""
    visible = set()
    deadline = time.monotonic() + seconds
    for load in list(ledger.loads.values()):
        while True:
            state = label_state(cluster.coordinators, load.label)
            if state in ("VISIBLE", "ABORTED", "UNKNOWN"):
                break
            if time.monotonic() > deadline:
                raise RuntimeError(f"{load.label} is stuck in {state}")
            if state == "PRECOMMITTED":
                client.decide(load, "abort")
            time.sleep(0.02)
        if state == "VISIBLE":
            visible.add(load.number)
    return visible


def check_all(cluster, ledger, seed=0):
    """Checks outcomes, all replicas, the feed and old versions. No client may be running."""
    visible = settle(cluster, ledger, Client(cluster, ledger, seed))
    violations = []
    reported = ledger.reported("visible") | ledger.reported("committed")
    if reported - visible:
        violations.append(
            f"acknowledged, but not VISIBLE by label: {sorted(reported - visible)[:20]}"
        )
    if ledger.reported("aborted") & visible:
        violations.append(
            f"aborted, but VISIBLE: {sorted(ledger.reported('aborted') & visible)[:20]}"
        )
    aborted = set(ledger.loads) - visible
    for node in cluster.participants:
        violations += check_scan(node, ledger, visible, set(), aborted)
    violations += check_feed(
        cluster.participants[seed % len(cluster.participants)], ledger, visible
    )
    if ledger.cleaned and visible and not violations:
        tide.wait_until("the hold advances", lambda: advance_hold(ledger))
        ledger.cleaned.wait_cleaned()
    violations += check_old_versions(cluster.participants, ledger, 6, seed)
    return violations


def pull(node, ledger):
    """Reads the next page of the feed, and returns whether it had any changes."""
    path = f"/api/{DB}/{ledger.table}/_changes?{ledger.position}&columns=i,s&limit=20000"
    response = wire.request(node.http, "GET", path, timeout=30)
    if response.status != 200:
        raise wire.NoResponse(f"feed of {ledger.table}: {response.status} {response.body[:200]!r}")
    ledger.changes += map(json.loads, response.body.splitlines())
    ledger.position = "token=" + response.headers["x-tidegate-token"]
    return bool(response.body)


def advance_hold(ledger):
    with ledger.scanning:
        version = retention.version_of(ledger.position)
    return ledger.cleaned.hold("feed", version)


def check_feed(node, ledger, visible):
    """Versions are contiguous and each load appears exactly once."""
    violations = []
    if not ledger.cleaned:
        ledger.changes, ledger.position = [], "after=0"
    try:
        while pull(node, ledger):
            pass
    except wire.NoResponse as error:
        return [str(error)]
    versions = {}
    for row in ledger.changes:
        versions.setdefault(row["_version"], []).append((row["i"], row["s"]))
    for version in sorted(set(range(1, max(versions, default=0))) - set(versions)):
        label = ledger.features.label(ledger.table, version) if ledger.features else ""
        if not label.startswith(ROW_PRESERVING):
            violations.append(f"version {version} {label} is not in the feed")
        elif label.startswith("rebucket"):
            ledger.features.counts["rebucketing copies"] += 1
    flat = sorted(pair for pairs in versions.values() for pair in pairs if pair[0] != 0)
    if flat != sorted((i, s) for i in visible for s in range(ROWS)):
        violations.append(f"the feed has {len(flat)} rows, not those of {len(visible)} loads")
    return violations
