# SPDX-License-Identifier: Apache-2.0
"""A real MariaDB server on loopback, whose responses tests compare with Tidegate's."""

import getpass
import shutil
import subprocess
from pathlib import Path

import pymysql

import tide

PROGRAM = shutil.which("mariadbd")
OPTIONS = """--skip-grant-tables --bind-address=127.0.0.1 --socket=socket --max-allowed-packet=64M
    --character-set-server=utf8mb4 --collation-server=utf8mb4_nopad_bin --default-time-zone=+00:00
    --innodb-log-file-size=8M --innodb-flush-log-at-trx-commit=0"""


class Mariadb:
    """Accepts any user without a password. Like a coordinator, it has its address in `mysql`."""

    def __init__(self, folder):
        self.ports = tide.Ports()
        self.port = self.ports.spare[0]
        self.mysql = f"127.0.0.1:{self.port}"
        own = [
            f"--tmpdir={folder}",
            f"--datadir={folder}",
            f"--user={getpass.getuser()}",
            f"--port={self.port}",
        ]
        with Path(folder, "server.log").open("w") as log:
            command = [PROGRAM, "--no-defaults", *own, *OPTIONS.split()]
            self.child = subprocess.Popen(command, stderr=log)

    def wait_ready(self):
        def accepts():
            try:
                self.connect().close()
                return True
            except pymysql.OperationalError:
                return False

        tide.wait_until("MariaDB is ready", accepts)

    def connect(self, **options):
        return pymysql.connect(host="127.0.0.1", port=self.port, user="root", **options)

    def run(self, text):
        """Runs a script with the command-line client, which prints raw tab-separated rows."""
        command = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-uroot", "-NBr"]
        command.append("--default-character-set=utf8mb4")
        return subprocess.run(command, input=text, capture_output=True, encoding="utf-8")

    def close(self):
        self.child.kill()
        self.child.wait()
        self.ports.close()
