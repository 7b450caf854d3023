# SPDX-License-Identifier: Apache-2.0
"""Indexes and filters on replicas (docs/guide/indexes.md). INDEX_ROWS sets the size of the large table."""

import json
import os
from urllib.parse import urlencode

import pytest

import tide

MERGE_ON_WRITE = ", 'enable_unique_key_merge_on_write' = 'true'"


def call(c, route, method="GET", node=None, **parameters):
    path = f"/api/d/t/{route}?{urlencode(parameters, doseq=True)}"
    response = tide.request(node or c.address(), method, path)
    assert response.status == 200, response.text()
    return [json.loads(line) for line in response.text().splitlines()]


def explain(c, route="_scan", **parameters):
    return call(c, route, explain="true", **parameters)[0]


def indexes(c):
    return {row[2]: (row[4], row[10], row[13]) for row in c.sql("SHOW INDEX FROM d.t")["data"]}


def build(c, *statements):
    for statement in statements:
        c.sql(statement, "d")
    tide.wait_until(
        "the indexes are built", lambda: all(i[2] == "FINISHED" for i in indexes(c).values())
    )


def load(c, rows, headers=None):
    body = "".join("\t".join(map(str, row)) + "\n" for row in rows)
    c.load_ok("t", body.replace("None", "\\N").encode(), headers)


def test_statements(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    created = c.sql(
        """CREATE TABLE d.t (k INT, end DATE, s STRING, a ARRAY<FLOAT>,
        INDEX i (end) COMMENT 'it''s', INDEX vectors (a) USING ANN, INDEX r (k) USING RECORD)
        UNIQUE KEY(k) PROPERTIES ('bloom_filter_columns' = 's, `k`,gone')"""
    )
    assert created["no_effect"] == ["INDEX vectors", "bloom_filter_columns gone"]
    assert list(indexes(c)) == ["i", "r", "bloom_filter_s", "bloom_filter_k"]
    for statement, message in {
        "CREATE INDEX I ON t (s)": "already exists",
        "CREATE INDEX x ON t (gone)": "unknown column 'gone'",
        "CREATE INDEX x ON t (s) USING RECORD": "all key columns",
        "CREATE INDEX x ON t (a) USING ANN": "not supported",
        "CREATE INDEX x ON t (datediff(now(), end))": "depends on the time",
        "CREATE INDEX x ON t (from_unixtime(k))": "time zones",
        "CREATE INDEX x ON t (hour(s))": "time zones",
        "CREATE INDEX x ON t (concat(s, uuid()))": "only available in loads",
        "CREATE INDEX x ON t (end > '24-1-2 3Z')": "time zones",
        "CREATE INDEX x ON t (ifnull(end, '2024-01-02 03:00:00+01:00'))": "time zones",
        "CREATE INDEX x ON t (end < CAST('9999-12-31 23:30:00-01:00' AS DATETIME))": "time zones",
        "CREATE INDEX x ON t (concat(s, repeat(1, 999999)))": "repeat of constant text",
        "CREATE INDEX x ON t (k + ('a' REGEXP 'b'))": "write its result",
        "CREATE INDEX x ON t (1)": "constant",
        "DROP INDEX x ON t": "no index 'x'",
        "ALTER TABLE t SET ('bloom_filter_columns' = 's', 'retention_versions' = '2')": "its own",
    }.items():
        assert message in str(c.sql(statement, "d", fails=True))
    load(c, [(1, "2024-01-01", "x", "[]")])
    build(
        c,
        "CREATE INDEX IF NOT EXISTS i ON t (s)",
        "DROP INDEX IF EXISTS x ON t",
        "CREATE INDEX x ON t (coalesce(end, '9999-12-31 23:59:59'))",
        "DROP INDEX x ON t",
        "ALTER TABLE t DROP INDEX r",
        "ALTER TABLE t ADD INDEX e (lower(s), (k+1)*2) USING MINMAX",
        "ALTER TABLE t SET ('bloom_filter_columns' = 'end')",
    )
    expected = {
        "i": ("end", "INVERTED", "FINISHED"),
        "e": ("lower(s), (k + 1) * 2", "MINMAX", "FINISHED"),
        "bloom_filter_end": ("end", "BLOOM_FILTER", "FINISHED"),
    }
    assert indexes(c) == expected
    timeline = call(c, "_timeline", action="indexing", state="COMPLETED")[0]["data"]["instants"]
    assert sorted(i["label"] for i in timeline) == ["bloom_filter_columns", "e", "r", "x", "x"]
    build(c, "DROP TABLE t", c.sql("SHOW CREATE TABLE d.t")["data"][0][1])
    assert indexes(c) == expected


CONDITIONS = {
    "n = 77": lambda r: r["n"] == 77,
    "n IN (5, 4100, 8200) OR n IS NULL": lambda r: r["n"] in (5, 4100, 8200, None),
    "n > 4990": lambda r: (r["n"] or 0) > 4990,
    "upper(s) = 'S77' AND n >= 0": lambda r: r["s"] == "s77" and r["n"] is not None,
    "s = 'new' AND n < 300": lambda r: r["s"] == "new" and r["n"] is not None and r["n"] < 300,
    "k IN (3, 77, 4999) AND g = 'g'": lambda r: r["k"] in (3, 77, 4999),
    "k = 77 AND g = 'g'": lambda r: r["k"] == 77,
    "k > 4990.5 OR k < 2": lambda r: not 2 <= r["k"] <= 4990,
}


def check_conditions(c, version):
    rows = call(c, "_scan", version=version)
    ordered = call(c, "_scan", version=version, order="key")
    for i, (where, matches) in enumerate(CONDITIONS.items()):
        node = c.participants[i % 2].http
        expected = [row for row in rows if matches(row)]
        assert call(c, "_scan", node=node, version=version, where=where) == expected, where
        first = call(c, "_scan", node=node, version=version, where=where, order="key", limit=2)
        assert first == [row for row in ordered if matches(row)][:2], where


@pytest.mark.parametrize("model", ["DUPLICATE", "UNIQUE", "AGGREGATE"])
@pytest.mark.long
def test_indexes_do_not_change_results(cluster, model):
    c = cluster(1, 2)
    c.sql("CREATE DATABASE d")
    values = "n INT SUM, s STRING REPLACE" if model == "AGGREGATE" else "n INT, s STRING"
    c.sql(
        f"""CREATE TABLE d.t (k INT, g CHAR(3), {values}, INDEX n (n), INDEX u (upper(s)),
        INDEX sn (s, n), INDEX r (k, g) USING RECORD) {model} KEY(k, g)
        DISTRIBUTED BY HASH(g, k) BUCKETS 2
        PROPERTIES ('replication_num' = '1' {MERGE_ON_WRITE if model == "UNIQUE" else ""})"""
    )
    load(c, [(k, "g", k if k % 999 else None, f"s{k}") for k in range(5000)])
    call(c, "_compact", "POST")
    load(c, [(k, "g", k % 5000, "other") for k in range(50, 9000)])
    headers = {"columns": "k,g,s"} | ({"partial_columns": "true"} if model == "UNIQUE" else {})
    load(c, [(k, "g", "new") for k in range(0, 5000, 100)], headers)
    for _ in range(2):
        build(c, "BUILD INDEX n ON t")
        for version in 1, 3:
            check_conditions(c, version)
        assert explain(c, where="upper(s) = 'S77'")["blocks_skipped"] > 0
        assert explain(c, where="k = 77 AND g = 'g'")["tablets_read"] == 1
        assert explain(c, "_get", key=[77, "g"])["rows"] == (2 if model == "DUPLICATE" else 1)
        absent = {"route": "_get", "key": [77, "h"]}
        unindexed = explain(c, ignore_indexes="true", **absent)
        assert explain(c, **absent)["blocks_read"] < unindexed["blocks_read"]
        call(c, "_compact", "POST")


def test_schema_changes(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, a INT, b INT, INDEX a (a), INDEX b (b)", "UNIQUE")
    load(c, [(k, k, -k) for k in range(3000)])
    call(c, "_compact", "POST")

    def check(where, rows, skips=None, **parameters):
        read = explain(c, where=where, **parameters)
        assert read["rows"] == rows
        assert skips in (None, read["blocks_skipped"] > 0)
        return read["blocks_skipped"]

    build(c, "BUILD INDEX a ON t")
    c.participants[0].stop()
    c.participants[0].start()
    c.wait_healthy()
    c.sql("ALTER TABLE d.t RENAME COLUMN a x")
    check("x = 7", 1, skips=True)
    check("a = 7", 1, skips=True, version=1)
    c.sql("ALTER TABLE d.t MODIFY COLUMN x BIGINT")
    check("x = 7", 1)
    tide.wait_until("the index is rebuilt", lambda: check("x = 7", 1))
    check("a = 7", 1, version=1)
    c.sql("ALTER TABLE d.t DROP COLUMN b")
    c.sql("ALTER TABLE d.t ADD COLUMN b INT DEFAULT 5")
    assert indexes(c) == {"a": ("x", "INVERTED", "FINISHED")}
    check("b = 5", 3000)
    build(c, "CREATE INDEX b ON t (b)")
    check("b = 5", 3000)
    check("b = -7", 0, skips=True)
    check("b = -7", 1, skips=False, version=1)


@pytest.mark.parametrize("model", ["DUPLICATE", "UNIQUE"])
def test_equality_reads_few_blocks(cluster, model):
    count = int(os.environ.get("INDEX_ROWS", 400_000))
    c = cluster(1, 2)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k BIGINT, v BIGINT", model, replicas=1)
    loads = max(1, count // 1_000_000)  # whose keys interleave
    for i in range(loads):
        load(c, ((k, k * 2654435761 % 2**32) for k in range(i, count, loads)))
    if model == "UNIQUE" and loads == 1:
        call(c, "_compact", "POST")  # a match costs two blocks, which is 4 % of so small a load
    conditions = [f"v = {k * 2654435761 % 2**32}" for k in range(count - 1, 0, -count // 20)]
    build(c, "CREATE INDEX useless ON t (v) USING MINMAX")
    work = call(c, "_timeline", action="indexing")[0]["data"]["instants"][0]["statistics"]
    written = sum(node.metric("tidegate_index_written_bytes_total") for node in c.participants)
    assert work["jobs"] > 0 and 0 < work["bytes_written"] <= written
    for node in c.participants:  # a peer responds several times without rows
        assert explain(c, node=node.http, where=conditions[0])["rows"] == 1
    assert explain(c, where="v > 0")["rows"] == count - 1
    build(c, "DROP INDEX useless ON t", "CREATE INDEX v ON t (v)")

    def share_read():
        reads = [explain(c, where=where) for where in conditions]
        assert all(read["rows"] == 1 for read in reads)
        blocks = explain(c, where=conditions[0], ignore_indexes="true")["blocks_read"]
        share = sum(read["blocks_read"] for read in reads) / len(reads) / blocks
        print(f"{model}, {count} rows: read {share:.2%} of {blocks} blocks")
        return share

    tide.wait_until("the runs that compaction writes are indexed too", lambda: share_read() < 0.05)
    c.sql("DROP INDEX v ON d.t")
    assert explain(c, where=conditions[0])["blocks_skipped"] == 0
