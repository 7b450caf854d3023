# SPDX-License-Identifier: Apache-2.0
"""Arrow streams and Parquet files for tests."""

import contextlib
import http.client
import io

import pyarrow as pa
import pyarrow.parquet as pq

import tide

ARROW = {"format": "arrow"}
PARQUET = {"format": "parquet"}


def stream(*tables, **options):
    """One IPC stream of tables, or of dicts of columns."""
    tables = [pa.table(table) if isinstance(table, dict) else table for table in tables]
    sink = io.BytesIO()
    with pa.ipc.new_stream(sink, tables[0].schema, options=pa.ipc.IpcWriteOptions(**options)) as w:
        for table in tables:
            w.write(table)
    return sink.getvalue()


def parquet(table, **options):
    """A Parquet file of a table, or of a dict of columns."""
    sink = io.BytesIO()
    pq.write_table(pa.table(table), sink, **options)
    return sink.getvalue()


def interrupted_read(c):
    """Returns the first HTTP chunk of a scan: all that arrives if the read fails after it."""
    c.sql("CREATE DATABASE big")
    c.create_table("t", "k INT, s STRING", db="big")
    c.load_ok("t", stream({"k": range(10000), "s": ["x" * 100] * 10000}), ARROW, db="big")
    with contextlib.closing(http.client.HTTPConnection(c.participants[0].http)) as connection:
        connection.request(
            "GET", "/api/big/t/_scan?format=arrow", None, {"Authorization": tide.AUTH}
        )
        with connection.getresponse() as response:
            assert response.chunked
            return response.fp.read(int(response.fp.readline(), 16))
