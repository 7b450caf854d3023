# SPDX-License-Identifier: Apache-2.0
"""How the Python package fits a table to its input. test_python_types.py has the rules that it shares
with the command."""

import datetime
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pytest

import tide
import tidegate
from export_history import read_folder
from iceberg_table import Table, canonical
from python_client import new_table


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


@pytest.fixture
def client(c):
    with tidegate.connect(c.address()) as client:
        yield client


def types(client, table):
    return {row["Field"]: row["Type"].lower() for row in client.sql(f"DESC {table}").to_pylist()}


def rows(client, table):
    return client.read(table).sort_by("k").to_pylist()


def streamed(*frames):
    return map(pa.table, frames)


def test_transactions_and_producers_evolve(c, client):
    t = new_table(c, "k INT")
    with client.transaction("d") as txn:
        txn.load(t, {"k": [1], "a": [1], "b": [None]}, evolve=True)
        txn.load(t, {"k": [2], "a": [1.5]}, evolve=True)
    client.producer(t, "evolving").load({"k": [3], "b": ["x"]}, position=1, evolve=True)
    assert rows(client, t) == [
        {"k": 1, "a": 1, "b": None},
        {"k": 2, "a": 1.5, "b": None},
        {"k": 3, "a": None, "b": "x"},
    ]


def test_frames_may_spell_a_column_differently(c, client):
    t = new_table(c, "k INT, unit_price INT")
    frames = [
        pa.table({"k": [1], "unit_price": [1], "ship_to": ["a"]}),
        pa.table({"k": [2], "Unit Price": [2**40], "Ship To": ["b"]}),
    ]
    client.load(t, frames, evolve=True)
    assert rows(client, t) == [
        {"k": 1, "unit_price": 1, "ship_to": "a"},
        {"k": 2, "unit_price": 2**40, "ship_to": "b"},
    ]


def test_values_without_bytes_are_sent_in_pieces():
    batch = pa.record_batch({"s": pa.nulls(2**23 + 1)})
    pieces = list(tidegate._evolve._encode_values([batch]))
    sizes = [len(pa.ipc.open_stream(piece).read_all()) for piece in pieces]
    assert sizes == [2**20] * 8 + [1]


@pytest.mark.long
def test_five_years_of_days(client):
    days = [datetime.date(2021, 1, 1) + datetime.timedelta(i) for i in range(1826)]
    client.load("d.years", {"day": days}, create=True, partition_by="day")
    assert set(client.sql("SHOW PARTITIONS FROM d.years")["Buckets"].to_pylist()) == {1}


@pytest.mark.parquet
def test_export_follows_replaced_days(c, client):
    folder = Path(c.folder, "exports", "daily")
    daily = dict(create=True, evolve=True, partition_by="day", overwrite=True, partitions="*")
    first, second = datetime.date(2026, 1, 1), datetime.date(2026, 1, 2)
    client.load("d.daily", {"day": [first, second], "n": [1, 2], "v": [None, None]}, **daily)
    client.sql(f"CREATE EXPORT d.lake ON daily TO '{folder}'")
    client.wait_export("d.lake")
    version = client.load("d.daily", {"day": [second], "n": [2.5], "v": [7]}, **daily).version
    with pytest.raises(TimeoutError, match=r"is [1-9]\d* s behind table daily"):
        client.wait_export("d.lake", timeout=0)
    client.wait_export("d")
    expected = client.read("d.daily")
    assert len(expected) == 2 and Table(read_folder(folder)).read(version) == canonical(expected)


def test_repeated_label_alters_nothing(c, client):
    t, data = new_table(c, "k INT"), {"k": [1], "v": [1]}
    client.load(t, data, label="alone", evolve=True)
    with client.transaction("d", label="together") as txn:
        txn.load(t, data, evolve=True)
    for change in "DROP COLUMN v", "ADD COLUMN v STRING":
        client.sql(f"ALTER TABLE {t} {change}")
        before = types(client, t)
        for evolve in True, False:  # which is no part of the digest
            assert client.load(t, data, label="alone", evolve=evolve).repeated
        with pytest.raises(tidegate.RequestError, match="earlier batch"):
            client.load(t, data | {"w": [1]}, label="alone", evolve=True)
        with pytest.raises(tidegate.AlreadyCommittedError):
            with client.transaction("d", label="together") as txn:
                txn.load(t, data, evolve=True)
        assert types(client, t) == before


def test_column_that_is_left_out_is_part_of_the_digest(c, client):
    t, data = new_table(c, "k INT"), {"k": [1], "v": [None]}
    client.load(t, streamed(data), label="left-out", evolve=True)
    assert client.load(t, data, label="left-out").repeated


def test_loads_at_once(client):
    def load(i):
        data = {"k": [i], f"c{i}": [i], "n": [Decimal(2) ** -i]}
        client.load("d.many", data, create=True, key="k", evolve=True)

    with ThreadPoolExecutor(5) as pool:
        list(pool.map(load, range(5)))
    found = [(row[f"c{i}"], row["n"]) for i, row in enumerate(rows(client, "d.many"))]
    assert found == [(i, 2**-i) for i in range(5)]


@pytest.mark.parametrize("step", ["_find_changes", "_sql.define"])
def test_table_changes_meanwhile(c, client, monkeypatch, step):
    t = new_table(c, "k INT, n INT")
    owner = tidegate._evolve if step == "_find_changes" else tidegate._sql
    original = getattr(owner, step.rpartition(".")[2])
    changes = ["ADD COLUMN X TINYINT, MODIFY COLUMN n DECIMAL(20,0) COMMENT 'kept'"]

    def overtaken(*arguments, **options):
        if changes and (step == "_find_changes" or arguments[1].startswith("ALTER")):
            c.sql(f"ALTER TABLE {t} {changes.pop()}")
        return original(*arguments, **options)

    monkeypatch.setattr(owner, original.__name__, overtaken)
    client.load(t, {"k": [1], "n": [0.5], "x": [999]}, evolve=True)
    assert types(client, t) == {"k": "int", "n": "decimal(21,1)", "X": "bigint"}
    assert 'COMMENT "kept"' in c.sql(f"SHOW CREATE TABLE {t}")["data"][0][1]


def test_stream_is_judged_by_its_schema(c, client):
    t = new_table(c, "k INT, i INT, d DECIMAL(4,1), f FLOAT, t DATE, s VARCHAR(1), n INT")
    time = datetime.datetime(2026, 1, 2)
    first = dict(k=[1], i=[1], d=pa.array([1], pa.decimal128(3, 2)), f=[0.5], t=[time], s=["a"])
    first |= dict(n=[1.0], typed=pa.nulls(1, pa.int8()), untyped=[None])
    client.load(t, streamed(first, {"k": [2], "later": [None]}), evolve=True)
    assert types(client, t) == dict(
        k="int", i="bigint", d="decimal(5,2)", f="double", t="datetime(6)", s="varchar(1)", n="int"
    ) | {"typed": "tinyint"}
    for later, exact, error in [
        ({"n": [0.5]}, True, r"column\(n\)"),
        ({"untyped": [1]}, True, "no column 'untyped'"),
        ({"untyped": [1]}, False, "no column 'untyped'"),
    ]:
        with pytest.raises(tidegate.RequestError, match=error):
            client.load(t, streamed(first, {"k": [3], **later}), evolve=True, exact=exact)
    assert len(rows(client, t)) == 2


def test_list_of_frames_is_judged_whole(client, caplog):
    frames = [{"k": [1], "v": [None], "n": [1], "w": [None]}, {"k": [2], "v": [9], "n": [0.5]}]
    client.load("d.frames", list(streamed(*frames)), create=True, evolve=True)
    assert types(client, "d.frames") == {"k": "bigint", "v": "bigint", "n": "double"}
    assert caplog.messages == [
        "column 'w' has no values, so it is left out of d.frames until a load has some"
    ]


def test_decimals_of_python_can_get_a_longer_fraction(client):
    frames = [{"k": [1], "a": [Decimal("-1.5")]}, {"k": [2], "a": [Decimal("1.25")]}]
    client.load("d.decimals", list(streamed(*frames)), create=True)
    assert types(client, "d.decimals")["a"] == "decimal(3,2)"  # which Arrow's schemas declare
    for data in *frames, {"k": [3], "b": [Decimal(10**20)]}, {"k": [4], "b": [Decimal("0.5")]}:
        client.load("d.growing", data, create=True, evolve=True)
    assert types(client, "d.growing") == dict(k="bigint", a="decimal(19,2)", b="decimal(31,1)")


def test_nested_decimals_of_python_can_get_a_longer_fraction(client):
    records = [
        {"k": k, "a": [None, value], "s": {"n": "x", "d": [value]}}
        for k, value in enumerate([Decimal("1.50"), Decimal("1.505")])
    ]
    records.append({"k": 2, "a": [], "s": None})
    for batch in records[::2], records[1:2]:
        client.load("d.nested_decimals", batch, create=True, evolve=True)
    assert rows(client, "d.nested_decimals") == records


@pytest.mark.parametrize("values", [[[1], ["a"]], ["a", 1], [2**64]])
def test_values_without_a_common_type_raise_no_error_of_arrow(client, values):
    with pytest.raises((TypeError, ValueError), match="column 'v'.*to one type") as error:
        client.load("d.no_common_type", {"v": values}, create=True)
    assert not isinstance(error.value, pa.ArrowException)


def test_values_that_no_type_holds_can_be_left_to_the_load(c, client):
    t = new_table(c, "k INT, w DECIMAL(38,1), t DATE")
    data = {"k": [1], "w": [0.21], "t": pa.array([1001], pa.timestamp("ns"))}
    with pytest.raises(tidegate.RequestError, match="allow_rounding"):
        client.load(t, data, evolve=True)
    client.load(t, data, evolve=True, exact="allow_rounding")
    client.load(t, {"k": [2, 2.5], "new": [1, 2]}, evolve=True, max_filter_ratio=0.5)
    time = datetime.datetime(1970, 1, 1, microsecond=1)
    assert [list(row.values()) for row in rows(client, t)] == [
        [1, Decimal("0.2"), time, None],
        [2, None, None, 1],
    ]


def test_refused_load_leaves_nothing(c, client):
    t = new_table(c, "k INT, v INT NOT NULL")
    client.load(t, {"k": [1], "v": [1]})
    before = types(client, t)
    with pytest.raises(tidegate.RequestError, match="NULL|null"):
        client.load(t, {"k": [2, 3], "v": [0.5, None], "added": [1, 2]}, evolve=True)
    assert types(client, t) == before
    with client.transaction("d") as txn:
        txn.load(t, {"k": [2], "v": [2], "added": [1]}, evolve=True)
        txn.abort("a check has failed")
    assert types(client, t) == before
    client.sql(f"REVERT TABLE {t} VERSION 1")

    nanoseconds = {"at": pa.array([1], pa.timestamp("ns"))}
    with pytest.raises(tidegate.RequestError):
        client.load("d.never", nanoseconds, create=True)
    with pytest.raises(tidegate.RequestError), client.transaction("d") as txn:
        txn.load("never_either", {"k": [1]}, create=True)
        txn.load("never", nanoseconds, create=True)
    assert client.sql("SHOW TABLES FROM d LIKE 'never%'").num_rows == 0


def test_refused_changes(c, client):
    t = new_table(c, "k INT")
    for columns, options, error in [
        ({f"c{i}": [1] for i in range(101)}, {}, "more than 100 new columns"),
        ({"_op": ["delete"]}, {}, "'_op' can mark deleted rows"),
        ({"x": [1], "X": [2]}, {}, "'x' and 'X' have the same name"),
        ({"x": [1]}, {"columns": "k"}, "evolve excludes"),
    ]:
        with pytest.raises((tidegate.RequestError, ValueError), match=error):
            client.load(t, {"k": [1], **columns}, evolve=True, **options)
    assert list(types(client, t)) == ["k"]


@pytest.mark.parametrize(
    "columns, error",
    [
        ({"é" * 33: [1]}, "column 'é{33}' must have 1 to 64 bytes"),
        ({"v": [{"x" * 65: 1}]}, "field 'x{65}' in column 'v' must have"),
        ({"v": [{}]}, "column 'v' has only empty objects"),
        ({"v": [[{"a": {}}]]}, "column 'v' has only empty objects"),
    ],
)
def test_errors_name_the_column(c, client, columns, error):
    for table in "d.never", new_table(c, "k INT"):
        with pytest.raises((TypeError, ValueError, tidegate.RequestError), match=error):
            client.load(table, {"k": [1], **columns}, create=True, evolve=True)


def test_exact_load_refuses_numbers_for_text(client):
    t = "d.texts"
    client.load(t, {"k": [1], "v": [None]}, create=True, key="k")
    numbers = {"k": [2], "V": [9.5]}
    for data, options in [
        (numbers, {}),
        (numbers, {"exact": "allow_rounding"}),
        (numbers | {"new": [1]}, {"evolve": True}),
        (streamed({"k": [2], "v": ["a"]}, {"k": [3], "v": [Decimal(1)]}), {}),
    ]:
        with pytest.raises(tidegate.RequestError, match="column '[vV]' is text, but .* numbers"):
            client.load(t, data, **options)
    client.load(t, {"k": [2], "v": pa.nulls(1, pa.float64())})
    client.load(t, {"k": [3], "v": [9.5]}, exact=False)
    client.load(t, {"k": [4], "v": [7]}, columns="k, v, v = concat('#', v)")
    assert client.read(t, order="key").to_pydict() == {
        "k": [1, 2, 3, 4],
        "v": [None, None, "9.5", "#7"],
    }


def test_records_keep_all_their_fields(client):
    records = [{"k": 1, "o": {"a": 1}}, {"k": 2, "coupon": "A", "o": {"b": "x"}}]
    for table, data in ("d.listed", records), ("d.generated", (record for record in records)):
        client.load(table, data, create=True)
        assert rows(client, table) == [
            {"k": 1, "o": {"a": 1, "b": None}, "coupon": None},
            {"k": 2, "o": {"a": None, "b": "x"}, "coupon": "A"},
        ]
    with pytest.raises(tidegate.InputConsumedError):
        client.load(table, data)
    with pytest.raises(tidegate.RequestError, match="'extra'"):
        client.load(table, [*records, {"k": 3, "extra": 1}])
    time = datetime.datetime(2026, 1, 2, 3)
    for first, second in (1, "a"), (1.5, True), (time.date(), time), (time, time.astimezone()):
        with pytest.raises((TypeError, ValueError), match="column 'v'"):
            client.load("d.mixed", [{"v": first}, {"v": second}], create=True)


def test_columns_may_have_the_names_of_the_feed(c, client):
    client.load("d.versioned", {"k": [1], "_version": [3]}, create=True)
    client.load("d.versioned", {"k": [2], "_action": ["x"]}, evolve=True)
    changes = pa.concat_tables(page.rows for page in client.changes("d.versioned"))
    assert changes.select(["_version", "_version_", "_action_"]).to_pylist() == [
        {"_version": 1, "_version_": 3, "_action_": None},
        {"_version": 3, "_version_": None, "_action_": "x"},
    ]
