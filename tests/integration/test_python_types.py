# SPDX-License-Identifier: Apache-2.0
"""The Python package and `tidegate load --create` make the same table of the same Arrow data."""

import datetime
import itertools
import json
import re
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pytest

import tide
import tidegate
from arrow_streams import stream

TIME = datetime.datetime(2026, 1, 2, 3, 4, 5)
INSTANT = TIME.replace(tzinfo=datetime.UTC)

# An Arrow type, a value, and the type of the column as SHOW CREATE TABLE prints it.
TYPES = [
    (pa.null(), None, "text"),
    (pa.bool_(), True, "boolean"),
    (pa.int8(), -128, "tinyint"),
    (pa.int16(), -(2**15), "smallint"),
    (pa.int32(), -(2**31), "int"),
    (pa.int64(), -(2**63), "bigint"),
    (pa.uint8(), 255, "smallint"),
    (pa.uint16(), 2**16 - 1, "int"),
    (pa.uint32(), 2**32 - 1, "bigint"),
    (pa.uint64(), 2**64 - 1, "decimal(20,0)"),
    (pa.float32(), 0.5, "float"),
    (pa.float64(), 0.1 + 0.2, "double"),
    (pa.decimal32(5, 2), Decimal("1.25"), "decimal(5,2)"),
    (pa.decimal128(38, 38), Decimal("0.5"), "decimal(38,38)"),
    (pa.decimal256(20, 2), Decimal("1.25"), "decimal(20,2)"),
    (pa.decimal256(39, 0), Decimal(10**38), "text"),
    (pa.decimal128(5, -2), Decimal("1E+2"), "text"),
    (pa.date32(), TIME.date(), "date"),
    (pa.date64(), TIME.date(), "date"),
    (pa.time32("s"), TIME.time(), "text"),
    (pa.time64("us"), TIME.time(), "text"),
    (pa.timestamp("s"), TIME, "datetime"),
    (pa.timestamp("ms"), TIME, "datetime(3)"),
    (pa.timestamp("us"), TIME, "datetime(6)"),
    (pa.timestamp("ns"), TIME, "datetime(6)"),
    (pa.timestamp("s", "UTC"), INSTANT, "timestamp"),
    (pa.timestamp("ms", "+02:00"), INSTANT, "timestamp(3)"),
    (pa.timestamp("ns", "Asia/Tokyo"), INSTANT, "timestamp(6)"),
    (pa.string(), "é", "text"),
    (pa.large_string(), "é", "text"),
    (pa.string_view(), "longer than a view", "text"),
    (pa.binary(), b"\xff", "varbinary(1048576)"),
    (pa.large_binary(), b"\xff", "varbinary(1048576)"),
    (pa.binary_view(), b"\xff", "varbinary(1048576)"),
    (pa.binary(2), b"\xff\0", "varbinary(1048576)"),
    (pa.uuid(), bytes(16), "varbinary(1048576)"),
    (pa.dictionary(pa.int8(), pa.string()), "a", "text"),
    (pa.dictionary(pa.int8(), pa.int32()), 7, "int"),
    (pa.list_(pa.uint8()), [255], "array<smallint>"),
    (pa.list_(pa.null()), [], "array<string>"),
    (pa.large_list(pa.binary()), [b"a"], "array<string>"),
    (pa.list_(pa.float32(), 2), [0.5, 1], "array<float>"),
    (pa.list_(pa.timestamp("ms", "UTC")), [INSTANT], "array<datetime(3)>"),
    (pa.map_(pa.string(), pa.int64()), [("a", 1)], "map<string,bigint>"),
    (
        pa.struct({"a b": pa.list_(pa.date32()), "c": pa.struct({"d": pa.bool_()})}),
        {"a b": [], "c": {"d": True}},
        "struct<`a b`:array<date>,`c`:struct<`d`:boolean>>",
    ),
]
REFUSED_TYPES = [
    pa.float16(),
    pa.duration("s"),
    pa.list_view(pa.int8()),
    pa.month_day_nano_interval(),
]
# Columns, the key that the user names, and the key clause of the table.
KEYS = [
    ({"a": [1], "b": [2]}, None, "DUPLICATE KEY(`a`)"),
    ({"a": ["x"], "b": [0.5], "c": [b"x"], "d": [[1]], "e": [TIME]}, None, "DUPLICATE KEY(`e`)"),
    ({"a": [None], "b": [1]}, None, "DUPLICATE KEY(`a`)"),
    ({"a": ["x"], "b": [0.5]}, None, None),
    ({"a": [INSTANT], "b": [1]}, None, "DUPLICATE KEY(`a`)"),
    ({"a": [1], "b": ["x"], "c": [b"x"]}, "c,B", "UNIQUE KEY(`c`, `b`)"),
    ({"a`": [1], "ü 'x'": [2]}, "a`", "UNIQUE KEY(`a```)"),
]
# The values of an unnamed pandas index, and whether the table gets a column for them.
INDEXES = [
    ([7], False),
    (pa.array([7], pa.uint8()), False),
    ([TIME], True),
    (["a"], True),
    ([Decimal(7)], True),
]
numbers = itertools.count()


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as c:
        yield c


def load_with_command(c, name, data, key=None, status=0):
    path = Path(c.top, f"{name}.arrows")
    path.write_bytes(stream(data))
    flags = ["--create", "--url", c.address(), *(["--key", key] if key else [])]
    tide.run(f"{tide.BIN}/tidegate", "load", name, path, *flags, status=status)


def create_with_both(c, data, key=None):
    """Returns the definition, after checking that it and the rows are the same both ways."""
    table = f"t{next(numbers)}"
    load_with_command(c, f"command.{table}", data, key)
    with tidegate.connect(c.address()) as client:
        client.load(f"python.{table}", data, create=True, key=key)
        assert client.read(f"python.{table}") == client.read(f"command.{table}")
    ours, theirs = (c.sql(f"SHOW CREATE TABLE {table}", db)["data"] for db in ("python", "command"))
    assert ours == theirs
    return ours[0][1]


def test_types(c):
    columns = {f"c{i}": pa.array([value], kind) for i, (kind, value, _) in enumerate(TYPES)}
    with pytest.warns(UserWarning, match="lose their zone"):
        definition = create_with_both(c, pa.table({"k": [1], **columns}))
    found = re.findall(r"^ +`c\d+` (.*?)(?: NULL)?(?: MYSQL)?,?$", definition, re.M)
    assert [(kind, name) for (kind, _, _), name in zip(TYPES, found, strict=True)] == [
        (kind, name) for kind, _, name in TYPES
    ]


@pytest.mark.parametrize("columns, key, clause", KEYS)
def test_keys(c, columns, key, clause):
    definition = create_with_both(c, pa.table(columns), key)
    assert clause in definition if clause else "KEY(`" not in definition


@pytest.mark.parametrize("values, is_kept", INDEXES)
def test_unnamed_index(c, values, is_kept):
    definition = create_with_both(c, pa.table({"k": [1], "__index_level_0__": values}))
    assert ("__index_level_0__" in definition) == is_kept


@pytest.mark.parametrize(
    "other, levels, name, is_kept",
    [
        ("k", ["__index_level_0__"], None, False),
        ("k", ["__index_level_0__"], "__index_level_0__", False),
        ("k", ["__index_level_0__"], "k", True),  # the name of the index is that of a column
        ("k", ["__index_level_0__", "k"], None, True),
        ("__index_level_1__", None, None, True),
    ],
)
def test_index_of_integers_that_is_data(c, other, levels, name, is_kept):
    columns = [{"name": name, "field_name": "__index_level_0__"}, {"name": "k", "field_name": "k"}]
    metadata = levels and {"pandas": json.dumps({"index_columns": levels, "columns": columns})}
    data = pa.table({other: [1], "__index_level_0__": [7]}, metadata=metadata)
    assert ("__index_level_0__" in create_with_both(c, data)) == is_kept


@pytest.mark.parametrize(
    "options", [{"partial_columns": True}, {"unique_key_update_mode": "update_fixed_columns"}]
)
def test_partial_update(c, options):
    """The command does the same for text; for Arrow it would need --columns, which --create excludes."""
    name, options = f"python.t{next(numbers)}", {"create": True, "columns": "k,v", **options}
    data = pa.table({"k": [1], "v": pa.array([INSTANT], pa.timestamp("us", "UTC"))})
    with tidegate.connect(c.address()) as client:
        with pytest.raises(ValueError, match="needs a unique key"):
            client.load(name, data, **options)
        client.load(name, data, key="k", **options)
        assert client.read(name).to_pylist() == data.to_pylist()


@pytest.mark.parametrize("kind", REFUSED_TYPES, ids=str)
def test_refused_types(c, kind):
    data = pa.table({"k": [1], "odd": pa.nulls(1, kind)})
    load_with_command(c, "refused.t", data, status=1)
    with pytest.raises(TypeError, match="column 'odd' has the type .*; cast or drop it"):
        tidegate.connect(c.address()).load("refused.t", data, create=True)
    assert ["refused"] not in c.sql("SHOW DATABASES")["data"]
