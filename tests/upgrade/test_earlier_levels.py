# SPDX-License-Identifier: Apache-2.0
"""Clusters that began below the lowest feature level of this build. The previous release makes one
with hold_feature_level."""

import hashlib
import json
import os
import re
import subprocess
from pathlib import Path

import pytest

import routine_load
import tide
from export_history import Export
from test_release import (
    LEVEL,
    check_level_2,
    latest_rows,
    observe,
    populate,
    populate_level_2,
    upgrade_at_once,
)

HELD = "hold_feature_level=true"
REFUSAL = f"would be replayed from feature level {LEVEL - 2}"


def raise_level(c):
    for node in c.coordinators:
        node.stop()
        node.set_option("hold_feature_level", "false")
    c.start_stopped()
    for node in c.coordinators:
        tide.wait_until(
            "the level rises", lambda n=node: n.metric("tidegate_feature_level") == LEVEL - 1
        )
    c.wait_healthy()


def take_snapshot(node):
    """Runs the script of docs/operate/upgrading.md, with the node's release."""
    page = (tide.SOURCE / "docs/operate/upgrading.md").read_text()
    script = re.search(r"```bash\n *data_dir=\S+\n(.*?)```", page, re.S)[1]
    path = f"{node.programs}:{os.environ['PATH']}"
    env = os.environ | {"PATH": path, "TIDEGATE_URL": node.http, "data_dir": str(node.data)}
    subprocess.run(["bash", "-euc", script], env=env, check=True, timeout=5 * tide.DEADLINE_S)


def start_held(cluster, release, options=(), participant=()):
    """The small snapshot_bytes only makes take_snapshot quicker."""
    return cluster(1, 1, [HELD, "snapshot_bytes=1m", *options], participant, programs=release)


def prepare_upgrade(c):
    raise_level(c)
    take_snapshot(c.leader())


def files(node):
    return {
        path: path.is_file() and hashlib.sha256(path.read_bytes()).digest()
        for path in Path(node.data).rglob("*")
    }


def snapshots(node):
    """The metadata files of the node's snapshots, oldest first."""
    found = Path(node.data, "raft").glob("snapshot-*.meta")
    return sorted(found, key=lambda path: int(path.name.split("-")[2]))


def assert_refused_unchanged(node):
    release = node.programs
    node.kill()  # leaves open segments, which libraft would close
    before = files(node)
    assert re.search(f"{REFUSAL}.*upgrading.md", node.refuses(tide.BIN))
    assert files(node) == before
    node.programs = release


@pytest.mark.parametrize("has_snapshot", [False, True])
def test_directory_is_refused_until_the_remedy(release, cluster, s3, has_snapshot):
    c = start_held(cluster, release)
    (coordinator,), (participant,) = c.coordinators, c.participants
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(c, "d", s3)
    if has_snapshot:
        take_snapshot(coordinator)
    populate_level_2(c, "d")
    expected = observe(c, participant, "d")
    assert_refused_unchanged(coordinator)
    raise_level(c)
    assert len(snapshots(coordinator)) == has_snapshot
    assert_refused_unchanged(coordinator)

    c.start_stopped()
    c.wait_healthy()
    take_snapshot(coordinator)
    upgrade_at_once(c)
    assert observe(c, participant, "d") == expected
    check_level_2(c, "d")
    c.sql("RECOVER TABLE d.dropped")
    assert c.scan("dropped") == c.scan("journal")


def test_no_fallback_to_an_earlier_snapshot(release, cluster):
    c = start_held(cluster, release)
    (node,) = c.coordinators
    take_snapshot(node)
    prepare_upgrade(c)
    node.kill()
    snapshots(node)[-1].unlink()
    assert_refused_unchanged(node)


def test_participant_is_refused_and_can_go_back(release, cluster):
    c = start_held(cluster, release)
    (node,) = c.participants
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", b"1\n")
    assert f"the cluster is at feature level {LEVEL - 2}" in node.refuses(tide.BIN)
    node.programs = release
    node.start()
    c.wait_healthy()
    assert c.scan("t") == [["1"]]


@pytest.mark.parametrize("sent", ["entries", "snapshot"])
def test_new_coordinator_refuses_what_an_old_leader_sends(release, cluster, sent):
    c = cluster(3, 1, [HELD, "snapshot_bytes=1m"], programs=release)
    node = c.follower()
    for _ in range(4 if sent == "snapshot" else 0):  # until the log's start is discarded
        take_snapshot(c.leader())
    node.stop()
    node.wipe()
    log = node.refuses(tide.BIN)
    assert REFUSAL in log and ("restore snapshot" in log) == (sent == "snapshot")
    c.sql("CREATE DATABASE d")

    node.programs = release
    raise_level(c)
    take_snapshot(node)
    node.stop()
    node.programs = tide.BIN
    node.start()
    c.wait_equal_states()


@pytest.mark.parametrize("is_held", ["true", "false"])
def test_upgraded_leader_sends_no_earlier_entries(release, cluster, is_held):
    c = start_held(cluster, release)
    prepare_upgrade(c)
    c.leader().set_option("hold_feature_level", is_held)
    c.programs = tide.BIN
    c.tool("restart")
    c.tool("add-coordinator")
    c.wait_equal_states()


def test_backup_restores_into_a_new_cluster(release, cluster, s3, tmp_path):
    old, new = start_held(cluster, release), cluster()
    old.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate(old, "d", s3)
    populate_level_2(old, "d")
    tide.run(f"{release}/tidegate", "backup", "create", "--url", old.address(), "-D", "d", tmp_path)
    tide.run("tidegate", "backup", "restore", "--url", new.address(), tmp_path)
    assert latest_rows(new.participants[0], "d") == latest_rows(old.participants[0], "d")
    check_level_2(new, "d")
    assert new.load("types", b"", {"label": "used"})["ExistingJobStatus"] == "FINISHED"


def test_jobs_and_exports_continue(release, cluster, broker, tmp_path):
    """The exports have no key files, and the job's cursor has no spare fingerprint."""
    c = start_held(cluster, release, participant=[f"export_folders={tmp_path}"])
    c.lake = tmp_path
    job = routine_load.start(c, broker.address, "streamed")
    broker.produce("streamed", routine_load.messages([0]))
    job.wait_keys([0])
    copied, merged = (Export(c, name, "(k INT, v INT) UNIQUE KEY(k)") for name in ("t", "u"))
    for export in copied, merged:
        export.insert(range(0, 160, 2))
        export.start().check()
        export.insert([1, 3, 100], 1)
        export.check()
    prepare_upgrade(c)
    assert not any("keys" in name for name in merged.objects())
    before = set(merged.check().files(2))
    upgrade_at_once(c)

    broker.produce("streamed", routine_load.messages([1]))
    job.wait_keys([0, 1])
    merged.sql("PAUSE EXPORT @")
    merged.sql("ALTER EXPORT @ PROPERTIES ('write_mode' = 'merge-on-read')")
    merged.sql("RESUME EXPORT @")
    for export in copied, merged:
        export.insert([1, 5, 158], 2)
    copied.check()
    table = merged.check()
    assert before < set(table.files(3)) and len(table.deletes(3)) == 2


def test_definitions_and_precommitted_loads_keep_their_meaning(release, cluster):
    c = start_held(cluster, release)
    uuid = "ABCDEF00-0000-4000-8000-000000000000"
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.spelled (k UUID PRIMARY KEY, n INT)")
    c.sql("""CREATE TABLE d.t (k INT, a INT, b INT) UNIQUE KEY(k)
        PROPERTIES ('enable_unique_key_merge_on_write' = 'true')""")
    c.sql(f"INSERT INTO d.spelled VALUES ('{uuid}', 1)")
    c.sql("INSERT INTO d.t VALUES (1, 1, 2), (2, 3, 4)")
    headers = {"format": "json", "envelope": "debezium", "two_phase_commit": "true"}
    event = {"op": "d", "before": {"k": 2}, "after": None, "source": {}}
    deletion = c.load_ok("t", json.dumps(event), headers)["TxnId"]
    prepare_upgrade(c)
    upgrade_at_once(c)

    c.commit(deletion)
    c.sql("UPDATE d.t SET a = b, b = a")
    assert c.scan("t") == [["1", "2", "1"]]
    c.sql(f"REPLACE INTO d.spelled VALUES ('{uuid}', 2)")
    assert c.scan("spelled") == [[uuid, "2"]]
