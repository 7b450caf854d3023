# SPDX-License-Identifier: Apache-2.0
"""MariaDB with a system-versioned table that fits in its buffer pool."""

import shutil
import subprocess
from pathlib import Path

from datasets import HISTORY_VALUES
from harness import drive, expect, output, wait_until

SERVER = "mariadbd"
SETTINGS = (
    "--no-defaults --bind-address=127.0.0.1 --skip-name-resolve "
    "--default-time-zone=+00:00 --secure-file-priv=/dev/null "
    "--innodb-buffer-pool-size=4G --innodb-log-file-size=2G"
)
FIRST_REVISION_S = 1_700_000_000  # each later one follows after a second


class MariaDB:
    def __init__(self, run):
        self.run, self.port = run, next(run.ports)
        version = output(SERVER, "--version").split()[2].partition("-")[0]
        self.name = f"MariaDB {version.rpartition('.')[0]}"
        run.versions[self.name] = version
        directory = run.server_directory("mariadb")
        # Without its system tables, the server would look for them in every query.
        install = "mariadb-install-db", "--no-defaults", "--auth-root-authentication-method=normal"
        # The installer looks for its files in /usr, even if scripts/setup has unpacked it elsewhere.
        unpacked = Path(shutil.which(install[0])).parents[1] / "unpacked/usr"
        if unpacked.is_dir():
            install += (f"--basedir={unpacked}",)
        output(*install, "--skip-test-db", f"--datadir={directory}", **run.as_server())
        files = f"--datadir={directory}", "--socket=socket", "--pid-file=pid"
        run.serve(SERVER, *SETTINGS.split(), *files, f"--port={self.port}")
        wait_until(self.name, lambda: self.sql("SELECT 1", stderr=subprocess.DEVNULL))

    def sql(self, statements, **options):
        client = "mariadb", "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-uroot", "-BN"
        return output(*client, "-e", statements, **options)

    def load_history(self, dataset, revisions):
        """Inserts the history in key order, which gives InnoDB its most compact layout."""
        names = ", ".join(dataset.columns)
        self.times = [(FIRST_REVISION_S + revision) * 10**6 for revision in range(revisions)]
        self.sql(f"""CREATE DATABASE bench; USE bench;
            CREATE TABLE {dataset.name} ({dataset.definitions()}, PRIMARY KEY (id))
                WITH SYSTEM VERSIONING;
            SET system_versioning_insert_history = ON;
            INSERT INTO {dataset.name} ({names}, row_start, row_end)
            SELECT id, revision, {HISTORY_VALUES}, FROM_UNIXTIME({FIRST_REVISION_S} + revision),
                IF(revision = {revisions - 1}, '2038-01-19 03:14:07.999999',
                   FROM_UNIXTIME({FIRST_REVISION_S} + revision + 1))
            FROM (SELECT seq DIV {revisions} AS id, seq % {revisions} AS revision
                  FROM seq_0_to_{dataset.rows * revisions - 1}) AS numbers""")

    def verify(self, dataset, revision, total):
        past = f"FOR SYSTEM_TIME AS OF TIMESTAMP FROM_UNIXTIME({FIRST_REVISION_S + revision})"
        found = self.sql(f"SELECT sum(amount) FROM bench.{dataset.name} {past}")
        expect("past sum in MariaDB", int(found), total)

    def reads(self, dataset, span, clients):
        """Returns reads per second."""
        operation = "read", dataset.name, dataset.rows, span, ",".join(map(str, self.times))
        return drive("mariadb", [self.port], clients, self.run.seconds, *operation)[1]
