# SPDX-License-Identifier: Apache-2.0
"""Errors keep their meaning between nodes of the previous release and of this one."""

import pytest

import tide
from mysql_client import connect, error_of, query


@pytest.mark.parametrize("upgraded", ["coordinators", "participants"])
def test_error_numbers(release, cluster, upgraded):
    c = cluster(1, 1, programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v INT", "UNIQUE")
    (node,) = getattr(c, upgraded)
    node.stop()
    node.programs = tide.BIN
    node.start()
    c.wait_healthy()
    expected = {
        "SELECT * FROM nope.t": 1049,
        "SELECT * FROM nope": 1146,
        "SELECT nope FROM t": 1054,
        "INSERT INTO t VALUES (1)": 1136,
        "CREATE TABLE t AS SELECT 1 AS a": 1050,
    }
    with connect(c.coordinators[0], database="d", autocommit=True) as db:
        assert {text: error_of(query, db, text) for text in expected} == expected


@pytest.mark.parametrize("reason", ["too many tablets", "Failed to find enough backend"])
def test_stored_error_is_the_same_in_both_releases(release, cluster, reason):
    c = cluster(3, 2, ["max_tablets=1024", "participant_lease_ms=2000"], programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", replicas=2)
    c.sql("CREATE TABLE d.filler (k INT) DISTRIBUTED BY HASH(k) BUCKETS 1000")
    node = c.follower()
    node.stop()
    node.programs = tide.BIN
    node.start()
    if "backend" in reason:
        c.wait_healthy()
        lost = c.participants[1]
        lost.kill()
        drop = ("tidegate", "node", "drop", str(lost.id), "--url", c.address())
        tide.wait_until("it is dropped", lambda: "dropped" in tide.run(*drop, status=None))
    recluster = ("recluster", "--url", c.address(), "d.t", "--buckets", "64")
    assert reason in tide.run(f"{release}/tidegate", *recluster, status=1)
    c.wait_equal_states()
