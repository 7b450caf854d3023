# SPDX-License-Identifier: Apache-2.0
"""The digest by which the Python package recognizes the input of a label. It needs no cluster."""

import json
from decimal import Decimal

import pyarrow as pa
import pytest

from tidegate._digest import Digest

# A type and two of its values.
VALUES = [
    (pa.bool_(), True, False),
    (pa.int16(), 0, 1),
    (pa.float64(), float("nan"), 0.0),
    (pa.decimal128(5, 2), Decimal("0.00"), Decimal("0.01")),
    (pa.date32(), 0, 1),
    (pa.time64("us"), 0, 1),
    (pa.timestamp("ns", "UTC"), 0, 1),
    (pa.string(), "", "a"),
    (pa.string_view(), "a" * 20, "b" * 20),
    (pa.binary(), b"a", b"b"),
    (pa.binary(2), b"ab", b"ac"),
    (pa.uuid(), b"a" * 16, b"b" * 16),
    (pa.dictionary(pa.int8(), pa.string()), "a", "b"),
    (pa.list_(pa.int8()), [], [None]),
    (pa.large_list(pa.string_view()), ["a", "b"], ["ab", ""]),
    (pa.list_(pa.int8(), 2), [1, 2], [1, 3]),
    (pa.list_(pa.list_(pa.int8())), [[1], []], [[], [1]]),
    (pa.struct({"a": pa.int8(), "b": pa.string()}), {"a": None}, {"b": ""}),
    (pa.map_(pa.string(), pa.int8()), [("a", 1)], [("a", 2)]),
]


def digest(*tables):
    state = Digest()
    for table in tables:
        for batch in table.to_batches():
            state.add(batch)
    return state.value()


def column(values, kind=None, name="v"):
    return pa.table({name: pa.array(values, kind)})


@pytest.mark.parametrize("kind, a, b", VALUES, ids=[str(kind) for kind, *_ in VALUES])
def test_values_count_and_batches_do_not(kind, a, b):
    values = [a, None, b, b, None, a, a, None, None, b]
    whole = column(values, kind)
    for at in range(len(values)):
        assert digest(whole[:at], whole[at:]) == digest(whole)
        assert digest(column(values[:at], kind), column(values[at:], kind)) == digest(whole)
    pairs = [[x, y] for x in (a, b, None) for y in (a, b, None)]
    assert len({digest(column(pair, kind)) for pair in pairs}) == len(pairs)


def test_layout_does_not_count():
    kinds = pa.string(), pa.large_string(), pa.string_view(), pa.dictionary(pa.int8(), pa.string())
    assert len({digest(column(["b", None, "a", "b"], kind)) for kind in kinds}) == 1
    hidden = pa.array([7, 1], pa.int8()).buffers()[1]  # a value below a null
    array = pa.Array.from_buffers(pa.int8(), 2, [pa.py_buffer(b"\2"), hidden])
    assert digest(pa.table({"v": array})) == digest(column([None, 1], pa.int8()))
    long = column(range(100_000))
    assert digest(long) == digest(long[:5], long[5:]) != digest(long[:-1], long[:1])


def test_types_that_no_load_accepts():
    """The server names such a column in its error, or ignores it. The other columns still count."""
    union = pa.UnionArray.from_sparse(pa.array([0, 0], pa.int8()), [pa.array([1, 2])])
    for array in (
        pa.DictionaryArray.from_arrays([0, None], pa.array([["a"]], pa.list_(pa.string_view()))),
        pa.StructArray.from_arrays([union], ["u"], mask=pa.array([False, True])),
        union,
    ):
        assert len({digest(pa.table({"k": [1, k], "v": array})) for k in (1, 2)}) == 2


def test_a_dictionary_is_decoded_in_pieces(monkeypatch):
    monkeypatch.setattr("tidegate._digest.STEP_BYTES", 1 << 16)
    plain = column(["a" * 10_000, None, "b" * 100_000, None] * 100)
    encoded = pa.table({"v": plain["v"].dictionary_encode()})
    default = pa.default_memory_pool()
    pa.set_memory_pool(pool := pa.proxy_memory_pool(default))
    try:
        found = digest(encoded)
    finally:
        pa.set_memory_pool(default)
    assert found == digest(plain) and pool.max_memory() < plain.nbytes / 10


def test_schema_counts():
    def indexed(name, start):
        index = {"kind": "range", "name": name, "start": start, "stop": start + 1, "step": 1}
        return column([1]).replace_schema_metadata(
            {"pandas": json.dumps({"index_columns": [index]})}
        )

    v, w, seconds = column([1]), column([1], name="w"), column([1], pa.timestamp("s"))
    inputs = [v], [w], [seconds], [v, w], [w, v], [v, seconds], [seconds, v], [column([None])]
    inputs += [indexed("k", 0)], [indexed("k", 1)]
    assert len({digest(*tables) for tables in inputs}) == len(inputs)
    assert digest(indexed(None, 5)) == digest(v)


def test_digest_is_the_same_in_each_release():
    table = pa.table(
        {f"c{i}": pa.array([a, None, b], kind) for i, (kind, a, b) in enumerate(VALUES)}
    )
    assert digest(table) == "fdad91cd23d88fed"
