# SPDX-License-Identifier: Apache-2.0
"""The status names a mirror that is not current, and each table that is not the source's."""

import contextlib
import signal

import pytest

import tide
from mirrored import Mirrored

OVERDUE = {"writer_overdue": {"_mirror"}}
STOPPED = {"tables_stopped": {"keyless"}}


@pytest.fixture
def m(postgres, node, monkeypatch):
    monkeypatch.setenv("TIDEGATE_TEST_MIRROR_DEADLINE_S", "4")
    with contextlib.closing(Mirrored(postgres, node)) as pair:
        pair.source(
            "CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'first row')"
        )
        yield pair


def wait_reported(m, expected):
    def reported():
        problems = m.cluster.status("/api/status")["problems"]
        found = {p["name"]: {t["table"] for t in p["tables"] if t["db"] == m.db} for p in problems}
        return {name: tables for name, tables in found.items() if tables}

    tide.wait_until(f"the status has {expected}", lambda: reported() == expected)


def due_in_s(m):
    """None without a deadline. Also empties the list of tables."""
    path = f"/api/{m.db}/_mirror/_freshness"
    response = tide.request(m.cluster.address(), "POST", path, '{"incomplete": []}')
    return response.json()["data"].get("due_in_s")


def test_frozen_and_ended_mirrors(m):
    child = m.start()
    m.wait_equal()
    child.send_signal(signal.SIGSTOP)
    wait_reported(m, OVERDUE)
    child.send_signal(signal.SIGCONT)
    wait_reported(m, {})
    child.terminate()
    child.wait()
    wait_reported(m, OVERDUE)
    m.run("--verify")
    assert due_in_s(m) == 0
    m.run("--once")
    assert due_in_s(m) is None


def test_a_mirror_that_runs_but_is_behind(m):
    proxy = m.use_proxy()
    m.start()
    m.wait_equal()
    proxy.rate = 50_000
    m.source("""DO $$ BEGIN SET synchronous_commit = off; FOR k IN 2..2000 LOOP
        INSERT INTO t VALUES (k, repeat('x', 5000)); COMMIT; END LOOP; END $$""")
    wait_reported(m, OVERDUE)
    rows = m.scan("t")[0].num_rows
    tide.wait_until("it still commits", lambda: m.scan("t")[0].num_rows > rows + 10)
    assert due_in_s(m) == 0
    proxy.rate = None
    wait_reported(m, {})


def test_once_keeps_the_deadline_of_the_mirror_that_made_way(m):
    m.source("CREATE TABLE late (k int PRIMARY KEY)")
    running = m.start()
    m.wait_equal()
    with m.postgres.connect(m.db) as migration:
        migration.execute("BEGIN; LOCK late")
        m.target("INSERT INTO late VALUES (1)")  # causes a copy, which waits for the lock
        once = m.start("--once")
        tide.wait_until("it makes way", lambda: "making way" in m.log())
        tide.wait_until("--once runs", lambda: m.log().count("following lsn") >= 2)
        running.kill()
        once.send_signal(signal.SIGSTOP)
        wait_reported(m, OVERDUE | {"tables_incomplete": {"late"}})
        once.send_signal(signal.SIGCONT)
        wait_reported(m, {"tables_incomplete": {"late"}})
    assert once.wait() == 0
    wait_reported(m, OVERDUE)


def test_death_in_the_first_copy(m):
    with m.use_proxy().hold(b"first row") as wait_held:
        child = m.start()
        wait_held()
        child.kill()
    wait_reported(m, OVERDUE | {"tables_incomplete": {"t"}})
    m.run("--drop")
    wait_reported(m, {})


def test_stopped_table(m):
    m.source("CREATE TABLE keyless (k int)")
    m.run("--once", status=1)
    wait_reported(m, STOPPED)
    m.start()
    m.source("INSERT INTO t VALUES (2)")
    tide.wait_until("it follows", lambda: m.scan("t")[0].num_rows == 2)
    tide.run("tidegate", "clear-writer", f"{m.db}._mirror", "--url", m.cluster.address())
    tide.wait_until(
        "it is declared again", lambda: m.cluster.leader().metric("tidegate_tables_stopped")
    )
    m.source("ALTER TABLE keyless ADD PRIMARY KEY (k)")
    m.wait_equal()
    wait_reported(m, {})
