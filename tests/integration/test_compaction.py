# SPDX-License-Identifier: Apache-2.0
"""Every version of a table equals a model, whatever its replicas have compacted."""

import base64
import json
import os
import subprocess
from pathlib import Path

import pytest

import tide
from tide import wait_until

KEYS = 40
LOADS = tide.scale(8, 20, 100)  # per phase


class Table:
    """A table and its model."""

    def __init__(self, cluster, key_model):
        self.cluster = cluster
        self.unique = key_model == "UNIQUE"
        self.random = tide.seeded_random()
        self.versions = [[]]  # the (k, v) rows of each version, in load order
        cluster.sql("CREATE DATABASE d")
        cluster.create_table("t", "k INT, v STRING", key_model, buckets=2)

    def load(self):
        rows, body = list(self.versions[-1]), ""
        for _ in range(self.random.randint(1, 12)):
            k = self.random.randrange(KEYS)
            # Some values are long, so that runs outgrow their records and need extents.
            v = self.random.randbytes(self.random.choices([4, 8000], [25, 1])[0]).hex()
            deleted = self.unique and self.random.random() < 0.25
            body += f"{k}\t{v}\t{deleted:d}\n" if self.unique else f"{k}\t{v}\n"
            rows = [row for row in rows if not self.unique or row[0] != k]
            rows += [] if deleted else [(k, v)]
        headers = {"label": f"v{len(self.versions)}"}
        if self.unique:
            headers["columns"] = "k,v,__DORIS_DELETE_SIGN__"
        self.cluster.load_eventually("t", body.encode(), headers)
        self.versions.append(rows)

    def load_many(self):
        for _ in range(LOADS):
            self.load()

    def truncate(self):
        self.cluster.sql("TRUNCATE TABLE t", "d")
        self.versions.append([])

    def check(self):
        """Each participant has all tablets and, once repaired, reads its own replicas."""
        self.cluster.wait_healthy()
        self.cluster.wait_equal_tablets()
        for node in self.cluster.participants:
            for version, rows in enumerate(self.versions):
                by_key = sorted(rows, key=lambda row: row[0])
                assert read(node, f"_scan?version={version}&order=key") == by_key, (node, version)
                assert sorted(read(node, f"_scan?version={version}")) == sorted(rows)
                k = self.random.randrange(KEYS)
                found = read(node, f"_get?version={version}&key={k}")
                assert found == [row for row in rows if row[0] == k], (node, version)
            assert "runs_discarded" not in node.log()


def get(node, route):
    response = node.get(f"/api/d/t/{route}")
    assert response.status == 200, response.text()
    return response.body


def read(node, route):
    return [(row["k"], row["v"]) for row in map(json.loads, get(node, route).splitlines())]


def wait_compacted(node):
    def compacted():
        metrics = node.metrics()
        return metrics["tidegate_run_bytes"] > 0 and metrics["tidegate_compaction_tablets"] == 0

    wait_until(f"{node} has compacted its tablets", compacted)


@pytest.mark.long
@pytest.mark.parametrize("key_model", ["UNIQUE", "DUPLICATE"])
def test_all_versions_match_model(cluster, key_model):
    options = [*tide.AGGRESSIVE_COMPACTION, "compaction_flush_rowsets=0", "heartbeat_ms=100"]
    c = cluster(1, 3, participant=options, env=tide.small_knobs(1))
    first, second, _ = c.participants
    table = Table(c, key_model)
    table.load_many()
    table.check()
    assert first.metric("tidegate_run_bytes") == 0
    feed = get(first, "_changes?after=0")

    # Each replica gets its own threshold, and so its own layout.
    for node in c.participants:
        node.stop()
        node.set_option("compaction_flush_rowsets", node.id)
        node.start()
        wait_compacted(node)
        assert get(node, "_changes?after=0") == feed
    table.check()

    table.load_many()
    table.truncate()
    table.load_many()
    wait_until(
        "runs merge", lambda: table.load() or first.metric("tidegate_compaction_merges_total")
    )
    for node in c.participants:
        node.kill()
    first.set_option("compaction_flush_rowsets", 0)  # any runs that it has survived the crash
    c.start_stopped()
    table.check()
    assert first.metric("tidegate_run_bytes") > 0

    # One replica rejoins with its old runs, then another with an empty disk.
    for node in (first, second):
        node.kill()
        if node is second:
            node.wipe()
        c.tool("restart", node.name, "--rejoin")
        c.wait_healthy()
        table.load_many()
        c.wait_equal_tablets()
    wait_compacted(second)
    table.check()

    c.sql("DROP TABLE t FORCE", "d")
    c.sql("PURGE TABLE t", "d")
    for node in c.participants:
        for gauge in ("tidegate_run_bytes", "tidegate_run_garbage_parts"):
            wait_until(f"{gauge} is 0 on {node}", lambda: node.metric(gauge) == 0)


@pytest.mark.slow
def test_purged_table_returns_its_space(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50"])
    node = c.participants[0]
    c.sql("CREATE DATABASE d")

    def disk_bytes():
        return sum(path.stat().st_blocks * 512 for path in Path(node.data).glob("*/data.mdb"))

    for table in "t", "big":
        c.create_table(table, "k INT, v STRING")
    rows = [(k, base64.b64encode(os.urandom(30000)).decode()) for k in range(600)]
    lines = [f"{k}\t{v}\n" for k, v in rows]
    for i in range(5):
        c.load_ok("big", "".join(lines))
        c.load_ok("t", "".join(lines[10 * i : 10 * i + 10]))
    before = disk_bytes()
    c.sql("DROP TABLE big FORCE", "d")
    c.sql("PURGE TABLE big", "d")
    wait_until("the space is returned", lambda: disk_bytes() < before / 4)
    node.kill()
    node.start()
    c.load_eventually("t", "".join(lines[50:100]).encode(), {"label": "into-holes"})
    assert sorted((int(k), v) for k, v in c.scan("t")) == rows[:100]


@pytest.mark.long
def test_files_level_off_and_shrink(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50", "compaction_flush_rowsets=0"])
    node = c.participants[0]
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", "UNIQUE", lz4=True)

    def file_bytes():
        return sum(path.stat().st_size for path in Path(node.data).glob("*/data.mdb"))

    def shrink(data_dir):
        command = [program, "shrink", f"--data_dir={data_dir}"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def is_clean():
        metrics = node.metrics()
        return metrics["tidegate_live_bytes"] + metrics["tidegate_reclaimable_bytes"] < 200_000

    sizes = []
    for _ in range(8):
        for _ in range(8):
            rows = [(k, os.urandom(64).hex()) for k in range(1000)]
            c.load_ok("t", "".join(f"{k}\t{v}\n" for k, v in rows).encode())
        wait_until("the loads are reported", lambda: not is_clean())
        response = tide.request(c.leader().http, "POST", "/api/d/t/_clean?keep=1")
        assert response.status in (200, 202), response.text()
        wait_until("only one version is stored", is_clean)
        wait_until(
            "the other pages are free",
            lambda: file_bytes() - node.metric("tidegate_store_free_bytes") < 300_000,
        )
        sizes.append(file_bytes())
    # A round loads 1.06 MB. Depending on timing, its clean briefly needs up to three times that.
    # Without reuse of pages, the files would have over 8 MB.
    assert sizes[-1] < 5_000_000, sizes

    program = os.readlink(f"/proc/{node.pid}/exe")
    assert "another process" in shrink(node.data).stderr
    node.stop()
    assert "found no store" in shrink(Path(node.data).parent).stderr
    Path(node.data, "meta", "shrink.tmp").write_text("left by an interrupted shrink")
    before = file_bytes()
    assert shrink(node.data).stdout == f"freed {before - file_bytes()} bytes\n"
    assert file_bytes() < before / 2
    node.start()
    c.wait_healthy()
    c.load_ok("t", b"1000\tnew\n")
    assert read(node, "_scan") == [*rows, (1000, "new")]
