# SPDX-License-Identifier: Apache-2.0
"""A small database with data of every kind that a feature level can store."""

import json
from urllib.parse import quote

import stored_sample
import tide

NULL = "\\N"
TEXT = 'q"uo\\te é東😀'
QUOTED = json.dumps(TEXT, ensure_ascii=False)
DIGITS = "9" * 28 + "." + "9" * 10


def integers(bits):
    return [-(2 ** (bits - 1)), 2 ** (bits - 1) - 1, 0]


# The values of each type. The first is also its default.
TYPES = {
    "BOOLEAN": [1, 0],
    "TINYINT": integers(8),
    "SMALLINT": integers(16),
    "INT": integers(32),
    "BIGINT": integers(64),
    "LARGEINT": [2**127 - 1, 1 - 2**127, 0],
    "FLOAT": [1.5, "3.4028235e38", "1e-45", "-0.0", "nan"],
    "DOUBLE": [0.1, "-1.7976931348623157e308", "5e-324", "-0.0", "inf"],
    "DECIMAL(9,2)": ["-9999999.99", "0.01"],
    "DECIMAL(18,0)": [10**18 - 1, -1],
    "DECIMAL(38,10)": [DIGITS, f"-{DIGITS}", "0.0000000001"],
    "DATE": ["2024-02-29", "0001-01-01", "9999-12-31"],
    "DATETIME": ["1969-12-31 23:59:59", "2038-01-19 03:14:08"],
    "DATETIME(6)": ["9999-12-31 23:59:59.999999", "0001-01-01 00:00:00.000001"],
    "CHAR(3)": ["abc", "é", ""],
    "VARCHAR(30)": [TEXT, "", " padded "],
    "STRING": ["null", "long " * 600, ""],
    "IPV4": ["255.255.255.255", "0.0.0.0", "192.0.2.1"],
    "IPV6": ["2001:db8::1", "::", "::ffff:192.0.2.1"],
    "JSON": [
        f'{{"b":[1,null,{{}}],"a":{QUOTED}}}',
        "[18446744073709551615,-0.0,1e300,0.10]",
        '"\\u0000\\n"',
        "null",
        "true",
    ],
    "VARIANT": ['{"b":{"c":[1.5]}}', "7", '"text"'],
    "ARRAY<INT>": ["[-2147483648,null,2147483647]", "[]", "[null]"],
    "ARRAY<BOOLEAN>": ["[]", "[true,false,null]"],
    "ARRAY<LARGEINT>": [f"[{2**127 - 1},{1 - 2**127}]", "[0]"],
    "ARRAY<FLOAT>": ["[0.5]", "[0.1,3.4028235e38,1e-45]"],
    "ARRAY<DOUBLE>": ["[0.1,1e300]", "[-0.0,5e-324]", "[nan,inf,-inf]"],
    "ARRAY<DECIMAL(38,10)>": [f"[{DIGITS},-0.5]", "[0,null]"],
    "ARRAY<DATETIME(6)>": ['["9999-12-31 23:59:59.999999"]', '["1970-01-01 00:00:00",null]'],
    "ARRAY<STRING>": [f'[{QUOTED},"","null",null]', '["\\u0000\\t\\n","[1,2]"]', "[a, 'b,c']"],
    "ARRAY<ARRAY<ARRAY<TINYINT>>>": ["[[[1],[]],[null],null,[]]", "[[[-128,null]]]"],
    "MAP<STRING,INT>": [f'{{"z":1,"":null,{QUOTED}:-1}}', "{}", "{b:2, a:1}"],
    "MAP<BIGINT,ARRAY<DATE>>": ['{"2":["0001-01-01",null],"-9223372036854775808":[]}', "{1:null}"],
    "MAP<DATE,DECIMAL(9,2)>": ['{"2024-02-29":1.50}', '{"9999-12-31":null,"0001-01-01":-0.01}'],
    "STRUCT<a:INT,B:STRING>": ['{"a":1,"B":"x"}', '{"a":null,"B":null}', '{"B":""}', "{2, y}"],
    "STRUCT<v4:IPV4,v6:IPV6,c:CHAR(2),s:SMALLINT>": ['{"v4":"192.0.2.1","v6":"::1","c":"é","s":1}'],
    "ARRAY<STRUCT<m:MAP<INT,STRUCT<x:DOUBLE>>,l:ARRAY<VARCHAR(5)>>>": [
        '[{"m":{"1":{"x":0.5},"0":null},"l":["a"]},null,{"m":{},"l":null}]',
        "[]",
    ],
}
LEVEL_2_TYPES = {"VARBINARY(8)": ["0x00FF", "0x", "0x8000000000000000"]}
KEY_TYPES = "BIGINT", "LARGEINT", "DECIMAL(38,10)", "DATE", "DATETIME(6)", "VARCHAR(30)", "IPV6"
MERGE_ON_WRITE = "'enable_unique_key_merge_on_write' = 'true'"
PARTIAL = {"partial_columns": "true"}
DELETE = {"merge_type": "DELETE"}
EXPORTS = {"types": "copy-on-write", "updated": "merge-on-read"}
OTHER_READS = [
    ("updated", "_scan?savepoint=first"),
    ("updated", "_get?key=2"),
    ("updated", "_changes?after=0&mode=cdc"),
    ("types", "_changes?after=0"),
    ("sums", "_changes?after=0&mode=cdc"),
    ("bulk", "_scan?where=" + quote("lower(s) = 'name 77 of many'")),
]


def body_of(rows):
    return "".join("\t".join(map(str, row)) + "\n" for row in rows)


def literal(value):
    return "'" + str(value).replace("\\", "\\\\").replace("'", "''") + "'"


def rows_of(types, first_key):
    """Five rows that have every value between them, and one of NULLs."""
    rows = [[values[n % len(values)] for values in types.values()] for n in range(5)]
    return [[first_key + n, *row] for n, row in enumerate([*rows, [NULL] * len(types)])]


def key_rows(value):
    return [[*row[1:], value] for row in rows_of({t: TYPES[t] for t in KEY_TYPES}, 0)]


def start_any_release(c):
    """Starts a tide.Cluster with only those options that 0.1.0 has too."""
    c.flags = [flag for flag in c.flags if "drain_s" not in str(flag)]
    for role in "coordinator", "participant":
        c.flags += [f"--{role}-option={option}" for option in tide.WAIT_VISIBLE]
    c.flags.append("--participant-option=compaction_idle_ms=86400000")  # keeps rows unflushed
    c.start()


class Database:
    """Fills the database d: first with write_flushed(), then with write_unflushed()."""

    def __init__(self, c, level):
        self.c, self.level, self.tables, self.loads = c, level, [], 0
        self.types = TYPES | (LEVEL_2_TYPES if level >= 2 else {})

    def sql(self, statement):
        self.c.sql(statement, "d")

    def create(self, name, definition, buckets=1, properties=""):
        properties = properties and f"PROPERTIES ({properties})"
        self.sql(
            f"CREATE TABLE {name} {definition} DISTRIBUTED BY HASH(k) BUCKETS {buckets} {properties}"
        )
        self.tables.append(name)

    def load(self, table, *rows, **headers):
        self.loads += 1
        self.c.load_ok(table, body_of(rows).encode(), {"label": f"sample_{self.loads}", **headers})

    def post(self, route):
        response = tide.request(self.c.address(), "POST", f"/api/d/{route}", b"").json()
        assert response["code"] == 0, f"{route}: {response}"

    def columns_with_defaults(self):
        return ", ".join(
            f"c{n} {kind} DEFAULT {literal(values[0])}"
            for n, (kind, values) in enumerate(self.types.items())
        )

    def create_tables(self):
        self.c.sql("CREATE DATABASE d")
        columns = ", ".join(f"c{n} {kind}" for n, kind in enumerate(self.types))
        self.create("types", f"(k INT, {columns}) DUPLICATE KEY(k)")
        self.create("defaults", f"(k INT, {self.columns_with_defaults()}) DUPLICATE KEY(k)")
        self.create("added", "(k INT, v INT) UNIQUE KEY(k)", 1, MERGE_ON_WRITE)
        names = ["k", *(f"k{n}" for n in range(1, len(KEY_TYPES)))]
        keys = ", ".join(f"{name} {kind}" for name, kind in zip(names, KEY_TYPES, strict=True))
        self.create("keyed", f"({keys}, v INT) UNIQUE KEY({', '.join(names)})", 3)
        self.create(
            "updated",
            "(k INT, s INT, a STRING, l ARRAY<INT> DEFAULT '[7]', j JSON) UNIQUE KEY(k)",
            2,
            f"'function_column.sequence_col' = 's', {MERGE_ON_WRITE}",
        )
        self.create(
            "sums",
            "(k INT, total BIGINT SUM, low DECIMAL(9,2) MIN, high VARCHAR(9) MAX, "
            "m MAP<STRING,INT> REPLACE, l ARRAY<DATE> REPLACE_IF_NOT_NULL) AGGREGATE KEY(k)",
        )
        self.create(
            "altered",
            "(k INT, v VARCHAR(3), n INT, gone ARRAY<INT>, s STRUCT<p:INT>) UNIQUE KEY(k)",
        )
        self.create(
            "listed", "(k INT NOT NULL, v INT) DUPLICATE KEY(k) AUTO PARTITION BY LIST (k) ()"
        )
        self.create(
            "bulk",
            "(k INT, s STRING, price DOUBLE, rare INT, l ARRAY<INT>, INDEX i (lower(s))) "
            "DUPLICATE KEY(k)",
        )
        self.create("large", "(k INT, s STRING) DUPLICATE KEY(k)")
        self.create(stored_sample.WAITING, "(k INT, l ARRAY<STRING>) UNIQUE KEY(k)")
        if self.level >= 2:
            self.sql("""CREATE TABLE mysql_types (k INT UNSIGNED PRIMARY KEY, e ENUM('b','a'),
                s SET('x','y'), t TIME(3), at TIMESTAMP NULL, y YEAR, f BIT(3), b BLOB, u UUID)""")
            self.tables.append("mysql_types")

    def write_flushed(self):
        self.create_tables()
        self.load("types", *rows_of(self.types, 0))
        self.load("defaults", [1], columns="k")
        self.load("added", [1, 1], [2, 2])
        self.load("keyed", *key_rows(1))
        self.load("updated", *([k, 5, "a", f"[{k}]", '{"a":1}'] for k in range(1, 9)))
        self.post("updated/_savepoint?name=first")
        self.load("updated", [1, 4, "late", "[]", "1"], [2, 6, "new", "[null]", "2"])
        self.load("updated", [2, "partial"], [9, "partial"], columns="k,a", **PARTIAL)
        self.load("updated", [3, 9], columns="k,s", **DELETE)
        for n in range(2):
            self.load(
                "sums",
                [1, 10, n, f"v{n}", f"{{a:{n}}}", "[2024-02-29]" if n == 0 else NULL],
                [2, -n, NULL, NULL, NULL, NULL],
            )
        self.load("altered", [1, "abc", 2**31 - 1, "[1]", '{"p":1}'], [2, "b", 2, NULL, NULL])
        self.load("listed", [1, 1], [2, 2])
        self.load(  # enough rows for the encodings that a few values do not get
            "bulk",
            *(
                [k, f"Name {k} of many", k / 4, NULL if k % 50 else k, f"[{k % 3}]"]
                for k in range(300)
            ),
        )
        self.load("large", [1, "x" * 70_000])  # a single value is stored as it is, so in extents
        self.load(stored_sample.WAITING, [1, "[visible]"])
        if self.level >= 2:
            self.sql("""INSERT INTO mysql_types VALUES (4294967295, 'a', 'x,y', '23:59:59.999',
                '2024-02-29 12:00:00', 2155, 5, X'00FF', '123e4567-e89b-12d3-a456-426614174000')""")
        stored_sample.compact(self.c, self.tables)

    def write_unflushed(self):
        self.load("types", *rows_of(self.types, 10))
        self.load("defaults", [2], columns="k")
        self.sql(f"ALTER TABLE added ADD COLUMN ({self.columns_with_defaults()})")
        self.load("added", [2, 20], [3, 30], columns="k,v", **PARTIAL)
        self.load("keyed", *key_rows(2)[:2])
        self.load("updated", [4, "[4,4]"], [10, "[]"], columns="k,l", **PARTIAL)
        self.load("updated", [5, 9], columns="k,s", **DELETE)
        self.load("sums", [1, 1, "-0.5", "a", "{}", NULL])
        for change in "MODIFY COLUMN v VARCHAR(20)", "MODIFY COLUMN n BIGINT", "DROP COLUMN gone":
            self.sql(f"ALTER TABLE altered {change}")
        self.load("altered", [3, "abcdefgh", 2**40, '{"p":3}'])
        self.sql("TRUNCATE TABLE altered")
        self.post("altered/_restore?version=5")
        self.sql("DELETE FROM altered WHERE k = 2")
        self.load("listed", [2, 3], [3, 3], overwrite="true")
        self.load("bulk", [300, "last", 0.1, 1, "[]"])
        self.load("large", [2, "y" * 270_000])
        if self.level >= 2:
            self.sql("INSERT INTO mysql_types (k, e) VALUES (1, 'b')")
            self.sql("UPDATE mysql_types SET e = 'b'")
            self.sql("REVERT TABLE mysql_types VERSION 3")
            self.sql("UPDATE updated SET l = '[6,null]' WHERE k = 6")
        if self.level >= 4:
            self.sql("ALTER TABLE altered MODIFY COLUMN s STRUCT<p:BIGINT,q:STRING>")

    def deliver_files(self, folder):
        """Makes a table that has declarations and a list of files. Returns those as stored_sample has them."""
        header = "Bericht\nk;Tag;Betrag\n"
        files = {
            "known": [
                ["1.csv", header + "1;31.01.2026;1.234,50\n", []],
                ["2.csv", header + "2;13.02.2026;0,10\n3;14.02.2026;-1,00\n", ["--where", "k = 2"]],
            ],
            "new": ["3.csv", header + "4;01.03.2026;2.000\n", []],
            "new_row": '{"k":4,"Tag":"2026-03-01","Betrag":2000.00}',
        }
        for name, text, flags in files["known"]:
            stored_sample.load_file(self.c, folder, name, text, [*flags, "--create"])
        self.tables.append(stored_sample.DELIVERED)
        return files

    def precommit(self):
        rows = [1, "[replaced]"], [2, "[added,null]"]
        return self.c.precommit(stored_sample.WAITING, body_of(rows), {"label": "waiting"})

    def more_loads(self):
        """Loads whose results depend on the stored defaults, keys, sequence values and sums."""
        loads = [
            ("types", rows_of(self.types, 3), {}),
            ("defaults", [[3]], {"columns": "k"}),
            ("added", [[1, 10], [4, 40]], {"columns": "k,v", **PARTIAL}),
            ("keyed", key_rows(3)[1:], {}),
            ("updated", [[k, 5, "more", "[0]", "{}"] for k in (1, 2, 3, 5)], {}),
            ("updated", [[4, "more"], [11, "more"]], {"columns": "k,a", **PARTIAL}),
            ("updated", [[7, 9]], {"columns": "k,s", **DELETE}),
            ("sums", [[k, 100, 0, "b", "{b:1}", NULL] for k in (1, 2, 3)], {}),
            ("altered", [[2, "longer than three", -(2**40), '{"p":2}']], {}),
            ("listed", [[3, 4], [4, 4]], {}),
            ("bulk", [[77, "NAME 77 OF MANY", 1, 1, "[1]"]], {}),
        ]
        return [(table, body_of(rows), headers) for table, rows, headers in loads]
