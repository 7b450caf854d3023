# SPDX-License-Identifier: Apache-2.0
"""An export job from its command to the REST catalog. test_iceberg.py checks what it writes."""

import base64
import json
from pathlib import Path

import pytest

import tide
from object_server import ObjectServer

pytestmark = pytest.mark.parquet


@pytest.mark.long
def test_job_and_catalog(cluster):
    c = cluster()
    lake = Path(c.folder, "exports")
    c.sql("CREATE DATABASE d")
    for table in "t", "plain":
        c.sql(f"CREATE TABLE d.{table} (k INT, v INT) UNIQUE KEY(k)")
    c.sql("INSERT INTO d.t VALUES (1, 1), (2, 2)")
    for user, table in ("reader", "t"), ("other", "plain"):
        c.sql(f"CREATE USER {user} IDENTIFIED BY 'pw'")
        c.sql(f"GRANT SELECT_PRIV ON d.{table} TO {user}")

    def export(*args):
        result = json.loads(tide.run("tidegate", "export", *args, "--json", "--url", c.address()))
        return [dict(zip((m["name"] for m in result["meta"]), r)) for r in result.get("data", [])]

    def get(path, login="reader:pw", status=200):
        token = "Bearer " + base64.b64encode(login.encode()).decode()
        response = tide.request(c.address(), "GET", "/iceberg/v1/" + path, auth=token)
        assert response.status == status, response.text()
        return response.json()

    c.sql(f"CREATE EXPORT d.refused ON t TO '{c.top}/elsewhere'")
    export("create", "d.t", f"{lake}/t", "--property", "interval=1")
    tide.wait_until("the table is exported", lambda: int(export("list", "d.t")[0]["Rows"]) == 2)
    tide.wait_until("the folder is refused", lambda: export("list", "d.refused")[0]["Reason"])
    assert not Path(c.top, "elsewhere").exists()
    tide.wait_until(
        "the status has the failure",
        lambda: "export_failing" in tide.request(c.address(), "GET", "/api/status").text(),
    )
    export("stop", "d.refused")

    for node in c.nodes():
        response = tide.request(node.http, "GET", "/api/d/t/_scan", auth="Bearer cm9vdDo=")
        assert response.status == 401
    assert get("namespaces") == {"namespaces": [["d"]]}
    assert get("namespaces?parent=d") == {"namespaces": []}
    assert get("namespaces/d/tables") == {"identifiers": [{"namespace": ["d"], "name": "t"}]}
    table = get("namespaces/d/tables/t?snapshots=all")
    assert table["metadata"]["current-snapshot-id"] == 1
    stored = Path(table["metadata-location"].removeprefix("file://"))
    assert json.loads(stored.read_text()) == table["metadata"]

    assert get("namespaces", "other:pw") == {"namespaces": []}
    assert get("namespaces/d/tables", "other:pw") == {"identifiers": []}
    for path, login, status, error in [
        ("namespaces/d/tables/t", "other:pw", 403, "ForbiddenException"),
        ("namespaces/d/tables/plain", "other:pw", 404, "NoSuchTableException"),
        ("namespaces/none/tables", "root:", 404, "NoSuchNamespaceException"),
        ("config", "reader:wrong", 401, "NotAuthorizedException"),
    ]:
        assert get(path, login, status)["error"]["type"] == error

    def lags():
        [metric] = (v for k, v in c.leader().metrics().items() if "export_lag_seconds" in k)
        return int(export("list")[0]["LagSeconds"]), metric

    # The hold of a paused job keeps what its next round needs, and no user can remove it.
    export("pause", "d.t")
    c.sql("INSERT INTO d.t VALUES (3, 3)")
    [[hold, *_]] = c.sql("SHOW HOLDS FROM d.t")["data"]
    response = tide.request(c.address(), "DELETE", f"/api/d/t/_hold?name={hold}")
    assert "must consist of" in response.text()
    assert int(c.sql("CLEAN TABLE d.t KEEP 1")["data"][0][1]) == 1
    tide.wait_until("the lag is reported", lambda: min(lags()) > 0)
    c.sql("ALTER TABLE d.t RENAME u")
    export("resume", "d.t")
    tide.wait_until("the row is exported", lambda: int(export("list")[0]["Version"]) == 2)
    assert get("namespaces/d/tables/u", "root:")["metadata"]["current-snapshot-id"] == 2
    tide.wait_until("the lag is gone", lambda: lags() == (0, 0))

    audit = json.dumps(c.sql("SHOW AUDIT"))
    assert f"TO 'file://{lake}/t' PROPERTIES ('interval'='1')" in audit
    export("stop", "d.t")
    assert c.sql("SHOW HOLDS FROM d.u")["data"] == []
    get("namespaces/d/tables/u", "root:", 404)


@pytest.mark.parametrize("source, name", [("d.t", "d.t"), ("d", "d.lake")])
def test_create_waits_for_the_first_round(cluster, source, name):
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT) DUPLICATE KEY(k)")
    c.sql("INSERT INTO d.t VALUES (1)")

    def create(location, status):
        return tide.run(
            "tidegate", "export", "create", source, location, "--url", c.address(), status=status
        )

    output = create(f"{c.top}/elsewhere", 1)
    assert f"stopped export {name}" in output and "export_folders" in output
    assert c.sql("SHOW EXPORT")["data"] == []
    assert create(f"{c.folder}/exports/x", 0) == "ok\n"
    assert list(Path(c.folder, "exports").rglob("*.metadata.json"))


def test_create_reports_a_first_round_that_has_not_ended(cluster):
    c = cluster(1, 1, failpoints=True)
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT) DUPLICATE KEY(k)")
    command = "export", "create", "d.t", f"{c.folder}/exports/x", "--wait", 2, "--url", c.address()
    with c.participants[0].hold("export.loaded"):
        assert "is still running" in tide.run("tidegate", *command)


def test_create_reports_a_table_that_cannot_be_exported(cluster):
    c = cluster()
    c.sql("CREATE DATABASE d")
    for table in "t", "u":
        c.sql(f"CREATE TABLE d.{table} (k INT) DUPLICATE KEY(k)")
    lake = Path(c.folder, "exports", "x")
    lake.mkdir(parents=True)
    (lake / "u").mkdir()
    (lake / "u" / "metadata").mkdir()
    (lake / "u" / "metadata" / "v1.metadata.json").write_text("{}")
    output = tide.run("tidegate", "export", "create", "d", lake, "--url", c.address(), status=1)
    assert "remains until" in output and "could not export 1 of its tables" in output


@pytest.mark.parametrize("source", ["t", "DATABASE"])
def test_catalog_serves_only_exports_whose_owner_may_load(cluster, source):
    """The owner can edit the files in a bucket of their own."""
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT) DUPLICATE KEY(k)")
    c.sql("CREATE USER eve IDENTIFIED BY 'pw'")
    c.sql("GRANT SELECT_PRIV, ALTER_PRIV ON d.* TO eve")

    def get(path):
        return c.leader().get("/iceberg/v1/namespaces/d/tables" + path).json()

    def is_withheld():
        return "'eve' of export e lacks LOAD_PRIV" in str(get("/t")) and not get("")["identifiers"]

    with ObjectServer() as s3:
        keys = f"'s3.endpoint' = '{s3.url}', 's3.access_key' = 'a', 's3.secret_key' = 'b'"
        body = json.dumps(
            {"stmt": f"CREATE EXPORT e ON {source} TO 's3://b/e' PROPERTIES ({keys})"}
        )
        eve = "Basic " + base64.b64encode(b"eve:pw").decode()
        created = tide.request(c.address(), "POST", "/api/query/default_cluster/d", body, auth=eve)
        assert created.json()["code"] == 0, created.text()
        tide.wait_until("it is exported", lambda: "has not been exported" not in str(get("/t")))
        assert is_withheld()

        c.sql("PAUSE EXPORT d.e")
        new_key = "ALTER EXPORT d.e PROPERTIES ('s3.secret_key' = 'c'{})"
        assert "add 'owner' = 'root'" in c.sql(new_key.format(""), fails=True)
        assert is_withheld()

        c.sql("GRANT LOAD_PRIV ON d.t TO eve")
        assert get("/t")["metadata-location"].startswith("s3://b/e/")

        # Another person who gets the name does not answer for the bucket.
        c.sql("DROP USER eve")
        c.sql("CREATE USER eve IDENTIFIED BY 'other'")
        c.sql("GRANT SELECT_PRIV, LOAD_PRIV ON d.* TO eve")
        c.sql("RESUME EXPORT d.e")
        assert is_withheld()

        c.sql(f"CREATE EXPORT d.later ON t TO '{c.folder}/exports/t'")
        served = tide.wait_until("it is served", lambda: get("/t").get("metadata-location"))
        assert served.startswith("file://")

        c.sql("PAUSE EXPORT d.e")
        c.sql(new_key.format(", 'owner' = 'root'"))
        assert get("/t")["metadata-location"].startswith("s3://b/e/")


@pytest.mark.long
def test_restored_export_needs_a_new_location(cluster, tmp_path):
    old, new = (cluster(participant=[f"export_folders={tmp_path}"]) for _ in range(2))
    old.sql("CREATE DATABASE d")
    old.sql("CREATE TABLE d.t (k INT) DUPLICATE KEY(k)")
    old.sql("INSERT INTO d.t VALUES (1), (2)")
    path = "/iceberg/v1/namespaces/d/tables/t"

    def metadata(c):
        tide.wait_until("it is exported", lambda: "metadata" in c.leader().get(path).json())
        return c.leader().get(path).json()["metadata"]

    for name in "ab":
        old.sql(f"CREATE EXPORT d.{name} ON t TO '{tmp_path}/{name}' PROPERTIES ('interval' = '7')")
    metadata(old)
    tide.run("tidegate", "backup", "create", tmp_path / "backup", "--all", "--url", old.address())
    tide.run("tidegate", "backup", "restore", tmp_path / "backup", "--all", "--url", new.address())
    new.sql("ALTER EXPORT d.a PROPERTIES ('file_rows' = '1')")
    for statement, error in [
        ("RESUME EXPORT d.a", "needs a location of its own"),
        (f"ALTER EXPORT d.a TO '{tmp_path}/a/'", "outside that of the original"),
        (f"ALTER EXPORT d.a TO '{tmp_path}/b'", "overlaps"),
        ("ALTER EXPORT d.a TO 's3://b/t'", "must be a folder"),
        (f"CREATE EXPORT d.c ON t TO '{tmp_path}/a'", "overlaps"),
    ]:
        assert error in new.sql(statement, fails=True)
    new.sql(f"ALTER EXPORT d.a TO '{tmp_path}/new'")
    assert "already has" in new.sql(f"ALTER EXPORT d.a TO '{tmp_path}/a'", fails=True)
    new.sql("RESUME EXPORT d.a")
    table = metadata(new)
    assert table["location"] == f"file://{tmp_path}/new"
    assert table["snapshots"][-1]["summary"]["total-records"] == "2"
    assert '"interval":7' in "".join(map(str, new.sql("SHOW EXPORT FOR d.a")["data"][0]))


@pytest.mark.long
def test_metadata_is_read_within_the_memory_budget(cluster):
    c = cluster(participant=["memory_bytes=128m"])
    metadata = Path(c.folder, "exports/t/metadata/v1.metadata.json")
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT) DUPLICATE KEY(k)")
    c.sql(f"CREATE EXPORT d.t ON t TO '{metadata.parents[1]}'")
    path = "/iceberg/v1/namespaces/d/tables/t"
    tide.wait_until("it is exported", lambda: tide.request(c.address(), "GET", path).status == 200)
    metadata.write_text(metadata.read_text()[:-1] + ',"x":[' + "0," * 8_000_000 + "0]}")
    response = tide.request(c.address(), "GET", path)
    assert response.status == 503 and "memory" in response.json()["error"]["message"]


@pytest.mark.long
def test_gauge_of_files(cluster):
    """The bounds of 200 files with 100 wide columns take over 1% of an export's list of files."""
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT" + "".join(f", c{i} VARCHAR(99)" for i in range(99)))
    c.load_ok("t", "".join(str(k) + ("\t" + "x" * 99) * 99 + "\n" for k in range(200)))
    c.sql(f"CREATE EXPORT d.e ON t TO '{c.folder}/exports/t' PROPERTIES ('file_rows' = '1')")
    gauge = 'tidegate_limit_used_percent{limit="export_files"}'
    tide.wait_until("the files count", lambda: 1 <= c.leader().metric(gauge) <= 5)
