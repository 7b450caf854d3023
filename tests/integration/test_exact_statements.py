# SPDX-License-Identifier: Apache-2.0
"""INSERT and UPDATE store what they are given, or fail (docs/reference/sql.md#insert)."""

import datetime
import itertools
from decimal import Decimal

import pymysql
import pytest

import mysql_client
import tide
from mysql_client import query

NAMES = (f"t{n}" for n in itertools.count())
# A column's type, a value that it would change, and what Doris's conversions store instead.
CHANGED = [
    ("INT", "2.5", 3),
    ("INT", "2.5e0", 3),
    ("DECIMAL(9,2)", "0.001", Decimal("0.00")),
    ("DECIMAL(9,2)", "-0.125", Decimal("-0.13")),
    ("DECIMAL(9,2)", "coalesce(NULL, '0.001')", Decimal("0.00")),
    ("DECIMAL(9,2)", "if(true, 0.125, 1 / 3)", Decimal("0.13")),
    ("DECIMAL(9,2)", "CASE WHEN 1 / 3 > 0 THEN 0.125 ELSE 0 END", Decimal("0.13")),
    ("INT", "greatest(2.5, 1 / 3)", 3),
    ("DATE", "if(true, TIMESTAMP '2026-01-02 03:04:05', now())", datetime.date(2026, 1, 2)),
    ("FLOAT", "16777217", 16777216),
    ("DATE", "'2026-01-02 03:04:05'", datetime.date(2026, 1, 2)),
    ("DATETIME", "'2026-01-02 03:04:05.25'", datetime.datetime(2026, 1, 2, 3, 4, 5)),
    ("ARRAY<DECIMAL(9,2)>", "[0.001]", "[0.00]"),
]


def open_database(c):
    db = mysql_client.connect(c.coordinators[0], autocommit=True)
    query(db, "CREATE DATABASE IF NOT EXISTS d")
    query(db, "USE d")
    return db


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as shared:
        yield shared


@pytest.fixture
def db(c):
    with open_database(c) as connection:
        yield connection


def create(db, kind, properties=""):
    """Returns the name of a table with the key k, the column v, and one row."""
    table = next(NAMES)
    properties = properties and f"PROPERTIES ({properties})"
    query(db, f"CREATE TABLE {table} (k INT, v {kind}) UNIQUE KEY(k) {properties}")
    query(db, f"INSERT INTO {table} VALUES (1, NULL)")
    return table


def writes(table, value):
    """The statements that give that row this value."""
    return [
        f"INSERT INTO {table} VALUES (1, {value})",
        f"REPLACE INTO {table} SET k = 1, v = {value}",
        f"INSERT OVERWRITE TABLE {table} SELECT k, {value} FROM {table}",
        f"INSERT INTO {table} SELECT * FROM (SELECT k, {value} n FROM {table}) q",
        f"UPDATE {table} SET v = {value} WHERE k = 1",
    ]


def stored(db, table):
    return query(db, f"SELECT v FROM {table}")[0][0]


def refusal(db, statement):
    with pytest.raises(pymysql.Error) as caught:
        query(db, statement)
    return caught.value.args[1]


def assert_writes(db, table, value, expected):
    for statement in writes(table, value):
        query(db, f"UPDATE {table} SET v = NULL")
        query(db, statement)
        assert stored(db, table) == expected, statement


@pytest.mark.parametrize("kind, value, converted", CHANGED)
def test_given_value_is_not_changed(db, kind, value, converted):
    table = create(db, kind)
    for statement in writes(table, value):
        message = refusal(db, statement)
        assert "column(v)" in message or "column 'v'" in message, statement
        assert "exact to false" in message, statement
    assert stored(db, table) is None
    assert_writes(db, create(db, kind, "'exact' = 'false'"), value, converted)
    query(db, "SET enable_insert_strict = OFF")
    assert_writes(db, table, value, converted)


@pytest.mark.parametrize(
    "kind, value, converted",
    [("INT", "'007'", 7), ("DOUBLE", "'+0.5'", 0.5), ("ARRAY<INT>", """'["007"]'""", "[7]")],
)
def test_code_is_no_number(db, kind, value, converted):
    for table in create(db, kind), create(db, kind, "'exact' = 'true'"):
        for statement in writes(table, value):
            assert value.strip("'") in refusal(db, statement), statement
        assert stored(db, table) is None
    assert_writes(db, create(db, kind, "'exact' = 'false'"), value, converted)


def test_literal_is_stored_as_its_expression_is(db):
    numbers = [
        "0",
        "0.0",
        "0.50",
        "00.5",
        "007",
        ".5",
        "5.",
        "12.25",
        "1.5e0",
        "0e0",
        "1E22",
        "1e-7",
    ]
    numbers += ["0.30000000000000004e0", "9" * 38, "0." + "1" * 36]
    values = ["NULL", *numbers, *(f"-{number}" for number in numbers)]
    table = create(db, "STRING")

    def insert(form):
        rows = ", ".join(f"({k}, {form.format(value)})" for k, value in enumerate(values))
        query(db, f"INSERT INTO {table} VALUES {rows}")
        return query(db, f"SELECT v FROM {table} ORDER BY k")

    assert insert("{}") == insert("coalesce({})")


def test_default_with_a_leading_zero(db):
    table = create(db, "INT DEFAULT '007'")
    for statement in "REPLACE INTO {} VALUES (1, DEFAULT)", "UPDATE {} SET v = DEFAULT":
        query(db, f"UPDATE {table} SET v = NULL")
        query(db, statement.format(table))
        assert stored(db, table) == 7


def test_branch_that_the_column_holds_lets_the_other_be_rounded(db):
    table = create(db, "DECIMAL(9,2)")
    query(db, f"UPDATE {table} SET v = 1.99")
    query(db, f"UPDATE {table} SET v = if(k = 1, v * 1.1, v)")
    query(db, f"INSERT INTO {table} SELECT k, if(k = 1, v * 1.1, v) FROM {table}")
    assert stored(db, table) == Decimal("2.41")


def test_copied_value_is_not_changed(db):
    table = create(db, "DECIMAL(9,2)")
    query(db, f"ALTER TABLE {table} ADD COLUMN w DECIMAL(9,3)")
    query(db, f"UPDATE {table} SET w = 0.125")
    assert "0.125" in refusal(db, f"UPDATE {table} SET v = w")
    assert "0.125" in refusal(db, f"INSERT INTO {table} (k, v) SELECT 2, max(w) FROM {table}")
    query(db, "BEGIN")
    assert "0.125" in refusal(db, f"INSERT INTO {table} (k, v) VALUES (2, 0.125)")
    query(db, "ROLLBACK")
    query(db, f"INSERT INTO {table} (k, v) SELECT 2, avg(w) FROM {table}")
    query(db, f"UPDATE {table} SET v = round(w, 2) WHERE k = 1")
    assert query(db, f"SELECT v FROM {table}") == [(Decimal("0.13"),)] * 2


@pytest.mark.parametrize(
    "kind, value, expected",
    [
        # What drivers send for a double, a float widened to a double, and a date.
        ("DECIMAL(9,2)", "0.1e0", Decimal("0.10")),
        ("FLOAT", "0.1e0", 0.1),
        ("FLOAT", "0.10000000149011612e0", 0.1),
        ("DOUBLE", "0.10000000000000001", 0.1),
        ("INT", "2.0e0", 2),
        ("DATE", "'2026-01-02 00:00:00.000000'", datetime.date(2026, 1, 2)),
        ("DECIMAL(9,2)", "CAST(0.1 AS FLOAT)", Decimal("0.10")),
        # The statement asks for the change.
        ("INT", "CAST(2.5 AS INT)", 2),
        ("DECIMAL(9,2)", "round(0.125, 2)", Decimal("0.13")),
        ("INT", "CAST('007' AS INT)", 7),
        ("INT", "007", 7),
        # Nobody has chosen the last digits.
        ("INT", "5 / 2", 3),
        ("DECIMAL(9,2)", "coalesce(1.99 * 1.1, 0)", Decimal("2.19")),
        ("DECIMAL(9,2)", "-sqrt(2)", Decimal("-1.41")),
        ("FLOAT", "1 / 3", 0.33333334),
    ],
)
def test_value_is_accepted(db, kind, value, expected):
    assert_writes(db, create(db, kind), value, expected)


@pytest.mark.parametrize("kind", ["DATE", "DATETIME", "TIMESTAMP(3)"])
def test_current_time_is_rounded(db, kind):
    table = create(db, kind)
    for statement in writes(table, "now(6)") + writes(table, "now(6) + INTERVAL 1 HOUR"):
        query(db, statement)
    assert query(db, f"SELECT abs(datediff(v, now())) <= 1 FROM {table}") == [(1,)]


def test_declared_digits_of_a_double(db):
    query(db, "CREATE TABLE reals (k INT PRIMARY KEY, v DOUBLE(9,2)) ENGINE = InnoDB")
    for write in "REPLACE INTO reals VALUES (1, {})", "UPDATE reals SET v = -({})":
        message = refusal(db, write.format("1.234"))
        assert "1.234" in message and "enable_insert_strict" in message and "header" not in message
        query(db, write.format("2 / 3"))
        assert abs(stored(db, "reals")) == 0.67


def test_table_can_allow_only_rounding(db):
    table = create(db, "DECIMAL(9,2)", "'exact' = 'allow_rounding'")
    assert_writes(db, table, "0.125", Decimal("0.13"))


def test_computed_key_is_not_rounded(db):
    table = create(db, "INT")
    assert "2.5" in refusal(db, f"INSERT INTO {table} VALUES (5 / 2, 1)")


def test_level_5_rounds_and_reports_the_tables(cluster):
    c = cluster(1, 1, ["hold_feature_level=true", *tide.WAIT_VISIBLE])
    with open_database(c) as db:
        computed = create(db, "INT")
        assert_writes(db, computed, "5 / 2", 3)
        tables = [create(db, "INT") for _ in writes("t", "")]
        for n, table in enumerate(tables):
            query(db, writes(table, "2.5")[n])
            assert stored(db, table) == 3

    def reported():
        problems = c.status("/api/status")["problems"]
        return {table["table"] for problem in problems for table in problem.get("tables", [])}

    tide.wait_until("the status names the tables", lambda: reported() == set(tables))
