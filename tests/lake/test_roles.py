# SPDX-License-Identifier: Apache-2.0
"""Temporary keys from MinIO's STS, and its KMS. Unlike the stand-ins, it checks signatures."""

import base64
import random
import re
import subprocess
from urllib.parse import quote

import tide
from export_history import Export
from minio_server import CURL, KMS_KEY, Minio
from object_server import SECRET, environment, wait_load

ROLE = "arn:minio:iam:::role/lake"


def test_export_load_and_backup(cluster):
    c = cluster(1, 1)
    s3 = Minio(c)
    (node,) = c.participants
    env = environment(s3.url) | {"AWS_ENDPOINT_URL_STS": s3.url}
    node.stop()
    node.start(
        env=env
        | {
            "TIDEGATE_JOB_IDENTITY_LOCATIONS": "s3://data",
            "TIDEGATE_JOB_IDENTITY_ENDPOINTS": s3.url,
        }
    )
    c.lake = c.top
    c.sql("CREATE DATABASE d")

    def is_encrypted(key):
        headers = subprocess.check_output([*CURL, "-I", f"{s3.url}/data/{key}"], text=True).lower()
        return f"aws-kms-key-id: arn:aws:kms:{KMS_KEY}" in headers

    properties = {"s3.endpoint": s3.url, "s3.credentials": "node", "s3.role_arn": ROLE}
    e = Export(c, "e", "(k INT, v STRING) UNIQUE KEY(k)", **properties)
    e.properties |= {"s3.kms_key_id": KMS_KEY, "file_rows": 1000}
    # More than one part of an upload.
    values = [base64.b64encode(random.randbytes(90_000)) for _ in range(100)]
    c.load_eventually("e", b"".join(b"%d\t%s\n" % row for row in enumerate(values)), {"label": "a"})
    e.start("s3://data/e")
    tide.wait_until("the export ends", lambda: int(e.job()["Rows"]) == 100 or e.job()["Reason"])
    assert not e.job()["Reason"]
    assert is_encrypted("e/metadata/version-hint.text")

    def load(label, given, state):
        listed = ", ".join(f'"{name}" = "{value}"' for name, value in given.items())
        files = 'DATA INFILE ("s3://data/e/data/*.parquet") INTO TABLE copy'
        c.sql(f"LOAD LABEL d.{label} ({files}) WITH S3 ({listed})")
        return wait_load(c, label, state)

    c.create_table("copy", "k INT, v STRING")
    wrong = {"s3.credentials": "", "s3.access_key": "test", "s3.secret_key": SECRET + "x"}
    assert "could not assume" in load("wrong", properties | wrong, "CANCELLED")["ErrorMsg"]
    load("right", properties, "FINISHED")
    assert sorted(c.scan("copy")) == sorted(c.scan("e"))

    env |= {"TIDEGATE_S3_ROLE_ARN": ROLE, "TIDEGATE_S3_KMS_KEY_ID": KMS_KEY}
    create = "create", "-D", "d"
    for args in (
        (*create, "s3://data/a b"),
        (*create, "--base", "s3://data/a b", "s3://data/next"),
        ("verify", "s3://data/next"),
    ):
        tide.run("tidegate", "backup", *args, "--url", c.address(), env=env)
    listing = subprocess.check_output([*CURL, f"{s3.url}/data"], text=True)
    keys = re.findall("<Key>(.*?)</Key>", listing)
    assert {key.split("/")[0] for key in keys} == {"e", "a b", "next"}
    assert all(is_encrypted(quote(key)) for key in keys)
