# SPDX-License-Identifier: Apache-2.0
"""Iceberg's own REST server and moto's Glue follow exports on MinIO. pyiceberg reads through them."""

import contextlib
import os
import subprocess
import sys
import types

import pyarrow as pa
import pytest
from pyiceberg.catalog import load_catalog

import jvm
import tide
from export_history import PARTITIONED, VALUES, History
from minio_server import Minio
from object_server import SECRET
from readers import from_arrow, plain
from test_readers import Lake, LakeExport

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def lake():
    with pytest.MonkeyPatch.context() as patch, tide.Cluster() as c:
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        c.lake = c.top
        c.sql("CREATE DATABASE d")
        yield Lake(c, Minio(c), [], None)


def start_rest(lake, port, folder):
    env = {
        "CATALOG_REST_PORT": port,
        "CATALOG_URI": f"jdbc:sqlite:{folder}/catalog.db",
        "CATALOG_WAREHOUSE": "s3://data/warehouse",
        "CATALOG_IO__IMPL": "org.apache.iceberg.aws.s3.S3FileIO",
        "CATALOG_S3_ENDPOINT": lake.s3.url,
        "CATALOG_S3_PATH__STYLE__ACCESS": "true",
        "AWS_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": SECRET,
    }
    jars, main = jvm.classpath("tests/lake/catalog"), "org.apache.iceberg.rest.RESTCatalogServer"
    return ["java", "-Xmx512m", "-cp", jars, main], jvm.ENV | env


@pytest.fixture(scope="module", params=["rest", "glue"])
def catalog(request, lake, tmp_path_factory):
    kind, folder = request.param, tmp_path_factory.mktemp("catalog")
    port = str(lake.c.ports.spare[1 + (kind == "glue")])
    url = f"http://127.0.0.1:{port}"
    properties = {"catalog.type": kind, "catalog.uri": url, "catalog.namespace": "company"}
    keys = {"access-key-id": "test", "secret-access-key": SECRET, "region": "us-east-1"}
    settings = {f"{service}.{k}": v for service in ("s3", "glue") for k, v in keys.items()}
    settings |= {"type": kind, "uri": url, "glue.endpoint": url, "s3.endpoint": lake.s3.url}
    if kind == "rest":
        command, env = start_rest(lake, port, folder)
        properties["catalog.credential"] = f"tidegate:{SECRET}"
    else:
        command, env = [sys.executable, "-m", "moto.server", "-p", port], os.environ
    with (folder / "log").open("w") as log:
        server = subprocess.Popen(jvm.DIE_WITH_PARENT + command, env=env, stdout=log, stderr=log)

    def responds():
        assert server.poll() is None, (folder / "log").read_text()
        with contextlib.suppress(OSError):
            return tide.request(f"127.0.0.1:{port}", "GET", "/v1/config", auth=None)

    try:
        tide.wait_until("the catalog responds", responds, 2 * tide.DEADLINE_S, every=0.2)
        client = load_catalog(kind, **settings)
        client.create_namespace("company")
        yield types.SimpleNamespace(kind=kind, client=client, properties=properties)
    finally:
        server.kill()
        server.wait()


def rows_of(table):
    names, rows = from_arrow(table)
    return names, sorted(repr([plain(value) for value in row]) for row in rows)


def compare(catalog, export):
    """The catalog has the export's snapshots and tags, and each has the rows of its version."""
    ours = export.wait()
    theirs = catalog.client.load_table(("company", export.name))
    assert {s.snapshot_id for s in theirs.snapshots()} == set(ours.by_id)
    refs = {name: ref.snapshot_id for name, ref in theirs.refs().items()}
    assert refs == {name: ref["snapshot-id"] for name, ref in ours.metadata["refs"].items()}
    assert rows_of(theirs.scan().to_arrow()) == rows_of(export.scan(ours.version))
    for version in set(ours.snapshots) - export.compared:
        assert rows_of(theirs.scan(snapshot_id=version).to_arrow()) == rows_of(export.scan(version))
        export.compared.add(version)
    return theirs


def test_random_history(lake, catalog):
    columns = ", ".join(f"c{i} {kind}" for i, kind in enumerate(VALUES))
    definition = f"(k INT, v INT, {columns}) UNIQUE KEY(k) {PARTITIONED}"
    export = LakeExport(lake, "random", definition, catalog.kind, **catalog.properties)
    history = History(export.start(), tide.seeded_random(), [])
    export.wait()  # an empty table is registered too
    history.load()
    for _ in range(tide.scale(3, 5, 60)):
        history.step()
        print(history.log)
        compare(catalog, export)


def test_tags_expiry_and_a_new_job(lake, catalog):
    definition = "(k INT, v INT) UNIQUE KEY(k)"
    export = LakeExport(lake, "tags", definition, catalog.kind, **catalog.properties)
    export.insert([1, 2])
    export.sql("ALTER TABLE @ ADD COLUMN c ARRAY<INT>")
    compare(catalog, export.start())
    for statement in (
        "CREATE SAVEPOINT old ON @ VERSION 1",  # has a schema that the catalog has not seen
        "ALTER TABLE @ RENAME COLUMN c e",
        "DROP SAVEPOINT old ON @",
    ):
        export.sql(statement)
        compare(catalog, export)
    export.sql("STOP EXPORT @")
    export.properties["keep_seconds"] = 0
    export.insert([2], 7)
    export.start().wait(lambda table: len(table.by_id) == 1)
    assert len(compare(catalog, export).snapshots()) == 1


def test_foreign_snapshot_pauses(lake, catalog):
    definition = "(k INT, v INT) DUPLICATE KEY(k)"
    export = LakeExport(lake, "foreign", definition, catalog.kind, **catalog.properties)
    export.insert([1])
    theirs = compare(catalog, export.start())
    theirs.append(pa.Table.from_pylist([{"k": 9, "v": 9}], theirs.schema().as_arrow()))
    export.insert([2])
    export.wait_paused("another program has")
    assert len(theirs.refresh().scan().to_arrow()) == 2

    catalog.client.drop_table(("company", export.name))  # as the reason advises
    export.sql("RESUME EXPORT @")
    tide.wait_until("the export continues", lambda: int(export.job()["Version"]) == 2)
    theirs = catalog.client.load_table(("company", export.name))
    assert rows_of(theirs.scan().to_arrow()) == rows_of(export.scan(2))
