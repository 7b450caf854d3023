# SPDX-License-Identifier: Apache-2.0
"""A table with every scalar type: a row of NULLs, then low, ordinary and high values."""

# The types in Tidegate and in Spark SQL, and the three values as text.
COLUMNS = [
    ("BOOLEAN", "BOOLEAN", "false", "true", "true"),
    ("TINYINT", "TINYINT", "-128", "0", "127"),
    ("SMALLINT", "SMALLINT", "-32768", "1", "32767"),
    ("INT", "INT", str(-(2**31)), "2", str(2**31 - 1)),
    ("BIGINT", "BIGINT", str(-(2**63)), "3", str(2**63 - 1)),
    ("LARGEINT", "STRING", str(1 - 2**127), "4", str(2**127 - 1)),
    ("FLOAT", "FLOAT", "-1.4E-45", "0.1", "3.4028235E38"),
    ("DOUBLE", "DOUBLE", "-4.9E-324", "0.1", "1.7976931348623157E308"),
    ("DECIMAL(9,2)", "DECIMAL(9,2)", "-9999999.99", "0.01", "9999999.99"),
    ("DECIMAL(18,0)", "DECIMAL(18,0)", "-" + "9" * 18, "100", "9" * 18),
    ("DECIMAL(38,10)", "DECIMAL(38,10)", "-0.0000000001", "0.0000000000", "9" * 28 + ".9999999999"),
    ("DATE", "DATE", "0001-01-01", "2024-02-29", "9999-12-31"),
    ("DATETIME", "TIMESTAMP", "1901-01-01 00:00:00", "1970-01-01 00:00:01", "9999-12-30 23:59:59"),
    (
        "DATETIME(6)",
        "TIMESTAMP",
        "1969-12-31 23:59:59.999999",
        "1970-01-01 00:00:00.000001",
        "2300-06-30 12:34:56.123456",
    ),
    ("CHAR(4)", "STRING", "", "a", "abcd"),
    ("VARCHAR(20)", "STRING", "", "Zürich 東京", "x" * 20),
    ("STRING", "STRING", "NULL", 'a, "b" 🌊', "y" * 5000),
    ("IPV4", "STRING", "0.0.0.0", "192.0.2.1", "255.255.255.255"),
    ("IPV6", "STRING", "::", "2001:db8::1", ":".join(["ffff"] * 8)),
    ("JSON", "STRING", "[]", '{"a":[1,null]}', '{"b":"c"}'),
    ("VARIANT", "STRING", "[]", '{"a":[1,null]}', '{"b":"c"}'),
]
NAMES = [f"c{i}" for i in range(len(COLUMNS))]
ROWS = [["0"] + [None] * len(COLUMNS)]
ROWS += [[str(k)] + [column[k + 1] for column in COLUMNS] for k in (1, 2, 3)]


def create(c):
    """Creates shop.scalars, which holds ROWS, and the empty shop.written."""
    columns = ", ".join(f"{name} {column[0]}" for name, column in zip(NAMES, COLUMNS))
    for table in ("scalars", "written"):
        c.create_table(table, f"k INT, {columns}", db="shop")
    lines = ("\t".join("\\N" if value is None else value for value in row) for row in ROWS)
    c.load_ok("scalars", "\n".join(lines).encode(), {"strict_mode": "true"}, db="shop")


def assert_written(c):
    written, expected = (
        c.sql(f"SELECT * FROM {table} ORDER BY k", "shop")["data"]
        for table in ("written", "scalars")
    )
    cells = (pair for rows in zip(written, expected, strict=True) for pair in zip(*rows))
    assert [(found, value) for found, value in cells if found != value] == []
