# SPDX-License-Identifier: Apache-2.0
"""Debezium's JSON, written by hand. tests/mirror/test_debezium.py runs the real one."""

import base64
import json

import pytest

import tide

PLACEHOLDER = "__debezium_unavailable_value"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster() as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


def lines(*documents):
    return "\n".join(json.dumps(document, separators=(",", ":")) for document in documents)


def b64(data):
    return base64.b64encode(data).decode()


def test_plain_json_stores_no_placeholder(c):
    c.create_table("plain", "k INT, s STRING, j JSON, a ARRAY<INT>, d DATE", "UNIQUE")
    good = {"k": 1, "s": PLACEHOLDER + "s", "d": "2024-06-01Z", "new": 1}
    bad = [{"s": PLACEHOLDER}, {"s": b64(PLACEHOLDER.encode())}, {"j": PLACEHOLDER}]
    bad.append({"a": list(PLACEHOLDER.encode())})
    body = lines(good, *(good | row for row in bad))
    response = c.load_ok("plain", body, {"format": "json", "max_filter_ratio": "1"})
    assert (response["NumberFilteredRows"], response["UnknownFieldNames"]) == (4, "new")
    assert c.read("plain") == [rf"1,{PLACEHOLDER}s,\N,\N,2024-06-01"]


@pytest.mark.parametrize("model", ["UNIQUE", "DUPLICATE"])
def test_plain_json_stores_no_unread_delete(c, model):
    def filtered(rows, **headers):
        headers |= {"format": "json", "max_filter_ratio": "1"}
        return c.load_ok(table, lines(*rows), headers)["NumberFilteredRows"]

    c.create_table(table := f"marks_{model}", "k INT, v STRING", model)
    rows = [{"k": 1, "__deleted": mark} for mark in ("false", "true")]
    assert filtered(rows) == filtered(rows, columns="k,__deleted") == 1
    assert filtered(rows, columns="k,__deleted", jsonpaths='["$.k","$.__deleted"]') == 1
    wrapped = [{"schema": {}, "payload": row} for row in rows]
    assert (
        filtered(wrapped, jsonpaths='["$.payload.k"]')
        == filtered(wrapped, json_root="$.payload")
        == 1
    )
    assert filtered(rows, columns="k,__deleted,v=__deleted") == 0
    if model == "UNIQUE":
        assert not filtered(
            rows, columns="k,__deleted", merge_type="MERGE", delete="__deleted='true'"
        )
        assert c.read(table) == []
