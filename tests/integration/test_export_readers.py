# SPDX-License-Identifier: Apache-2.0
"""What the readers of our Iceberg catalog get, and WAIT EXPORT. The interval is the default."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import tide
from export_history import DatabaseExport, Export, read_folder
from iceberg_table import Table
from test_iceberg import start
from tide import wait_until

pytestmark = pytest.mark.parquet

KEYED = "(k INT, v INT) UNIQUE KEY(k)"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with start(tide.Cluster, tmp_path_factory.mktemp("lake"), failpoints=True) as c:
        yield c


class Catalog:
    def __init__(self, c, db, warehouse="any", node=None):
        self.address = node or c.address()
        config = tide.request(self.address, "GET", f"/iceberg/v1/config?warehouse={warehouse}")
        assert config.status == 200, config.text()
        prefix = config.json()["overrides"].get("prefix")
        self.path = "/".join(filter(None, ["/iceberg/v1", prefix, "namespaces", db, "tables"]))

    def get(self, table):
        return tide.request(self.address, "GET", f"{self.path}/{table}")

    def metadata(self, table):
        response = self.get(table)
        assert response.status == 200, response.text()
        return response.json()["metadata"]

    def version(self, table):
        return self.metadata(table)["current-snapshot-id"]


def stored(url):
    return json.loads(Path(url.removeprefix("file://")).read_text())


def start_database(c, name):
    export = DatabaseExport(c, name, "a", "b", interval=60).start()
    export.wait(a=0, b=1)
    return export


def test_a_read_shows_the_commit_before_it(shared):
    export = Export(shared, "fresh", KEYED, interval=60)
    export.sql("INSERT INTO @ VALUES (1, 1)")
    export.start().wait()
    catalog, stale = Catalog(shared, "d"), Catalog(shared, "d", "stale")
    for version in 2, 3:
        export.sql(f"INSERT INTO @ VALUES (1, {version})")
        assert stale.version("fresh") == version - 1
        assert catalog.version("fresh") == version
    files = read_folder(export.folder)
    metadata = catalog.metadata("fresh")
    assert read_folder(export.folder) == files

    # DuckDB chooses a file by these times, which must therefore precede the read.
    times = [snapshot["timestamp-ms"] for snapshot in metadata["snapshots"]]
    log = metadata["metadata-log"]
    assert [entry["timestamp-ms"] for entry in log] + [metadata["last-updated-ms"]] == times
    assert [stored(entry["metadata-file"])["current-snapshot-id"] for entry in log] == [1, 2]

    export.sql("PAUSE EXPORT @")
    export.sql("INSERT INTO @ VALUES (1, 4)")
    assert catalog.version("fresh") == 3


def test_tables_come_from_one_set(shared):
    export = start_database(shared, "sets")
    catalog, pinned = Catalog(shared, "sets"), Catalog(shared, "sets", "pin:sets")
    export.transfer(5)
    export.sql("INSERT INTO b VALUES (2, 2)")
    export.create("new", 7)
    served = {table: catalog.metadata(table) for table in ("new", "a", "b")}
    assert [metadata["current-snapshot-id"] for metadata in served.values()] == [1, 2, 3]
    times = {metadata["snapshots"][-1]["timestamp-ms"] for metadata in served.values()}
    assert len(times | {metadata["last-updated-ms"] for metadata in served.values()}) == 1
    assert (pinned.version("a"), pinned.version("b")) == (1, 1)
    assert "the pinned set lacks table new" in pinned.get("new").text()

    export.transfer(6)
    pinned = Catalog(shared, "sets", "pin:sets")
    assert (pinned.version("a"), pinned.version("b"), pinned.version("new")) == (3, 4, 1)
    for warehouse in "pin:d", "pin:none", "pin:":
        response = tide.request(
            shared.address(), "GET", f"/iceberg/v1/config?warehouse={warehouse}"
        )
        assert response.status in (400, 404)


def test_a_table_is_not_served_before_its_set(shared):
    export = start_database(shared, "ahead")
    export.transfer(5)
    stale = Catalog(shared, "ahead", "stale")
    with ThreadPoolExecutor() as pool:
        with shared.participants[0].hold("export.loaded"):  # holds one of the two tables
            reader = pool.submit(Catalog(shared, "ahead").version, "a")
            wait_until(
                "one is exported", lambda: any(int(export.jobs()[t]["Version"]) == 2 for t in "ab")
            )
            assert (stale.version("a"), stale.version("b")) == (1, 1)
            assert not reader.done()
        assert reader.result() == 2


@pytest.mark.long
def test_a_failing_table_fails_only_its_readers(shared):
    export = start_database(shared, "broken")
    export.sql("ALTER TABLE b ADD COLUMN at DATETIME")
    export.sql("ALTER TABLE b SET ('row_ttl.column' = 'at', 'row_ttl.seconds' = '60')")
    export.sql("INSERT INTO a VALUES (1, 5)")
    catalog = Catalog(shared, "broken")
    assert catalog.version("a") == 2
    response = catalog.get("b")
    assert response.status == 503
    assert "s behind table b" in response.text() and "row TTL" in response.text()
    assert "row TTL" in export.sql("WAIT EXPORT lake", fails=True)
    pinned = Catalog(shared, "broken", "pin:broken")
    assert pinned.version("a") == 2 and pinned.get("b").status == 410


def test_export_wait(shared):
    export = start_database(shared, "waits")
    command = "tidegate", "export", "wait", "waits", "--url", shared.address()
    export.transfer(5)
    assert tide.run(*command) == "ok\n"
    assert export.read_set()["values"] == {"a": -5, "b": 6}
    export.sql("ALTER TABLE a RENAME c")
    export.sql("WAIT EXPORT lake")
    assert export.read_set()["values"] == {"c": -5, "b": 6}

    export.sql("INSERT INTO b VALUES (1, 7)")
    with shared.participants[0].hold("export.loaded"):
        assert "s behind table b" in tide.run(*command, "--wait", 1, status=1)
    export.sql("INSERT INTO b VALUES (1, 8)")
    export.sql("PAUSE EXPORT lake")
    assert "it is paused" in tide.run(*command, status=1)
    assert tide.request(shared.address(), "GET", "/api/waits/lake/_export_wait").status == 409
    assert "no export named none" in export.sql("WAIT EXPORT none", fails=True)


@pytest.mark.long
def test_an_erasure_removes_old_metadata(shared):
    export = Export(shared, "erased", KEYED, keep_seconds=0)
    export.sql("ALTER TABLE @ SET ('retention_seconds' = '0', 'erasure_seconds' = '86400')")
    export.sql("INSERT INTO @ VALUES (1, 1), (2, 2)")
    export.start().wait()
    export.sql("DELETE FROM @ WHERE k = 1")
    export.wait()

    def names_only_present_files():
        files = read_folder(export.folder)
        found = (json.loads(data) for name, data in files.items() if name.endswith(".json"))
        lists = {s["manifest-list"] for metadata in found for s in metadata["snapshots"]}
        return len(lists) == 1 and set(Table(files).snapshots) == {2}

    wait_until("the old metadata is gone", names_only_present_files)


@pytest.mark.long
def test_a_waiting_reader_survives_an_election(cluster, tmp_path):
    c = start(cluster, tmp_path, coordinators=3, failpoints=True)
    export = Export(c, "t", KEYED, interval=60)
    export.start().wait()
    export.sql("INSERT INTO @ VALUES (1, 1)")
    follower = c.follower()
    with ThreadPoolExecutor() as pool:
        with c.participants[0].hold("export.loaded") as point:
            reader = pool.submit(Catalog(c, "d", node=follower.http).version, "t")
            point.wait_reached()
            c.make_leader(follower)
        assert reader.result() == 1


@pytest.mark.long
def test_a_held_feature_level_writes_no_log(cluster, tmp_path):
    c = start(cluster, tmp_path, coordinator=["hold_feature_level=true"])
    export = Export(c, "t", KEYED)
    export.start().wait()
    export.sql("INSERT INTO @ VALUES (1, 1)")
    export.wait()
    assert Catalog(c, "d").metadata("t")["metadata-log"] == []
    assert "feature level" in export.sql("WAIT EXPORT @", fails=True)
