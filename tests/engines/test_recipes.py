# SPDX-License-Identifier: Apache-2.0
"""Runs docs/guide/clients.md, and exchanges Arrow streams with pandas, Polars and DuckDB."""

import contextlib
import datetime
import io
import os
import re
import subprocess
from decimal import Decimal

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import tide
from arrow_streams import ARROW, interrupted_read, stream
from doc_commands import relocate

RECIPE = re.compile(r"^```(sh|python|js)\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.M | re.S)
INTERPRETERS = {"sh": ["bash", "-ec"], "js": ["node", "--input-type=module", "-e"]}


def test_documented_recipes(cluster):
    c = cluster(start=False)
    recipes = RECIPE.findall((tide.SOURCE / "docs/guide/clients.md").read_text())
    assert {language for language, _, _ in recipes} == {"sh", "python", "js"}
    env = {**os.environ, "PATH": f"{tide.BIN}:{os.environ['PATH']}"}
    names = {}
    for language, code, expected in recipes:
        code = relocate(code, c)
        if language == "python":
            with contextlib.redirect_stdout(io.StringIO()) as printed:
                exec(code, names)
            output = printed.getvalue()
        else:
            output = subprocess.check_output([*INTERPRETERS[language], code], text=True, env=env)
        assert output == expected or not expected, code


def test_what_each_library_sends(cluster):
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.create_table(
        "t",
        "k INT, n BIGINT, s STRING, e STRING, d DECIMAL(9,2), t DATETIME(6), "
        "a ARRAY<STRING>, r STRUCT<x:INT>, z INT",
    )
    time = datetime.datetime(2026, 1, 2, 3, 4, 5, 6)
    first = dict(k=1, n=10**15, s="longer than a view", e="é", d=Decimal("-1.25"), t=time)
    first |= dict(a=["x", None, "longer than a view"], r={"x": 1}, z=None)
    rows = [first, {**dict.fromkeys(first), "k": 2}]
    polars = pl.DataFrame(rows).cast({"e": pl.Categorical, "n": pl.Int128})
    polars = polars.cast({"a": pl.List(pl.Categorical)})
    duck = duckdb.from_arrow(pa.Table.from_pylist(rows))
    for body in (
        stream(pa.table(pd.DataFrame(rows, index=["a", "b"]).astype({"e": "category"}))),
        polars.write_ipc_stream(None).getvalue(),
        polars.write_ipc_stream(None, compat_level=pl.CompatLevel.oldest()).getvalue(),
        stream(pa.table(duck.select("* REPLACE (e::ENUM('é') AS e, n::HUGEINT AS n)"))),
    ):
        c.sql("TRUNCATE TABLE t", "d")
        c.load_ok("t", body, {**ARROW, "strict_mode": "true"})
        stored = c.coordinators[0].get("/api/d/t/_scan?format=arrow&order=key").body
        assert pl.read_ipc_stream(stored).to_dicts() == rows
        assert duckdb.from_arrow(pa.ipc.open_stream(stored)).fetchall() == [
            tuple(row.values()) for row in rows
        ]


def test_an_interrupted_read_fails_in_each_library(cluster):
    partial = interrupted_read(cluster())
    with pytest.raises(OSError):
        pa.ipc.open_stream(partial).read_pandas()
    with pytest.raises(duckdb.Error):
        duckdb.from_arrow(pa.ipc.open_stream(partial)).count("*").fetchall()
    with pytest.raises((OSError, pl.exceptions.PolarsError)):
        pl.read_ipc_stream(partial)
