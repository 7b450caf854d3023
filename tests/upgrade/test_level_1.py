# SPDX-License-Identifier: Apache-2.0
"""Clusters that began at feature level 1, which release 0.2.0 makes with hold_feature_level."""

import hashlib
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

import tide
from test_release import (
    check_level_2,
    latest_rows,
    observe,
    populate,
    populate_level_2,
    upgrade_at_once,
)

HELD = "hold_feature_level=true"
REFUSAL = "is at feature level 1, which this release does not support; run release 0.2.0"


def raise_level(c):
    """As docs/operate/upgrading.md says."""
    for node in c.coordinators:
        node.stop()
        node.set_option("hold_feature_level", "false")
    c.start_stopped()
    for node in c.coordinators:
        tide.wait_until("the level rises", lambda n=node: n.metric("tidegate_feature_level") == 2)
    for node in c.participants:
        tide.wait_until("the participant knows", Path(node.data, "intent-log").exists)


def files(node):
    return {
        path: path.is_file() and hashlib.sha256(path.read_bytes()).digest()
        for path in Path(node.data).rglob("*")
    }


@pytest.mark.parametrize("has_snapshot", [False, True])
def test_directories_are_refused_until_the_level_rises(release, cluster, s3, has_snapshot):
    c = cluster(1, 1, [HELD] + ["snapshot_bytes=64k"] * has_snapshot, programs=release)
    (coordinator,), (participant,) = c.coordinators, c.participants

    def snapshots():
        return set(Path(coordinator.data, "raft").glob("snapshot-*.meta"))

    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(c, "d", s3, utc_offset=8)
    c.create_table("filler", "k INT", buckets=64)
    if has_snapshot:
        rows = "\n".join(map(str, range(500)))
        tide.wait_until("a snapshot is taken", lambda: c.load_ok("filler", rows) and snapshots())
    c.sql("DROP TABLE d.filler")
    expected = observe(c, participant, "d")
    for node in participant, coordinator:
        node.kill()  # leaves open segments, which libraft would close
        before = files(node)
        assert f"data_dir {REFUSAL}" in node.refuses(tide.BIN)
        assert files(node) == before
        node.programs = release

    coordinator.set_option("snapshot_bytes", "64m")
    of_level_1 = snapshots()
    raise_level(c)
    c.wait_healthy()
    populate_level_2(c, "d")
    assert snapshots() == of_level_1 and bool(of_level_1) == has_snapshot
    upgrade_at_once(c)
    assert observe(c, participant, "d") == expected
    check_level_2(c, "d")


def test_both_releases_replay_the_log_alike(release, cluster, s3):
    c = cluster(3, 3, [HELD], programs=release)
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(c, "d", s3, utc_offset=8)
    c.sql("DROP TABLE d.sums")
    raise_level(c)
    node = c.follower()
    node.stop()
    node.programs = tide.BIN
    node.start()
    c.make_leader(node)
    c.wait_equal_states()


def test_new_nodes_do_not_serve(release, cluster):
    c = cluster(3, 1, [HELD], programs=release)
    (participant,) = c.participants
    participant.stop()
    participant.wipe()
    participant.set_option("participant_id", "9")
    assert f"the cluster {REFUSAL}" in participant.refuses(tide.BIN)

    # A follower, and a leader. Each directory is marked as one that this release created.
    for node in c.follower(), cluster(1, 1, [HELD], programs=release).leader():
        lock = Path(node.data, "lock")
        lock.write_text(lock.read_text().strip() + " 2\n")
        assert f"the cluster {REFUSAL}" in node.refuses(tide.BIN)


def test_backup_restores_into_a_new_cluster(release, cluster, s3, tmp_path):
    old, new = cluster(1, 1, [HELD], programs=release), cluster()
    old.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(old, "d", s3, utc_offset=8)
    tide.run(f"{release}/tidegate", "backup", "create", "--url", old.address(), "-D", "d", tmp_path)
    tide.run("tidegate", "backup", "restore", "--url", new.address(), tmp_path)
    assert latest_rows(new.participants[0], "d") == latest_rows(old.participants[0], "d")
    assert new.load("types", b"", {"label": "used"})["ExistingJobStatus"] == "FINISHED"
    assert "+08:00" in new.sql("SHOW CREATE TABLE d.daily")["data"][0][1]


def test_generated_keys_avoid_those_of_level_1(release, cluster):
    c = cluster(1, 1, [HELD], programs=release)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k BIGINT NOT NULL AUTO_INCREMENT, v STRING", "UNIQUE")
    c.load_ok("t", b"1\ta\n2\tb\n6\tc\n")
    c.sql("DELETE FROM d.t WHERE k = 6")
    pending = c.load_ok("t", b"4\td\n", {"two_phase_commit": "true"})
    raise_level(c)
    upgrade_at_once(c)
    c.load_eventually("t", b"e\n", {"columns": "v", "label": "e"})
    c.commit(pending["TxnId"])
    c.sql("INSERT INTO d.t (v) VALUES ('f')")
    assert [row[1] for row in c.scan("t")] == list("abedf")
    assert tide.request(c.address(), "POST", "/api/d/t/_restore?version=1").status == 200
    c.sql("INSERT INTO d.t (v) VALUES ('g')")
    assert [row[1] for row in c.scan("t")] == list("abcg")


def test_cluster_and_tables_keep_their_zone(release, cluster):
    c = cluster(1, 1, [HELD], programs=release)
    c.sql("CREATE DATABASE d")
    ttl = "'row_ttl.column' = 'seen', 'row_ttl.seconds' = '3600'"
    tables = {
        "utc": ("DUPLICATE KEY(k)", ttl + ", 'row_ttl.time_zone' = 'UTC'"),
        "ttl": ("DUPLICATE KEY(k)", ttl),
        "dynamic": (
            "DUPLICATE KEY(k, seen) PARTITION BY RANGE(seen) ()",
            "'dynamic_partition.time_unit' = 'HOUR', 'dynamic_partition.end' = '1'",
        ),
        "sequenced": ("UNIQUE KEY(k)", "'function_column.sequence_col' = 'seen'"),
    }
    for name, (model, properties) in tables.items():
        c.sql(f"""CREATE TABLE d.{name} (k INT, seen DATETIME DEFAULT CURRENT_TIMESTAMP) {model}
            DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ({properties})""")
    raise_level(c)
    upgrade_at_once(c)

    def offsets(table):
        """The hours by which a loaded instant and a default are stored ahead of UTC."""
        now = datetime.now(UTC).replace(microsecond=0)
        c.load_ok(table, f"1\t{now.isoformat()}")
        c.load_ok(table, "2", {"columns": "k"})
        times = [datetime.fromisoformat(seen + "Z") for _, seen in sorted(c.scan(table))]
        return [round((time - now) / timedelta(hours=1)) for time in times]

    assert c.sql("SELECT @@global.time_zone")["data"] == [["+08:00"]]
    assert offsets("utc") == [8, 0]
    c.sql("SET GLOBAL time_zone = '-02:00'")
    for name in "ttl", "dynamic", "sequenced":
        definition = c.sql(f"SHOW CREATE TABLE d.{name}")["data"][0][1]
        assert re.findall(r'time_zone" = "(.*)"', definition) == ["+08:00"]
        assert offsets(name) == [8, 8]
