# SPDX-License-Identifier: Apache-2.0
"""ORDER BY with a small LIMIT finds a bound first, and skips blocks by it. Its rows are those of a whole sort."""

import datetime

import pytest

import tide

ROWS = 24_000
COLUMNS = (
    "k INT, rising BIGINT, falling DATETIME(3), random INT, tied TINYINT, sparse DECIMAL(9, 2), "
    "signed DOUBLE, single FLOAT, name STRING, day DATE"
)
NAMES = [column.split()[0] for column in COLUMNS.replace(", 2", "").split(", ")]
START = datetime.datetime(2030, 1, 1)


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 2, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


def line(rng, k):
    def or_null(value, share):
        return r"\N" if rng.random() < share else value

    values = [
        k,
        k // 2,
        START - datetime.timedelta(milliseconds=k),
        or_null(rng.randrange(-(10**9), 10**9), 0.0002),
        rng.randrange(100),
        or_null(rng.randrange(10**5) / 100, 0.9995),
        rng.choice(["NaN", "-Infinity", "-0.0"]) if k % 5000 == 0 else rng.uniform(-1, 1),
        rng.randrange(3000) / 10,
        or_null(f"{rng.randrange(10**4)}'é ", 0.3),
        START.date() + datetime.timedelta(rng.randrange(3000)),
    ]
    return "\t".join(map(str, values)) + "\n"


@pytest.mark.parametrize("key", ["DUPLICATE", "UNIQUE"])
def test_rows_are_those_of_a_whole_sort(c, key):
    rng, table = tide.seeded_random(), f"{key}_rows"
    c.create_table(table, COLUMNS, key=key, buckets=2, replicas=1)
    # In a UNIQUE table, the last load replaces rows that may have had the best values.
    for keys in range(ROWS // 2), range(ROWS // 2, ROWS), range(0, ROWS, 3):
        c.load_ok(table, "".join(line(rng, k) for k in keys).encode())

    for name in NAMES:
        order = f"{name} {rng.choice(['ASC', 'DESC'])} NULLS {rng.choice(['FIRST', 'LAST'])}"
        order += rng.choice(["", ", tied DESC, name"])
        where = rng.choice(["", "WHERE tied < 90"])
        select = f"SELECT * FROM d.{table} {where} ORDER BY {order} LIMIT"
        expected = c.sql(f"{select} 1001")["data"]  # too many for a bound
        limit, offset = rng.choice([(1, 0), (10, 0), (10, 5), (60, 0)])
        found = c.sql(f"{select} {limit} OFFSET {offset}")["data"]
        assert found == expected[offset : offset + limit], select


def test_rows_that_tie_at_the_limit_keep_their_order_among_threads(c):
    rng, rows = tide.seeded_random(), 100_000
    c.create_table("tied", "k INT, v INT, w INT", key="DUPLICATE", buckets=8, replicas=1)
    values = [-k for k in range(rows)]
    for k in rng.sample(range(3, rows), 40):
        values[k] = -2
    c.load_ok("tied", "".join(f"{k}\t{v}\t0\n" for k, v in enumerate(values)).encode())
    expected = c.sql("SELECT * FROM d.tied ORDER BY v DESC LIMIT 1001")["data"]
    for limit in [2, 3, 4] * 3:
        assert (
            c.sql(f"SELECT * FROM d.tied ORDER BY v DESC LIMIT {limit}")["data"] == expected[:limit]
        )
