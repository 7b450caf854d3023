# SPDX-License-Identifier: Apache-2.0
"""The export of a database: its consistent set, its folders, and tables that fail."""

import itertools
import re
from pathlib import Path

import pytest

import tide
from export_history import DatabaseExport, read_folder
from iceberg_table import Table
from test_iceberg import start
from tide import wait_until

pytestmark = pytest.mark.parquet


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with start(tide.Cluster, tmp_path_factory.mktemp("lake")) as c:
        yield c


def test_transfers_add_up(shared):
    export = DatabaseExport(shared, "bank", "a", "b")
    flags = "--property", "interval=1", "--url", shared.address()
    tide.run("tidegate", "export", "create", "bank", export.location, *flags)
    assert export.wait(a=0, b=1) == {"a": "a", "b": "b"}
    amounts, times = itertools.count(1), set()

    def has_three_sets():
        for _ in range(10):
            export.transfer(next(amounts))
        found = export.read_set()
        assert found["values"]["a"] + found["values"]["b"] == 1
        then = shared.scan("a", f"&as_of={found['time']}", "bank")
        assert then == [["1", str(found["values"]["a"])]]
        times.add(found["time"])
        return len(times) == 3

    wait_until("three sets were read", has_three_sets, every=0)


@pytest.mark.long
def test_folders_stay_with_their_tables(shared):
    export = DatabaseExport(shared, "names", "a", "b", "c").start()
    export.wait(a=0, b=1, c=2)
    files = set(Path(export.location).glob("c/data/*"))
    export.sql("ALTER TABLE a REPLACE WITH TABLE b")
    export.sql("INSERT INTO a VALUES (1, 5)")
    export.sql("DROP TABLE c FORCE")
    assert export.wait(a=5, b=0) == {"a": "b", "b": "a"}
    served = tide.request(shared.address(), "GET", "/iceberg/v1/namespaces/names/tables/a").json()
    assert served["metadata"]["location"] == export.jobs()["a"]["Location"]
    assert served["metadata"]["location"].endswith("/names/b")

    export.sql("STOP EXPORT lake")
    odd = {"c": 6, "../a": 7, "_tidegate": 8}
    for table, value in odd.items():
        export.create(table, value)
    folders = export.start().wait(a=5, b=0, **odd)
    assert {table: re.sub(r"\d+", "ID", folder) for table, folder in folders.items()} == {
        "a": "b",
        "b": "a",
        "c": "c-ID",
        "../a": "___a-ID",
        "_tidegate": "_tidegate-ID",
    }
    export.sql("DROP TABLE a")
    export.wait(b=0, **odd)
    export.sql("RECOVER TABLE a AS z")
    assert export.wait(z=5, b=0, **odd)["z"] == "b"
    assert files and files == set(Path(export.location).glob("c/data/*"))


@pytest.mark.long
def test_a_failed_table_stops_no_other(shared):
    export = DatabaseExport(shared, "failing", "a", "b").start()
    export.sql("ALTER TABLE b ADD COLUMN at DATETIME")
    export.sql("ALTER TABLE b SET ('row_ttl.column' = 'at', 'row_ttl.seconds' = '60')")
    export.sql("INSERT INTO a VALUES (1, 5)")
    export.wait(a=5)
    assert export.read_set()["missing"] == ["b"]
    jobs = export.jobs()
    assert [jobs[table]["State"] for table in "*ab"] == ["RUNNING"] * 3
    assert "row TTL" in jobs["*"]["LastError"] and jobs["b"]["SetVersion"] is None
    wait_until(
        "the status has the failure",
        lambda: "export_failing" in tide.request(shared.address(), "GET", "/api/status").text(),
    )
    export.sql("ALTER TABLE b SET ('row_ttl.seconds' = '0')")
    export.wait(a=5, b=1)


@pytest.mark.long
def test_the_snapshot_of_the_set_expires_only_after_it(shared):
    export = DatabaseExport(shared, "expiry", "a", keep_seconds=0).start()
    export.wait(a=0)
    export.sql("INSERT INTO a VALUES (1, 5)")
    folder = Path(export.location, "a")
    wait_until("it has expired", lambda: set(Table(read_folder(folder)).snapshots) == {2})
    files = read_folder(folder)
    del files["metadata/v3.metadata.json"]
    assert set(Table(files).snapshots) == {1, 2}


def test_location_of_another_database(shared):
    first = DatabaseExport(shared, "former", "a").start()
    first.wait(a=0)
    first.sql("STOP EXPORT lake")
    second = DatabaseExport(shared, "latter", "b")
    second.location = first.location
    second.start()
    wait_until("it pauses", lambda: "another database" in second.jobs()["*"]["Reason"])
    assert first.read_set()["values"] == {"a": 0}


@pytest.mark.long
def test_backup_has_the_export(cluster, tmp_path):
    old, new = start(cluster, tmp_path), cluster(participant=[f"export_folders={tmp_path}"])
    export = DatabaseExport(old, "shop", "a", "b").start()
    export.wait(a=0, b=1)
    tide.run("tidegate", "backup", "create", tmp_path / "backup", "--all", "--url", old.address())
    tide.run("tidegate", "backup", "restore", tmp_path / "backup", "--all", "--url", new.address())
    export.c, export.location = new, tmp_path / "new"
    assert [(job["State"], job["SetTime"]) for job in export.jobs().values()] == [("PAUSED", None)]
    export.sql(f"ALTER EXPORT lake TO '{export.location}'")
    export.sql("RESUME EXPORT lake")
    export.wait(a=0, b=1)
