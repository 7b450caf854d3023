# SPDX-License-Identifier: Apache-2.0
"""ClickHouse, embedded in this process by chDB: one copy, synced after inserts and merges."""

import contextlib
import re

import chdb.session

from harness import expect, timed

SETTINGS = "fsync_after_insert = 1, fsync_part_directory = 1, min_rows_to_fsync_after_merge = 1"


class ClickHouse:
    def __init__(self, run):
        self.run = run
        self.session = chdb.session.Session(str(run.directory / "clickhouse"))
        run.callback(self.session.close)
        self.sql("SET async_insert = 0")
        version = self.sql("SELECT version()")
        self.name = "ClickHouse " + re.match(r"\d+\.\d+", version)[0]
        run.versions[self.name] = version

    def sql(self, statement):
        return self.session.query(statement, "TSV").bytes().decode().strip()

    def load(self, dataset, codec="LZ4", strings="{}"):
        """Replaces the table. Returns rows per second."""

        def column(name, type_):
            stored = "String" if "VARCHAR" in type_ else type_
            stored = f"Nullable({stored})" if name in dataset.nullable else stored
            return f"{name} {strings.format(stored) if 'VARCHAR' in type_ else stored}"

        columns = ", ".join(column(*item) for item in dataset.columns.items())
        format_ = "JSONEachRow" if dataset.path.suffix == ".json" else "CSV"
        self.sql(f"DROP TABLE IF EXISTS {dataset.name} SYNC")
        self.sql(f"""CREATE TABLE {dataset.name} ({columns})
            ENGINE MergeTree ORDER BY ({", ".join(dataset.key)})
            SETTINGS {SETTINGS}, default_compression_codec = '{codec}'""")
        source = f"file('{dataset.path}', {format_}, '{columns}')"
        seconds = timed(self.sql, f"INSERT INTO {dataset.name} SELECT * FROM {source}")
        expect(
            "rows in ClickHouse", int(self.sql(f"SELECT count() FROM {dataset.name}")), dataset.rows
        )
        return dataset.rows / seconds

    def create_from(self, path, key, is_unique, rows):
        """Creates a table with the file's types and rows, and drops it. Returns the seconds."""
        engine = "ReplacingMergeTree" if is_unique else "MergeTree"
        formats = {".csv": "CSVWithNames", ".json": "JSONEachRow", ".parquet": "Parquet"}
        self.sql("SYSTEM DROP SCHEMA CACHE")  # each round infers the types again, as ours does
        statement = f"""CREATE TABLE created ENGINE {engine} ORDER BY {key}
            SETTINGS {SETTINGS}, allow_nullable_key = 1
            AS SELECT * FROM file('{path}', {formats[path.suffix]})"""
        seconds = timed(self.sql, statement)
        expect("rows in ClickHouse", int(self.sql("SELECT count() FROM created")), rows)
        self.sql("DROP TABLE created SYNC")
        return seconds

    def scan(self, dataset):
        """Formats all rows as CSV and discards them."""
        query = f"SELECT * FROM {dataset.name} INTO OUTFILE '/dev/null' APPEND FORMAT CSV"
        expect("rows read by ClickHouse", self.session.query(query).rows_read(), dataset.rows)

    def read_iceberg(self, folder):
        """Returns the current snapshot as an Arrow table."""
        with contextlib.chdir(folder):  # ClickHouse reads only below its working directory
            return self.session.query(f"SELECT * FROM icebergLocal('{folder}')", "ArrowTable")

    def stored_bytes(self, dataset, codec):
        self.load(dataset, codec, "LowCardinality({})")  # smaller, but slower to load
        self.sql(f"OPTIMIZE TABLE {dataset.name} FINAL")
        parts = f"system.parts WHERE active AND table = '{dataset.name}'"
        return int(self.sql(f"SELECT sum(bytes_on_disk) FROM {parts}"))
