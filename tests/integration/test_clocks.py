#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Wall-clock jumps affect neither commit order nor timeouts. A time that they misdate is refused."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import background
import faults
import mysql_client
import tide
from tide import connect, read_response, request, request_header, wait_until

HOUR = 3600
DAY = 24 * HOUR
YEAR = 365 * DAY
MISDATED = "clock was wrong"


class Clocks:
    """Restarts every node with an adjustable wall clock."""

    def __init__(self, cluster):
        self.pages = {node: faults.FaultPage(node) for node in cluster.nodes()}
        for node in cluster.nodes():
            node.stop()
            self.start(node)

    def set(self, node, seconds):
        self.pages[node].set_clock(seconds)

    def set_all(self, seconds):
        for node in self.pages:
            self.set(node, seconds)

    def start(self, node):
        node.start(env=self.pages[node].env)


class History:
    """Sequential one-row loads, and the check of as-of reads against their commit times."""

    def __init__(self, cluster):
        self.c = cluster
        self.rows = 0

    def load(self):
        self.c.load_eventually("t", b"%d\n" % self.rows, {"label": f"s{self.rows}"})
        self.rows += 1

    def timeline(self):
        """(version, completion time) of every load, oldest first."""
        return sorted((i["version"], i["completed_us"]) for i in instants(self.c, "t"))

    def check(self):
        line = self.timeline()
        assert [v for v, _ in line] == list(range(1, self.rows + 1))
        times = [t for _, t in line]
        assert all(a < b for a, b in zip(times, times[1:])), (
            f"commit times do not increase: {times}"
        )
        for version, at in line:
            expected = sorted([str(i)] for i in range(version))
            for node in self.c.participants:
                assert self.c.scan("t", f"&as_of={at}", node=node.http) == expected, (
                    f"as of {at}, on {node.name}"
                )
            before = scan_or_refusal(self.c, "t", f"&as_of={at - 1}")
            assert before in (MISDATED, sorted([str(i)] for i in range(version - 1))), at


def scan_or_refusal(c, table, query=""):
    """The sorted rows, or MISDATED."""
    response = request(c.address(), "GET", f"/api/d/{table}/_scan?format=csv{query}")
    if response.status == 403 and MISDATED in response.text():
        return MISDATED
    assert response.status == 200, response.text()
    return sorted(line.split(",") for line in response.text().splitlines())


def instants(c, table):
    """All completed instants of a table, page by page."""
    found = []
    to = ""
    while True:
        page = request(
            c.address(), "GET", f"/api/d/{table}/_timeline?state=COMPLETED&limit=1000{to}"
        ).json()["data"]["instants"]
        found += [i for i in page if i["action"] == "deltacommit"]
        if len(page) < 1000:
            return found
        to = f"&to={page[-1]['completed_us'] - 1}"


@pytest.mark.slow
def test_clock_jumps(cluster):
    c = cluster(3, 2, coordinator=["participant_lease_ms=30000"])
    clocks = Clocks(c)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=2)
    c.create_table("p", "k INT", replicas=2)
    history = History(c)
    history.load()
    # A precommitted transaction and an upload stay open throughout.
    held = c.load_ok("p", b"1\n", {"two_phase_commit": "true", "timeout": "600"})["TxnId"]
    upload = connect(c.participants[0].http, 300)
    upload.sendall(
        request_header(
            "PUT", "/api/d/p/_stream_load", {"Content-Length": 4, "label": "slow", "timeout": "900"}
        )
        + b"2\n"
    )
    c.wait_load_state("slow", "PREPARE")
    before = registrations(c)
    assert before > 0
    # The leader's clock goes back, then a node with a later clock takes over.
    leader = c.leader()
    clocks.set(leader, -HOUR)
    history.load()
    leader.wait_log("clock jumped")
    others = [n for n in c.coordinators if n is not leader]
    for node in others:
        clocks.set(node, 10)
    leader.kill()
    history.load()
    history.check()
    clocks.set(leader, 0)
    clocks.start(leader)
    for node in others:
        clocks.set(node, 0)
    history.load()
    # Jumps in both directions, on the leader and on the participants.
    for seconds in tide.scale([HOUR, -DAY], [HOUR, -HOUR, DAY, -DAY], [HOUR, -HOUR, DAY, -DAY] * 4):
        leader = c.leader()
        clocks.set(leader, seconds)
        history.load()
        history.load()
        clocks.set(leader, 0)
        history.load()
        for node in c.participants:
            clocks.set(node, seconds)
        history.load()
        assert_timeout_fires(c)
        for node in c.participants:
            clocks.set(node, 0)
        history.load()
    for node in c.nodes():
        clocks.set(node, -HOUR)
    history.load()
    history.check()
    # No jump caused an abort or a new registration.
    assert registrations(c) == before
    upload.sendall(b"3\n")
    response = read_response(upload).json()
    assert response["Status"] == "Success", response
    upload.close()
    c.commit(held)
    assert len(c.scan("p")) == 3
    for node in c.nodes():
        node.wait_log("clock jumped")
    wait_until(
        "a jump is counted", lambda: any(n.metric("tidegate_clock_jumps_total") for n in c.nodes())
    )
    # The history survives a restart with correct clocks.
    for node in c.nodes():
        clocks.set(node, 0)
        node.kill()
    for node in c.nodes():
        node.start(wait=False)
    for node in c.nodes():
        node.wait_ready()
    history.load()
    history.check()


def registrations(c):
    return sum(n.log().count("membership joined") for n in c.participants)


def assert_timeout_fires(c):
    """A stalled load still times out, and not early."""
    begin = time.monotonic()
    with connect(c.participants[0].http) as sock:
        sock.sendall(
            request_header("PUT", "/api/d/p/_stream_load", {"Content-Length": 10, "timeout": "3"})
            + b"1\n"
        )
        response = read_response(sock).json()
    took = time.monotonic() - begin
    assert response["Status"] == "Fail", response
    assert "TIMEOUT" in response["Message"], response
    assert took > 2.5


@pytest.mark.slow
def test_leader_with_fast_clock_steps_down(cluster):
    c = cluster(3, 1)
    clocks = Clocks(c)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    with background.Loads(c, "t") as loads:
        loads.wait_progress()
        fast = c.leader()
        clocks.set(fast, 600)
        c.leader(other_than=fast)
        loads.wait_progress(20)
        # It does not keep the leadership after an explicit transfer either.
        request(c.address(), "POST", f"/api/coordinators/transfer?id={fast.id}")
        loads.wait_progress(20)
        c.leader(other_than=fast)
        response = c.participants[0].get("/api/d/t/_scan?limit=1")
        assert int(response.headers["x-tidegate-as-of"]) / 1e6 < time.time() + 5

        def offset_reported():
            members = (
                c.leader(other_than=fast).get("/api/coordinators").json()["data"]["coordinators"]
            )
            return any(
                m["id"] == fast.id and 590e6 < (m["clock_ahead_us"] or 0) < 610e6 for m in members
            )

        wait_until("the clock offset is reported", offset_reported)
        # With a correct clock it may lead again.
        clocks.set(fast, 0)

        def keeps_leading():
            c.make_leader(fast)
            loads.wait_progress(20)
            return c.leader() is fast

        wait_until(f"{fast} leads through 20 loads", keeps_leading)
    loads.verify(allow_failed=True)


def now_us(offset_s=0):
    return int((time.time() + offset_s) * 1e6)


def load_row(c, k):
    """Returns the time that the cluster gives for the new version."""
    c.load_ok("t", b"%d\n" % k)
    return int(c.participants[0].get("/api/d/t/_scan").headers["x-tidegate-as-of"])


def keys(count):
    return [[str(k)] for k in range(count)]


def is_reported(c):
    return "clock_behind_log" in c.leader().get("/api/status").text()


def start_with_clocks(cluster, coordinators=1, participant=()):
    c = cluster(coordinators, 1, participant=participant)
    clocks = Clocks(c)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", "UNIQUE")
    for table, model in ("sessions", "UNIQUE"), ("events", "DUPLICATE"):
        c.sql(f"""CREATE TABLE d.{table} (k INT, seen DATETIME DEFAULT CURRENT_TIMESTAMP)
            {model} KEY(k) PROPERTIES ('row_ttl.column' = 'seen', 'row_ttl.seconds' = '3600')""")
    return c, clocks


def test_times_are_refused_after_a_clock_was_ahead(cluster):
    c, clocks = start_with_clocks(cluster)
    participant = c.participants[0]
    before = load_row(c, 0)
    clocks.set_all(YEAR)
    ahead = load_row(c, 1)
    c.sql("CREATE VIEW d.v AS SELECT k FROM d.t")
    token = participant.get("/api/d/_changes?after=earliest").headers["x-tidegate-token"]
    with mysql_client.connect(c.coordinators[0]) as db:
        mysql_client.query(db, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        assert mysql_client.query(db, "SELECT count(*) FROM d.t") == [(2,)]
        clocks.set_all(0)
        c.load_ok("t", b"2\n")
        assert mysql_client.query(db, "SELECT count(*) FROM d.v") == [(2,)]
    after = load_row(c, 3)
    now = now_us()

    def check():
        assert scan_or_refusal(c, "t", f"&as_of={now}") == MISDATED
        assert scan_or_refusal(c, "t", f"&as_of={now}&consistency=local") == MISDATED
        for path in "t/_changes?after=", "t/_changes?after=0&until=", "_changes?after=":
            assert MISDATED in participant.get(f"/api/d/{path}{now}").text(), path
        assert MISDATED in c.sql(f"SELECT * FROM d.t FOR TIME AS OF '{now}'", fails=True)
        assert MISDATED in c.sql(f"RESTORE TABLE d.t TO TIME '{now}'", fails=True)
        plan = json.dumps({"sql": f"select * from `d`.`t@as_of={now}`"})
        path = f"/api/d/t@as_of={now}/_query_plan"
        assert MISDATED in request(c.address(), "POST", path, plan).text()
        tide.assert_load_failed(c.load("t", b"9\n", {"if_unchanged_since": str(now)}), MISDATED)
        # What the cluster gave out still works.
        for at, count in (before, 1), (ahead, 2), (after, 4):
            assert c.scan("t", f"&as_of={at}") == keys(count)
        changes = participant.get(f"/api/d/_changes?token={token}")
        assert (changes.status, len(changes.text().splitlines())) == (200, 2)

    check()
    assert is_reported(c)
    assert c.coordinators[0].metric("tidegate_clock_behind_seconds") > YEAR - HOUR
    # The times stay wrong when the clock has caught up, and after a restart.
    clocks.set_all(YEAR + HOUR)
    check()
    assert not is_reported(c)
    c.coordinators[0].kill()
    clocks.start(c.coordinators[0])
    c.wait_ready()
    check()
    c.load_ok("t", b"4\n", {"if_unchanged_since": str(after)})
    assert c.scan("t", f"&as_of={now_us(YEAR + HOUR)}") == keys(5)


def test_clock_is_corrected_while_the_coordinator_is_stopped(cluster):
    """No command follows the restart, so only a barrier can record the clock."""
    c, clocks = start_with_clocks(cluster)
    load_row(c, 0)
    clocks.set_all(DAY)
    load_row(c, 1)
    c.coordinators[0].kill()
    clocks.set_all(0)
    clocks.start(c.coordinators[0])
    c.wait_ready()
    assert scan_or_refusal(c, "t", f"&as_of={now_us()}") == MISDATED


def test_new_cluster_is_the_way_out_after_a_clock_was_ahead(cluster, tmp_path):
    c, clocks = start_with_clocks(cluster)
    clocks.set_all(YEAR)
    load_row(c, 0)
    clocks.set_all(0)
    c.load_ok("t", b"1\n", {"label": "once"})
    for table in "sessions", "events":
        c.sql(f"INSERT INTO d.{table} (k) VALUES (1)")
        assert scan_or_refusal(c, table) == MISDATED
        assert scan_or_refusal(c, table, "&version=1") == MISDATED
        assert MISDATED in c.sql(f"DELETE FROM d.{table} WHERE k = 1", fails=True)
    c.sql("ALTER TABLE d.t ADD COLUMN added DATETIME DEFAULT CURRENT_TIMESTAMP")
    assert len(c.sql("SELECT k FROM d.t WHERE added < now() + INTERVAL 1 DAY")["data"]) == 2
    # What copies all rows does not ask which have expired.
    tide.run("tidegate", "recluster", "d.events", "--buckets", "3", "--url", c.address())
    wait_until("it is rebucketed", lambda: "BUCKETS 3" in str(c.sql("SHOW CREATE TABLE d.events")))

    new = cluster(1, 1)
    tide.run("tidegate", "backup", "create", "--all", "--url", c.address(), tmp_path / "backup")
    tide.run("tidegate", "backup", "restore", "--all", "--url", new.address(), tmp_path / "backup")
    assert new.load("t", b"1\n", {"label": "once"})["Status"] == "Label Already Exists"
    assert new.scan("t", f"&columns=k&as_of={now_us()}") == keys(2)
    assert new.scan("sessions", "&columns=k") == new.scan("events", "&columns=k") == [["1"]]
    assert not is_reported(new)
    # Without its TTL, a table can also be read in the old cluster.
    c.sql("ALTER TABLE d.sessions SET ('row_ttl.seconds' = '0')")
    assert c.scan("sessions", "&columns=k") == [["1"]]


@pytest.mark.parquet
@pytest.mark.long
def test_export_continues_after_a_clock_was_ahead(cluster, tmp_path):
    c, clocks = start_with_clocks(cluster, participant=[f"export_folders={tmp_path}"])

    def export(*args):
        return tide.run("tidegate", "export", *args, "--json", "--url", c.address())

    def exported_rows():
        result = json.loads(export("list", "d.t"))
        return int(dict(zip((m["name"] for m in result["meta"]), result["data"][0]))["Rows"])

    export("create", "d.t", f"{tmp_path}/t", "--property", "interval=1")
    for k, offset in enumerate([YEAR, 0]):
        clocks.set_all(offset)
        load_row(c, k)
        wait_until("the row is exported", lambda k=k: exported_rows() == k + 1)


def test_clock_that_was_behind_loses_nothing(cluster):
    c, clocks = start_with_clocks(cluster)
    c.sql("INSERT INTO d.sessions (k) VALUES (1)")
    before = load_row(c, 0)
    clocks.set_all(-2)
    assert c.scan("t", f"&as_of={before - 1}") == [] and not is_reported(c)
    clocks.set_all(-YEAR)
    assert scan_or_refusal(c, "sessions") == MISDATED
    assert is_reported(c)
    # The correction shows that this load can have happened at any time in three minutes.
    load_row(c, 1)
    clocks.set_all(180)
    assert c.scan("sessions", "&columns=k") == [["1"]]
    assert scan_or_refusal(c, "t", f"&as_of={now_us(60)}") == MISDATED
    assert c.scan("t", f"&as_of={before - 1}") == []
    assert c.scan("t", f"&as_of={now_us(180)}") == keys(2)
    assert not is_reported(c)


def test_downtime_is_not_taken_for_a_corrected_clock(cluster):
    c, clocks = start_with_clocks(cluster)
    first = load_row(c, 0)
    load_row(c, 1)
    # The clock has always been an hour ahead, so in fact all three loads precede this time.
    misdated = first + 1
    clocks.set_all(-HOUR)
    load_row(c, 2)
    assert scan_or_refusal(c, "t", f"&as_of={misdated}") == MISDATED
    c.coordinators[0].kill()
    clocks.set_all(HOUR)
    clocks.start(c.coordinators[0])
    c.wait_ready()
    assert scan_or_refusal(c, "t", f"&as_of={misdated}") == MISDATED
    assert c.scan("t", f"&as_of={now_us(HOUR)}") == keys(3)
    assert not is_reported(c)


@pytest.mark.long
def test_followers_refuse_misdated_times(cluster):
    c, clocks = start_with_clocks(cluster, 3)
    load_row(c, 0)
    clocks.set_all(DAY)
    c.load_eventually("t", b"1\n", {"label": "ahead"})
    clocks.set_all(0)
    now = now_us()
    assert scan_or_refusal(c, "t", f"&as_of={now}&consistency=local") == MISDATED
    c.wait_equal_states()
    c.leader().kill()
    assert scan_or_refusal(c, "t", f"&as_of={now}&consistency=local") == MISDATED


def test_concurrent_loads_get_distinct_instants(cluster):
    loads = tide.scale(100, 1000, 5000)
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    for table in ("a", "b"):
        c.create_table(table, "k INT")

    def load(i):
        c.load_ok("ab"[i % 2], b"%d\n" % i, node=c.participants[0].http)

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(load, range(loads)))
    times = []
    for table in ("a", "b"):
        times += [i["completed_us"] for i in instants(c, table)]
    assert len(times) == loads
    assert len(set(times)) == len(times)


def test_error_logs_expire_on_an_idle_node(cluster):
    """An error log has rows of the input, so it must not wait for another failed load."""
    c = cluster(1, 1)
    clocks = Clocks(c)
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT NOT NULL) DUPLICATE KEY(k)")
    logs = Path(c.participants[0].data, "error_log")

    def write_log():
        before = set(logs.iterdir())
        assert c.load("t", "secret\n")["Status"] == "Fail"
        return set(logs.iterdir()) - before

    assert write_log()
    clocks.set(c.participants[0], DAY)
    young = write_log()
    clocks.set(c.participants[0], 2 * DAY + HOUR)
    wait_until("only the young log is left", lambda: set(logs.iterdir()) == young)
