# SPDX-License-Identifier: Apache-2.0
"""Tidegate and its peers as the tasks of the subject `breadth` use them.

Each sample works in a *place* of its own: a database, a schema or a folder. Its table is `t`.
"""

import csv
import enum
import importlib.util
import itertools
import json
import os
import shutil
import subprocess
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import deltalake
import duckdb
import MySQLdb
import psycopg
import pyarrow as pa

import clickhouse
import postgres
from breadth_data import DEPOTS, Batch, Data
from harness import Run, expect
from tidegate_cluster import AUTHORIZATION, Tidegate, connect

PLACES = (f"place{number}" for number in itertools.count())
PURGE_WAIT_S = 3  # for a participant to begin freeing space; a small table frees none
HTTP_FORMATS = {
    "csv": {"format": "csv_with_names", "column_separator": ",", "enclose": '"', "escape": '"'}
    | {"empty_field_as_null": "true"},
    "json": {"format": "json", "read_json_by_line": "true"},
    "parquet": {"format": "parquet"},
    "arrow": {"format": "arrow"},
}


class Given(enum.Enum):
    """What a place has before the timed work."""

    NOTHING = enum.auto()
    EMPTY = enum.auto()  # the table, without a key or rows
    LOADED = enum.auto()  # with its rows
    DEPOTS = enum.auto()  # and the table `depots`, to which they refer
    KEYED = enum.auto()  # the table with its rows and the unique key `id`
    UPDATABLE = enum.auto()  # the same, with merge-on-write
    CHANGED = enum.auto()  # KEYED, and a second version, with Data.changed
    BACKED_UP = enum.auto()  # KEYED, and a backup of it
    DELIVERED = enum.auto()  # the table, with the CSV files of Data.inbox but the last


class System(ABC):
    name: str

    def __init__(self, run: Run) -> None:
        self.run, self.place = run, ""
        self.pids: list[int] = []  # of its servers

    @property
    def folder(self) -> Path:
        """For the files of the current place."""
        return Path(self.run.directory, self.place)

    def prepare(self, given: Given, data: Data) -> None:
        """Moves to a new place."""
        self.enter(next(PLACES), is_new=True)
        self.folder.mkdir()
        if given in (Given.EMPTY, Given.DELIVERED):
            self.create("t", data.rows.slice(0, 0), given)
        elif given is not Given.NOTHING:
            self.create("t", data.rows, given)
        if given is Given.DEPOTS:
            self.create("depots", pa.table({"id": range(DEPOTS)}), Given.KEYED)
        elif given is Given.CHANGED:
            self.upsert(data.changed)
        elif given is Given.BACKED_UP:
            self.back_up()
        elif given is Given.DELIVERED:
            self.load_earlier_files(data.inbox("csv"))

    def enter(self, place: str, is_new: bool = False) -> None:
        self.place = place

    def clear(self) -> None:
        """Deletes the current place."""
        shutil.rmtree(self.folder)

    @abstractmethod
    def create(self, table: str, rows: pa.Table, given: Given) -> None: ...

    @abstractmethod
    def read(self) -> pa.Table:
        """Returns the rows of `t`."""

    def upsert(self, batch: Batch) -> None:
        raise NotImplementedError

    def back_up(self) -> None:
        raise NotImplementedError

    def load_earlier_files(self, inbox: Path) -> None:
        raise NotImplementedError


def has_key(given: Given) -> bool:
    return given in (Given.KEYED, Given.UPDATABLE, Given.CHANGED, Given.BACKED_UP)


def package_of(programs: Path) -> ModuleType:
    """Imports the Python package of another release, which is beside its programs."""
    name = "tidegate_of_release"
    paths = (
        programs.parent / top / "client/python/src/tidegate/__init__.py" for top in ("source", "")
    )
    path = next((path for path in paths if path.exists()), None)
    if path is None:
        raise RuntimeError(f"could not find the release's client/python in {programs.parent}")
    if name not in sys.modules:
        spec = importlib.util.spec_from_file_location(name, path)
        assert spec is not None and spec.loader is not None
        sys.modules[name] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(sys.modules[name])
    return sys.modules[name]


def fetch(cursor: Any, statement: str, *parameters: Any) -> Any:
    """Runs a statement through a driver of Python's DB-API. Returns a result for `as_table`."""
    cursor.execute(statement, parameters or None)
    if cursor.description is None:
        return None
    return [column[0] for column in cursor.description], cursor.fetchall()


class Node(System):
    """One coordinator and one participant, through each of their interfaces."""

    def __init__(self, run: Run, name: str, programs: Path, package: ModuleType, slot: int) -> None:
        super().__init__(run)
        self.name, self.programs = name, programs
        self.cluster = Tidegate(run, 1, 1, programs, slot)
        self.pids = [node["pid"] for node in self.cluster.nodes]
        self.address = self.cluster.coordinators[0]["http"]
        self.client = run.enter_context(package.connect(self.address))
        self.connection = connect(self.cluster.participants[0])
        port = int(self.cluster.coordinators[0]["mysql"].rpartition(":")[2])
        session = MySQLdb.connect(
            "127.0.0.1", "root", port=port, charset="utf8mb4", autocommit=True, local_infile=True
        )
        self.cursor = run.enter_context(session).cursor()

    @property
    def table(self) -> str:
        return f"{self.place}.t"

    def enter(self, place: str, is_new: bool = False) -> None:
        super().enter(place)
        if is_new:
            self.client.sql(f"CREATE DATABASE {place}")
        self.cursor.execute(f"USE {place}")
        self.connection.close()  # the server closes an idle one

    def clear(self) -> None:
        self.client.sql(f"DROP DATABASE {self.place} FORCE")
        super().clear()

    def purge(self) -> None:
        """Frees the space of the cleared places. That happens in the background, so doing it after
        each sample would slow the next."""
        before = self.cluster.disk_bytes()
        self.client.sql("PURGE CATALOG RECYCLE BIN")
        deadline = time.monotonic() + PURGE_WAIT_S
        while self.cluster.disk_bytes() >= before and time.monotonic() < deadline:
            time.sleep(0.05)
        self.run.settle()

    def create(self, table: str, rows: pa.Table, given: Given) -> None:
        key = "id" if has_key(given) else None
        if given is Given.UPDATABLE:
            self.create("template", rows.slice(0, 0), Given.KEYED)
            self.python_sql(f"""CREATE TABLE {table} UNIQUE KEY(id) DISTRIBUTED BY HASH(id)
                PROPERTIES ("enable_unique_key_merge_on_write" = "true")
                AS SELECT * FROM template""")
        self.client.load(f"{self.place}.{table}", rows, create=True, key=key)

    def read(self, **options: Any) -> pa.Table:
        return self.client.read(self.table, **options)

    def upsert(self, batch: Batch) -> None:
        self.load(batch.rows)

    # ---- the command ----

    def command(self, *arguments: object, to: str = "printed.txt", text: str = "") -> Path:
        """Runs `tidegate`. Returns the file with its output."""
        command = [str(a) for a in (self.programs / "tidegate", *arguments, "--url", self.address)]
        with (self.folder / to).open("wb") as output:
            result = subprocess.run(
                command, input=text.encode(), stdout=output, stderr=subprocess.PIPE
            )
        if result.returncode != 0:
            raise RuntimeError(f"{' '.join(command)}: {result.stderr.decode()}")
        return self.folder / to

    def on_table(self, verb: str, *arguments: object) -> None:
        self.command(verb, self.table, *arguments)

    def load_earlier_files(self, inbox: Path) -> None:
        """Names the files. That is quick, but the next run must read them to recognize them."""
        self.on_table("load", *sorted(inbox.iterdir())[:-1])

    def command_sql(self, statement: str) -> Path | None:
        path = self.command("sql", "-D", self.place, "--csv", to="result.csv", text=statement)
        return path if statement.startswith("SELECT") else None

    def back_up(self) -> None:
        self.command("backup", "create", "-D", self.place, self.folder / "backup")

    def restore_backup(self) -> None:
        self.client.sql(f"DROP DATABASE {self.place} FORCE")
        self.command("backup", "restore", "-D", self.place, self.folder / "backup")

    def export(self) -> Path:
        """The command waits for the first round."""
        lake = self.cluster.directory / "exports" / self.place
        self.command("export", "create", self.table, lake)
        return Path(lake, "data/**/*.parquet")

    # ---- Python ----

    def load(self, frame: Any, **options: Any) -> None:
        self.client.load(self.table, frame, **options)

    def python_sql(self, statement: str) -> pa.Table | None:
        rows = self.client.sql(statement, db=self.place)
        return rows if statement.startswith("SELECT") else None

    def changes(self, **options: Any) -> pa.Table:
        return pa.concat_tables(page.rows for page in self.client.changes(self.table, **options))

    def load_checked(self, batch: Batch, check: str) -> None:
        with self.client.transaction(self.place) as transaction:
            transaction.load("t", batch.rows)
            transaction.precommit()
            expect("rows that fail the check", len(transaction.sql(check)), 0)

    def load_together(self, batches: Sequence[Batch]) -> None:
        with self.client.transaction(self.place) as transaction:
            for batch in batches:
                transaction.load("t", batch.rows)

    # ---- HTTP ----

    def put(self, path: Path, **headers: str) -> None:
        format_, _, codec = path.name.removeprefix("rows.").partition(".")
        headers |= HTTP_FORMATS[format_] | AUTHORIZATION
        headers |= {"compress_type": codec.replace("zst", "zstd")} if codec else {}
        headers["Content-Length"] = str(path.stat().st_size)
        self.connection.request("PUT", f"/api/{self.place}/t/_stream_load", None, headers)
        with path.open("rb") as file:
            self.connection.sock.sendfile(file)
        result = json.load(self.connection.getresponse())
        expect(f"load ({result['Message']})", result["Status"], "Success")

    def get(self, route: str) -> bytes:
        self.connection.request("GET", f"/api/{self.place}/t/{route}", headers=AUTHORIZATION)
        response = self.connection.getresponse()
        body: bytes = response.read()
        expect(f"status of {route} ({body[:200]!r})", response.status, 200)
        return body

    def get_arrow(self, route: str) -> pa.Table:
        return pa.ipc.open_stream(self.get(f"{route}&format=arrow")).read_all()

    def http_sql(self, statement: str) -> Any:
        body = json.dumps({"stmt": statement})
        result = self.cluster.api("POST", f"query/default_cluster/{self.place}", body)
        if not statement.startswith("SELECT"):
            return None
        return [column["name"] for column in result["meta"]], result["data"]

    # ---- MySQL ----

    def mysql_sql(self, statement: str) -> Any:
        return fetch(self.cursor, statement)

    def load_data(self, path: Path) -> None:
        with path.open() as file:
            names = next(csv.reader(file))
        nullable = "recipient", "price"
        fields = ", ".join("@" * (name in nullable) + name for name in names)
        assignments = ", ".join(f"{name} = nullif(@{name}, '')" for name in nullable)
        self.cursor.execute(f"""LOAD DATA LOCAL INFILE '{path}' INTO TABLE t
            FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"' IGNORE 1 LINES
            ({fields}) SET {assignments}""")


class DuckDB(System):
    """Embedded, with its database in a file. It syncs each commit."""

    def __init__(self, run: Run) -> None:
        super().__init__(run)
        self.name = f"DuckDB {duckdb.__version__.rpartition('.')[0]}"
        run.versions[self.name] = duckdb.__version__
        self.session = run.enter_context(duckdb.connect())

    def enter(self, place: str, is_new: bool = False) -> None:
        super().enter(place)
        if is_new:
            self.session.execute(f"ATTACH '{self.folder}.duckdb' AS {place}")
        self.session.execute(f"USE {place}")

    def clear(self) -> None:
        self.session.execute(f"USE memory; DETACH {self.place}")
        os.remove(f"{self.folder}.duckdb")
        super().clear()

    def create(self, table: str, rows: pa.Table, given: Given) -> None:
        self.session.register("source", rows)
        self.session.execute(f"CREATE TABLE {table} AS FROM source")
        self.session.unregister("source")
        if has_key(given):
            self.session.execute(f"ALTER TABLE {table} ADD PRIMARY KEY (id)")
        self.session.execute("CHECKPOINT")

    def read(self) -> pa.Table:
        return self.sql("SELECT * FROM t")

    def sql(self, statement: str) -> pa.Table | None:
        if statement.startswith("SELECT"):
            return self.session.sql(statement).to_arrow_table()
        self.session.execute(statement)
        return None

    def copy(self, query: str, suffix: str) -> Path:
        path = self.folder / f"result.{suffix}"
        options = {"csv": "NULLSTR '\\N'", "json": "FORMAT json", "parquet": "COMPRESSION zstd"}
        self.session.execute(f"COPY ({query}) TO '{path}' ({options[suffix]})")
        return path

    def load_earlier_files(self, inbox: Path) -> None:
        *earlier, _ = sorted(inbox.iterdir())
        self.session.execute(
            "CREATE TABLE known AS SELECT unnest(?) AS file", [[*map(str, earlier)]]
        )
        self.insert_files(earlier)

    def insert_files(self, paths: list[Path]) -> None:
        reader = f"read_{paths[0].suffix[1:]}"
        self.session.execute(f"INSERT INTO t FROM {reader}(?)", [[*map(str, paths)]])

    def insert_new_files(self, inbox: Path) -> None:
        query = f"FROM glob('{inbox}/*') EXCEPT FROM known"
        new = [Path(file) for (file,) in self.session.execute(query).fetchall()]
        self.session.begin()
        self.insert_files(new)
        self.session.executemany("INSERT INTO known VALUES (?)", [[str(path)] for path in new])
        self.session.commit()

    def load_checked(self, batch: Batch, check: str) -> None:
        self.session.execute(f"BEGIN; INSERT INTO t FROM '{batch.file('parquet')}'")
        expect("rows that fail the check", self.session.execute(check).fetchall(), [])
        self.session.execute("COMMIT")

    def load_together(self, batches: Sequence[Batch]) -> None:
        self.session.begin()
        for batch in batches:
            self.session.from_arrow(batch.rows).insert_into("t")
        self.session.commit()

    def back_up(self) -> None:
        self.sql(f"EXPORT DATABASE '{self.folder}/backup' (FORMAT parquet, COMPRESSION zstd)")

    def restore_backup(self) -> None:
        self.sql(f"DROP TABLE t; IMPORT DATABASE '{self.folder}/backup'")


class ClickHouse(System):
    FORMATS = {
        "csv": "CSVWithNames",
        "json": "JSONEachRow",
        "parquet": "Parquet",
        "arrow": "ArrowStream",
    }

    def __init__(self, run: Run) -> None:
        super().__init__(run)
        self.engine = clickhouse.ClickHouse(run)
        self.name = self.engine.name

    def clear(self) -> None:
        self.engine.sql("DROP TABLE IF EXISTS t SYNC")
        self.engine.sql("SYSTEM DROP SCHEMA CACHE")  # ours infers the types each time too
        super().clear()

    def _file(self, path: Path) -> str:
        return f"file('{path}', {self.FORMATS[path.name.split('.')[1]]})"

    def create(self, table: str, rows: pa.Table, given: Given) -> None:
        self.create_from(Batch(rows, self.folder / table).file("arrow"))

    def create_from(self, path: Path) -> None:
        self.engine.sql(f"""CREATE TABLE t ENGINE MergeTree ORDER BY id
            SETTINGS {clickhouse.SETTINGS}, allow_nullable_key = 1
            AS SELECT * FROM {self._file(path)}""")

    def insert_from(self, path: Path) -> None:
        self.engine.sql(f"INSERT INTO t SELECT * FROM {self._file(path)}")

    def read(self) -> pa.Table:
        return self.engine.session.query("SELECT * FROM t", "ArrowTable")


class Delta(System):
    """delta-rs, which does not sync."""

    def __init__(self, run: Run) -> None:
        super().__init__(run)
        self.name = f"Delta Lake {deltalake.__version__.rpartition('.')[0]}"
        run.versions[self.name] = deltalake.__version__

    def open(self, version: int | None = None) -> Any:
        return deltalake.DeltaTable(self.folder, version)

    def create(self, table: str, rows: pa.Table, given: Given) -> None:
        # The feed slows merges down, so only the tables whose feed is read have one.
        has_feed = given in (Given.LOADED, Given.CHANGED)
        self.write(rows, configuration={"delta.enableChangeDataFeed": str(has_feed).lower()})

    def write(self, frame: Any, mode: str = "append", **options: Any) -> None:
        deltalake.write_deltalake(self.folder, frame, mode=mode, **options)

    def read(self, version: int | None = None, **options: Any) -> pa.Table:
        return self.open(version).to_pyarrow_table(**options)

    def _merge(self, batch: Batch) -> Any:
        return self.open().merge(batch.rows, "s.id = t.id", source_alias="s", target_alias="t")

    def upsert(self, batch: Batch) -> None:
        self._merge(batch).when_matched_update_all().when_not_matched_insert_all().execute()

    def update(self, batch: Batch) -> None:
        self._merge(batch).when_matched_update({"price": "s.price"}).execute()

    def delete(self, batch: Batch) -> None:
        self._merge(batch).when_matched_delete().execute()

    def delete_where(self, condition: str) -> None:
        self.open().delete(condition)

    def restore(self) -> None:
        self.open().restore(0)

    def changes(self, version: int) -> pa.Table:
        return pa.table(self.open().load_cdf(starting_version=version).read_all())


class Postgres(System):
    """One server, which syncs each commit."""

    COLUMNS = """id BIGINT, day DATE, scanned TIMESTAMP, depot INT, customer INT, tracking TEXT,
        status TEXT, recipient TEXT, kilos REAL, price FLOAT8, fragile BOOLEAN"""

    def __init__(self, run: Run) -> None:
        super().__init__(run)
        others = set(run.pids)
        server = postgres.Postgres(run, postgres.INSTALLATIONS[-1], standbys=0)
        self.name, self.pids = server.name, list(run.pids - others)
        address = (
            f"host=127.0.0.1 port={server.port} user=bench dbname=postgres client_encoding=utf8"
        )
        self.cursor = run.enter_context(psycopg.connect(address, autocommit=True)).cursor()

    def enter(self, place: str, is_new: bool = False) -> None:
        super().enter(place)
        self.sql(f"CREATE SCHEMA IF NOT EXISTS {place}; SET search_path = {place}")

    def clear(self) -> None:
        self.sql(f"DROP SCHEMA {self.place} CASCADE")
        super().clear()

    def sql(self, statement: str) -> Any:
        return fetch(self.cursor, statement)

    def create(self, table: str, rows: pa.Table, given: Given) -> None:
        self.sql(f"CREATE TABLE {table} ({self.COLUMNS})")
        with self.cursor.copy(f"COPY {table} FROM STDIN (FORMAT csv, HEADER)") as copy:
            copy.write(Batch(rows, self.folder / table).file("csv").read_bytes())
        if has_key(given):
            self.sql(f"ALTER TABLE {table} ADD PRIMARY KEY (id)")
        self.sql(f"VACUUM ANALYZE {table}")

    def read(self) -> Path:
        path = self.folder / "result.csv"
        statement = "COPY t TO STDOUT (FORMAT csv, HEADER, NULL '\\N')"
        with self.cursor.copy(statement) as copy, path.open("wb") as file:
            file.writelines(copy)
        return path
