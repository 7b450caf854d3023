# SPDX-License-Identifier: Apache-2.0
"""A real S3 server on loopback. `scripts/setup sources` installs it."""

import shutil
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import quote

import tide
from object_server import SECRET

KMS_KEY = "lake"
CURL = [
    *("curl", "-sS", "--fail", "--noproxy", "*", "--user", f"test:{SECRET}"),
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

    def put(self, objects):
        """Takes pairs of a key and its contents."""
        with tempfile.TemporaryDirectory(dir=self.folder) as folder:
            uploads = []
            for number, (key, body) in enumerate(objects):
                Path(folder, str(number)).write_bytes(body)
                uploads += ["-T", str(number), f"{self.url}/data/{quote(key)}"]
            subprocess.run([*CURL, "--fail-early", *uploads], cwd=folder, check=True)
