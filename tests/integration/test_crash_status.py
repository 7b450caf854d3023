# SPDX-License-Identifier: Apache-2.0
"""The log, the status and the metrics name work that crashes a node or makes no progress."""

import contextlib
import re

import pytest

import tide

pytestmark = pytest.mark.unsanitized  # the harness fails a test after a sanitizer's report

FLUSH_AT_ONCE = ["compaction_flush_rowsets=1", "compaction_idle_ms=100"]


def problem(c, name, user=None):
    auth = {"auth": user} if user else {}
    status = tide.request(c.address(), "GET", "/api/status", **auth).json()["data"]
    return next((p for p in status["problems"] if p["name"] == name), None)


def wait_entry(c, name, work):
    """Returns the entry of a problem whose work matches a regular expression."""

    def find():
        entries = (problem(c, name) or {}).get("tables", [])
        return next((e for e in entries if re.fullmatch(work, e["name"])), None)

    return tide.wait_until(f"{name} lists {work}", find)


def crash(node, failpoint, trigger, work):
    offset = node.log_size()
    node.crash_at(failpoint)
    with contextlib.suppress(*tide.NETWORK_ERRORS):
        trigger()
    node.wait_exit()
    assert re.search(f'crash activity work="{work}"', node.log(offset)), node.log_tail()
    node.start()
    node.wait_ready()


def one_table(cluster, coordinators=1, **options):
    c = cluster(coordinators, 1, failpoints=True, **options)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v INT", key="UNIQUE")
    return c


def test_crashes_of_requests_name_user_and_table(cluster):
    c = one_table(cluster)
    node = c.participants[0]
    c.load_ok("t", "1\t1\n")
    c.sql("CREATE USER other IDENTIFIED BY 'pw'")
    c.sql("GRANT SELECT_PRIV ON d.t TO other")
    started = node.metric("tidegate_start_time_seconds")
    assert started > 0 and node.metric("tidegate_recent_crashes") == 0

    for _ in range(2):
        crash(
            node,
            "read.state_taken",
            lambda: c.read("t", node=node.http),
            "read on d.t for user root",
        )
    body = "".join(f"{k}\t1\n" for k in range(50000))
    crash(
        node,
        "recv.mid_body",
        lambda: c.load("t", body, node=node.http),
        "load on d.t for user root",
    )

    load = wait_entry(c, "recent_crashes", "load on d.t for user root")
    assert (load["db"], load["table"]) == ("d", "t")
    assert load["detail"].startswith("1 crash of participant 1, last SIGABRT")
    assert wait_entry(c, "recent_crashes", "read on .*")["detail"].startswith("2 crashes of")
    assert node.metric("tidegate_recent_crashes") == 3
    assert problem(c, "recent_crashes", tide.basic_auth("other", "pw")) is None

    node.kill()  # a node that keeps crashing is mostly down
    tide.wait_until("the node is down", lambda: problem(c, "no_participants"))
    assert problem(c, "recent_crashes")["nodes"][0]["condition"] == "down"


def test_crash_of_a_flush_names_the_table_after_a_rename(cluster):
    c = one_table(cluster, participant=FLUSH_AT_ONCE)
    work = r"flush of tablet \d+"
    crash(c.participants[0], "compact.before_flush", lambda: c.load("t", "1\t1\n"), work)
    c.sql("ALTER TABLE d.t RENAME u")
    tide.wait_until(
        "the new name is listed", lambda: wait_entry(c, "recent_crashes", work)["table"] == "u"
    )


@pytest.mark.parquet
def test_crash_of_an_export_names_the_job(cluster):
    c = one_table(cluster)
    create = f"CREATE EXPORT d.e ON t TO '{c.folder}/exports/e'"
    crash(c.participants[0], "export.loaded", lambda: c.sql(create), "export d.e")
    assert wait_entry(c, "recent_crashes", "export d.e")["table"] == "t"


def test_crash_of_a_daemon_is_reported_by_the_next_leader(cluster):
    c = one_table(cluster, coordinators=3)
    leader, node = c.leader(), c.participants[0]
    crash(
        leader,
        "coord.visible_proposed",
        lambda: c.load("t", "1\t1\n", node=node.http),
        "daemon publish",
    )
    entry = wait_entry(c, "recent_crashes", "daemon publish")
    assert (entry["db"], entry["table"]) == ("*", "*")
    assert entry["detail"].startswith(f"1 crash of coordinator {leader.id},")
    assert leader.metric("tidegate_recent_crashes") == 1


@pytest.mark.parquet
def test_stalled_flush_and_export_are_named_until_they_continue(cluster):
    c = one_table(cluster, participant=[*FLUSH_AT_ONCE, "stall_report_s=1"])
    node = c.participants[0]
    with node.hold("compact.before_flush"), node.hold("export.loaded"):
        c.load_ok("t", "1\t1\n")
        c.sql(f"CREATE EXPORT d.e ON t TO '{c.folder}/exports/e'")
        for work in r"flush of tablet \d+", "export d.e":
            entry = wait_entry(c, "work_stalled", work)
            assert entry["table"] == "t" and "no progress on participant 1" in entry["detail"]
        assert node.metric("tidegate_stalled_work") == 2
    tide.wait_until("the work continues", lambda: problem(c, "work_stalled") is None)


@pytest.mark.long
def test_failing_compaction_names_table_and_cause(cluster):
    c = one_table(cluster, participant=FLUSH_AT_ONCE)
    failures = "".join(f"compact.before_build error 1{' ' * i}\n" for i in range(20))
    tide.write_atomically(c.failpoint_file, failures)
    c.load_ok("t", "1\t1\n")

    entry = wait_entry(c, "compaction_failing", r"flush of tablet \d+")
    assert (entry["db"], entry["table"]) == ("d", "t")
    assert "on participant 1" in entry["detail"] and "memory" in entry["detail"]
