# SPDX-License-Identifier: Apache-2.0
"""The clients of bench_faults.py. They record every request, and know what each table must hold."""

import base64
import contextlib
import functools
import itertools
import json
import random
import re
import socket
import threading
import time
from collections import Counter, defaultdict, namedtuple

import tide

CONNECT_S = 1
ATTEMPT_S = 12  # longer than any delay that a target allows
GIVE_UP_S = 20
UPLOAD_S = 300
KEYS = 10**6  # load n has the keys from n * KEYS on

# `begin` is when the request was due. `error` is that of the first attempt, and `ok` is true if any
# attempt succeeded.
Request = namedtuple("Request", "kind begin end ok error")


class Refused(Exception):
    """The response was an error."""


@functools.cache
def rows_of(count, width):
    """CSV with random values, so that compression saves little."""
    value = lambda: base64.b64encode(random.randbytes(width * 3 // 4))
    return b"".join(b"%d\t%s\n" % (i, value()) for i in range(count))


class Clients:
    def __init__(self, cluster):
        self.cluster = cluster
        self.nodes = cluster.coordinators  # where requests are sent
        self.expects_continue = True  # otherwise a coordinator relays the load
        self.requests = []
        self.late_s = []  # how late each scheduled request began; shows a busy machine
        self.violations = []
        self.threads = []
        self.numbers = itertools.count(1)
        self.sent = defaultdict(dict)  # table -> number of the load -> rows
        self.acknowledged = set()
        self.visible = {}  # table -> a recent load that reads must see
        self.local = threading.local()

    def create_table(self, name, buckets=6, replicas=3):
        columns = "k BIGINT NOT NULL, v STRING"
        self.cluster.create_table(name, columns, buckets=buckets, replicas=replicas)

    # ---- one request ----

    def _send(self, method, path, headers=None, body=b"", timeout=ATTEMPT_S):
        """Follows redirects, and sends the body only after 100 Continue, as the connectors do."""
        deadline = time.monotonic() + timeout
        left = lambda: max(0.001, deadline - time.monotonic())
        address = random.choice(self.nodes).http
        headers = {**(headers or {}), "Content-Length": len(body)}
        expects = body and self.expects_continue
        if expects:
            headers["Expect"] = "100-continue"
        idle = getattr(self.local, "idle", None)
        while True:
            with contextlib.ExitStack() as stack:
                sock = idle and idle.pop(address, None)
                sock = stack.enter_context(sock or tide.connect(address, CONNECT_S))
                sock.settimeout(left())
                sock.sendall(tide.request_header(method, path, headers))
                if not expects or sock.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 100":
                    sock.settimeout(left())
                    sock.sendall(body)
                    sock.settimeout(left())
                response = tide.read_response(sock)
                if idle is not None and response.headers.get("connection") != "close":
                    idle[address] = sock
                    stack.pop_all()
            if response.status == 200:
                return response
            if response.status != 307:
                raise Refused(f"HTTP {response.status}: {response.text()}")
            address, path = re.search("([^/@]+:[0-9]+)(/.*)", response.headers["location"]).groups()

    def load(self, table, rows=100, width=40, two_phase=False, timeout=ATTEMPT_S):
        """Like get() and scan(), returns a function that makes one attempt."""
        number = next(self.numbers)
        self.sent[table][number] = rows
        label = {"label": f"l{number}"}
        headers = {**label, "columns": f"i,v,k=cast(i as bigint)+{number * KEYS}"}
        if two_phase:
            headers["two_phase_commit"] = "true"

        def attempt():
            path = f"/api/d/{table}/_stream_load"
            response = self._send("PUT", path, headers, rows_of(rows, width), timeout).json()
            state = response.get("ExistingJobStatus") or response.get("Status")
            if state not in ("Success", "Publish Timeout", "PRECOMMITTED", "FINISHED"):
                raise Refused(response.get("Message", response))
            if two_phase and state != "FINISHED":
                commit = {**label, "txn_operation": "commit"}
                response = self._send("PUT", "/api/d/_stream_load_2pc", commit).json()
                if response.get("status") != "Success":
                    raise Refused(response)
            elif state == "Success":
                self.visible[table] = number
            self.acknowledged.add(number)

        return attempt

    def plain_load(self, table, rows=100):
        """Unlike load(), computes no column, so the load can use a load lease."""
        number = next(self.numbers)
        self.sent[table][number] = rows
        body = b"".join(b"%d\tvalue\n" % (number * KEYS + i) for i in range(rows))

        def attempt():
            path = f"/api/d/{table}/_stream_load"
            response = self._send("PUT", path, {"label": f"l{number}"}, body).json()
            state = response.get("ExistingJobStatus") or response.get("Status")
            if state not in ("Success", "FINISHED"):
                raise Refused(response.get("Message", response))
            self.acknowledged.add(number)

        return attempt

    def upload(self, table, rows, width, until):
        """One attempt of a Flink subtask: sends its rows, and precommits and commits them at the
        monotonic time `until`."""
        number = next(self.numbers)
        self.sent[table][number] = rows
        headers = {
            "label": f"l{number}",
            "columns": f"i,v,k=cast(i as bigint)+{number * KEYS}",
            "two_phase_commit": "true",
            "Transfer-Encoding": "chunked",
        }

        def attempt():
            path = f"/api/d/{table}/_stream_load"
            with tide.send(self.cluster.participants[0].http, "PUT", path, headers) as sock:
                sock.settimeout(UPLOAD_S)
                sock.sendall(tide.chunk(rows_of(rows, width)))
                time.sleep(max(0, until - time.monotonic()))
                sock.sendall(tide.chunk(b""))
                response = tide.read_response(sock).json()
            if response["Status"] != "Success":
                raise Refused(response["Message"])
            commit = {"label": headers["label"], "txn_operation": "commit"}
            response = self._send("PUT", "/api/d/_stream_load_2pc", commit, b"", UPLOAD_S).json()
            if response.get("status") != "Success":
                raise Refused(response)
            self.acknowledged.add(number)

        return attempt

    def insert(self, table, rows=1, width=4, timeout=ATTEMPT_S):
        number = next(self.numbers)
        self.sent[table][number] = rows
        values = enumerate(rows_of(rows, width).decode().split()[1::2], number * KEYS)
        statement = f"INSERT INTO {table} WITH LABEL l{number} VALUES {','.join(map(str, values))}"
        body = json.dumps({"stmt": statement}).encode()

        def attempt():
            response = self._send("POST", "/api/query/default_cluster/d", {}, body, timeout).json()
            if response["code"] != 0 and not re.search("COMMITTED|VISIBLE", str(response)):
                raise Refused(response["data"])
            self.acknowledged.add(number)

        return attempt

    def get(self, table):
        number = self.visible[table]
        key = number * KEYS + random.randrange(self.sent[table][number])

        def attempt():
            rows = self._send("GET", f"/api/d/{table}/_get?key={key}&format=csv").body.splitlines()
            if len(rows) != 1:
                self.violations.append(f"a get of {table} found key {key} {len(rows)} times")

        return attempt

    def scan(self, table, query=""):
        return lambda: self._send("GET", f"/api/d/{table}/_scan?order=key&limit=1000{query}")

    def perform(self, kind, attempt, begin=None, retry=True):
        begin = begin or time.monotonic()
        ok, error, pause = False, None, 0.05
        while not ok:
            try:
                attempt()
                ok = True
            except (Refused, *tide.NETWORK_ERRORS) as cause:
                error = error or f"{type(cause).__name__}: {cause}"[:300]
                if not retry or time.monotonic() - begin > GIVE_UP_S:
                    break
                time.sleep(pause)
                pause = min(pause * 1.5, 2)
        self.requests.append(Request(kind, begin, time.monotonic(), ok, error))

    # ---- streams of requests; make() returns the function for the attempts of one ----

    def _spawn(self, target, *args):
        thread = threading.Thread(target=target, args=args, daemon=True)
        thread.start()
        self.threads.append(thread)

    def start(self, kind, attempt):
        self._spawn(self.perform, kind, attempt)

    @contextlib.contextmanager
    def _running(self, loop, count=1):
        stop = threading.Event()
        for _ in range(count):
            self._spawn(loop, stop)
        try:
            yield
        finally:
            stop.at = time.monotonic()
            stop.set()

    def open_loop(self, kind, per_s, make, retry=True):
        """A context in which requests begin on schedule, however long the earlier ones take."""

        def loop(stop):
            start = time.monotonic()
            for number in itertools.count():
                # The jitter keeps the streams from running in step with each other or a timer.
                due = start + (number + random.random() / 2) / per_s
                if stop.wait(due - time.monotonic()) and due > stop.at:
                    return
                self.late_s.append(time.monotonic() - due)
                self._spawn(self.perform, kind, make(), due, retry)

        return self._running(loop)

    def closed_loop(self, kind, count, make):
        """A context in which `count` clients send one request after another on open connections."""

        def loop(stop):
            self.local.idle = {}
            while not stop.is_set():
                self.perform(kind, make())

        return self._running(loop, count)

    # ---- results ----

    def wait(self):
        """Waits for the requests of streams that have ended."""
        while self.threads:
            self.threads.pop().join()

    def between(self, begin, end, *kinds):
        return [r for r in self.requests if begin <= r.begin < end and r.kind in kinds]

    def rate(self, begin, end, kind):
        """Successes per second."""
        done = [r for r in self.requests if r.ok and r.kind == kind and begin <= r.end < end]
        return len(done) / (end - begin)

    def check_tables(self):
        for table, sent in self.sent.items():
            path = f"/api/d/{table}/_scan?format=csv&columns=k"

            def scan(path=path):
                response = tide.request(self.cluster.address(), "GET", path)
                return response.status == 200 and response

            keys = list(map(int, tide.wait_until(f"{table} is readable", scan).body.split()))
            self.violations += [f"{table}: {v}" for v in wrong_loads(keys, sent, self.acknowledged)]


def wrong_loads(keys, sent, acknowledged):
    """Each load must be present whole and once. One that was not acknowledged may be absent."""
    rows = Counter(key // KEYS for key in keys)
    violations = [
        f"load {number} has {rows[number]} rows instead of {sent.get(number, 0)}"
        for number in sorted(rows.keys() | (sent.keys() & acknowledged))
        if rows[number] != sent.get(number)
    ]
    if doubled := len(keys) - len(set(keys)):
        violations.append(f"{doubled} rows are duplicates")
    return violations
