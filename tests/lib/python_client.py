# SPDX-License-Identifier: Apache-2.0
"""Tables and frames for the tests of the Python package."""

import itertools

import pyarrow as pa

SCHEMA = pa.schema({"k": pa.int64(), "s": pa.string()})
numbers = itertools.count()


def new_table(c, columns="k BIGINT, s STRING"):
    """Returns the name of a new DUPLICATE table in database d, which shows any repeated row."""
    name = f"t{next(numbers)}"
    c.create_table(name, columns)
    return f"d.{name}"


def frame(*keys, width=0):
    return pa.table({"k": keys, "s": ["x" * width] * len(keys)}, SCHEMA)


def reader(*frames):
    """A stream that can be read once."""
    return pa.RecordBatchReader.from_batches(SCHEMA, (b for f in frames for b in f.to_batches()))


def keys(client, table):
    return sorted(client.read(table, columns=["k"])["k"].to_pylist())
