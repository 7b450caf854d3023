# SPDX-License-Identifier: Apache-2.0
"""What earlier releases have stored opens, whole, in this one; see tests/lib/stored_sample.py."""

import shutil
import time

import pytest

import faults
import previous_release
import stored_sample
import tide
from export_history import Export
from iceberg_table import Table
from object_server import ObjectServer

RELEASES = previous_release.ALL
OPENED = RELEASES[RELEASES.index("0.4.0") :]  # this list never loses a release


def open_directories(c, folder, now_s):
    """Restarts the nodes on the sample's directories, with their clocks at `now_s`. Versions, labels
    and precommits thus have the same age on whichever day the test runs."""
    for node in c.nodes():
        node.kill()
    for node in c.nodes():
        shutil.rmtree(node.data)
        shutil.move(folder / node.role, node.data)
        page = faults.FaultPage(node)
        page.set_clock(now_s - time.time())
        node.start(env=page.env, wait=False)
    c.wait_healthy()


def resume(export):
    """Returns the Iceberg table as the earlier release left it."""
    before = Table(export.objects())
    export.sql(f"ALTER EXPORT @ PROPERTIES ('s3.endpoint' = '{export.server.url}')")
    export.sql("RESUME EXPORT @")
    return before


def check_continued(export, before):
    """The snapshots must stay, and each must have the rows of its version."""
    after = export.check()
    assert after.metadata["table-uuid"] == before.metadata["table-uuid"]
    assert len(before.snapshots) >= 2 and after.version > before.version
    assert before.snapshots.items() <= after.snapshots.items()


@pytest.mark.parametrize("release", OPENED)
def test_directories_open_and_exports_continue(cluster, tmp_path, release):
    sample = stored_sample.unpack(release, tmp_path)
    # Certificates that are made today need not be valid at the sample's time.
    c = cluster(1, 1, tide.WAIT_VISIBLE, [*tide.WAIT_VISIBLE, "heartbeat_ms=50"], tls=False)
    level = c.leader().metric("tidegate_feature_level")
    open_directories(c, tmp_path, sample["stopped_s"] + 600)
    stored_sample.check_observation(c, sample["before"])
    stored_sample.check_labels(c, sample["before"])

    tide.wait_until("the level rises", lambda: c.leader().metric("tidegate_feature_level") == level)
    stored_sample.load_more(c, sample["more"])
    stored_sample.check_rows(c, sample["after"])
    stored_sample.compact(c, sample["after"])
    stored_sample.check_rows(c, sample["after"])
    stored_sample.commit_waiting(c, sample["precommit"])
    if "files" in sample:
        stored_sample.check_files(c, tmp_path, sample["files"])

    c.lake = tmp_path / "lake"
    with ObjectServer() as s3:
        for path in c.lake.glob("*/*/*"):
            s3.objects[str(path.relative_to(c.lake))] = path.read_bytes()
        exports = [Export(c, name, None, s3) for name in ("types", "updated")]
        for export, before in [(export, resume(export)) for export in exports]:
            check_continued(export, before)
        c.participants[0].kill()  # before the port of its exports becomes free


@pytest.mark.parametrize("release", RELEASES)
def test_backup_restores(cluster, tmp_path, release):
    sample = stored_sample.unpack(release, tmp_path)
    c = cluster(1, 1, tide.WAIT_VISIBLE, tide.WAIT_VISIBLE, tls=False)
    scope = [] if release == "0.1.0" else ["--all"]
    tide.run("tidegate", "backup", "restore", "--url", c.address(), *scope, tmp_path / "backup")
    stored_sample.check_latest_rows(c, sample["before"]["rows"])
    stored_sample.check_labels(c, sample["before"])

    stored_sample.load_more(c, sample["more"])
    stored_sample.check_latest_rows(c, sample["after"])
    if "files" in sample:
        stored_sample.check_files(c, tmp_path, sample["files"])


@pytest.mark.convention
def test_upgrade_guide_gives_each_commit():
    guide = (tide.SOURCE / "docs/operate/upgrading.md").read_text()
    for release, commit in previous_release.COMMITS.items():
        assert f"| {release} | `{commit[:8]}` |" in guide
