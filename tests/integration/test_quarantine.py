# SPDX-License-Identifier: Apache-2.0
"""Work that keeps killing nodes is quarantined, and everything else goes on."""

import contextlib
import itertools
import json
import re
import signal
import struct
import threading
import time
from pathlib import Path

import pytest

import tide
from routine_load import Job
from test_crash_status import FLUSH_AT_ONCE, problem, wait_entry

pytestmark = pytest.mark.unsanitized  # the harness fails a test after a sanitizer's report

DEATHS_MAX = {"crash": 3, "kill": 4}  # the first kill may come too soon to be recorded
ACTIVITY_READ = 11
# The count of running work, and the kind and the deaths of the first entry; see common/base/running_work.c.
RUNNING_FILE = struct.Struct("<56xI4xI332xI")
LARGE_BODY = "".join(f"{k}\t1\n" for k in range(50000))


def start(cluster, coordinators=1, participants=3, **options):
    c = cluster(coordinators, participants, failpoints=True, **options)
    c.sql("CREATE DATABASE d")
    for name in "t", "other":
        c.create_table(name, "k INT, v INT", key="UNIQUE", buckets=2)
    return c


def keys_of(c, table):
    return [row[0] for row in c.sql(f"SELECT k FROM d.{table} ORDER BY k")["data"]]


def select(c, **auth):
    body = json.dumps({"stmt": "SELECT SUM(v) FROM d.t"})
    return tide.request(c.address(), "POST", "/api/query/default_cluster", body, **auth).text()


def observes_quarantine(participant):
    """A participant learns of a change with its next heartbeat."""
    changes = re.findall(r"membership joined|quarantine observed entries=(\d+)", participant.log())
    return changes[-1] not in ("", "0")


class Bug:
    """Plants a crash in every process, and restarts those that die, as the systemd unit does."""

    def __init__(self, c, failpoint, action="crash"):
        self.c = c
        self.deaths_max = DEATHS_MAX[action]
        self.deaths = dict.fromkeys(c.nodes(), 0)
        self.keys = itertools.count()
        self.loaded = []  # into the table `other`
        tide.write_atomically(c.failpoint_file, f"{failpoint} {action} 1\n")

    def supervise(self):
        for node in self.deaths:
            if not node.alive():
                self.deaths[node] += 1
                assert self.deaths[node] <= self.deaths_max, f"{node} keeps crashing"
                node.start(wait=False)

    def run_until(self, what, condition, trigger=lambda: None):
        def step():
            self.supervise()
            with contextlib.suppress(*tide.NETWORK_ERRORS):
                trigger()
            self.supervise()
            with contextlib.suppress(*tide.NETWORK_ERRORS, KeyError, TypeError):
                return condition()

        return tide.wait_until(what, step)

    def wait_quarantined(self, work, trigger=lambda: None):
        def find():
            entries = problem(self.c, "work_quarantined")["tables"]
            return next((e for e in entries if re.fullmatch(work, e["name"])), None)

        entry = self.run_until(f"{work} is quarantined", find, trigger)
        self.run_until("all know it", lambda: all(map(observes_quarantine, self.c.participants)))
        return entry

    def check_contained(self, trigger=lambda: None):
        """Once the nodes are back, none dies, and each load into the other table succeeds."""
        self.run_until("the nodes are back", lambda: all(node.ready() for node in self.deaths))
        self.c.wait_ready()
        self.c.wait_repaired()
        for _ in range(10):
            trigger()
            self.loaded.append(next(self.keys))
            self.c.load_ok("other", f"{self.loaded[-1]}\t1\n")
        # A new leader learns of the crashes with the nodes' next heartbeats.
        tide.wait_until("the crashes are listed", lambda: problem(self.c, "recent_crashes"))
        assert all(node.alive() for node in self.deaths)

    def fix(self):
        tide.write_atomically(self.c.failpoint_file, "")

    def fix_and_restart(self):
        """The steps of the runbook."""
        self.fix()
        for node in filter(self.deaths.get, self.deaths):
            node.stop()
            node.start()
            self.c.wait_ready()
        tide.wait_until("the quarantine ends", lambda: not problem(self.c, "work_quarantined"))
        tide.wait_until(
            "all know it", lambda: not any(map(observes_quarantine, self.c.participants))
        )
        self.c.wait_repaired()
        assert keys_of(self.c, "other") == self.loaded


def table_id(c, name):
    return next(t["id"] for t in c.status("/api/_tables")["tables"] if t["table"] == name)


@pytest.mark.long
def test_flush(cluster):
    c = start(cluster, 3, participant=FLUSH_AT_ONCE)
    bug = Bug(c, f"compact.before_flush@{table_id(c, 't')}")
    rows = "".join(f"{k}\t1\n" for k in range(20))
    with contextlib.suppress(*tide.NETWORK_ERRORS):
        c.load("t", rows, {"label": "first"})
    entry = bug.wait_quarantined("flush")
    assert entry["table"] == "t" and "reads get slower" in entry["detail"]
    bug.check_contained(lambda: c.load_ok("t", "20\t1\n"))
    assert keys_of(c, "t") == list(range(21))
    assert c.leader().metric("tidegate_quarantined_work") == 1
    c.make_leader(c.follower())  # which has no reports at first
    c.wait_online(3)
    bug.check_contained()

    bug.fix_and_restart()
    node = c.participants[0]
    tide.wait_until("all is flushed", lambda: node.metric("tidegate_compaction_tablets") == 0)
    assert keys_of(c, "t") == list(range(21))


@pytest.mark.long
@pytest.mark.parametrize("kind", ["SELECT", "read"])
def test_query(cluster, kind):
    c = start(cluster)
    c.load_ok("t", "1\t1\n2\t1\n")
    c.sql("CREATE USER second IDENTIFIED BY 'pw'")
    c.sql("GRANT SELECT_PRIV ON d.t TO second")
    bug = Bug(c, "read.state_taken@t")
    rows = "[[2]]" if kind == "SELECT" else '{"k":2,"v":1}'

    def query(**auth):
        if kind == "SELECT":
            return select(c, **auth)
        return tide.request(c.address(), "GET", "/api/d/t/_scan", **auth).text()

    def is_refused():
        assert f"{kind} on d.t for user root is quarantined after" in query()

    assert bug.wait_quarantined(f"{kind} on d.t for user root", query)["table"] == "t"
    bug.check_contained(is_refused)
    assert not any("access denied" in node.log() for node in c.nodes())
    bug.fix()
    assert rows in query(auth=tide.basic_auth("second", "pw"))
    bug.fix_and_restart()
    assert rows in query() and keys_of(c, "t") == [1, 2]


@pytest.mark.long
def test_load(cluster):
    c = start(cluster)
    precommitted = c.precommit("t", "-1\t1\n")
    bug = Bug(c, "recv.mid_body@t")

    def load():
        return c.load("t", LARGE_BODY, {"label": "large"})

    bug.wait_quarantined("load on d.t for user root", load)
    bug.check_contained(lambda: tide.assert_load_failed(load(), "is quarantined after"))
    c.commit(precommitted)
    bug.fix_and_restart()
    c.load_eventually("t", LARGE_BODY, {"label": "large"})
    assert c.sql("SELECT COUNT(*) FROM d.t")["data"] == [[50001]]


@pytest.mark.long
def test_routine_load(cluster, broker):
    c = start(cluster)
    broker.create_topic("t", 1)
    broker.produce("t", [f"{k}\t1" for k in range(5)])
    bug = Bug(c, "task.before_run@t")
    job = Job(c, broker.address, "t")
    bug.run_until("the job is paused", lambda: job.show()["State"] == "PAUSED")
    job.wait_paused("its tasks have crashed participants")
    bug.check_contained()
    bug.fix()
    job.control("RESUME")
    job.wait_keys(range(5))


@pytest.mark.long
@pytest.mark.parquet
def test_export(cluster):
    c = start(cluster)
    c.load_ok("t", "1\t1\n")
    bug = Bug(c, "export.loaded@e")
    c.sql(f"CREATE EXPORT d.e ON t TO '{c.folder}/exports/e'")
    bug.run_until(
        "the export is paused", lambda: "crashed participants" in str(c.sql("SHOW EXPORT", "d"))
    )
    bug.check_contained()
    bug.fix()
    c.sql("RESUME EXPORT d.e")
    tide.wait_until(
        "the table is exported", lambda: list(Path(c.folder).glob("exports/e/**/*.parquet"))
    )


@pytest.mark.long
@pytest.mark.parquet
@pytest.mark.parametrize("coordinators", [1, 3])
def test_daemon(cluster, coordinators):
    c = start(cluster, coordinators, 1)
    c.load_ok("t", "1\t1\n")
    bug = Bug(c, "job.before_plan")
    with contextlib.suppress(*tide.NETWORK_ERRORS, AssertionError):
        c.sql(f"CREATE EXPORT d.e ON t TO '{c.folder}/exports/e'")
    assert "no load job or export runs" in bug.wait_quarantined("daemon job")["detail"]
    bug.check_contained()
    bug.fix_and_restart()
    tide.wait_until(
        "the table is exported", lambda: list(Path(c.folder).glob("exports/e/**/*.parquet"))
    )


# ---- deaths without a crash report ----


def end_during_a_read(c, number, deaths):
    """Sends the signal once the participant has recorded a read that ran at so many deaths."""
    node = c.participants[0]

    def read():
        with contextlib.suppress(*tide.NETWORK_ERRORS):
            node.get("/api/d/t/_scan")

    def is_recorded():
        content = Path(node.data, "running").read_bytes()
        if len(content) < RUNNING_FILE.size:
            return False
        return RUNNING_FILE.unpack_from(content) == (1, ACTIVITY_READ, deaths)

    reader = threading.Thread(target=read)
    with node.hold("read.state_taken@t") as point:
        reader.start()
        point.wait_reached()
        tide.wait_until("the read is recorded", is_recorded)
        node.signal(number)
        node.wait_exit()
    reader.join()
    node.start()
    c.wait_ready()


@pytest.mark.long
def test_work_that_was_running_at_three_kills_in_a_row(cluster):
    c = start(cluster, 1, 1)
    node = c.participants[0]
    c.load_ok("t", "1\t1\n")

    for deaths, number in enumerate([signal.SIGKILL, signal.SIGKILL, signal.SIGSEGV]):
        end_during_a_read(c, number, deaths)
    end_during_a_read(c, signal.SIGSEGV, 0)  # neither signal from outside blames the read
    for deaths in range(2):
        end_during_a_read(c, signal.SIGKILL, deaths)
    assert node.get("/api/d/t/_scan").status == 200
    for deaths in range(3):
        assert not problem(c, "work_quarantined")
        end_during_a_read(c, signal.SIGKILL, deaths)

    entry = wait_entry(c, "work_quarantined", "read on d.t for user root")
    assert "after participant 1 died 3 times while it ran" in entry["detail"]
    tide.wait_until("the participant knows it", lambda: observes_quarantine(node))
    for _ in range(2):
        response = node.get("/api/d/t/_scan")
        assert response.status == 403 and "is quarantined" in response.text()
    assert keys_of(c, "t") == [1]


@pytest.mark.long
@pytest.mark.parametrize(
    "failpoint, work",
    [
        ("compact.before_flush", "flush"),
        ("compact.before_merge", "compaction"),
        ("scrub.before_verify", "scrub"),
    ],
)
def test_work_that_gets_its_node_killed_at_once(cluster, failpoint, work):
    """The scrubber starts before the first heartbeat, and a flush just after it."""
    c = start(cluster, 1, 1, participant=["compaction_flush_rowsets=0"])
    node = c.participants[0]
    for _ in range(4):
        c.load_ok("t", "".join(f"{k}\t1\n" for k in range(20)))
    node.stop()
    node.set_option("compaction_flush_rowsets", 1)
    bug = Bug(c, f"{failpoint}@{table_id(c, 't')}", "kill")
    node.start(wait=False)

    def load():
        if work == "compaction" and node.ready():
            c.load("t", "".join(f"{k}\t1\n" for k in range(20)))

    entry = bug.wait_quarantined(work, load)
    assert entry["table"] == "t" and "died 3 times" in entry["detail"]
    c.wait_healthy()
    c.load_ok("other", "1\t1\n")
    assert keys_of(c, "t") == list(range(20)) and node.alive()
    assert problem(c, "nodes_killed")
    bug.loaded = [1]
    bug.fix_and_restart()
    assert not problem(c, "nodes_killed")


@pytest.mark.long
def test_flush_that_gets_every_replica_killed(cluster):
    c = start(cluster, participant=FLUSH_AT_ONCE)
    bug = Bug(c, f"compact.before_flush@{table_id(c, 't')}", "kill")
    with contextlib.suppress(*tide.NETWORK_ERRORS):
        c.load("t", "".join(f"{k}\t1\n" for k in range(20)))
    bug.wait_quarantined("flush")
    bug.run_until("the nodes are back", lambda: all(node.ready() for node in bug.deaths))
    c.wait_healthy()
    c.load_ok("t", "20\t1\n")
    assert keys_of(c, "t") == list(range(21))
    assert problem(c, "nodes_killed") and all(node.alive() for node in bug.deaths)


# ---- the option ----


def test_option(cluster):
    items = (
        "flush:d.t, scrub:d.missing, statement:d.t@root, load@etl, operation:d.kept, read:d.gone"
    )
    c = start(
        cluster,
        1,
        1,
        coordinator=[f"quarantine={items}"],
        participant=FLUSH_AT_ONCE,
    )
    node = c.participants[0]
    assert "there is no such table" in wait_entry(c, "work_quarantined", "scrub.*")["detail"]
    assert "there is no such table" in wait_entry(c, "work_quarantined", "read.*")["detail"]
    c.sql("CREATE USER etl IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV ON d.* TO etl")

    def load_as_etl():
        path, auth = "/api/d/other/_stream_load", tide.basic_auth("etl", "pw")
        return tide.request(node.http, "PUT", path, "1\t1\n", auth=auth).text()

    tide.wait_until("it is refused", lambda: "by the option quarantine" in load_as_etl())
    assert "SELECT on d.t for user root is quarantined by the option" in select(c)
    for statement in "SHOW CREATE TABLE d.kept", "DROP TABLE IF EXISTS d.kept":
        assert "on d.kept for user root is quarantined" in c.sql(statement, fails=True)
    c.sql("SHOW CREATE TABLE d.t")

    Bug(c, f"compact.before_flush@{table_id(c, 't')}")
    node.stop()  # its first heartbeat then brings the table's id
    node.start()
    c.wait_ready()
    for table in "t", "other":
        c.load_ok(table, "1\t1\n")
    tide.wait_until(
        "the other is flushed", lambda: node.metric("tidegate_compaction_flushes_total")
    )
    assert c.scan("t") and node.alive()


@pytest.mark.long
def test_rejected_command_of_a_daemon_waits(cluster):
    """Follows "A log entry stops the coordinators" in the runbook."""
    c = start(cluster, 1, 1, coordinator=["clean_interval_ms=50"])
    node = c.coordinators[0]
    c.load_ok("t", "1\t1\n")
    Bug(c, "hold.before_expiry")
    assert tide.request(c.address(), "POST", "/api/d/t/_hold?name=h&ttl=1").status == 200
    node.wait_exit()
    index = re.search(r"crashed while applying log index (\d+)", node.log())[1]

    def offline(*args):
        return tide.run("tidegate-coordinator", "--config", node.conf, *args, env=c.env)

    shown = offline("--show-entry", index)
    assert "HOLD_EXPIRE" in shown and "quarantine = command:NAME" in shown, shown
    offline("--reject-entry", re.search(r"--reject-entry (\S+)", shown)[1])
    node.set_option("quarantine", "command:HOLD_EXPIRE")
    node.start()
    c.load_eventually("t", "2\t1\n", {"label": "after"})
    time.sleep(1.5)  # the hold is due again, and nothing must happen
    wait_entry(c, "work_quarantined", "command HOLD_EXPIRE")
    assert keys_of(c, "t") == [1, 2]


@pytest.mark.parametrize(
    "item, error",
    [
        ("publish", "it must begin with flush"),
        ("flush:t", "DATABASE.TABLE"),
        ("flush@root", "applies only to load"),
        ("daemon:publish", "with one of limits, txn_archiver"),
        ("command:TXN_VISIBLE", "cannot be quarantined"),
        ("command:hold", "that --show-entry prints"),
    ],
)
def test_invalid_option(tmp_path, item, error):
    options = ["--data-dir", tmp_path, "--quarantine", f"gc, {item}"]
    output = tide.run("tidegate-coordinator", *options, status=2)
    assert f"invalid item '{item}'" in output and error in output
