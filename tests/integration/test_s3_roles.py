# SPDX-License-Identifier: Apache-2.0
"""Temporary keys for jobs and backups, from stand-ins. tests/lake uses MinIO's STS and KMS."""

import base64
import json
import random
import re
import time
from datetime import datetime, timedelta, timezone
from urllib.parse import parse_qsl

import pytest

import tide
from export_history import Export
from object_server import SECRET, ObjectServer, environment, wait_load

ROLE = "arn:aws:iam::1:role/"
SSE = "x-amz-server-side-encryption"


def access_key(request):
    found = re.search(r"Credential=(\w+)/", request.headers["Authorization"] or "")
    return found and found[1]


class Cloud:
    """STS, both metadata services, and a bucket that accepts only the keys in `valid`."""

    def __init__(self, provider, s3, folder):
        self.url, self.s3, self.token_file = provider.url, s3, folder / "token"
        self.valid, self.issued, self.requests = {}, [], []
        self.before = lambda request: None
        self.rotate_token()
        provider.hook, s3.hook = self.provide, self.check

    def rotate_token(self):
        self.token = f"{SECRET}+{len(self.issued)}"
        tide.write_atomically(self.token_file, self.token + "\n")

    def variables(self, source):
        return {"AWS_ENDPOINT_URL_STS": self.url} | {
            "web": {
                "AWS_WEB_IDENTITY_TOKEN_FILE": str(self.token_file),
                "AWS_ROLE_ARN": ROLE + "web",
            },
            "container": {
                "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.url}/container",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(self.token_file),
            },
            "instance": {
                "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"{self.url}/",
                "AWS_EC2_METADATA_DISABLED": "false",
            },
            "none": {},
        }[source]

    def issue(self, name, token_field):
        key = f"{name}{len(self.issued)}"
        self.issued.append(name)
        self.valid[key] = f"{SECRET}/{key}"
        expiry = datetime.now(timezone.utc) + timedelta(hours=1)
        fields = {"AccessKeyId": key, "SecretAccessKey": SECRET, token_field: self.valid[key]}
        return fields | {"Expiration": expiry.isoformat()}

    def is_signed(self, request):
        return self.valid.get(access_key(request), "?") == request.headers["x-amz-security-token"]

    def provide(self, request):
        roles = "/latest/meta-data/iam/security-credentials/"
        has_session = request.headers["X-aws-ec2-metadata-token"] == "session"
        if request.command == "POST":
            self.sts(request, dict(parse_qsl(request.body.decode())))
        elif (request.command, request.path) == ("PUT", "/latest/api/token"):
            request.respond(200, b"session")
        elif has_session and request.path == roles:
            request.respond(200, b"instance")
        elif (has_session and request.path == roles + "instance") or (
            request.path == "/container" and request.headers["Authorization"] == self.token
        ):
            request.respond(
                200, json.dumps(self.issue(request.path.split("/")[-1], "Token")).encode()
            )
        else:
            request.respond(401, SECRET.encode())

    def sts(self, request, form):
        action = form["Action"]
        if action == "AssumeRoleWithWebIdentity":
            allowed = form["WebIdentityToken"] == self.token
        else:
            allowed = self.is_signed(request) or access_key(request) == "own"
            allowed &= form.get("ExternalId") == SECRET
            allowed &= "/sts/aws4_request" in request.headers["Authorization"]
        if not allowed:
            error = f"<Code>AccessDenied</Code><Message>{SECRET}</Message>"
            request.respond(403, f"<ErrorResponse><Error>{error}</Error></ErrorResponse>".encode())
            return
        fields = self.issue(form["RoleArn"].removeprefix(ROLE), "SessionToken")
        xml = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        for element in "Credentials", f"{action}Result", f"{action}Response":
            xml = f"<{element}>{xml}</{element}>"
        request.respond(200, xml.encode())

    def check(self, request):
        self.before(request)
        self.requests.append(request.headers)
        begins_object = request.command in ("PUT", "POST") and "uploadId" not in request.query
        if not self.is_signed(request):
            request.fail(400, "ExpiredToken")
        elif request.headers[SSE] and not begins_object:
            request.fail(400, "InvalidArgument")
        elif begins_object and (request.headers[SSE], request.headers[f"{SSE}-aws-kms-key-id"]) != (
            "aws:kms",
            "lake",
        ):
            request.fail(403, "AccessDenied")


@pytest.fixture
def cloud(tmp_path):
    with ObjectServer() as provider, ObjectServer() as s3:
        yield Cloud(provider, s3, tmp_path)


def start(cluster, cloud, source, **kwargs):
    options = [
        "job_identity_locations=s3://b/in,s3://b/e",
        f"job_identity_endpoints={cloud.s3.url}",
    ]
    c = cluster(1, 1, participant=options, env=cloud.variables(source), **kwargs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING")
    c.lake = c.top
    cloud.s3.objects |= {"in/a": b"1\ta\n", "inner/a": b"2\tb\n"}
    return c


def load_statement(cloud, path="s3://b/in/*", label="l", **properties):
    properties = {"endpoint": cloud.s3.url, "credentials": "node", **properties}
    listed = ", ".join(f'"s3.{name}" = "{value}"' for name, value in properties.items())
    return f'LOAD LABEL d.{label} (DATA INFILE ("{path}") INTO TABLE t) WITH S3 ({listed})'


def load(c, cloud, *args, state="FINISHED", **properties):
    label = f"l{random.getrandbits(64)}"
    c.sql(load_statement(cloud, *args, label=label, **properties))
    return wait_load(c, label, state)["ErrorMsg"]


def failure(*args, **properties):
    return load(*args, state="CANCELLED", **properties)


def test_jobs_share_the_identity_within_its_scope(cluster, cloud):
    c = start(cluster, cloud, "instance")
    for path in "s3://b/inner/a", "s3://b/in*/a", "s3://b/in/../inner/a":
        assert "job_identity_locations" in failure(c, cloud, path)
    with ObjectServer() as other:
        other.hook = lambda request: cloud.requests.append(request.headers)
        assert "job_identity_endpoints" in failure(c, cloud, endpoint=other.url)
    assert cloud.issued == cloud.requests == []

    role = {"role_arn": ROLE + "reader", "external_id": SECRET}
    for properties in {}, {}, role, role:
        load(c, cloud, **properties)
    assert cloud.issued == ["instance", "reader"]
    assert len(c.scan("t")) == 4

    # Neither an anonymous job, nor a URL, nor wrong keys get what those jobs have obtained.
    cloud.requests.clear()
    failure(c, cloud, credentials="")
    failure(c, cloud, f"{cloud.s3.url}/b/in/a")
    assert cloud.requests and not any(SECRET in str(headers) for headers in cloud.requests)
    keys = {"credentials": "", "secret_key": SECRET, **role}
    reason = failure(c, cloud, access_key="wrong", **keys)
    assert f"could not assume the role {ROLE}reader: HTTP 403 AccessDenied" in reason
    load(c, cloud, "s3://b/inner/a", access_key="own", **keys)
    assert not [node for node in c.nodes() if SECRET in node.log()]


@pytest.mark.long
@pytest.mark.parquet
def test_export_outlives_its_keys_and_pauses_without_new_ones(cluster, cloud):
    c = start(cluster, cloud, "web")
    e = Export(c, "e", "(k INT, v INT) UNIQUE KEY(k)", cloud.s3)
    e.properties |= {"s3.access_key": "", "s3.secret_key": ""}
    e.properties |= {"s3.credentials": "node", "s3.kms_key_id": "lake"}
    e.insert([1])
    e.start().check()
    e.insert([2])
    e.check()
    assert cloud.issued == ["web"]

    cloud.token = "another"
    cloud.valid.clear()
    e.insert([3])
    e.wait_failing("could not get credentials from STS for the web identity: HTTP 403 AccessDenied")
    assert SECRET not in str(e.job())
    cloud.rotate_token()
    tide.wait_until("the export has new keys", lambda: len(cloud.issued) == 2)
    e.check()
    assert not [node for node in c.nodes() if SECRET in node.log()]


@pytest.mark.parquet
def test_glue_waits_for_new_keys_and_trusts_no_ca_of_the_job(cluster, cloud):
    c = start(cluster, cloud, "web")
    e = Export(c, "e", "(k INT, v INT) UNIQUE KEY(k)", cloud.s3)
    e.properties |= {"s3.access_key": "", "s3.secret_key": "", "s3.credentials": "node"}
    e.properties |= {"catalog.type": "glue", "catalog.uri": cloud.s3.url, "catalog.namespace": "n"}

    def expire_keys_while_sts_is_down(request):
        if request.headers["X-Amz-Target"]:
            cloud.sts = lambda request, form: request.respond(503)
            time.sleep(1)  # the keys are refreshed at most once a second
            request.respond(400, b'{"__type": "ExpiredTokenException"}')

    cloud.s3.hook = expire_keys_while_sts_is_down
    e.start()
    error = tide.wait_until("a round fails", lambda: e.job()["LastError"] or e.job()["Reason"])
    assert e.job()["State"] == "RUNNING" and "web identity: HTTP 503" in error
    e.sql("PAUSE EXPORT @")
    alter = "ALTER EXPORT @ PROPERTIES ('catalog.ssl.ca.pem' = 'x')"
    assert "cannot be combined" in str(e.sql(alter, fails=True))


def test_the_identity_is_for_administrators(cluster, cloud):
    c = start(cluster, cloud, "none")
    c.sql("CREATE USER u IDENTIFIED BY 'pw'")
    c.sql("GRANT ALL ON d.* TO u")

    def as_user(statement):
        path, body = "/api/query/default_cluster/d", json.dumps({"stmt": statement})
        return tide.request(c.address(), "POST", path, body, auth=tide.basic_auth("u", "pw")).text()

    create = f"""CREATE EXPORT e ON t TO 's3://b/e' PROPERTIES ("s3.endpoint" = "{cloud.s3.url}\""""
    alter = 'ALTER EXPORT e PROPERTIES ("s3.credentials" = "node")'
    assert "ADMIN_PRIV" in as_user(load_statement(cloud))
    assert "ADMIN_PRIV" in as_user(create + ', "S3.Credentials" = "node")')
    c.sql("GRANT ADMIN_PRIV ON *.* TO u")
    assert "ADMIN_PRIV" not in as_user(create + ")") + as_user("PAUSE EXPORT e")
    c.sql("REVOKE ADMIN_PRIV ON *.* FROM u")
    assert "ADMIN_PRIV" in as_user(alter)
    c.sql("GRANT ADMIN_PRIV ON *.* TO u")
    assert "ADMIN_PRIV" not in as_user(alter)
    c.sql("REVOKE ADMIN_PRIV ON *.* FROM u")
    for statement in 'ALTER EXPORT e PROPERTIES ("interval" = "5")', "RESUME EXPORT e":
        assert "ADMIN_PRIV" in as_user(statement)

    assert "has no cloud identity" in failure(c, cloud)
    for properties, message in (
        ({"credentials": "instance"}, "must be"),
        ({"access_key": "a", "secret_key": "b"}, "cannot be combined"),
        ({"credentials": "", "role_arn": ROLE}, "needs credentials"),
        ({"external_id": "x"}, "needs a role"),
        ({"sse": "AES256", "kms_key_id": "k"}, "invalid server-side encryption"),
        ({"kms_key_id": "k\\nHost: x"}, "control character"),
    ):
        assert message in as_user(load_statement(cloud, **properties))


def backup(c, cloud, source, *args, status=0, **variables):
    env = environment(cloud.s3.url) | {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
    env |= cloud.variables(source) | {"TIDEGATE_S3_KMS_KEY_ID": "lake"} | variables
    output = tide.run("tidegate", "backup", *args, "--url", c.address(), env=env, status=status)
    assert SECRET not in output
    return output


def test_backup_uses_each_source(cluster, cloud):
    c = start(cluster, cloud, "none")
    c.load_ok("t", b"1\ta\n")
    backup(c, cloud, "web", "create", "-D", "d", "s3://b/x")
    backup(c, cloud, "container", "verify", "s3://b/x")
    role = {"TIDEGATE_S3_ROLE_ARN": ROLE + "reader", "TIDEGATE_S3_EXTERNAL_ID": SECRET}
    backup(c, cloud, "instance", "restore", "-D", "e", "s3://b/x", **role)
    assert c.scan("t", db="e") == c.scan("t")
    assert cloud.issued == ["web", "container", "instance", "reader"]

    backup(c, cloud, "none", "verify", "s3://b/x", status=1)
    assert cloud.requests[-1]["Authorization"] is None
    cloud.token_file.unlink()
    assert "could not read the token file" in backup(
        c, cloud, "web", "verify", "s3://b/x", status=1
    )


@pytest.mark.long
def test_keys_are_replaced_within_a_multipart_upload(cluster, cloud):
    c = start(cluster, cloud, "none")
    values = [base64.b64encode(random.randbytes(90_000)) for _ in range(100)]
    c.load_ok("t", b"".join(b"%d\t%s\n" % row for row in enumerate(values)))
    parts = []

    def expire(request):
        if "partNumber" in request.query:
            parts.append((request.query["partNumber"], access_key(request)))
        if parts[-1:] == [("2", "container0")]:
            cloud.valid.pop("container0", None)
            time.sleep(1)  # the keys are refreshed at most once a second

    cloud.before = expire
    backup(c, cloud, "container", "create", "-D", "d", "s3://b/x")
    assert parts == [("1", "container0"), ("2", "container0"), ("2", "container1")]
    cloud.before = lambda request: None
    backup(c, cloud, "container", "verify", "s3://b/x")
