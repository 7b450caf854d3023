# SPDX-License-Identifier: Apache-2.0
"""Tells whether a load under a committed label has the same input as the load that committed.

The server does not compare loads, but keeps a digest that the client gives with a transaction. A
repeated load compares its own digest with that.

A digest covers the names, types and values of the columns, and the order of the rows. It does not
depend on the order of the columns, on the division into batches, or on how Arrow lays out strings,
lists and dictionaries. Digests are stored, so any change to their computation needs another PREFIX.
"""

import collections
import hashlib
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import types

from ._schema import pandas_metadata

PREFIX = "data:"  # tells the digests of this package from those of other clients
DIGITS = 16  # hexadecimal; a digest is compared with only one other
STEP_ROWS = 1 << 16  # that are converted at a time
STEP_BYTES = 16 << 20  # of strings that are decoded from a dictionary at a time

STRINGS = (pa.string(), pa.large_string(), pa.string_view())
BINARIES = (pa.binary(), pa.large_binary(), pa.binary_view())

Path = tuple[str, ...]  # the names from a column down to a nested field


class Digest:
    """Hashes record batches.

    Each field has separate hashes for its types, nulls, lengths and values. A batch only appends to
    each of them, so the boundaries between batches leave no trace.
    """

    def __init__(self) -> None:
        self._hashes: dict[tuple[Path, str], Any] = collections.defaultdict(hashlib.sha256)
        self._counts: dict[Path, int] = collections.defaultdict(int)  # of values, with nulls
        self._kinds: dict[tuple[Path, str], str] = {}

    def add(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        """Hashes the batch, and returns it."""
        # The server makes columns of the ranges of an index, except of one that numbers the rows.
        levels = pandas_metadata(batch.schema, "index_columns")
        ranges = [r for r in levels if isinstance(r, dict) and (r.get("name") or len(levels) > 1)]
        for start in range(0, len(batch), STEP_ROWS):
            self._note((), "ranges", repr(ranges))
            self._add_array((), batch.slice(start, STEP_ROWS).to_struct_array())
        return batch

    def value(self) -> str:
        return digest_of(sorted((key, state.hexdigest()) for key, state in self._hashes.items()))

    def _add_array(self, path: Path, array: pa.Array) -> None:
        if len(array) == 0:
            return
        if len(array) > 1 and _dictionary_bytes(array) > STEP_BYTES:
            self._add_array(path, array[: len(array) // 2])
            self._add_array(path, array[len(array) // 2 :])
            return
        array = _decoded(array)
        kind = array.type
        # No load accepts a union, and pyarrow aborts if it flattens one below a null.
        if types.is_struct(kind) and not (path and any(types.is_union(f.type) for f in kind)):
            self._note(path, "type", repr(sorted(field.name for field in kind)))
            for field, child in zip(kind, array.flatten()):
                self._add_array((*path, field.name), child)
        elif types.is_list(kind) or types.is_large_list(kind) or types.is_fixed_size_list(kind):
            self._note(path, "type", "list")
            self._append(path, "lengths", pc.list_value_length(array).cast(pa.int64()))
            self._add_array((*path, ""), array.flatten())
        else:
            self._note(path, "type", str(kind))
            self._add_scalars(path, array)
        if array.null_count > 0:
            nulls = pc.indices_nonzero(array.is_null()).cast(pa.int64())
            self._append(path, "nulls", pc.add(nulls, self._counts[path]))
        self._counts[path] += len(array)

    def _add_scalars(self, path: Path, array: pa.Array) -> None:
        """Hashes the values that are not null. Skips the types that no load accepts."""
        kind = array.type
        if kind in (pa.large_string(), pa.large_binary()):
            array = array.drop_null()
            self._append(path, "lengths", pc.binary_length(array))
            _, offsets, data = array.buffers()
            if len(array) > 0 and data is not None:
                ends = pa.Array.from_buffers(
                    pa.int64(), len(array) + 1, [None, offsets], 0, array.offset
                )
                self._hashes[path, "values"].update(data[ends[0].as_py() : ends[-1].as_py()])
        elif types.is_boolean(kind):
            self._append(path, "values", array.cast(pa.uint8()))
        elif types.is_decimal(kind) or types.is_fixed_size_binary(kind) or _is_primitive(kind):
            self._append(path, "values", array)

    def _append(self, path: Path, part: str, array: pa.Array) -> None:
        """Hashes the values of a fixed width that are not null."""
        if len(array := array.drop_null()) > 0:
            width = array.type.byte_width
            data = array.buffers()[1].slice(array.offset * width, len(array) * width)
            self._hashes[path, part].update(data)

    def _note(self, path: Path, part: str, kind: str) -> None:
        """Hashes a property of the schema and its position, if it differs from the last batch's."""
        if self._kinds.get((path, part)) != kind:
            self._kinds[path, part] = kind
            self._hashes[path, part].update(repr((self._counts[path], kind)).encode())


def _is_primitive(kind: pa.DataType) -> bool:
    return bool(types.is_primitive(kind) and not types.is_null(kind))


def _dictionary_bytes(array: pa.Array) -> int:
    """Returns the size of the strings that a dictionary array stands for, or 0 for another array."""
    if not types.is_dictionary(array.type) or array.type.value_type not in STRINGS + BINARIES:
        return 0
    return pc.sum(pc.binary_length(_decoded(array.dictionary)).take(array.indices)).as_py() or 0


def _decoded(array: pa.Array) -> pa.Array:
    """Returns the same values in one of fewer layouts."""
    kind = array.type
    if isinstance(kind, pa.BaseExtensionType):
        return _decoded(array.storage)
    # A dictionary of nested values stays encoded, because no load accepts one.
    if types.is_dictionary(kind) and not types.is_nested(kind.value_type):
        return _decoded(array.dictionary).take(array.indices)
    if types.is_map(kind):
        entry = pa.struct([("key", kind.key_type), ("value", kind.item_type)])
        return array.cast(pa.list_(entry))
    if kind in STRINGS:
        return array.cast(pa.large_string())
    return array.cast(pa.large_binary()) if kind in BINARIES else array


def digest_of(value: object) -> str:
    """Returns the digest of strings in nested lists and tuples."""
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:DIGITS]
