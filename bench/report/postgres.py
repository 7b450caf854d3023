# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL: a primary whose commits wait for one standby, if it has any."""

import signal
import subprocess

from harness import PEERS, drive, expect, output, timed, wait_until

INSTALLATIONS = (PEERS / "debian/usr/lib/postgresql/15/bin", PEERS / "postgresql/bin")
PSQL = PEERS / "postgresql/bin/psql"
SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
shared_buffers = 2GB
wal_buffers = 64MB
max_wal_size = 8GB
checkpoint_timeout = 30min
max_prepared_transactions = 100
jit = off
"""


class Postgres:
    def __init__(self, run, programs, standbys=1):
        self.run, self.port, self.standbys = run, next(run.ports), standbys
        version = output(programs / "postgres", "--version").split()[2]
        self.name = f"PostgreSQL {version.partition('.')[0]}"
        run.versions[self.name] = version
        self.name += f", 1 of {standbys} standbys" * (standbys > 1)
        primary, *copies = (
            run.server_directory(f"postgres-{self.port}-{i}") for i in range(1 + standbys)
        )
        initdb = programs / "initdb", "--username=bench", "--auth=trust", "--no-locale", "--no-sync"
        output(*initdb, primary, **run.as_server())
        with (primary / "postgresql.conf").open("a") as file:
            file.write(SETTINGS + "synchronous_standby_names = 'ANY 1 (*)'\n" * (standbys > 0))
        for standby in copies:
            output("cp", "-a", f"{primary}/.", standby)
            (standby / "standby.signal").touch()
        follow = f"--primary_conninfo=host=127.0.0.1 port={self.port} user=bench"
        postgres = programs / "postgres"
        run.serve(postgres, "-D", primary, "-p", self.port, stop=signal.SIGQUIT)
        wait_until(self.name, lambda: self.sql("SELECT 1", stderr=subprocess.DEVNULL))
        for standby in copies:
            run.serve(postgres, "-D", standby, "-p", next(run.ports), follow, stop=signal.SIGQUIT)
        ready = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'"
        wait_until(f"the standbys of {self.name}", lambda: int(self.sql(ready)) == standbys)

    def sql(self, *statements, **options):
        address = f"host=127.0.0.1 port={self.port} user=bench dbname=postgres"
        commands = (f"--command={statement}" for statement in statements)
        return output(PSQL, "-XqAt", "--set=ON_ERROR_STOP=1", *commands, address, **options)

    def create(self, dataset):
        """The key is an index that allows duplicates, like Tidegate's DUPLICATE KEY."""
        columns = dataset.definitions().replace("TINYINT", "SMALLINT")
        self.sql(
            "SET client_min_messages = warning",
            f"DROP TABLE IF EXISTS {dataset.name}",
            f"CREATE TABLE {dataset.name} ({columns.replace('DATETIME', 'TIMESTAMP')})",
            f"CREATE INDEX ON {dataset.name} ({', '.join(dataset.key)})",
        )
        self.run.settle()

    def verify_and_drop(self, dataset, rows):
        """Dropping the table keeps autovacuum from running during another system's turn."""
        expect(f"rows in {self.name}", int(self.sql(f"SELECT count(*) FROM {dataset.name}")), rows)
        self.sql(f"DROP TABLE {dataset.name}", "CHECKPOINT")

    def bulk_load(self, dataset):
        """Returns rows per second."""
        self.create(dataset)
        copy = f"COPY {dataset.name} FROM '{dataset.path}' (DELIMITER ',')"
        seconds = timed(self.sql, copy) - timed(self.sql, "SELECT 1")  # without starting psql
        self.verify_and_drop(dataset, dataset.rows)
        return dataset.rows / seconds

    def small_loads(self, dataset, clients):
        """Returns 100-row loads per second."""
        self.create(dataset)
        loads, rate = drive(
            "postgres", [self.port], clients, self.run.seconds, "load", dataset.name
        )
        self.verify_and_drop(dataset, 100 * loads)
        return rate
