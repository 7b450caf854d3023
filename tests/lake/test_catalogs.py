# SPDX-License-Identifier: Apache-2.0
"""Iceberg's own REST server and moto's Glue follow exports on MinIO. pyiceberg reads through them."""

import contextlib
import itertools
import json
import os
import re
import subprocess
import sys
import threading
import types

import pyarrow as pa
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from pyiceberg.catalog import load_catalog
from pyiceberg.exceptions import NoSuchTableError

import jvm
import tide
from export_history import MODES, PARTITIONED, VALUES, History
from minio_server import ExpiringKeys, Minio
from object_server import SECRET, ObjectServer
from readers import from_arrow, plain
from test_readers import Lake, LakeDatabase, LakeExport

pytestmark = pytest.mark.timeout(3600)


def glue_error(code):
    return 400, json.dumps({"__type": code}).encode()


class Proxy(ObjectServer):
    """Passes the exports' requests to the catalog at `address`, and their updates through `fault`.
    It checks what Glue does and moto does not: the signature and the VersionId."""

    def __init__(self):
        super().__init__()
        self.hook, self.fault, self.lock = self.serve, self.forward, threading.Lock()
        self.address = self.keys = None

    def serve(self, request):
        action = request.headers["X-Amz-Target"]
        is_update = request.command == "POST" and "/tables/" in request.path
        handler = self.fault if is_update or action == "AWSGlue.UpdateTable" else self.forward
        if action and not self.is_signed(request):
            request.respond(*glue_error("InvalidSignatureException"))
        else:
            request.respond(
                *handler(request.command, request.path, request.body, dict(request.headers))
            )

    def is_signed(self, request):
        given = request.headers["Authorization"]
        keys = self.keys.issued[re.search(r"Credential=(\w+)", given)[1]]
        headers = {
            name: value
            for name, value in request.headers.items()
            if name.lower().startswith(("x-amz-", "content-type"))
        }
        same = AWSRequest(request.command, self.url + request.path, headers, request.body)
        same.context["timestamp"] = headers["x-amz-date"]
        auth = SigV4Auth(
            Credentials(keys["AccessKeyId"], keys["SecretAccessKey"]), "glue", "us-east-1"
        )
        signature = auth.signature(auth.string_to_sign(same, auth.canonical_request(same)), same)
        names = auth.signed_headers(auth.headers_to_sign(same))
        return (given, headers["x-amz-security-token"], headers["x-amz-content-sha256"]) == (
            f"AWS4-HMAC-SHA256 Credential={auth.scope(same)}, SignedHeaders={names}, "
            f"Signature={signature}",
            keys["Token"],
            auth.payload(same),
        )

    def forward(self, method, path, body, headers):
        def send(body, more):
            more["Content-Length"] = str(len(body))
            return tide.request(self.address, method, path, body, headers | more, auth=None)

        with self.lock:
            if headers.get("X-Amz-Target") == "AWSGlue.UpdateTable":
                update = json.loads(body)
                name = {"DatabaseName": "company", "Name": update["TableInput"]["Name"]}
                table = send(json.dumps(name), {"X-Amz-Target": "AWSGlue.GetTable"}).json()["Table"]
                if update.get("VersionId") not in (None, table["VersionId"]):
                    return glue_error("ConcurrentModificationException")
            response = send(body, {})
        return response.status, response.body


@pytest.fixture(scope="module")
def proxy():
    with Proxy() as server:
        yield server


@pytest.fixture(scope="module")
def lake(proxy):
    with pytest.MonkeyPatch.context() as patch, tide.Cluster() as c:
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        c.lake, s3 = c.top, Minio(c)
        c.sql("CREATE DATABASE d")
        with ExpiringKeys(c, s3, proxy.url) as proxy.keys:
            yield Lake(c, s3, proxy.keys, [], None)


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
def catalog(request, lake, proxy, tmp_path_factory):
    kind, folder = request.param, tmp_path_factory.mktemp("catalog")
    port = str(lake.c.ports.spare[1 + (kind == "glue")])
    proxy.address = f"127.0.0.1:{port}"
    url = f"http://{proxy.address}"
    properties = {"catalog.type": kind, "catalog.uri": proxy.url, "catalog.namespace": "company"}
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
            return tide.request(proxy.address, "GET", "/v1/config", auth=None)

    try:
        tide.wait_until("the catalog responds", responds, 240, every=0.2)
        client = load_catalog(kind, **settings)
        client.create_namespace("company")
        yield types.SimpleNamespace(kind=kind, client=client, properties=properties)
        for _, name, *_ in lake.c.sql("SHOW EXPORT", "d")[
            "data"
        ]:  # the next catalog gets the proxy
            lake.c.sql(f"STOP EXPORT d.{name}")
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


def start_both_modes(lake, catalog, name, definition, **properties):
    random, due, properties = tide.seeded_random(), [], properties | catalog.properties
    exports = [
        LakeExport(lake, f"{name}{i}", definition, catalog.kind, write_mode=mode, **properties)
        for i, mode in enumerate(MODES)
    ]
    return [History(export.start(), random, due) for export in exports]


def test_random_history(lake, catalog):
    columns = ", ".join(f"c{i} {kind}" for i, kind in enumerate(VALUES))
    definition = f"(k INT, v INT, {columns}) UNIQUE KEY(k) {PARTITIONED}"
    histories = start_both_modes(lake, catalog, "random", definition)
    for history in histories:
        history.export.wait()  # an empty table is registered too
        history.load()
    for _ in range(tide.scale(3, 5, 60)):
        for history in histories:
            history.step()
            print(history.log)
        for history in histories:
            compare(catalog, history.export)


def test_kills_during_an_update(lake, catalog, proxy, monkeypatch):
    """The catalog has applied the update or not, and gets it again much later. Each commit expires
    the snapshot that the catalog has."""
    definition = "(k INT, v INT) UNIQUE KEY(k)"
    histories = start_both_modes(lake, catalog, "killed", definition, keep_seconds=0)
    exports, updates, killed = [h.export for h in histories], [], threading.Event()

    def hold(*update):
        if is_applied:
            proxy.forward(*update)
        updates.append(update)
        killed.wait(tide.DEADLINE_S)
        return 503, b""

    for export in exports:
        export.insert(range(300))
        compare(catalog, export)
    victims = lake.c.participants[0], lake.c.coordinators[0], lake.s3
    for n, (victim, is_applied) in enumerate(itertools.product(victims, (False, True))):
        killed.clear()
        before = len(updates)
        monkeypatch.setattr(proxy, "fault", hold)
        for export in exports:
            export.insert(histories[0].random.sample(range(400), 20), n + 1)
        tide.wait_until("both updates arrive", lambda before=before: len(updates) >= before + 2)
        victim.kill()
        killed.set()
        victim.start()
        lake.c.wait_ready()
        for export in exports:
            theirs = catalog.client.load_table(("company", export.name))
            assert rows_of(theirs.scan().to_arrow()) == rows_of(export.scan(n + 1 + is_applied))
        proxy.fault = proxy.forward
        for export in exports:
            compare(catalog, export)
    refusal = {"rest": b"CommitFailedException", "glue": b"ConcurrentModification"}[catalog.kind]
    assert all(refusal in proxy.forward(*update)[1] for update in updates)
    assert [bool(table.deletes(table.current)) for table in map(LakeExport.wait, exports)] == [
        False,
        True,
    ]


def test_concurrent_change_of_a_property_is_kept(lake, catalog, proxy, monkeypatch):
    """A user describes the table between the export's load and its update."""
    definition = "(k INT, v INT) UNIQUE KEY(k)"
    export = LakeExport(lake, "stale", definition, catalog.kind, **catalog.properties)
    export.insert([1])
    theirs, name = compare(catalog, export.start()), {"DatabaseName": "company"}

    def glue_entry():
        return catalog.client.glue.get_table(**name, Name=export.name)["Table"]

    def describe_first(*update):
        proxy.fault = proxy.forward
        if catalog.kind == "glue":
            entry = {"Name": export.name, "Parameters": glue_entry()["Parameters"] | {"team": "x"}}
            catalog.client.glue.update_table(**name, TableInput=entry)
        else:
            theirs.transaction().set_properties(team="x").commit_transaction()
        return proxy.forward(*update)

    monkeypatch.setattr(proxy, "fault", describe_first)
    export.insert([2])
    properties = compare(catalog, export).properties
    assert (glue_entry()["Parameters"] if catalog.kind == "glue" else properties)["team"] == "x"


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


def test_names_of_a_database(lake, catalog):
    export = LakeDatabase(lake, f"names_{catalog.kind}", "a", "b", "c", **catalog.properties)

    def read_catalog():
        found = {}
        for name in "abcz":
            with contextlib.suppress(NoSuchTableError):
                table = catalog.client.load_table(("company", name))
                found[name] = sum(table.scan().to_arrow()["v"].to_pylist())
        return found

    def wait(**values):
        export.wait(**values)
        tide.wait_until(f"the catalog has {values}", lambda: read_catalog() == values)

    export.start()
    wait(a=0, b=1, c=2)
    export.sql("ALTER TABLE a REPLACE WITH TABLE b")
    export.sql("RENAME TABLE c TO z")
    wait(a=1, b=0, z=2)
    export.sql("DROP TABLE z FORCE")
    export.create("z", 3)
    export.create("A", 4)
    export.sql("INSERT INTO a VALUES (1, 5)")
    wait(a=5, b=0, z=3)
    assert "only in case" in export.jobs()["A"]["Reason"]
    export.sql("DROP TABLE b")
    wait(a=5, z=3)
    for folder in "abc":
        with pytest.raises(FileNotFoundError):
            export.read_value({"folder": folder, "snapshot_id": 1})
    export.sql("RECOVER TABLE b")
    wait(a=5, b=0, z=3)
    export.sql("STOP EXPORT lake")
