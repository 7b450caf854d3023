# SPDX-License-Identifier: Apache-2.0
"""tidegate backup: parallel copies, resuming and --base."""

import itertools
import json
import shutil
import subprocess
import threading
import time
from pathlib import Path

import pytest

import object_server
import tide
from test_backup import backup, call, contents, once, proxy, run_script, start

TABLE = (
    "CREATE TABLE {} (k INT, v INT) DUPLICATE KEY(k) AUTO PARTITION BY LIST(k) () "
    "DISTRIBUTED BY HASH(k) BUCKETS 1"
)
numbers = itertools.count()


def with_table(cluster, partitions=3, **options):
    c, folder = start(cluster, **options)
    c.sql(TABLE.format("d.t"))
    c.load_ok("t", "".join(f"{k}\t0\n" for k in range(partitions)))
    return c, folder


def files(manifest):
    return [f["name"] for f in json.loads(manifest.read_text())["files"] if f["table"]]


def create(c, folder, *flags, expected=None):
    """Checks what the backup restores, and returns the number of partitions that it has read."""
    requests, db = [], f"e{next(numbers)}"
    with proxy(c, requests.append) as url:
        backup(url, "create", folder, "-D", "d", *flags)
    backup(c.address(), "restore", folder, "-D", db)
    assert contents(c, db) == (expected or contents(c, "d"))
    c.sql(f"DROP DATABASE {db} FORCE")
    listed = {f["name"] for f in json.loads(Path(folder, "manifest.json").read_text())["files"]}
    assert {path.name for path in Path(folder).iterdir()} == listed | {"manifest.json"}
    return sum("/_scan" in request for request in requests)


def test_damaged_files_of_a_base_are_replaced(cluster):
    c, base = with_table(cluster)
    assert create(c, base) == 3
    intact, changed, lost = (base / name for name in files(base / "manifest.json"))
    changed.write_bytes(changed.read_bytes()[::-1])
    lost.unlink()
    assert create(c, f"{base}2", "--base", base) == 2
    assert intact.stat().st_nlink == 2
    shutil.rmtree(base)
    backup(c.address(), "verify", f"{base}2")


@pytest.mark.slow
def test_only_changed_partitions_are_read(cluster):
    c, folder = with_table(cluster)
    p = [p["name"] for p in call(c, "GET", "d/_backup").json()["data"]["tables"][0]["partitions"]]
    steps = [
        ("COMPACT TABLE t; SET GLOBAL time_zone = 'Asia/Tokyo'", 0),
        ("INSERT INTO t VALUES (1, 1)", 1),
        ("REVERT TABLE t VERSION 2", 1),
        ("RESTORE TABLE t TO VERSION 2", 1),
        ("ALTER TABLE t ADD COLUMN w INT DEFAULT '5'", 3),
        ("ALTER TABLE t DROP COLUMN v; ALTER TABLE t ADD COLUMN v INT AFTER k", 3),
        ("RESTORE TABLE t TO VERSION 1", 3),
        (f"TRUNCATE TABLE t PARTITION ({p[0]}); INSERT INTO t VALUES (0, 7)", 1),
        (f"CLUSTER TABLE t PARTITION {p[1]} BUCKETS 2", 1),
        (f"ALTER TABLE t DROP PARTITION {p[2]}; INSERT INTO t VALUES (2, 8)", 1),
        (TABLE.format("u") + "; INSERT INTO u VALUES (0, 9)", 1),
        ("ALTER TABLE t REPLACE WITH TABLE u", 0),
        ("TRUNCATE TABLE u", 3),
    ]
    create(c, f"{folder}0")
    for i, (script, reads) in enumerate(steps):
        run_script(c, script)
        assert create(c, f"{folder}{i + 1}", "--base", f"{folder}{i}") == reads, script


@pytest.mark.slow
def test_base_with_the_same_ids_and_versions(cluster):
    c, base = with_table(cluster)
    nodes = c.participants + c.coordinators

    def while_stopped(action):
        for node in nodes:
            node.stop()
        for node in reversed(nodes):
            action(node.data, f"{node.data}.old")
            node.start()
        c.leader()

    while_stopped(lambda data, old: subprocess.run(["cp", "-a", data, old], check=True))
    c.load_eventually("t", "1\t1\n", {"label": "a"})
    create(c, base)
    while_stopped(lambda data, old: shutil.rmtree(data) or shutil.move(old, data))
    c.load_eventually("t", "1\t2\n", {"label": "a"})
    assert create(c, f"{base}2", "--base", base) == 1
    other, folder = with_table(cluster)
    assert create(other, folder, "--base", base) == 3
    other.sql("DROP DATABASE d FORCE")
    backup(other.address(), "restore", base)
    assert create(other, f"{folder}2", "--base", base) == 3


@pytest.mark.slow
@pytest.mark.parametrize("expires", [False, True])
def test_killed_backup_resumes(cluster, expires):
    c, folder = with_table(cluster, 40, coordinator=tide.AGGRESSIVE_EXPIRY)
    before, progress, started = contents(c, "d"), folder / "progress.json", time.monotonic()

    def kill_once_saved(request):
        if "/_scan" in request and len(files(progress)) >= 2:
            process.kill()
        elif "/_scan" in request:  # ever slower, however long it pauses between saves
            time.sleep((time.monotonic() - started) / 4)

    with proxy(c, kill_once_saved) as url:
        command = f"{tide.BIN}/tidegate", "backup", "create", "-Dd", "-j1", "--url", url, folder
        process = subprocess.Popen(command)
        assert process.wait() < 0
    assert "not a complete backup" in backup(c.address(), "verify", folder, status=1)
    left = 40 - len(files(progress))
    run_script(c, "INSERT INTO t VALUES (0, 1), (39, 1); CLEAN TABLE t KEEP 1")
    if expires:
        hold = json.loads(progress.read_text())["hold"]
        call(c, "POST", f"_backup_hold?name={hold}&first_table={2**62}")
    assert create(c, folder, expected=None if expires else before) == left + expires
    assert c.sql("SHOW HOLDS FROM d.t")["data"] == []


@pytest.mark.slow
def test_partitions_belong_to_the_instant_of_the_snapshot(cluster):
    c, folder = with_table(cluster, coordinator=tide.AGGRESSIVE_EXPIRY)
    p = [p["name"] for p in call(c, "GET", "d/_backup").json()["data"]["tables"][0]["partitions"]]
    for i, script in enumerate(
        [
            "INSERT INTO t VALUES (0, 1), (9, 1)",
            "REVERT TABLE t VERSION 2",
            f"""CLUSTER TABLE t PARTITION {p[1]} BUCKETS 2; ALTER TABLE t DROP PARTITION {p[2]} FORCE;
            INSERT INTO t VALUES (2, 2); ALTER TABLE t ADD COLUMN w INT; CLEAN TABLE t KEEP 1""",
        ]
    ):
        before = contents(c, "d")
        with proxy(c, once("/d/_backup", lambda s=script: run_script(c, s))) as url:
            backup(url, "create", f"{folder}{i}", "-D", "d")
        backup(c.address(), "restore", f"{folder}{i}", "-D", f"f{i}")
        assert contents(c, f"f{i}") == before
        create(c, f"{folder}{i}b", "--base", f"{folder}{i}")


def test_snapshot_does_not_grow_with_partitions(cluster):
    c, _ = with_table(cluster)
    sizes = []
    for count in 4, 20, 100:
        c.load_ok("t", "".join(f"{k}\t0\n" for k in range(count)))
        response = call(c, "GET", "d/_backup?brief=true")
        sizes.append(len(response.body))
        path = "_backup_partitions?" + response.json()["data"]["tables"][0]["partitions_query"]
        assert len(call(c, "GET", path).json()["data"]["partitions"]) == count
    assert max(sizes) - min(sizes) < 16  # digits of counters
    run_script(c, "CREATE USER ann IDENTIFIED BY 'pw'; GRANT SELECT_PRIV ON d.t TO ann")
    ann = {"Authorization": tide.basic_auth("ann", "pw")}
    assert "lacks SELECT_PRIV" in tide.request(c.address(), "GET", f"/api/{path}", None, ann).text()


@pytest.mark.slow
def test_s3(cluster):
    c, folder = with_table(cluster, 4)

    def run(*args, hook=lambda _: None, status=0):
        """Returns the numbers of uploads, copies and downloads of rows."""
        seen = []

        def note(r):
            if ".arrows" in r.key:
                seen.append("COPY" if r.headers["x-amz-copy-source"] else r.command)
                hook(r)

        s3.hook = note
        object_server.backup(c, s3.url, *args, "--retry", 0, status=status)
        return [seen.count(kind) for kind in ("PUT", "COPY", "GET")]

    with object_server.ObjectServer() as s3:
        four = threading.Barrier(4, timeout=tide.DEADLINE_S)
        assert run("create", "-Dd", "s3://b/a b", hook=lambda _: four.wait()) == [4, 0, 0]
        assert run("create", "-Dd", "s3://b/2", "--base", "s3://b/a b") == [0, 4, 0]
        key = next(key for key in s3.objects if key.startswith("2/") and ".arrows" in key)
        s3.objects[key] = s3.objects[key][::-1]
        assert run("create", "-Dd", "s3://b/3", "--base", "s3://b/2") == [1, 3, 1]

        def fail_copy(r):
            return r.headers["x-amz-copy-source"] and r.fail(200, "InternalError")

        assert run("create", "-Dd", "s3://b/4", "--base", "s3://b/3", hook=fail_copy) == [4, 4, 4]
        assert run("create", "-Dd", folder, "--base", "s3://b/4") == [0, 0, 4]
        puts = itertools.count()

        def fail_third(r):
            return r.command == "PUT" and next(puts) == 2 and r.fail(403, "AccessDenied")

        run("create", "-Dd", "-j1", "s3://b/5", hook=fail_third, status=1)
        assert run("create", "-Dd", "s3://b/5", "--base", folder) == [2, 0, 0]
        for n in 3, 4, 5:
            run("restore", f"-De{n}", f"s3://b/{n}", hook=lambda _: four.wait())
            assert contents(c, f"e{n}") == contents(c, "d")
        assert not any("progress" in key for key in s3.objects)


@pytest.mark.slow
def test_files_of_an_occ_table_do_not_conflict(cluster):
    c, folder = start(cluster)
    c.sql("CREATE TABLE d.t (k INT, v STRING) PROPERTIES ('concurrency' = 'occ')")
    c.load_ok("t", "".join(f"{k}\t{'x' * 4000}\n" for k in range(3000)))
    backup(c.address(), "create", folder, "-Dd", "--file-mb", 1)
    assert len(files(folder / "manifest.json")) > 1
    assert "3000 rows" in backup(c.address(), "restore", folder, "-De", "--retry", 0)
