# SPDX-License-Identifier: Apache-2.0
"""A directory of 0.1.0 reaches this release as "Earlier releases" in docs/operate/upgrading.md says."""

import re
from pathlib import Path

import pytest

import previous_release
import stored_sample
import tide
from sample_data import OTHER_READS, Database, start_any_release
from test_earlier_levels import files, snapshots, take_snapshot
from test_release import LEVEL, switch, wait_level


def assert_refused(node, next_release):
    assert f"run release {next_release} " in node.refuses(tide.BIN)


def remove_coordinator_id(node):
    """The step "Configured coordinator ids" of the guide."""
    conf = Path(node.conf)
    conf.write_text(re.sub(r"(?m)^coordinator_id\b.*\n", "", conf.read_text()))
    node.set_ports()
    node.set_option("advertise_host", "127.0.0.1")
    node.set_option("coordinators", node.rpc)


@pytest.mark.slow
@pytest.mark.timeout(1800)  # the first run builds five releases
def test_directory_of_the_first_release(cluster, tmp_path):
    first, *later = previous_release.COMMITS
    programs = {release: previous_release.programs(release) for release in (first, *later)}
    c = cluster(1, 1, ["snapshot_bytes=2m"], start=False, programs=programs[first], tls=False)
    start_any_release(c)
    (coordinator,), (participant,) = c.coordinators, c.participants
    db = Database(c, 1)
    db.write_flushed()
    db.write_unflushed()
    precommit = db.precommit()
    seen = stored_sample.observe(c, db.tables, OTHER_READS)

    def upgrade(programs, level):
        nonlocal seen
        switch(c, programs, is_held=False)
        wait_level(c, level)
        stored_sample.check_observation(c, seen)
        db.load("listed", [level, level])  # so that each release leaves rows of its own
        db.load("updated", [level, 10 + level, "later", f"[{level}]", "{}"])
        seen = stored_sample.observe(c, db.tables, OTHER_READS)

    assert_refused(participant, "0.2.0")
    assert "#configured-coordinator-ids" in coordinator.refuses(tide.BIN)
    remove_coordinator_id(coordinator)
    for release in later:
        level = previous_release.level_of(release)
        if level <= previous_release.level_of(previous_release.OLDEST):
            coordinator.kill()
            before = files(coordinator)
            assert_refused(coordinator, release)
            assert files(coordinator) == before
        earlier = snapshots(coordinator)
        upgrade(programs[release], level)
        if release == "0.2.0":
            tide.wait_until("it has an intent log", Path(participant.data, "intent-log").exists)
        if release == "0.3.0":
            assert_refused(coordinator, release)  # until it has a snapshot
            switch(c, programs[release], is_held=False)
            take_snapshot(c)
        if release == "0.4.0":
            tide.wait_until("it takes a snapshot", lambda e=earlier: snapshots(coordinator) != e)
    upgrade(tide.BIN, LEVEL)

    stored_sample.compact(c, db.tables)
    stored_sample.check_observation(c, seen)
    stored_sample.check_labels(c, seen)
    stored_sample.commit_waiting(c, precommit)

    # What the first release itself made of further loads into the tables that no other has written.
    sample = stored_sample.unpack(first, tmp_path)
    untouched = set(db.tables) - {"listed", "updated", stored_sample.WAITING}
    stored_sample.load_more(c, sample["more"])
    stored_sample.check_rows(c, {table: sample["after"][table] for table in untouched})
