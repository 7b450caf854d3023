# SPDX-License-Identifier: Apache-2.0
"""A real S3 server on loopback. `scripts/setup sources` installs it."""

import json
import re
import shutil
import subprocess
import tempfile
from datetime import datetime, timedelta, timezone
from pathlib import Path
from urllib.parse import quote, urlencode

import tide
from object_server import SECRET, ObjectServer

KMS_KEY = "lake"
AS_ROOT = "curl", "-sS", "--fail", "--noproxy", "*", "--user", f"test:{SECRET}"
CURL = [
    *AS_ROOT,
    *("--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"),
]


class Minio:
    """Has the bucket "data". It lives in the cluster's directory, and so ends with the cluster."""

    def __init__(self, cluster):
        self.folder = Path(cluster.top, "minio")
        self.folder.mkdir()
        self.address = f"127.0.0.1:{cluster.ports.spare[0]}"
        self.url = f"http://{self.address}"
        self.start()
        create = [*CURL, "-X", "PUT", f"{self.url}/data"]
        tide.wait_until("the bucket is created", lambda: subprocess.call(create) == 0)

    def start(self):
        program = shutil.which("minio") or f"{tide.DEPS}/minio/bin/minio"
        env = {
            "HOME": self.folder,
            "MINIO_ROOT_USER": "test",
            "MINIO_ROOT_PASSWORD": SECRET,
            "MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{'A' * 43}=",
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "MINIO_CALLHOME_ENABLE": "off",
        }
        # --quiet also turns off the check for a newer release.
        command = [program, "server", "--quiet", "--address", self.address, self.folder / "data"]
        self.child = subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL)
        tide.wait_until(
            "MinIO is ready",
            lambda: (
                tide.request(self.address, "GET", "/minio/health/cluster", auth=None).status == 200
            ),
        )

    def kill(self):
        self.child.kill()
        self.child.wait()

    def get(self, key):
        """Uses one request, so the object may be replaced at any time."""
        result = subprocess.run([*CURL, f"{self.url}/data/{quote(key)}"], capture_output=True)
        if b"error: 404" in result.stderr:
            raise FileNotFoundError(key)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def put(self, objects):
        """Takes pairs of a key and its contents."""
        with tempfile.TemporaryDirectory(dir=self.folder) as folder:
            uploads = []
            for number, (key, body) in enumerate(objects):
                Path(folder, str(number)).write_bytes(body)
                uploads += ["-T", str(number), f"{self.url}/data/{quote(key)}"]
            subprocess.run([*CURL, "--fail-early", *uploads], cwd=folder, check=True)


class ExpiringKeys(ObjectServer):
    """A container's credential endpoint. It restarts the participants with it as their identity.

    MinIO's STS issues no keys for less than 15 minutes, so their policy ends them earlier. Every
    other set claims to last an hour, and so is used until MinIO rejects it."""

    SECONDS = 15

    def __init__(self, cluster, s3, *endpoints):
        super().__init__()
        self.s3, self.issued, self.hook = s3, {}, self.issue
        cluster.env["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = self.url
        for node in cluster.participants:
            node.set_option("job_identity_locations", "s3://data")
            node.set_option("job_identity_endpoints", ",".join([s3.url, *endpoints]))
            node.stop()
            node.start()
        cluster.wait_ready()

    def issue(self, request):
        end = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(seconds=self.SECONDS)
        rule = {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::*"}
        rule["Condition"] = {"DateLessThan": {"aws:CurrentTime": end.isoformat()}}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [rule]})
        form = urlencode({"Action": "AssumeRole", "Version": "2011-06-15", "Policy": policy})
        sts = [*AS_ROOT, "--aws-sigv4", "aws:amz:us-east-1:sts", "-d", form, f"{self.s3.url}/"]
        response = subprocess.run(sts, stdout=subprocess.PIPE, text=True)
        if response.returncode != 0:  # a test has killed MinIO
            request.respond(503)
            return
        keys = dict(re.findall(r"<(?:Session)?(\w+)>([^<]+)", response.stdout))
        keys["Expiration"] = (end + timedelta(hours=len(self.issued) % 2)).isoformat()
        self.issued[keys["AccessKeyId"]] = keys
        request.respond(200, json.dumps(keys).encode())

    def wait_expired(self):
        """Until MinIO rejects the newest keys."""
        *_, keys = self.issued.values()
        login = "--user", "{AccessKeyId}:{SecretAccessKey}".format(**keys)
        token = "-H", f"x-amz-security-token: {keys['Token']}"
        head = [*CURL, *login, *token, "-I", f"{self.s3.url}/data"]
        tide.wait_until(
            "the keys expire",
            lambda: b"error: 403" in subprocess.run(head, capture_output=True).stderr,
            every=0.5,
        )
