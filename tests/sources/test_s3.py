# SPDX-License-Identifier: Apache-2.0
"""Broker Load and backups against MinIO, which checks signatures."""

import base64
import gzip
import json
import random
import subprocess
import threading

import pytest

import tide
from minio_server import CURL, Minio
from object_server import ObjectServer, backup, show_load, wait_load, with_s3

OBJECTS, ROWS = 1100, 1000


def test_signatures(cluster):
    c = cluster(1, 1)
    s3 = Minio(c)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING")
    names = ["a b", "a+b", "é~", "a&b=c", "100%", "(x)!*", "#?;:@$", "<x>"]
    s3.put((f"a =+/v={name}/f", b"%d" % n) for n, name in enumerate(names))
    load = (
        'LOAD LABEL d.a (DATA INFILE ("s3://data/a =+/**") INTO TABLE t COLUMNS FROM PATH AS (v))'
    )
    c.sql(load + with_s3(s3.url, secret="wrong"))
    assert "SignatureDoesNotMatch" in wait_load(c, "a", "CANCELLED")["ErrorMsg"]
    c.sql(load + with_s3(s3.url))
    wait_load(c, "a")
    assert c.scan("t") == [[str(n), name] for n, name in enumerate(names)]


def test_backup_in_parts(cluster):
    c = cluster(1, 1)
    s3 = Minio(c)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING")
    values = [base64.b64encode(random.randbytes(90_000)) for _ in range(200)]
    c.load_ok("t", b"".join(b"%d\t%s\n" % row for row in enumerate(values)))
    backup(c, s3.url, "create", "-D", "d", "s3://data/day=1")
    assert "not empty" in backup(c, s3.url, "create", "-D", "d", "s3://data/day=1", status=1)
    backup(c, s3.url, "create", "-D", "d", "s3://data/day=2", "--base", "s3://data/day=1")
    for day in 1, 2:  # the ETag of an upload in parts has a dash, but not that of a copy
        manifest = subprocess.check_output([*CURL, f"{s3.url}/data/day%3D{day}/manifest.json"])
        etag = json.loads(manifest)["files"][-1]["etag"]
        assert etag and ("-" in etag) == (day == 1)
    backup(c, s3.url, "restore", "-D", "e", "s3://data/day=2")
    assert c.scan("t", db="e") == c.scan("t")


@pytest.fixture
def gate():
    """An empty object that keeps a job from finishing before the last kill."""
    with ObjectServer() as server:
        server.objects["empty"] = b""
        server.opened = threading.Event()
        server.hook = lambda request: request.headers["If-Match"] and server.opened.wait()
        yield server
        server.opened.set()


def test_1100_objects_are_all_or_nothing_under_kills(cluster, gate):
    c = cluster(3, 3)
    s3, rng = Minio(c), tide.seeded_random()
    body = b"".join(b"%d\n" % k for k in range(ROWS))
    s3.put((f"n={n}/f", gzip.compress(body) if n % 2 else body) for n in range(OBJECTS))
    c.sql("CREATE DATABASE d")
    for table in "tu":
        c.create_table(table, "k INT, n INT", buckets=4)
    targets = ", ".join(
        f'DATA INFILE ("s3://data/n=*/f") INTO TABLE {table} COLUMNS FROM PATH AS (n)'
        for table in "tu"
    )
    targets += f', DATA INFILE ("{gate.url}/b/empty") INTO TABLE t'

    def count(table):
        return int(c.sql(f"SELECT count(*) FROM d.{table}")["data"][0][0])

    def kill_during_load(label, victims):
        percent = rng.randint(1, 60)

        def reached():
            job = show_load(c, label)
            assert job.get("State") not in ("FINISHED", "CANCELLED"), job
            return job and int(job["Progress"][:-1]) >= percent and job

        job = tide.wait_until(f"the load reaches {percent}%", reached)
        print(f"killing {victims} at {job['Progress']} of {job['JobDetails']}")
        for victim in victims:
            victim.kill()
        if s3 in victims:
            s3.start()
        c.start_stopped()
        c.wait_healthy()
        assert count("t") == count("u") == 0

    for label in ("cancelled", "finished"):
        c.sql(f"LOAD LABEL d.{label} ({targets}) {with_s3(s3.url)}")
        kill_during_load(label, [rng.choice(c.participants)])
        kill_during_load(label, [c.leader()])
        kill_during_load(label, [s3, *c.nodes()])
        kill_during_load(label, [s3])
        if label == "cancelled":
            c.sql(f'CANCEL LOAD FROM d WHERE LABEL = "{label}"')
            wait_load(c, label, "CANCELLED")
            assert count("t") == count("u") == 0
    gate.opened.set()

    def is_visible():
        counts = [count(table) for table in rng.sample("tu", 2)]
        assert set(counts) <= {0, OBJECTS * ROWS} and counts == sorted(counts)
        return all(counts)

    tide.wait_until("the rows are visible", is_visible)
    wait_load(c, "finished")
    for table in "tu":
        found = c.sql(f"SELECT n, count(*), sum(k) FROM d.{table} GROUP BY n ORDER BY n")["data"]
        assert [list(map(int, row)) for row in found] == [
            [n, ROWS, sum(range(ROWS))] for n in range(OBJECTS)
        ]
