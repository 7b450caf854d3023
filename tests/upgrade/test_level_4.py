# SPDX-License-Identifier: Apache-2.0
"""Clusters at feature level 4, the lowest that this build serves.

Release 0.4.0 makes their data. While the level is held, it must also be able to read what this build
writes, which shows that the features of later levels are off."""

import re
from pathlib import Path

import routine_load
import tide
from export_history import Export
from test_compression import TEXT_BYTES, compacted_bytes, create, load_digests
from test_release import (
    HELD,
    LEVEL,
    check_all,
    check_level_2,
    check_level_4,
    latest_rows,
    observe,
    populate,
    populate_level_2,
    populate_level_4,
    populate_level_5,
    switch,
    upgrade_at_once,
    wait_level,
)
from test_snapshots import grow_state


def populate_to_level_4(c, db, s3):
    populate(c, db, s3)
    populate_level_2(c, db)
    populate_level_4(c, db)


def test_level_stays_while_held_and_then_rises_in_one_step(oldest, cluster, s3, tmp_path):
    c = cluster(1, 1, ["snapshot_bytes=64k"], programs=oldest)
    (coordinator,), (participant,) = c.coordinators, c.participants
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate_to_level_4(c, "old", s3)
    c.sql("CREATE DATABASE d")
    grow_state(c, "large")
    expected = observe(c, participant, "old")
    tide.run(f"{oldest}/tidegate", "backup", "create", "--url", c.address(), "-D", "old", tmp_path)

    def check(level):
        for db in "old", "held":
            assert observe(c, participant, db) == expected
            check_level_2(c, db)
            check_level_4(c, db)
        assert coordinator.metric("tidegate_feature_level") == level

    switch(c, tide.BIN, is_held=True)
    populate_to_level_4(c, "held", s3)
    grow_state(c, "larger")
    check(4)
    switch(c, oldest, is_held=False)
    check(4)

    offset = coordinator.log_size()
    upgrade_at_once(c)
    check(LEVEL)
    assert re.findall(r"feature_level_raised level=(\d+)", coordinator.log(offset)) == [str(LEVEL)]
    populate_level_5(c, "old")
    check_all(c, "old")

    restored = cluster()
    tide.run("tidegate", "backup", "restore", "--url", restored.address(), tmp_path)
    assert latest_rows(restored.participants[0], "old") == latest_rows(participant, "old")
    check_level_4(restored, "old")


def test_previous_release_replays_level_4_alike(release, cluster, s3):
    """That release makes a cluster of level 4 with hold_feature_level."""
    c = cluster(3, 1, [HELD], programs=release)
    new, *others = c.coordinators
    c.sql("CREATE USER reader IDENTIFIED BY 'secret'")
    populate_to_level_4(c, "old", s3)
    for node in new, *c.participants:
        node.stop()
        node.programs = tide.BIN
        node.start()
    c.wait_healthy()
    c.make_leader(new)
    populate_to_level_4(c, "new", s3)
    c.wait_equal_states()
    assert {node.metric("tidegate_feature_level") for node in (new, *others)} == {4}


def test_new_encodings_wait_for_the_level(oldest, cluster):
    c = cluster(1, 1, programs=oldest)
    wait_level(c, 4)
    c.sql("CREATE DATABASE d")
    create(c, "t", "lz4")  # without effect in that release
    rows = load_digests(c, "t", 0, 4)

    switch(c, tide.BIN, is_held=True)
    create(c, "early", "lz4")
    assert "compression" not in str(c.sql("SHOW CREATE TABLE d.early"))
    create(c, "z", "zstd")
    rows += load_digests(c, "t", 1, 4)
    assert compacted_bytes(c, "t") > 2 * TEXT_BYTES
    rows += load_digests(c, "t", 2, 4)

    switch(c, oldest, is_held=False)
    assert c.scan("t") == sorted(rows)

    upgrade_at_once(c)
    create(c, "fast", "lz4")
    assert "compression" in str(c.sql("SHOW CREATE TABLE d.fast"))
    assert c.scan("t") == sorted(rows)
    rows += load_digests(c, "t", 3, 4)
    assert c.scan("t") == sorted(rows)
    compacted_bytes(c, "t")
    node = c.participants[0]
    tide.wait_until(
        "the merged rows use zstd", lambda: node.metric("tidegate_run_bytes") < 0.7 * 4 * TEXT_BYTES
    )
    assert c.scan("t") == sorted(rows)


def test_features_of_level_5_are_off(oldest, cluster, broker, tmp_path):
    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"], programs=oldest)
    c.lake = tmp_path
    switch(c, tide.BIN, is_held=True)
    job = routine_load.start(c, broker.address, "streamed")
    broker.produce("streamed", ["1.5\ta"])
    job.wait_keys([1])

    c.create_table("t", "k INT, v INT")
    assert c.load_ok("t", "1\tx")["NumberChangedValues"] == 1
    txn = c.begin("joined")
    c.precommit("t", "2\t2", {"txn_id": txn, "label": "part"})
    c.commit(txn)

    export = Export(c, "exported", "(k INT, v INT) UNIQUE KEY(k)")
    export.insert([1])
    export.start().wait()
    export.insert([1, 2], 1)
    assert len(export.check().data_files(2)) == 1  # the updated row has no file of its own
    assert c.leader().metric("tidegate_tables_inexact") == 0

    switch(c, oldest, is_held=False)
    assert c.scan("t") == [["1", "\\N"], ["2", "2"]]
    broker.produce("streamed", ["2\tb"])
    job.wait_keys([1, 2])
    export.insert([2, 3], 2)
    export.check()


def test_clients_and_the_loads_of_the_oldest_command(oldest, cluster, tmp_path, monkeypatch):
    """The labels of that command have no digest of their input, and it keeps empty fields."""
    c = cluster(1, 1, tide.WAIT_VISIBLE, programs=oldest)
    monkeypatch.setenv("TIDEGATE_URL", c.address())
    path = tmp_path / "blank.csv"
    path.write_text("k,v\n1,a\n2,\n")
    for table, label in ("derived", []), ("given", ["--label=given"]):
        tide.run(
            Path(oldest, "tidegate"), "load", f"d.{table}", path, "--create", "--key=k", *label
        )

    def load(table, *flags):
        return tide.run("tidegate", "load", f"d.{table}", path, *flags, status=None)

    upgrade_at_once(c)
    assert "Already loaded" in load("derived", "--shared-keys=refuse")
    assert "could not be compared" in load("given", "--label=given", "--shared-keys=refuse")
    assert c.scan("derived") == c.scan("given") == [["1", "a"], ["2", '""']]
