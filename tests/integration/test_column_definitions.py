# SPDX-License-Identifier: Apache-2.0
"""Column definitions work from CREATE TABLE through loads, DESC and SHOW CREATE TABLE."""

import re

from tide import request

DAY = r"20\d\d-\d\d-\d\d"
SECOND = DAY + r" \d\d:\d\d:\d\d"

# definition, type in DESC, default in DESC, pattern of the stored default
COLUMNS = [
    ("LARGEINT(40) DEFAULT -7", "LARGEINT", "-7", "-7"),
    ("integer(11) COMMENT 'a''b' DEFAULT +1 NOT NULL", "INT", "1", "1"),
    ("TINYINT(1) DEFAULT TRUE", "TINYINT", "1", "1"),
    ('BOOLEAN DEFAULT "false"', "BOOLEAN", "false", "0"),
    ("DOUBLE(10, 2) DEFAULT 25e-2", "DOUBLE", "25e-2", "0.25"),
    ("DOUBLE PRECISION DEFAULT PI", "DOUBLE", "3.141592653589793", "3.141592653589793"),
    ("DOUBLE DEFAULT E", "DOUBLE", "2.718281828459045", "2.718281828459045"),
    ("DECIMALV2(27, 2) DEFAULT .5", "DECIMAL(27,2)", ".5", "0.50"),
    ("DECIMALV3(5) DEFAULT '1.00'", "DECIMAL(5,0)", "1.00", "1"),
    ("DATEV1 DEFAULT CURRENT_DATE", "DATE", "CURRENT_DATE", DAY),
    ("DATE NOT NULL DEFAULT current_date()", "DATE", "CURRENT_DATE", DAY),
    ("DATETIMEV1 DEFAULT now()", "DATETIME", "CURRENT_TIMESTAMP", SECOND),
    ("DATETIME(3) DEFAULT CURRENT_TIMESTAMP", "DATETIME(3)", "CURRENT_TIMESTAMP", SECOND + ".000"),
    ("DATETIMEV2(6) DEFAULT NOW(2)", "DATETIME(6)", "CURRENT_TIMESTAMP(2)", SECOND + r".\d\d0000"),
    ("CHARACTER(*) DEFAULT 'x'", "CHAR(1)", "x", "x"),
    (r"VARCHAR(*) DEFAULT 'a\\_\tb'", "VARCHAR(65533)", "a\\_\tb", r"a\\_\tb"),
    ("TEXT /* comment */ DEFAULT NULL", "TEXT", None, r"\\N"),
    ("FLOAT(24) DEFAULT 0.5", "FLOAT", "0.5", "0.5"),
    ("FLOAT(25) DEFAULT 16777217", "DOUBLE", "16777217", "16777217"),
    ("FLOAT(53) DEFAULT 0.123456789012", "DOUBLE", "0.123456789012", "0.123456789012"),
    ("FLOAT(6, 2) DEFAULT 9999.99", "FLOAT", "9999.99", "9999.99"),
    ("FLOAT(10, 2) DEFAULT 12345678.91", "DOUBLE", "12345678.91", "12345678.91"),
    ("JSONB DEFAULT '[]'", "JSON", "[]", r"\[\]"),
]


def test_definitions_round_trip(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, " + ", ".join(f"c{i} {x[0]}" for i, x in enumerate(COLUMNS)))
    shown = c.sql("SHOW CREATE TABLE t", "d")["data"]
    c.sql("DROP TABLE t", "d")
    c.sql(shown[0][1], "d")
    assert c.sql("SHOW CREATE TABLE t", "d")["data"] == shown

    for bad in "FLOAT(54)", "DOUBLE(2, 3)", "INT(10, 2)", "DATE(3)", "JSON(9)":
        c.sql(f"ALTER TABLE t ADD COLUMN bad {bad}", "d", fails=True)

    described = c.sql("DESC t", "d")["data"][1:]
    assert [(row[1].upper(), row[4]) for row in described] == [column[1:3] for column in COLUMNS]
    schema = request(c.address(), "GET", "/api/d/t/_schema").json()["data"]["properties"]
    assert [schema[i]["type"] for i in (1, 8, 10)] == ["LARGEINT", "DECIMAL128", "DATEV2"]

    c.load_ok("t", b"1\n", {"columns": "k", "strict_mode": "true"})
    c.load_ok("t", b'{"k":2}', {"format": "json"})
    from_csv, from_json = c.scan("t")
    for column, *values in zip(COLUMNS, from_csv[1:], from_json[1:], strict=True):
        assert all(re.fullmatch(column[3], value) for value in values), (column, values)
