# SPDX-License-Identifier: Apache-2.0
"""Names of tables, and the mapping between Arrow's types and those of columns.

A new table is the one that `tidegate load --create` makes of the same Arrow stream. One list of
cases in tests/integration/test_python_types.py checks both.
"""

import contextlib
import json
import warnings
from collections.abc import Sequence
from typing import Any, NamedTuple

import pyarrow as pa
from pyarrow import types

INTEGERS = {8: "TINYINT", 16: "SMALLINT", 32: "INT", 64: "BIGINT", 128: "DECIMAL(20,0)"}
DECIMAL_DIGITS_MAX = 38
FRACTION_DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 6}
VARBINARY = "VARBINARY(1048576)"
KEY_TYPES = {"STRING": "VARCHAR(65533)", VARBINARY: "VARBINARY(65533)"}
NO_KEYS = ("FLOAT", "DOUBLE", "ARRAY", "MAP", "STRUCT")
NO_SORT_KEYS = (*NO_KEYS, "STRING", "VARBINARY")
# `tidegate load` refuses a CSV file without a header for a table that has this comment.
REORDERED = "Created by tidegate load, which moved the key to the front"
# A zone with daylight saving time could not store every instant.
# This means 'time_zone' = 'UTC', which a cluster of 0.4.0 would refuse.
IN_UTC = "'row_ttl.seconds' = '0', 'row_ttl.time_zone' = 'UTC'"
FIRST_LEVEL = "__index_level_0__"  # pyarrow's column for an index of pandas
MERGE_ON_WRITE = "'enable_unique_key_merge_on_write' = 'true'"
RESULT_TYPES = {
    "BOOLEAN": pa.bool_(),
    "TINYINT": pa.int8(),
    "SMALLINT": pa.int16(),
    "INT": pa.int32(),
    "BIGINT": pa.int64(),
    "FLOAT": pa.float32(),
    "DOUBLE": pa.float64(),
    "DATE": pa.date32(),
    "DATETIME": pa.timestamp("us"),
}


class TableName(NamedTuple):
    db: str
    table: str

    @classmethod
    def parse(cls, name: str) -> "TableName":
        db, _, table = name.partition(".")
        if not db or not table:
            raise ValueError(f"could not use the table {name!r}; name it as DATABASE.TABLE")
        return cls(db, table)

    def __str__(self) -> str:
        return f"{self.db}.{self.table}"

    @property
    def sql(self) -> str:
        return f"{identifier(self.db)}.{identifier(self.table)}"


def identifier(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def create_statement(
    name: TableName, schema: pa.Schema, key: Sequence[str], is_partial: bool
) -> str:
    """Returns CREATE TABLE for a UNIQUE table, or without `key` for a DUPLICATE table.
    With `is_partial`, the table accepts partial updates."""
    if is_partial and not key:
        raise ValueError(
            f"could not create table {name}: a partial update needs a unique key; name it with key"
        )
    schema = pa.schema(field for field in schema if not _is_row_number(field, schema))
    if len(schema) == 0:
        raise ValueError(
            f"could not create table {name}: the input has no columns; pass a frame that has them, "
            "even if it has no rows"
        )
    _check_distinct(name, schema.names)
    properties = [MERGE_ON_WRITE] if is_partial else []
    if any(map(_has_instants, schema.types)):
        properties.append(IN_UTC)
    columns = [_column_type(field.type, field.name) for field in schema]
    if key:
        keys = [_find_column(schema, column) for column in key]
    else:  # the rows are sorted by the first column that allows it
        keys = [
            i
            for i, field in enumerate(schema)
            if types.is_null(field.type) or not columns[i].startswith(NO_SORT_KEYS)
        ][:1]
    for i in keys:
        if columns[i].startswith(NO_KEYS):
            raise ValueError(
                f"could not create table {name}: key column {schema.names[i]!r} has the type "
                f"{schema.types[i]}, which no key can have; cast it, as to an integer or a string, "
                "or choose another key"
            )
        columns[i] = KEY_TYPES.get(columns[i], columns[i])
    order = keys + [i for i in range(len(schema)) if i not in keys]
    names = [identifier(column) for column in schema.names]
    definitions = ", ".join(f"{names[i]} {columns[i]}" for i in order)
    return (
        f"CREATE TABLE IF NOT EXISTS {name.sql} ({definitions})"
        + f" {'UNIQUE' if key else 'DUPLICATE'} KEY({', '.join(names[i] for i in keys)})"
        + ("" if order == sorted(order) else f" COMMENT '{REORDERED}'")
        + ("" if key else " DISTRIBUTED BY RANDOM")
        + (f" PROPERTIES ({', '.join(properties)})" if properties else "")
    )


def _check_distinct(name: TableName, columns: Sequence[str]) -> None:
    seen: dict[bytes, str] = {}
    for column in columns:
        folded = column.encode().lower()  # only ASCII letters, as in the server
        if folded in seen:
            raise ValueError(
                f"could not create table {name}: columns {seen[folded]!r} and {column!r} have the "
                "same name, because case is ignored; rename one of them"
            )
        seen[folded] = column


def pandas_metadata(schema: pa.Schema, key: str) -> list[Any]:
    """Returns the list under `key` in the metadata that pandas has written, or an empty list."""
    with contextlib.suppress(KeyError, TypeError, ValueError):
        return list(json.loads(schema.metadata[b"pandas"])[key])
    return []


def _is_row_number(field: pa.Field, schema: pa.Schema) -> bool:
    """Whether the field is an unnamed pandas index with a single level of integers, which a load
    leaves out. The server decides the same in formats/arrow/arrow_metadata.c."""
    if field.name != FIRST_LEVEL or not types.is_integer(_stored_as(field.type)):
        return False
    if len(pandas_metadata(schema, "index_columns")) > 1 or "__index_level_1__" in schema.names:
        return False
    return not any(
        column.get("field_name") == FIRST_LEVEL and column.get("name") not in (None, FIRST_LEVEL)
        for column in pandas_metadata(schema, "columns")
    )


def _has_instants(kind: pa.DataType) -> bool:
    kind = _stored_as(kind)
    if types.is_timestamp(kind):
        return kind.tz is not None
    return any(_has_instants(kind.field(i).type) for i in range(kind.num_fields))


def _stored_as(kind: pa.DataType) -> pa.DataType:
    if isinstance(kind, pa.BaseExtensionType):
        return _stored_as(kind.storage_type)
    return _stored_as(kind.value_type) if types.is_dictionary(kind) else kind


def _find_column(schema: pa.Schema, column: str) -> int:
    names = [name.lower() for name in schema.names]
    if column.lower() not in names:
        raise ValueError(f"key column {column!r} is not in the input, which has {schema.names}")
    return names.index(column.lower())


def _column_type(kind: pa.DataType, column: str, is_element: bool = False) -> str:
    def element(child: pa.DataType) -> str:
        return _column_type(child, column, is_element=True)

    if types.is_dictionary(kind) and types.is_nested(_stored_as(kind)):
        raise TypeError(
            f"column {column!r} has the type {kind}, a categorical of nested values, which cannot "
            "be loaded; cast or drop it, as with astype(str) in pandas"
        )
    kind = _stored_as(kind)
    if types.is_boolean(kind):
        return "BOOLEAN"
    if types.is_integer(kind):
        return INTEGERS[kind.bit_width * (2 if types.is_unsigned_integer(kind) else 1)]
    if types.is_float32(kind):
        return "FLOAT"
    if types.is_float64(kind):
        return "DOUBLE"
    if types.is_decimal(kind):
        fits = 0 <= kind.scale <= kind.precision <= DECIMAL_DIGITS_MAX
        return f"DECIMAL({kind.precision},{kind.scale})" if fits else "STRING"
    if types.is_date(kind):
        return "DATE"
    if types.is_timestamp(kind):
        digits = FRACTION_DIGITS[kind.unit]
        if kind.tz and is_element:
            warnings.warn(
                f"the timestamps within column {column!r} lose their zone, because nested types "
                "have no TIMESTAMP; they are stored and read as local times of UTC"
            )
        return f"TIMESTAMP({digits})" if kind.tz and not is_element else f"DATETIME({digits})"
    if types.is_map(kind):
        return f"MAP<{element(kind.key_type)},{element(kind.item_type)}>"
    if types.is_list(kind) or types.is_large_list(kind) or types.is_fixed_size_list(kind):
        return f"ARRAY<{element(kind.value_type)}>"
    if types.is_struct(kind):
        return f"STRUCT<{','.join(f'{identifier(f.name)}:{element(f.type)}' for f in kind)}>"
    if kind in (pa.binary(), pa.large_binary(), pa.binary_view()) or types.is_fixed_size_binary(
        kind
    ):
        return "STRING" if is_element else VARBINARY  # a nested value is stored as JSON
    if kind in (pa.string(), pa.large_string(), pa.string_view(), pa.null()) or types.is_time(kind):
        return "STRING"
    raise TypeError(f"column {column!r} has the type {kind}, which no table holds; cast or drop it")


def result_table(result: dict[str, Any]) -> pa.Table:
    """Converts the response to a statement. One without rows is described by a single row."""
    if result["type"] != "result_set":
        fields = ("affected_rows", "changed_values", "version")
        return pa.table({name: pa.array([result.get(name)], pa.int64()) for name in fields})
    meta, rows = result["meta"], result["data"]
    arrays = [_result_array([row[i] for row in rows], c["type"]) for i, c in enumerate(meta)]
    return pa.Table.from_arrays(arrays, [column["name"] for column in meta])


def _result_array(values: list[Any], column_type: str) -> pa.Array:
    name, _, arguments = column_type.rstrip(")").partition("(")
    if name == "VARBINARY":
        return pa.array([v and bytes.fromhex(v.removeprefix("0x")) for v in values], pa.binary())
    texts = pa.array([None if value is None else str(value) for value in values], pa.string())
    if name == "DECIMAL":
        precision, scale = map(int, arguments.split(","))
        decimal = pa.decimal128 if precision <= DECIMAL_DIGITS_MAX else pa.decimal256
        return texts.cast(decimal(precision, scale))
    return texts.cast(RESULT_TYPES.get(name, pa.string()))
