# SPDX-License-Identifier: Apache-2.0
"""Turns the user's data into the body of a load, once for each attempt.

The danger is a stream that a failed attempt has read in part: its remainder is a valid body too,
and would commit as if it were everything. So a body always starts at the first row, or is refused.
"""

import contextlib
import datetime
import itertools
import os
import sys
import weakref
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from typing import Any, Protocol, TypeAlias

import pyarrow as pa

from ._digest import Digest
from ._scan import Scan
from ._schema import DECIMAL_DIGITS_MAX, INFERRED
from .errors import InputConsumedError

CHUNK_BYTES = 256 << 10  # malloc would map larger buffers afresh each time, which doubles the cost
KEPT_BYTES_MAX = 64 << 20  # of the copy from which a stream or a transaction is repeated
COMPARED_ROWS = 16  # that each call of a function must begin with


class ArrowStream(Protocol):
    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any: ...


Batches: TypeAlias = Generator[pa.RecordBatch, None, None]
Frame: TypeAlias = ArrowStream | Mapping[str, Any]
Data: TypeAlias = Frame | Iterable[Frame] | Callable[[], Frame | Iterable[Frame]]

# The iterators that a load has read, by id. They are known for as long as the user keeps them.
_started: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


class InputFailure(Exception):
    """Carries an exception of the user's data through urllib3, which would take an OSError for
    a failure of the network."""

    def __init__(self, original: Exception) -> None:
        self.original = original


class Input:
    """The data of one load.

    A frame is encoded again for each attempt, and a function is called again. Of any other input,
    the encoded chunks are kept as long as they fit into `keep_bytes`.

    With `has_digest`, frames are hashed at once, and any other input while it is read.
    """

    def __init__(
        self, data: Data, *, keep_bytes: int | None = None, has_digest: bool = False
    ) -> None:
        data = _collected(data)
        if isinstance(data, Mapping) or _is_frame(data):
            data = _as_table(data)
        # Gets each batch after it is hashed, and returns what is sent in its place.
        self.before_sending: Callable[[pa.RecordBatch], pa.RecordBatch] = lambda batch: batch
        is_repeatable = callable(data) or _is_in_memory(data)
        self._source: Data | None = data if is_repeatable else None
        if keep_bytes is None:
            keep_bytes = 0 if is_repeatable else KEPT_BYTES_MAX
        self._keep_bytes = keep_bytes
        self.total_rows: int | None = len(data) if isinstance(data, pa.Table) else None
        self._iterator: Iterator[Any] = iter(())  # that the function returned last
        self._rows_min = 0  # that an earlier attempt has read
        self._first_rows: list[str] | None = None  # that the function returned, by column
        self._digest = Digest()
        self._hashes_while_reading = has_digest and not _is_in_memory(data)
        if has_digest and _is_in_memory(data):
            for batch in _batches(data):
                self._digest.add(batch)
        self._open(data)
        # The names of the fields of each frame so far.
        self.field_names = {tuple(self.schema.names)}

    def _open(self, data: Data) -> None:
        is_function = callable(data)
        if callable(data):
            data = data()
            if data is self._iterator:
                raise _not_rebuilt("the iterator that a failed attempt has read")
            if isinstance(data, Iterator):
                self._iterator = data
        batches = self._checking_start(_batches(data)) if is_function else _batches(data)
        self._reading = batches
        first = next(batches, None)
        has_frames = not hasattr(data, "__arrow_c_stream__")  # which has only one schema
        if has_frames:
            first = _skip_empty_frames(first, batches)
        if first is None:
            raise InputConsumedError(
                "the input has no frame and thus no schema, as if it had been read before; "
                "to load no rows, pass an empty frame"
            )
        self.schema: pa.Schema = first.schema
        self._has_only_empty_frames = has_frames and len(first) == 0
        self.rows = self.size = 0  # encoded so far; the size is in bytes
        self.is_exhausted = False
        self._kept: list[bytes] | None = []
        batches = itertools.chain([first], batches)
        if self._hashes_while_reading:
            self._digest = Digest()
            batches = map(self._digest.add, batches)
        self._unread = self._encode(batches)

    def _checking_start(self, batches: Batches) -> Batches:
        """Yields the batches of a function, unless they begin with other rows than at its first call.
        Such a function may continue to read a cursor or a file that was opened outside it."""
        for batch in batches:
            if len(batch) == 0:
                yield batch
                continue
            # As text, a NaN equals itself, and the user's buffers are not kept.
            columns = batch.slice(0, COMPARED_ROWS).columns
            first_rows = [column.to_string(window=COMPARED_ROWS) for column in columns]
            if self._first_rows not in (None, first_rows):
                raise _not_rebuilt("other first rows than before")
            self._first_rows = first_rows
            yield batch
            yield from batches

    @property
    def can_repeat(self) -> bool:
        return self._kept is not None or self._source is not None

    @property
    def knows_digest(self) -> bool:
        """Whether `digest` need not read the input."""
        return not self._hashes_while_reading

    @property
    def kept_bytes(self) -> int:
        return 0 if self._kept is None else self.size

    def batches_in_memory(self) -> list[pa.RecordBatch] | None:
        """Returns all batches, or None if the input is a stream or a function that may have rows."""
        if _is_in_memory(self._source):
            return list(_batches(self._source))
        return [_empty_batch(self.schema)] if self._has_only_empty_frames else None

    @contextlib.contextmanager
    def closing_on_error(self) -> Iterator[None]:
        """Closes a stream that a failed load has read in part. The exception's traceback would keep
        it open, and DuckDB runs no other query on its connection until then."""
        try:
            yield
        except Exception:
            self._reading.close()
            raise

    def detach(self) -> None:
        """Releases the user's object, which may change once the load has returned."""
        self._source, self._iterator = None, iter(())

    def body(self, on_chunk: Callable[[], None]) -> bytes | Iterator[bytes]:
        """Returns all of the input: as bytes if it is small, which the server loads faster."""
        if self._kept is None:
            assert self._source is not None
            self._rows_min = max(self._rows_min, self.rows)
            self._open(self._source)
        chunks = self._chunks(on_chunk)
        first = next(chunks)
        if self.is_exhausted and len(first) == self.size:
            return first
        return itertools.chain([first], chunks)

    def count_rows(self) -> int:
        """Returns the number of rows, for which it may have to read the rest of the input."""
        if self.total_rows is not None:
            return self.total_rows
        self._kept = None
        for _ in self._unread:
            pass
        return self.rows

    def digest(self) -> str:
        """Returns the digest, for which it may have to read the rest of the input."""
        if self._hashes_while_reading and not self.is_exhausted:
            self.count_rows()
        return self._digest.value()

    def _chunks(self, on_chunk: Callable[[], None]) -> Iterator[bytes]:
        yield from tuple(self._kept or ())
        while True:
            try:
                chunk = next(self._unread, None)
            except Exception as error:
                raise InputFailure(error) from None
            if chunk is None:
                return
            self.size += len(chunk)
            if self.size > self._keep_bytes:
                self._kept = None
            if self._kept is not None:
                self._kept.append(chunk)
            on_chunk()
            yield chunk

    def _encode(self, batches: Iterator[pa.RecordBatch]) -> Iterator[bytes]:
        """Yields an IPC stream for each run of batches with one schema. After an exception, the
        end marker is never sent, so the server cannot take the rows so far for the whole load."""
        sink = _Sink()
        pieces = itertools.chain.from_iterable(map(slices, map(self.before_sending, batches)))
        for schema, run in itertools.groupby(pieces, lambda batch: batch.schema):
            self.field_names.add(tuple(schema.names))
            writer = pa.ipc.new_stream(sink, schema)
            for batch in run:
                writer.write_batch(batch)
                self.rows += len(batch)
                if sink.size >= CHUNK_BYTES:
                    yield sink.take()
                else:
                    sink.detach()
            writer.close()
        if self.rows < self._rows_min:
            raise _not_rebuilt(f"{self.rows} rows, but at least {self._rows_min} before")
        self.is_exhausted = True
        yield sink.take()


class _Sink:
    """A file for Arrow's writer. It joins the pieces at the end, since growing would copy them."""

    closed = False

    def __init__(self) -> None:
        self._copies: list[bytes] = []
        self._copied_bytes = 0
        self._borrowed: list[Any] = []  # may be the buffers of the user's batch
        self.write = self._borrowed.append

    @property
    def size(self) -> int:
        return self._copied_bytes + sum(map(len, self._borrowed))

    def detach(self) -> None:
        """Copies what has been written, because a generator may fill the same buffers again."""
        self._copies.append(b"".join(self._borrowed))
        self._copied_bytes += len(self._copies[-1])
        self._borrowed.clear()

    def take(self) -> bytes:
        """Returns what has been written, and forgets it."""
        written = b"".join(self._copies + self._borrowed)
        self._copies, self._copied_bytes = [], 0
        self._borrowed.clear()
        return written


def _skip_empty_frames(first: pa.RecordBatch | None, rest: Batches) -> pa.RecordBatch | None:
    """Returns the first batch that has rows, or else the last. The types of an empty frame are often
    accidents, as with pandas, so they must not become those of the input."""
    while first is not None and len(first) == 0 and (later := next(rest, None)) is not None:
        first = later
    return first


def _not_rebuilt(result: str) -> InputConsumedError:
    return InputConsumedError(
        f"could not repeat the load, because the function returned {result}; it must build the "
        "stream again at each call, with the same rows in the same order"
    )


def _is_instance(data: object, library: str, class_name: str) -> bool:
    module = sys.modules.get(library)  # if the user has not imported it, it made no object
    return module is not None and isinstance(data, getattr(module, class_name))


def _is_dataframe(data: object, library: str) -> bool:
    return _is_instance(data, library, "DataFrame")


def _is_frame(data: object) -> bool:
    return (
        isinstance(data, pa.Table | pa.RecordBatch)
        or _is_dataframe(data, "pandas")
        or _is_dataframe(data, "polars")
    )


def _is_in_memory(data: object) -> bool:
    """Other objects may look the same when they are read again, and yet be empty: a DuckDB
    relation over a stream is one."""
    return _is_frame(data) or (isinstance(data, Sequence) and all(map(_is_frame, data)))


def _collected(data: Any) -> Any:
    """Returns a frame for records or for a LazyFrame of Polars, and an equivalent of other data."""
    if _is_instance(data, "polars", "LazyFrame"):
        return data.collect()
    is_other = isinstance(data, str | bytes | Mapping) or hasattr(data, "__arrow_c_stream__")
    if is_other or _is_frame(data) or callable(data) or not isinstance(data, Iterable):
        return data
    if isinstance(data, Iterator):
        _mark_started(data)
    items = iter(data)
    start = list(itertools.islice(items, 1))
    if start and isinstance(start[0], Mapping):
        return _records_as_columns([*start, *items])
    return data if isinstance(data, Sequence) else itertools.chain(start, items)


def _records_as_columns(records: list[Any]) -> dict[str, list[Any]]:
    """Returns a column for each field of any record. It has None where a record lacks the field."""
    names: dict[str, Any] = {}
    for record in records:
        if not isinstance(record, Mapping):
            raise TypeError(f"could not load a {type(record).__name__} among records (dicts)")
        names.update(record)
    if not names:
        raise ValueError("could not load the records, because they have no fields")
    return {name: [record.get(name) for record in records] for name in names}


def _as_column(name: object, values: Any) -> Any:
    """Converts a list of Python's values, with errors that name the column."""
    if not isinstance(name, str | bytes):
        raise TypeError(f"could not load column {name!r}, because its name is no string; rename it")
    if not isinstance(values, list):
        return values
    try:
        array = pa.array(values)
    except (pa.ArrowInvalid, pa.ArrowTypeError, OverflowError) as error:
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(
            f"could not load column {name!r}: {error}; convert its values to one type that holds "
            "them all, such as str"
        ) from None
    # pyarrow takes the type of the first value, and would drop the time or the zone of the others.
    is_time = pa.types.is_date(array.type) or pa.types.is_timestamp(array.type)
    if is_time and len({_kind_of_time(value) for value in values if value is not None}) > 1:
        raise TypeError(
            f"could not load column {name!r}: it mixes dates, times with a zone, times without "
            "one, or numbers; convert them to one of these"
        )
    if pa.types.is_floating(array.type) and any(isinstance(value, bool) for value in values):
        raise TypeError(
            f"could not load column {name!r}: it mixes numbers and booleans; convert one of these"
        )
    return array


def _kind_of_time(value: object) -> str:
    if isinstance(value, datetime.datetime):
        return "local time" if value.tzinfo is None else "instant"
    return "date" if isinstance(value, datetime.date) else "other"


def _refuse_objects(frame: Any) -> None:
    """Polars would export the addresses of Python's objects in place of their values."""
    for name, kind in frame.schema.items():
        if kind == sys.modules["polars"].Object:
            raise TypeError(
                f"could not load column {name!r}: it has Python objects, such as UUIDs; convert "
                "them, as with map_elements(str)"
            )


def _as_table(frame: Any) -> pa.Table:
    if _is_dataframe(frame, "pandas"):
        frame = _index_as_columns(frame)
        table = pa.Table.from_pandas(frame, preserve_index=False)
        columns = [column for _, column in frame.items()]
    elif isinstance(frame, Mapping):
        table = pa.table({name: _as_column(name, values) for name, values in frame.items()})
        columns = list(frame.values())
    else:
        if _is_dataframe(frame, "polars"):
            _refuse_objects(frame)
        return frame if isinstance(frame, pa.Table) else pa.table(frame)
    # The precision of Python's decimals is that of this batch, which the next may exceed.
    for i, (field, column) in enumerate(zip(table.schema, columns)):
        is_inferred = isinstance(column, Sequence) or str(getattr(column, "dtype", "")) == "object"
        if is_inferred and (widened := _with_widest_decimals(field)) != field:
            table = table.set_column(
                i, widened.with_metadata(INFERRED), table[i].cast(widened.type)
            )
    return table


def _index_as_columns(frame: Any) -> Any:
    """Returns a frame of pandas with its index among the columns, unless the index numbers the rows."""
    index, names = frame.index, []
    for i, name in enumerate(index.names):
        level = index.get_level_values(i)
        is_row_number = index.nlevels == 1 and level.dtype.kind in "iu"
        if name is None and len(level) > 0 and not is_row_number:
            raise ValueError(
                f"could not load level {i} of the frame's index, of type {level.dtype}, because it "
                "has no name; name it with rename_axis(), make it a column with reset_index(), or "
                f"discard it with reset_index(level={i}, drop=True)"
            )
        if name is None:
            continue
        if name not in frame:
            names.append(name)
        elif not level.equals(sys.modules["pandas"].Index(frame[name])):
            raise ValueError(
                f"could not load the frame's index {name!r}, because a column of that name has "
                f"other values; rename one of them, or discard the index with "
                f"reset_index(level={i}, drop=True)"
            )
    return frame.reset_index(level=names) if names else frame


def _with_widest_decimals(field: pa.Field) -> pa.Field:
    kind = field.type
    if pa.types.is_decimal128(kind):
        kind = pa.decimal128(DECIMAL_DIGITS_MAX, kind.scale)
    elif pa.types.is_list(kind):
        kind = pa.list_(_with_widest_decimals(kind.value_field))
    elif pa.types.is_struct(kind):
        kind = pa.struct(map(_with_widest_decimals, kind))
    return field.with_type(kind)


def _batches(data: Any) -> Batches:
    """Yields the record batches of the data. An empty one carries the schema of a frame or stream."""
    if isinstance(data, Scan):
        data = data.to_reader()
    elif _is_instance(data, "polars", "LazyFrame"):
        data = data.collect()
    if isinstance(data, Iterator | pa.RecordBatchReader):
        _mark_started(data)
    if _is_instance(data, "duckdb", "DuckDBPyRelation"):
        data = data.project("*")  # after fetchone(), the relation itself lacks its first rows
    if _is_instance(data, "pandas", "Series") or _is_instance(data, "polars", "Series"):
        raise TypeError("could not load a Series; make it a frame with to_frame()")
    if isinstance(data, pa.RecordBatch):
        yield data
    elif _is_frame(data) or isinstance(data, Mapping):
        table = _as_table(data)
        yield from table.to_batches() or [_empty_batch(table.schema)]
    elif hasattr(data, "__arrow_c_stream__"):
        is_reader = isinstance(data, pa.RecordBatchReader)  # it keeps the types of exceptions
        reader = data if is_reader else pa.RecordBatchReader.from_stream(data)
        yield _empty_batch(reader.schema)
        yield from reader
    elif isinstance(data, str | os.PathLike):
        raise TypeError(
            f"could not load {str(data)[:100]!r}: a path is loaded only by Client.load, one at a "
            "time; read the file into a frame to load it in a transaction"
        )
    elif isinstance(data, Iterable) and not isinstance(data, bytes):
        items = iter(data)
        for item in items:
            is_record = isinstance(item, Mapping)
            yield from _batches(_records_as_columns([item, *items]) if is_record else item)
    else:
        raise TypeError(
            f"could not load a {type(data).__name__}; pass a frame, records, an Arrow stream, an "
            "iterable of those, or a function that returns one"
        )


def _empty_batch(schema: pa.Schema) -> pa.RecordBatch:
    return pa.RecordBatch.from_arrays([pa.nulls(0, field.type) for field in schema], schema=schema)


def _mark_started(iterator: object) -> None:
    if id(iterator) in _started:
        raise InputConsumedError(
            "an earlier load has read this stream, so rows may be missing from it; build it again, "
            "or pass a function that builds it"
        )
    with contextlib.suppress(TypeError):  # some iterators allow no weak reference
        _started[id(iterator)] = iterator


def slices(batch: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
    """Splits a batch into pieces of about CHUNK_BYTES. The server holds one at a time."""
    if len(batch) == 0 or batch.get_total_buffer_size() <= CHUNK_BYTES:
        yield batch
        return
    plain = pa.schema(map(_without_views, batch.schema), batch.schema.metadata)
    if plain != batch.schema:
        batch = batch.cast(plain)
    rows = max(1, len(batch) * CHUNK_BYTES // max(1, batch.nbytes))
    for start in range(0, len(batch), rows):
        yield batch.slice(start, rows)


def _without_views(field: pa.Field) -> pa.Field:
    """Replaces views, because each slice of one would be sent with the bytes of all its rows."""
    kind = field.type
    if pa.types.is_string_view(kind):
        kind = pa.large_string()
    elif pa.types.is_binary_view(kind):
        kind = pa.large_binary()
    elif pa.types.is_dictionary(kind):
        values = _without_views(field.with_type(kind.value_type)).type
        kind = pa.dictionary(kind.index_type, values, kind.ordered)
    elif pa.types.is_list(kind):
        kind = pa.list_(_without_views(kind.value_field))
    elif pa.types.is_large_list(kind):
        kind = pa.large_list(_without_views(kind.value_field))
    elif pa.types.is_fixed_size_list(kind):
        kind = pa.list_(_without_views(kind.value_field), kind.list_size)
    elif pa.types.is_struct(kind):
        kind = pa.struct(map(_without_views, kind))
    return field.with_type(kind)
