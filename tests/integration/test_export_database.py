# SPDX-License-Identifier: Apache-2.0
"""The export of a database: its consistent set, its folders, and tables that fail."""

import itertools
import re
import shutil
from pathlib import Path

import pytest

import tide
from export_history import DatabaseExport, Export, read_folder
from iceberg_table import Table
from object_server import ObjectServer
from test_iceberg import start
from tide import wait_until

pytestmark = pytest.mark.parquet


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with start(tide.Cluster, tmp_path_factory.mktemp("lake")) as c:
        yield c


def wait_hints(export, *folders):
    """Waits until readers can open exactly these folders."""

    def hinted():
        paths = Path(export.location).rglob("version-hint.text")
        return {str(path.parents[1].relative_to(export.location)) for path in paths}

    wait_until(f"the folders with hints are {folders}", lambda: hinted() == set(folders))


def wait_version(folder, version):
    wait_until("the last round has ended", lambda: Table(read_folder(folder)).version == version)
    return Table(read_folder(folder))


def is_failing(c):
    return "export_failing" in tide.request(c.address(), "GET", "/api/status").text()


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
    wait_hints(export, "a/renamed", "b/renamed")
    assert export.wait(a=5, b=0) == {"a": "b/renamed", "b": "a/renamed"}
    served = tide.request(shared.address(), "GET", "/iceberg/v1/namespaces/names/tables/a").json()
    assert served["metadata"]["location"] == export.jobs()["a"]["Location"]
    assert served["metadata"]["location"].endswith("/names/b")

    export.sql("STOP EXPORT lake")
    odd = {"c": 6, "../a": 7, "_tidegate": 8}
    for table, value in odd.items():
        export.create(table, value)
    folders = export.start().wait(a=5, b=0, **odd)
    assert {table: re.sub(r"\d+", "ID", folder) for table, folder in folders.items()} == {
        "a": "b/renamed",
        "b": "a/renamed",
        "c": "c-ID",
        "../a": "___a-ID",
        "_tidegate": "_tidegate-ID",
    }
    export.sql("DROP TABLE a")
    export.wait(b=0, **odd)
    wait_hints(export, *set(folders.values()) - {"b/renamed"})
    export.sql("RECOVER TABLE a AS z")
    assert export.wait(z=5, b=0, **odd)["z"] == "b/renamed"
    export.sql("ALTER TABLE b RENAME a")
    export.sql("INSERT INTO a VALUES (1, 9)")
    export.wait(z=5, a=9, **odd)
    wait_hints(export, "a", *folders.values())
    assert files and files == set(Path(export.location).glob("c/data/*"))


@pytest.mark.long
def test_replaced_tables_lose_their_hints(shared):
    export = DatabaseExport(shared, "rebuilt", "t", "u").start()
    export.wait(t=0, u=1)
    for value in 2, 3:
        export.create("new", value)
        export.wait(t=0 if value == 2 else 2, u=1, new=value)
        export.sql("ALTER TABLE t REPLACE WITH TABLE new PROPERTIES ('swap' = 'false')")
        wait_hints(export, "u", export.wait(t=value, u=1)["t"])
    export.sql("STOP EXPORT lake")  # so the next job never sees the first table u
    export.sql("DROP TABLE u FORCE")
    export.create("u", 4)
    wait_hints(export, *export.start().wait(t=3, u=4).values())
    assert Table(read_folder(Path(export.location, "t"))).read(1)[1] == ["(1, 0)"]


@pytest.mark.long
@pytest.mark.parametrize("kind", ["TABLE", "DATABASE"])
def test_a_dropped_table_gets_a_last_round(shared, kind):
    export = DatabaseExport(shared, f"last_{kind.lower()}", "t", interval=2).start()
    name = "t" if kind == "TABLE" else export.name
    export.wait(t=0)
    export.sql("INSERT INTO t VALUES (1, 5)")
    drop = "DROP TABLE t" if kind == "TABLE" else f"DROP DATABASE {name} FORCE"
    export.sql(drop)
    assert wait_version(Path(export.location, "t"), 2).read(2)[1] == ["(1, 5)"]
    wait_hints(export)
    shared.sql(f"RECOVER {kind} {name}", export.name if kind == "TABLE" else "d")
    export.wait(t=5)
    wait_hints(export, "t")


@pytest.mark.long
def test_the_export_of_one_table_is_withdrawn(shared):
    export = Export(shared, "single", "(k INT, v INT) UNIQUE KEY(k)", interval=3600)
    export.location = export.folder
    export.start().wait()
    export.insert([1])
    export.sql("DROP TABLE @")
    wait_version(export.folder, 1)
    wait_hints(export)
    export.sql("RECOVER TABLE @")
    wait_hints(export, ".")
    export.sql("ALTER TABLE @ RENAME former")
    export.sql("CREATE TABLE @ (k INT)")
    wait_hints(export)
    export.sql("RESUME EXPORT @")
    wait_hints(export, ".")


@pytest.mark.long
def test_an_unmounted_folder_is_not_withdrawn(shared):
    export = DatabaseExport(shared, "absent", "t", "deleted").start()
    export.wait(t=0, deleted=1)
    export.sql("PAUSE EXPORT lake")
    shutil.rmtree(Path(export.location, "deleted"))
    export.sql("DROP TABLE deleted")
    volume = Path(export.location).rename(f"{export.location}.volume")
    export.sql("DROP TABLE t")
    wait_until("the status has the failure", lambda: is_failing(shared))
    assert "could not withdraw" in str(export.jobs())
    volume.rename(export.location)
    wait_hints(export)
    wait_until("both tables are withdrawn", lambda: not is_failing(shared))


@pytest.mark.long
def test_a_purged_database_is_withdrawn_after_an_outage(cluster, tmp_path):
    c, hint = start(cluster, tmp_path), "shop/t/metadata/version-hint.text"
    with ObjectServer() as server:
        keys = {"s3.endpoint": server.url, "s3.access_key": "a", "s3.secret_key": "b"}
        export = DatabaseExport(c, "shop", "t", **keys)
        export.location = "s3://b/shop"
        export.start()
        wait_until("it is exported", lambda: "shop/_tidegate/set.json" in server.objects)
        healthy, server.hook = server.hook, lambda request: request.respond(403, b"")
        export.sql("DROP DATABASE shop FORCE")
        c.sql("PURGE DATABASE shop")
        wait_until("the status has the failure", lambda: is_failing(c))
        assert hint in server.objects
        server.hook = healthy
        wait_until("the hint is removed", lambda: hint not in server.objects and not is_failing(c))


@pytest.mark.long
def test_excluded_tables(shared):
    export = DatabaseExport(shared, "partial", "a", "ab", "b", exclude_tables=" ab , later").start()
    export.create("later", 3)
    export.sql("INSERT INTO a VALUES (1, 5)")
    export.wait(a=5, b=2)
    assert export.read_set()["missing"] == []
    assert {path.name for path in Path(export.location).iterdir()} == {"_tidegate", "a", "b"}

    def exclude(names):
        export.sql("PAUSE EXPORT lake")
        export.sql(f"ALTER EXPORT lake PROPERTIES ('exclude_tables' = '{names}')")
        export.sql("RESUME EXPORT lake")

    exclude("b,later")
    export.sql("INSERT INTO b VALUES (1, 6)")
    export.wait(a=5, ab=1)
    wait_hints(export, "a", "ab")
    served = tide.request(shared.address(), "GET", "/iceberg/v1/namespaces/partial/tables/b")
    assert served.status == 404 and set(export.jobs()) == {"*", "a", "ab"}
    assert Table(read_folder(Path(export.location, "b"))).version == 1
    exclude("")
    export.wait(a=5, ab=1, b=6, later=3)
    wait_hints(export, "a", "ab", "b", "later")


@pytest.mark.long
def test_misspelled_exclusions_are_refused(shared):
    export = DatabaseExport(shared, "near", "ab", "b", "B").start()
    create = f"CREATE EXPORT other ON DATABASE TO '{export.location}2'"
    export.sql("PAUSE EXPORT lake")
    for statement in create, "ALTER EXPORT lake":
        for names in "AB", "near.ab,b", "abc, Near.Ab":
            error = export.sql(f"{statement} PROPERTIES ('exclude_tables' = '{names}')", fails=True)
            assert 'write "ab"' in error
    export.sql("ALTER EXPORT lake PROPERTIES ('exclude_tables' = 'B, ABC, near_ab, LATER')")
    export.create("later", 3)  # must not block other changes
    export.sql("ALTER EXPORT lake PROPERTIES ('file_rows' = '1000')")


@pytest.mark.long
def test_the_table_property(shared):
    export = DatabaseExport(shared, "copied", "a,b", "a", "secret", "t", exclude_tables="a,b")
    change = "ALTER TABLE {} SET ('export' = '{}')".format
    assert "true or false" in export.sql(change("secret", "no"), fails=True)
    export.sql(change("secret", "false"))
    for table in "a", "secret", "t":
        export.sql(f"CREATE TABLE new_{table} LIKE secret")
        export.sql(f"INSERT INTO new_{table} VALUES (1, 7)")
    export.start().wait(t=3, **{"a,b": 0})
    assert export.read_set()["missing"] == []

    for statement in change("t", "false"), "ALTER TABLE secret REPLACE WITH TABLE t":
        assert "lake already includes table t" in export.sql(statement, fails=True)
    export.sql("DROP TABLE `a,b`")
    for table in "a", "secret", "t":
        export.sql(
            f"ALTER TABLE {table} REPLACE WITH TABLE new_{table} PROPERTIES ('swap' = 'false')"
        )
    export.wait(t=7)
    export.sql(change("secret", "true"))
    export.wait(t=7, secret=7)


@pytest.mark.long
def test_swap_with_an_unexported_table(shared):
    """The old rows of an excluded table must not be exported under their new name."""
    export = DatabaseExport(shared, "swapped_out", "t", "secret", "new", exclude_tables="secret")
    export.sql("ALTER TABLE new SET ('export' = 'false')")
    export.start().wait(t=0)
    export.sql("ALTER TABLE secret REPLACE WITH TABLE new")
    assert '"export" = "false"' in shared.sql("SHOW CREATE TABLE swapped_out.new")["data"][0][1]
    export.sql("ALTER TABLE t REPLACE WITH TABLE new")
    export.wait(t=1, new=0)


@pytest.mark.long
def test_tables_without_a_folder_cost_no_requests(shared):
    requested = []
    with ObjectServer() as server:
        server.hook = lambda request: requested.append(request.key)
        keys = {"s3.endpoint": server.url, "s3.access_key": "a", "s3.secret_key": "b"}
        export = DatabaseExport(shared, "sparse", "t", "absent", exclude_tables="absent", **keys)
        export.location = "s3://b/sparse"
        export.start()
        wait_until("it is exported", lambda: "sparse/_tidegate/set.json" in server.objects)
        export.sql("INSERT INTO t VALUES (1, 5)")
        wait_until("the next set is made", lambda: int(export.jobs()["t"]["SetVersion"]) == 2)
        export.sql("STOP EXPORT lake")
    assert not [key for key in requested if "absent" in key]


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
    export = DatabaseExport(old, "shop", "a", "b", "c", exclude_tables="c").start()
    export.wait(a=0, b=1)
    tide.run("tidegate", "backup", "create", tmp_path / "backup", "--all", "--url", old.address())
    tide.run("tidegate", "backup", "restore", tmp_path / "backup", "--all", "--url", new.address())
    export.c, export.location = new, tmp_path / "new"
    assert [(job["State"], job["SetTime"]) for job in export.jobs().values()] == [("PAUSED", None)]
    export.sql(f"ALTER EXPORT lake TO '{export.location}'")
    export.sql("RESUME EXPORT lake")
    export.wait(a=0, b=1)
