# SPDX-License-Identifier: Apache-2.0
"""Reads of earlier versions, and the order of the change feed."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone

import pytest

import tide

COLUMNS = "k INT, v VARCHAR(20)"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(3, 3, tide.WAIT_VISIBLE, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


def get(c, path):
    return c.coordinators[0].get(f"/api/d/{path}")


def changes(c, table, query):
    """Returns the operation and key of each change."""
    return [line.split(",", 2)[2] for line in c.read(table, f"_changes?columns=k&{query}")]


def test_timestamp_selects_one_version(c):
    def latest():
        return int(get(c, "times/_scan?limit=1").headers["x-tidegate-as-of"])

    c.create_table("times", COLUMNS, buckets=2)
    created = latest()
    c.load_ok("times", "1\ta\n")
    first = latest()
    c.load_ok("times", "2\tb\n")
    second = latest()
    assert created < first < second
    for us, count in (created, 0), (first - 1, 0), (first, 1), (second - 1, 1), (second, 2):
        assert c.read("times", f"_scan?order=key&as_of={us}") == ["1,a", "2,b"][:count]
    assert changes(c, "times", f"after={first - 1}&until={second}") == ["insert,1", "insert,2"]
    assert get(c, f"times/_scan?as_of={created - 10**6}").status == 404
    response = get(c, f"times/_scan?as_of={second + 3600 * 10**6}")
    assert response.status == 400 and "future" in response.text()
    assert get(c, "times/_scan?version=3").status == 404
    scan = "tidegate", "scan", "d.times", "--url", c.address(), "--as-of"
    assert tide.run(*scan, "0s ago").count("\n") == 2
    asked = re.search(r"did not exist at (\S+)Z", tide.run(*scan, "-48h", status=1))[1]
    age = datetime.now(timezone.utc) - datetime.fromisoformat(asked + "+00:00")
    assert age.days == 2


def test_latest_reads_write_no_log_entries(c):
    def count(name):
        return sum(node.metric(f"tidegate_raft_{name}_total") for node in c.coordinators)

    c.create_table("latest", COLUMNS, key="UNIQUE")
    c.load_ok("latest", "1\ta\n")
    entries, rounds = count("batches_proposed"), count("read_rounds")
    for _ in range(100):
        assert c.read("latest", "_get?key=1", node=c.participants[0].http) == ["1,a"]
    assert count("read_rounds") >= rounds + 50
    assert count("batches_proposed") < entries + 50  # background work adds a few


def test_get_and_range_at_version(c):
    c.create_table("keyed", COLUMNS, "UNIQUE", 3)
    c.load_ok("keyed", "1\ta\n2\tb\n3\tc\n4\td\n")
    c.load_ok("keyed", "2\tB\n5\te\n")
    for route, rows in [
        ("_get?key=2", "2,B"),
        ("_get?key=2&version=1", "2,b"),
        ("_get?key=5&version=1", ""),
        ("_range?from=2&to=4", "2,B 3,c"),
        ("_range?from=4&version=2", "4,d 5,e"),
        ("_range?to=3&version=1", "1,a 2,b"),
        ("_range?from=1&to=9&limit=2&columns=v", "a B"),
    ]:
        assert c.read("keyed", route) == rows.split(), route


def test_truncate_keeps_history(c):
    c.create_table("cut", COLUMNS, buckets=2)
    c.load_ok("cut", "1\ta\n")
    c.sql("TRUNCATE TABLE d.cut")
    c.load_ok("cut", "2\tb\n")
    assert [c.read("cut", f"_scan?version={v}") for v in (1, 2, 3)] == [["1,a"], [], ["2,b"]]
    assert changes(c, "cut", "after=0") == ["insert,1", "truncate", "insert,2"]


def follow(c, table):
    """Returns a function that returns the keys that have changed since its previous call."""
    position = "after=0"

    def pull(query=""):
        nonlocal position
        response = get(c, f"{table}/_changes?{position}&columns=k&format=csv{query}")
        assert response.status == 200, response.text()
        position = "token=" + response.headers["x-tidegate-token"]
        return [int(line.split(",")[-1]) for line in response.text().splitlines()]

    return pull


def test_feed_includes_late_commit(c):
    c.create_table("late", COLUMNS)
    pull = follow(c, "late")
    txns = {k: c.precommit("late", f"{k}\tx\n") for k in (1, 2)}
    for k in 2, 1:
        c.commit(txns[k])
        assert pull() == [k]
    assert pull() == []


def test_feed_exactly_once_with_concurrent_writers(c):
    def write(k):
        txn = c.precommit("busy", f"{k}\tx\n", node=c.participants[k % 3].http)
        time.sleep(k * 7 % 20 / 1000)  # commits out of order
        assert c.end_txn(txn, "commit", node=c.coordinators[k % 3].http)["status"] == "Success"

    c.create_table("busy", COLUMNS, buckets=3)
    pull, seen, keys = follow(c, "busy"), [], range(96)
    with ThreadPoolExecutor(8) as pool:
        writes = [pool.submit(write, k) for k in keys]
        while not all(write.done() for write in writes):
            seen += pull("" if len(seen) % 2 else "&limit=5")
    assert not any(write.result() for write in writes)
    assert sorted(seen + pull()) == list(keys)


def test_long_poll_wakes_on_commit(c):
    c.create_table("polled", COLUMNS)
    since = time.monotonic()
    assert changes(c, "polled", "after=0&wait_ms=300") == []
    assert time.monotonic() >= since + 0.25
    path = "/api/d/polled/_changes?after=0&wait_ms=60000"
    with tide.send(c.participants[0].http, "GET", path, {}) as sock:
        c.commit(c.precommit("polled", "1\tx\n"))
        sock.settimeout(30)
        assert tide.read_response(sock).json()["k"] == 1


def test_history_stable_across_nodes_and_restart(c):
    def history(node=None):
        return [c.read("kept", f"_scan?order=key&version={v}", node=node) for v in range(6)]

    c.create_table("kept", COLUMNS, "UNIQUE", 4)
    for i in range(5):
        c.load_ok("kept", f"1\tone-{i}\n{10 + i}\tx\n3\tthree-{i}\n")
    before = history()
    assert (before[0], before[2]) == ([], ["1,one-1", "3,three-1", "10,x", "11,x"])
    assert all(history(node.http) == before for node in c.participants)
    c.tool("restart")
    assert history() == before
