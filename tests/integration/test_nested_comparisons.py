# SPDX-License-Identifier: Apache-2.0
"""A nested value equals the literal that inserted it, wherever the comparison is evaluated."""

import pytest

import tide

COLUMNS = """k INT, s STRUCT<a:INT,b:STRING>, ts ARRAY<DATETIME(6)>, ds ARRAY<DATE>,
    m MAP<INT,STRUCT<q:INT>>, ns ARRAY<DECIMAL(5,2)>, bs ARRAY<BOOLEAN>, texts ARRAY<STRING>"""
ROWS = """(1, {2, 'y'}, ['2026-01-02 03:04:05'], ['2026-01-02'], {1: {2}, 3: {4}}, [1.5], [true],
        ['1']),
    (2, {3, NULL}, [], [], {}, [2], [false], ['x'])"""
LONG_LIST = ", ".join(
    f"""'["{year}-01-02 03:04:05"]', '[{year}.5]' """ for year in range(1700, 2100)
)


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(coordinator=tide.WAIT_VISIBLE) as cluster:
        cluster.sql("CREATE DATABASE d")
        for table in "t", "indexed":
            cluster.create_table(table, COLUMNS, "UNIQUE")
        for column in "s", "ts":
            cluster.sql(f"CREATE INDEX by_{column} ON d.indexed ({column})")
        for table in "t", "indexed":
            cluster.sql(f"INSERT INTO d.{table} VALUES {ROWS}")
        yield cluster


def keys(c, query):
    return [row[0] for row in c.sql(f"{query} ORDER BY k")["data"]]


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("s = {2, 'y'}", [1]),
        ("{2, 'y'} <=> s", [1]),
        ("s != {2, 'y'}", [2]),
        ("s = struct('2', 'y')", [1]),
        ("s = named_struct('b', 'y', 'a', 2)", [1]),
        ("s = named_struct('a', 3)", [2]),
        ("s IN ({2, 'y'}, {3, NULL}, {4, 'y'})", [1, 2]),
        ("nullif(s, {2, 'y'}) IS NULL", [1]),
        ("CASE s WHEN {2, 'y'} THEN true ELSE false END", [1]),
        ("s = named_struct('a', k + 1, 'b', 'y')", [1]),
        ("ts = ['2026-01-02 03:04:05']", [1]),
        ("ts = ['2026-01-02T04:04:05+01:00']", [1]),
        ("""ts = '["2026-01-02 03:04:05"]'""", [1]),
        pytest.param(f"ts IN ({LONG_LIST})", [1], id="long list"),
        ("s = if(false, {2, 'y'}, NULL)", []),
        ("ts = []", [2]),
        ("ds = ['2026-1-2']", [1]),
        ("ds = [TIMESTAMP '2026-01-02 10:00:00']", []),
        ("m = {3: {4}, 1: {2}}", [1]),
        ("ns = ['1.5']", [1]),
        ("ns = [1.501]", []),
        ("ns = '[1.501]'", []),
        ("bs = [2]", []),
        ("texts = [1]", [1]),
        ("coalesce(s, {0, ''}) = {2, 'y'}", [1]),
        ("if(k = 1, s, {3, NULL}) = s", [1, 2]),
        ("ifnull(ts, ['2020-01-01']) = ['2026-01-02 03:04:05']", [1]),
        ("CASE k WHEN 2 THEN ['2026-1-2'] ELSE ds END = ['2026-01-02']", [1, 2]),
        ("if(k = 1, ns, [1.501]) = [1.501]", [2]),
        ("if(k = 1, ds, ['soon'])[1] = 'soon'", [2]),
        ("CASE k WHEN 0 THEN ns WHEN 1 THEN ['007'] ELSE ['x'] END = ['007']", [1]),
        ("CASE k WHEN 0 THEN ns WHEN 1 THEN ['007'] ELSE texts END = ['007']", [1]),
        ("s = {k + 1, 'y'}", [1]),
        ("{k + 1, NULL} = s", [2]),
        ("s = {2.5, 'y'}", []),
        ("m = map(1, {k + 1}, 3, {4})", [1]),
        ("if(k = 2, {k, 'y'}, s) = {2, 'y'}", [1, 2]),
        ("if(k = 1, s, {99999999999, ''})['a'] > 2", [2]),
        ("CAST(s AS JSON) = named_struct('b', 'y', 'a', 2)", [1]),
        ("CAST(ts AS JSON) = CAST(ts AS JSON)", [1, 2]),
        ("CAST(texts AS JSON) = ['x']", [2]),
    ],
)
def test_comparison(c, condition, expected):
    for table in "t", "indexed":
        assert keys(c, f"SELECT k FROM d.{table} WHERE {condition}") == expected
    assert keys(c, f"SELECT k FROM (SELECT k, {condition} AS ok FROM d.t) x WHERE ok") == expected
    both = "SELECT * FROM d.t UNION SELECT * FROM d.indexed LIMIT 9"
    assert keys(c, f"SELECT k FROM ({both}) x WHERE {condition}") == expected


@pytest.mark.parametrize(
    "condition",
    [
        "s = {2}",
        "{k + 1, 'y'} IN (s, named_struct('x', k, 'y', ''))",
        "s = {'x', 'y'}",
        "s = named_struct('b', k, 'a', 'y')",
        "s = [2]",
        "ts = ['soon']",
        "ns = texts",
        "[NULL] = s",
        "k IN (1, ns)",
        "s = 1",
        "CAST(s AS STRING) = {k, 'y'}",
        "CAST(s AS JSON) = {2, 'y'}",
        "CAST(s AS STRING) IN ({2, 'y'}, {3, NULL})",
        """ts = CAST('["2026-01-02 03:04:05"]' AS JSON)""",
        """ts = concat('["2026-01-02 03:04:0', k + 4, '"]')""",
    ],
)
def test_values_that_cannot_be_compared_are_refused(c, condition):
    refusal = c.sql(f"DELETE FROM d.t WHERE NOT ({condition})", fails=True)
    assert "could not compare " in refusal
    assert keys(c, "SELECT k FROM d.t") == [1, 2]


def test_computed_value_is_compared_with_json(c):
    computed = "SELECT k, if(k > 0, s, NULL) AS s, if(k > 0, ts, NULL) AS ts FROM d.t"
    query = f"SELECT k FROM ({computed}) x WHERE "
    for refused in (
        "s = {2, 'y'}",
        "s = {k + 1, 'y'}",
        "ts IN ([], ['2026-01-02 03:04:05'])",
        "ts = [TIMESTAMP '2026-01-02 03:04:05']",
    ):
        assert "the JSON text that SELECT prints" in c.sql(query + refused, fails=True)
    assert keys(c, query + """s = '{"b": "y", "a": 2}'""") == [1]
    assert keys(c, query + "ts = []") == [2]


def test_chosen_constant_has_the_columns_fields(c):
    rows = c.sql("SELECT if(k = 1, s, {0, ''}) FROM d.t ORDER BY k")["data"]
    assert rows == [['{"a":2,"b":"y"}'], ['{"a":0,"b":""}']]


@pytest.mark.parametrize("choice", ["ts, ['soon']", "texts, ts", "s, {k}"])
def test_choice_that_would_become_text_is_refused(c, choice):
    assert "could not combine " in c.sql(f"SELECT coalesce({choice}) FROM d.t", fails=True)


def test_index_cannot_depend_on_the_readers_zone(c):
    statement = "CREATE INDEX zoned ON d.t ((if(ts = ['2026-01-02T03:04:05Z'], 1, 0)))"
    assert "time zones" in c.sql(statement, fails=True)


def test_omitted_fields_are_limited(c):
    fields = ", ".join(f"field_{i}:INT" for i in range(500))
    c.create_table("wide", f"k INT, a ARRAY<STRUCT<{fields}>>")
    c.sql("INSERT INTO d.wide VALUES (1, '[{}]')")
    query = "SELECT k FROM d.wide WHERE a IN ('[]'{})"
    assert keys(c, query.format(", '[{}]'" * 20)) == [1]
    assert "more than 8 MiB" in c.sql(query.format(", '[{}]'" * 10_000), fails=True)


def test_delete_keeps_the_equal_row(c):
    c.create_table("kept", COLUMNS, "UNIQUE")
    c.sql(f"INSERT INTO d.kept VALUES {ROWS}")
    c.sql("DELETE FROM d.kept WHERE s != {2, 'y'}")
    assert keys(c, "SELECT k FROM d.kept") == [1]
