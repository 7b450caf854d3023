# SPDX-License-Identifier: Apache-2.0
"""Adds the sample of a release to tests/golden/releases; see tests/lib/stored_sample.py.

    build/venv/bin/python tests/upgrade/make_sample.py RELEASE

The release must be listed in tests/lib/previous_release.py. An existing sample is never replaced."""

import json
import lzma
import shutil
import sys
import tarfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import previous_release
import stored_sample
import tide
from export_history import Export
from object_server import ObjectServer
from sample_data import EXPORTS, OTHER_READS, Database, start_any_release

# Nodes that open the sample try its stored addresses first. No test listens on this one.
HOST = "127.0.4.1"
# The nodes create these again. The last has the id of the machine's boot.
LEFT_OUT = shutil.ignore_patterns("lock.mdb", "reserve", "running")


def start_anew_on_host(c):
    for node in c.nodes():
        node.kill()
        node.wipe()
        conf = Path(node.conf)
        conf.write_text(conf.read_text().replace("127.0.0.1", HOST))
        node.http = node.http.replace("127.0.0.1", HOST)
    c.coordinators[0].set_option("bootstrap", "true")
    c.start_stopped()
    c.wait_healthy()


def take_snapshot(c):
    """Fills the log until the coordinator takes a snapshot, so that a start reads both."""
    raft = Path(c.coordinators[0].data, "raft")
    before = set(raft.glob("snapshot-*.meta"))
    while set(raft.glob("snapshot-*.meta")) == before:
        c.sql(f"CREATE OR REPLACE VIEW d.filler AS SELECT length('{' ' * 20000}') AS n")
    c.sql("DROP VIEW d.filler")


def copy_stopped(c, s3, folder):
    """The participant is killed, so that its intent log has records to replay."""
    assert c.participants[0].metric("tidegate_compaction_tail_max") > 0, "all rows are flushed"
    c.participants[0].kill()
    c.coordinators[0].stop()
    for node in c.nodes():
        shutil.copytree(node.data, folder / node.role, ignore=LEFT_OUT)
    for name, data in s3.objects.items():
        (folder / "lake" / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / "lake" / name).write_bytes(data)
    c.start_stopped()
    c.wait_healthy()


def fill(c, s3, level, folder):
    has_directories = level >= previous_release.level_of(previous_release.OLDEST)
    db, exports = Database(c, level), []
    if has_directories:
        start_anew_on_host(c)
    db.write_flushed()
    if level >= 6:
        db.sql("ALTER TABLE types SET ('export.partition_by' = 'month(c11)')")
    if has_directories:
        c.lake = folder
        exports = [Export(c, name, None, s3, write_mode=mode) for name, mode in EXPORTS.items()]
        for export in exports:
            export.start().check()
        take_snapshot(c)
    db.write_unflushed()
    for export in exports:
        export.check()
        export.sql("PAUSE EXPORT @")  # until the test has given it another endpoint
    sample = {"precommit": db.precommit(), "more": db.more_loads()}
    if level >= 6:
        sample["files"] = db.deliver_files(folder.parent)
    sample["before"] = stored_sample.observe(c, db.tables, OTHER_READS)
    scope = ["--all"] if level >= 2 else ["-D", "d"]
    backup = "backup", "create", "--url", c.address(), *scope, folder / "backup"
    tide.run(Path(c.programs, "tidegate"), *backup)
    sample["stopped_s"] = int(time.time())
    if has_directories:
        copy_stopped(c, s3, folder)
    stored_sample.load_more(c, sample["more"])
    sample["after"] = stored_sample.read_versions(c, db.tables)
    (folder / "sample.json").write_text(json.dumps(sample, indent=1))


def pack(folder, target):
    def anonymous(member):
        member.uid = member.gid = member.mtime = 0
        member.uname = member.gname = ""
        return member

    preset = 9 | lzma.PRESET_EXTREME
    with tarfile.open(target, "x:xz", format=tarfile.GNU_FORMAT, preset=preset) as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name, filter=anonymous)


def main(release):
    target = stored_sample.path_of(release)
    if target.exists():
        sys.exit(f"{target} already exists, and a released sample must not change")
    programs = previous_release.programs(release)
    version = tide.run(Path(programs, "tidegate"), "--version")
    assert release in version.split(), f"{programs} has {version}"
    with tide.Cluster(
        1, 1, ["snapshot_bytes=256k"], start=False, programs=programs, tls=False
    ) as c:
        start_any_release(c)
        folder = Path(c.top, "sample")
        folder.mkdir()
        with ObjectServer() as s3:
            fill(c, s3, previous_release.level_of(release), folder)
        for path in folder.rglob("*"):
            assert path.is_dir() or c.top.encode() not in path.read_bytes(), f"{path} has a path"
        pack(folder, target)
    print(f"wrote {target}: {target.stat().st_size} bytes")


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in previous_release.ALL:
        sys.exit(__doc__)
    main(sys.argv[1])
