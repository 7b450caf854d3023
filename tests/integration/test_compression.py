# SPDX-License-Identifier: Apache-2.0
"""The table property `compression`, and the encodings that loads and compaction choose."""

import hashlib
from pathlib import Path

import tide

ROWS = 3000
TEXT_BYTES = 64 * ROWS


def create(c, name, compression=None, **kwargs):
    properties = f'PROPERTIES ("compression" = "{compression}")' if compression else ""
    return c.sql(
        f"CREATE TABLE {name} (k INT, s STRING, x DOUBLE) UNIQUE KEY(k) "
        f"DISTRIBUTED BY HASH(k) BUCKETS 1 {properties}",
        "d",
        **kwargs,
    )


def load_digests(c, table, first=0, step=1):
    """Loads hexadecimal text, which zstd halves and LZ4 leaves as it is. Returns the rows."""
    rows = [
        [str(k), hashlib.sha256(b"%d" % k).hexdigest(), r"\N" if k % 3 else f"{k % 997}.25"]
        for k in range(first, first + step * ROWS, step)
    ]
    c.load_ok(table, "\n".join(map("\t".join, rows)))
    return rows


def compacted_bytes(c, table):
    """Compacts a table whose cluster has one participant and no other work. Returns the growth."""
    node = c.participants[0]
    before = node.metric("tidegate_run_bytes")
    c.sql(f"COMPACT TABLE {table}", "d")
    return tide.wait_until("the run is counted", lambda: node.metric("tidegate_run_bytes") - before)


def definition(c, table, db="d"):
    return c.sql(f"SHOW CREATE TABLE {table}", db)["data"][0][1]


def test_property_chooses_the_codec(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    for table, value in ("plain", None), ("z", "ZSTD"), ("other", "snappy"), ("fast", "LZ4"):
        response = create(c, table, value)
        assert ("compression" in str(response)) == (table == "other")  # in no_effect
    c.sql("CREATE TABLE copy LIKE fast", "d")
    c.sql("ALTER TABLE copy ADD COLUMN extra INT", "d")
    c.sql("ALTER TABLE copy DROP COLUMN extra", "d")
    assert "compression" in str(c.sql("ALTER TABLE copy SET ('compression' = 'zstd')", "d"))

    for table in "plain", "z", "other", "fast", "copy":
        is_lz4 = table in ("fast", "copy")
        assert ('"compression" = "lz4"' in definition(c, table)) == is_lz4
        rows = load_digests(c, table, 0, 2) + load_digests(c, table, 1, 2)
        assert c.scan(table) == sorted(rows)
        size = compacted_bytes(c, table) / (2 * TEXT_BYTES)
        assert size > 1 if is_lz4 else 0.5 < size < 0.7, (table, size)
        assert c.scan(table) == sorted(rows)
        assert c.read(table, f"_get?key={rows[999][0]}") == [",".join(rows[999])]

    folder = Path(c.top, "backup")
    tide.run("tidegate", "backup", "create", "--url", c.address(), "-D", "d", folder)
    tide.run("tidegate", "backup", "restore", "--url", c.address(), "-D", "e", folder)
    assert definition(c, "fast", "e") == definition(c, "fast")
    assert c.scan("fast", db="e") == sorted(rows)


def test_replaced_rows_of_a_run_use_lz4(cluster):
    c = cluster(1, 1, participant=["heartbeat_ms=50"])
    c.sql("CREATE DATABASE d")
    create(c, "t")
    load_digests(c, "t")
    rows = load_digests(c, "t")
    assert 1.5 < compacted_bytes(c, "t") / TEXT_BYTES < 1.8
    assert c.scan("t") == sorted(rows)
