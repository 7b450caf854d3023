# SPDX-License-Identifier: Apache-2.0
"""Arrow in reads, the feed and loads, checked with pyarrow; and csv_with_names in reads."""

import csv
import gzip
import io
import json
from datetime import date, datetime
from decimal import Decimal

import pyarrow as pa
import pytest

import tide
from arrow_streams import ARROW, interrupted_read, stream

MOMENT = datetime(1969, 12, 31, 23, 59, 58, 123456)
# Column type, Arrow type, a value as CSV, the same in Python.
TYPES = [
    ("BOOLEAN", pa.bool_(), "1", True),
    ("TINYINT", pa.int8(), "-128", -128),
    ("SMALLINT", pa.int16(), "-32768", -32768),
    ("INT", pa.int32(), "2147483647", 2**31 - 1),
    ("BIGINT", pa.int64(), str(-(2**63)), -(2**63)),
    ("LARGEINT", pa.utf8(), str(-(2**127)), str(-(2**127))),
    ("FLOAT", pa.float32(), "-inf", float("-inf")),
    ("DOUBLE", pa.float64(), "0.30000000000000004", 0.1 + 0.2),
    ("DECIMAL(9,2)", pa.decimal128(9, 2), "-0.05", Decimal("-0.05")),
    ("DECIMAL(38,38)", pa.decimal128(38, 38), "-0." + "9" * 38, Decimal("-0." + "9" * 38)),
    ("DATE", pa.date32(), "9999-12-31", date(9999, 12, 31)),
    ("DATETIME(6)", pa.timestamp("us"), str(MOMENT), MOMENT),
    ("CHAR(3)", pa.utf8(), "", ""),
    ("VARCHAR(9)", pa.utf8(), "日本", "日本"),
    ("STRING", pa.utf8(), 'a,"b', 'a,"b'),
    ("VARBINARY(3)", pa.binary(), "0xFF005C", b"\xff\0\\"),
    ("JSON", pa.utf8(), '{"a":1}', '{"a":1}'),
    ("VARIANT", pa.utf8(), "[true]", "[true]"),
    ("IPV4", pa.utf8(), "10.0.0.1", "10.0.0.1"),
    ("IPV6", pa.utf8(), "::1", "::1"),
    ("ARRAY<ARRAY<BOOLEAN>>", pa.list_(pa.list_(pa.bool_())), "[[0],null,[]]", [[False], None, []]),
    ("ARRAY<STRING>", pa.list_(pa.utf8()), r'["null","\\N","\n\""]', ["null", "\\N", '\n"']),
    (
        "MAP<INT,DOUBLE>",
        pa.map_(pa.int32(), pa.float64()),
        "{1:inf,2:null}",
        [(1, 1e999), (2, None)],
    ),
    (
        "STRUCT<a:ARRAY<DATE>,t:DATETIME(6)>",
        pa.struct({"a": pa.list_(pa.date32()), "t": pa.timestamp("us")}),
        f'{{"a":[],"t":"{MOMENT}"}}',
        {"a": [], "t": MOMENT},
    ),
]


@pytest.fixture
def c(cluster):
    started = cluster()
    started.sql("CREATE DATABASE d")
    return started


def get(c, path, status=200):
    response = c.coordinators[0].get("/api/d/" + path)
    assert response.status == status, response.text()
    return response


def read(c, path):
    response = get(c, path + "&format=arrow")
    assert response.headers["content-type"] == "application/vnd.apache.arrow.stream"
    assert response.body.endswith(b"\xff\xff\xff\xff\0\0\0\0")
    table = pa.ipc.open_stream(response.body).read_all()
    table.validate(full=True)
    return table


def json_rows(c, path):
    return [json.loads(line) for line in get(c, path).body.splitlines()]


def test_every_type_in_both_directions(c):
    columns = "k INT, " + ", ".join(f"c{i} {t[0]}" for i, t in enumerate(TYPES))
    c.create_table("t", columns, buckets=3)
    c.create_table("copy", columns)
    keys = range(3000)
    expected = pa.table(
        {"k": pa.array(keys, pa.int32())}
        | {
            f"c{i}": pa.array([t[3] if (k + i) % 3 else None for k in keys], t[1])
            for i, t in enumerate(TYPES)
        }
    )
    assert read(c, "t/_scan?order=key") == expected[:0]
    lines = ([str(k), *(t[2] if (k + i) % 3 else "\\N" for i, t in enumerate(TYPES))] for k in keys)
    c.load_ok("t", "\n".join(map("\t".join, lines)).encode(), {"strict_mode": "true"})
    assert read(c, "t/_scan?order=none").sort_by("k") == expected
    assert read(c, "t/_range?from=5&limit=9") == expected[5:14]
    assert read(c, "t/_get?key=7&columns=c22,k") == expected[7:8].select(["c22", "k"])
    assert read(c, "t/_changes?after=0").select(expected.column_names).sort_by("k") == expected

    extremes = b"-1\tnan\t-0\t0000-01-01\t0000-01-01\n-2\t1e10\t5e-324\t2000-02-29\t2100-03-01"
    c.load_ok("t", extremes, {"columns": "k,c6,c7,c10,c11", "strict_mode": "true"})
    c.load_ok("copy", get(c, "t/_scan?format=arrow").body, {**ARROW, "strict_mode": "true"})
    assert c.scan("copy") == c.scan("t")


def test_dates_of_all_years(c):
    c.create_table("t", "d DATE")
    days = pa.table({"d": pa.array(range(-719528, 2932897, 29), pa.date32())})
    c.load_ok("t", stream(days), ARROW)
    assert read(c, "t/_scan?order=key") == days


def test_feed_and_deleted_rows(c):
    c.sql(
        "CREATE TABLE d.t (k INT NOT NULL, `a b` STRING, v ARRAY<INT>) UNIQUE KEY(k) PARTITION BY "
        "LIST(k) (PARTITION p VALUES IN (1, 2), PARTITION q VALUES IN (3)) "
        'PROPERTIES ("replication_num" = "1", "enable_unique_key_merge_on_write" = "true")'
    )
    c.load_ok("t", stream({"k": [1, 2, 3], "a b": list("xyz"), "v": [[1], [], None]}), ARROW)
    partial = {**ARROW, "partial_columns": "true"}
    tide.assert_load_failed(c.load("t", stream({"k": [1]}), partial), "must list its columns")
    c.load_ok("t", stream({"k": [1], "v": [[5]]}), {**partial, "columns": "k,v"})
    sign = "__DORIS_DELETE_SIGN__"
    c.load_ok("t", stream({"k": [2], sign: [True]}), {**ARROW, "hidden_columns": sign})
    path = "t/_scan?order=key&include_deleted=true"
    assert read(c, path).to_pylist() == json_rows(c, path)
    names = get(c, path + "&format=csv_with_names").text()
    assert names == "_deleted,k,a b,v\n0,1,x,[5]\n1,2,\\N,\\N\n0,3,z,\\N\n"
    c.sql("ALTER TABLE d.t DROP PARTITION p")
    c.sql("TRUNCATE TABLE d.t")
    assert get(c, "t/_scan?format=csv_with_names").text() == "k,a b,v\n"

    queries = ("after=0", "after=0&mode=cdc", "after=1&mode=net", "after=0&limit=2", "after=5")
    for path in ("t/_history?key=1", *(f"t/_changes?{query}" for query in queries)):
        table, rows = read(c, path), json_rows(c, path)
        assert table.to_pylist() == [dict.fromkeys(table.column_names) | row for row in rows]
        header, *lines = csv.reader(io.StringIO(get(c, path + "&format=csv_with_names").text()))
        assert header == ["_version", "_time_us", "_op", "k", "a b", "v"]
        assert [(len(x), x[2].split(":")[0]) for x in lines] == [(6, row["_op"]) for row in rows]
    assert "json or csv for a database" in get(c, "_changes?format=arrow", 400).text()


def test_an_interrupted_read_is_not_a_valid_stream(c):
    batches = pa.ipc.open_stream(interrupted_read(c))
    with pytest.raises(OSError, match="message body"):
        batches.read_all()


def test_null_structs_cannot_exhaust_memory(c):
    fields = ",".join(f"f{i}:DECIMAL(38,0)" for i in range(1000))
    c.create_table("t", f"k INT, a ARRAY<STRUCT<{fields}>>")
    for k, nulls in (1, 100), (2, 20000):
        c.load_ok("t", f"{k}\t{json.dumps([None] * nulls)}")
    node = c.participants[0]
    small = pa.ipc.open_stream(node.get("/api/d/t/_get?key=1&format=arrow").body).read_all()
    assert small["a"].to_pylist() == [[None] * 100]
    for route in "_get?key=2", "_changes?after=1":
        assert b"NULL STRUCT values" in node.get(f"/api/d/t/{route}&format=arrow").body[:999]
    c.sql("TRUNCATE TABLE d.t")
    c.load_ok("t", f"3\t{json.dumps([{}] + [None] * 150_000)}")  # a column that is deferred
    assert b"NULL STRUCT values" in node.get("/api/d/t/_scan?format=arrow").body[:999]


def test_values_of_other_arrow_types(c):
    long = "longer than twelve bytes"
    texts = (pa.large_utf8(), pa.string_view(), pa.binary_view(), pa.binary(), pa.binary(len(long)))
    cases = [
        *((t, long, long) for t in texts),
        (pa.string_view(), "\\N", "\\N"),
        (pa.dictionary(pa.uint8(), pa.utf8()), "a", "a"),
        (pa.dictionary(pa.int64(), pa.int16()), -7, "-7"),
        (pa.null(), None, None),
        (pa.uint8(), 255, "255"),
        (pa.uint64(), 2**64 - 1, str(2**64 - 1)),
        (pa.float64(), 1e17, str(10**17)),
        (pa.decimal32(5, 2), Decimal("-1.50"), "-1.50"),
        (pa.decimal128(5, -2), Decimal("-12e2"), "-1200"),
        (pa.decimal256(76, 1), Decimal(f"-{2**192}.0"), f"-{2**192}.0"),
        (pa.decimal256(76, 50), Decimal("1e-50"), "0." + "0" * 49 + "1"),
        (pa.date64(), -86400000, "1969-12-31"),
        (pa.time32("s"), 61, "00:01:01"),
        (pa.time64("us"), 5, "00:00:00.000005"),
        (pa.timestamp("ns"), -1, "1969-12-31 23:59:59.999999999"),
        (pa.timestamp("ms", "Asia/Tokyo"), 1, "1970-01-01 00:00:00.001Z"),
        (pa.large_list(pa.string_view()), [long, None], f'["{long}",null]'),
        (pa.list_(pa.bool_(), 2), [True, False], "[true,false]"),
    ]
    c.create_table("t", "k INT, v STRING")
    body = b"".join(
        stream({"V": pa.array([None, value], t), "k": [None, k]})
        for k, (t, value, _) in enumerate(cases)
    )
    c.load_ok("t", gzip.compress(body), {**ARROW, "compress_type": "gz"})
    values = [row["v"] for row in json_rows(c, "t/_scan?order=key")]
    assert values == [None] * len(cases) + [text for _, _, text in cases]

    c.create_table("u", "k INT, v STRING")
    parts = (  # a dictionary, a delta and a replacement
        {"k": [k], "v": pa.DictionaryArray.from_arrays([len(words) - 1], list(words))}
        for k, words in enumerate(("a", "ab", "c"))
    )
    c.load_ok("u", stream(*parts, emit_dictionary_deltas=True), ARROW)
    assert c.scan("u") == [["0", "a"], ["1", "b"], ["2", "c"]]


@pytest.mark.lenient
def test_date_out_of_range_is_not_stored_as_text(c):
    far = pa.array([2**31 - 1, 0], pa.date32())
    cases = [
        ("STRING", far, 1),
        ("STRING", far.dictionary_encode(), 1),
        ("JSON", pa.ListArray.from_arrays([0, 1, 2], far), 1),
        ("DATE", far, 0),
    ]
    for i, (kind, values, filtered) in enumerate(cases):
        c.create_table(f"far{i}", f"k INT, v {kind}")
        body = stream({"k": [1, 2], "v": values})
        response = c.load_ok(f"far{i}", body, {**ARROW, "max_filter_ratio": "1"})
        assert response["NumberFilteredRows"] == filtered
        assert response["NumberChangedValues"] == 1 - filtered


@pytest.mark.lenient
def test_an_instant_becomes_the_local_day(c):
    c.create_table("t", "k INT, d DATE")
    midnight = (86400 - 8 * 3600) * 10**9
    times = pa.array([midnight, midnight - 1, None], pa.timestamp("ns", "+08:00"))
    response = c.load_ok("t", stream({"k": [1, 2, 3], "d": times}), ARROW | {"timezone": "+08:00"})
    assert c.scan("t") == [["1", "1970-01-02"], ["2", "1970-01-01"], ["3", "\\N"]]
    assert response["NumberChangedValues"] == 1


@pytest.mark.lenient
def test_a_copied_instant_becomes_the_local_day(c):
    """The instant is in an hour that occurs twice, and the other columns must still get it."""
    c.create_table("t", "k INT, at DATETIME(6), d DATE, u BIGINT")
    second = 1698537600  # 2023-10-29 00:00 UTC
    cases = [
        ("Europe/Berlin", 3600 * 10**9 + 1600, "at"),
        ("-03:30", 0, "at"),
        ("-03:30", 0, "cast(at as date)"),
    ]
    for k, (zone, ns, day) in enumerate(cases):
        times = pa.array([second * 10**9 + ns], pa.timestamp("ns", "UTC"))
        headers = {"timezone": zone, "columns": f"k,at,d={day},u=floor(unix_timestamp(at))"}
        c.load_ok("t", stream({"k": [k], "at": times}), ARROW | headers)
    assert c.scan("t") == [
        ["0", "2023-10-29 02:00:00.000002", "2023-10-29", str(second + 3600)],
        ["1", "2023-10-28 20:30:00.000000", "2023-10-28", str(second)],
        ["2", "2023-10-28 20:30:00.000000", "2023-10-28", str(second)],
    ]


@pytest.mark.lenient
def test_a_boolean_stays_a_word(c):
    c.create_table("t", "k INT, s STRING, n INT")
    c.load_ok("t", stream({"k": [1], "s": [True], "n": [True]}), ARROW)
    assert c.scan("t") == [["1", "true", "1"]]
    body = stream({"k": [2, 3], "s": [True, None]})
    response = c.load_ok("t", body, {**ARROW, "columns": "k,s,n=s+1"})
    assert response["NumberChangedValues"] == 1
    assert sorted(c.scan("t"))[1] == ["2", "1", "2"]


def test_conversion_filters_and_expressions(c):
    c.create_table("t", 'k TINYINT, s STRING, t DATETIME, n INT DEFAULT "7"', key="UNIQUE")
    times = pa.array([0] * 5, pa.timestamp("s", "UTC"))
    body = stream({"k": [1, 2, 300, 4.5, 5], "x": [b"\xff", b"a", b"b", b"c", b"d"], "t": times})
    headers = {**ARROW, "columns": "k,t,x,s=upper(x)", "where": "k < 5", "timezone": "+01:00"}
    tide.assert_load_failed(c.load("t", body, headers), "too many filtered rows")
    response = c.load_ok("t", body, {**headers, "max_filter_ratio": "0.8"})
    assert (response["NumberFilteredRows"], response["NumberUnselectedRows"]) == (3, 1)
    c.load_ok("t", stream({"k": [9]}), ARROW)
    assert c.scan("t") == [["2", "A", "1970-01-01 01:00:00", "7"], ["9", "\\N", "\\N", "7"]]


def test_zero_bytes_are_no_stream(c):
    """That is what a retry sends after its first attempt has used up a generator."""
    c.create_table("t", "k INT")
    c.load_ok("t", stream({"k": [1]}), ARROW)
    overwrite, two_phase = {"overwrite": "true"}, {"two_phase_commit": "true"}
    gz = {"compress_type": "gz"}
    for body, headers in (b"", {}), ([], {}), (b"", gz), (gzip.compress(b""), gz):
        for mode in {}, overwrite, overwrite | two_phase:
            tide.assert_load_failed(c.load("t", body, ARROW | headers | mode), "has no bytes")
        c.commit(c.precommit("t", body, ARROW | headers))  # as a connector probes a label
    response = tide.request(c.address(), "POST", "/api/d/t/_load", b"", ARROW | overwrite)
    assert response.status // 100 == 4 and "has no bytes" in response.text()
    txn = c.begin("several-loads-without-bytes")
    tide.assert_load_failed(c.load("t", b"", ARROW | two_phase | {"txn_id": txn}), "has no bytes")
    assert c.end_txn(txn, "commit")["status"] != "Success"
    c.end_txn(txn, "abort")
    assert c.scan("t") == [["1"]]

    c.load_ok("t", stream({"k": pa.array([], pa.int32())}), ARROW | overwrite)
    assert c.scan("t") == []


def load_outcome(c, table, body, **headers):
    """The number of rows loaded, the report of conversions and the error log."""
    headers |= {**ARROW, "max_filter_ratio": "1", "timezone": "America/New_York"}
    headers["report_conversions"] = "true"
    response = c.load_ok(table, body, headers)
    log = ""
    if "ErrorURL" in response:
        _, _, address, path = response["ErrorURL"].split("/", 3)
        log = tide.request(address, "GET", "/" + path).text()
    return response["NumberLoadedRows"], response.get("Conversions"), log


@pytest.mark.lenient
def test_copied_values_equal_converted_ones(c):
    """A load with a condition converts every value from text. Others copy those that fit."""
    edges = [sign * 2**bits + n for bits in (7, 15, 31, 63) for sign in (1, -1) for n in (-1, 0)]
    twice = [1793511000, 1793514600]  # both are 01:30 in New York
    seconds = [-1, *twice, -30610224000, 253370678400, 253402300799, 2**40]
    cents = [Decimal(n) / 100 for n in (-1, 999, 1000, -1000, 2**63, 2**64 + 1, -(2**64) - 1)]
    offsets = pa.array([0, 1, 2], pa.int32()).buffers()[1]
    entries = [{"1": b"a", "2": None}, {"1": b"a", "01": b"b"}, {"1": b"ab"}, {"1": b"\xff"}]
    cases = [
        ("BOOLEAN", pa.array([True, False])),
        *((t, pa.array(map(Decimal, edges))) for t in ("TINYINT", "SMALLINT", "INT", "LARGEINT")),
        ("BIGINT", pa.array([1, 2**63, 2**64 - 1], pa.uint64())),
        ("SMALLINT", pa.array([255], pa.uint8())),
        ("DECIMAL(2,0)", pa.array([-99, 100], pa.int8())),
        *((f"DECIMAL({t})", pa.array(cents)) for t in ("3,2", "30,2", "9,1")),
        ("INT", pa.array([7, 8]).dictionary_encode()),
        ("DOUBLE", pa.array([0.1 + 0.2, -0.0, 2.0**60, 1e300, 5e-324, float("nan"), 1 / 3])),
        ("FLOAT", pa.array([0.1, -0.0, 2.0**60, 1e-45, float("nan"), float("inf")], pa.float32())),
        ("FLOAT", pa.array([0.1, 1 / 3, 2.0**24 + 1, 1e300])),
        ("DOUBLE", pa.array([0.1, 1 / 3, 1e30], pa.float32())),
        ("DOUBLE(4,1)", pa.array([0.5, 0.25, 1000.0])),
        ("DECIMAL(4,2)", pa.array([0.1, 0.125, 100.0])),
        ("INT", pa.array([1.0, 1.5, 2.0**31, float("nan")])),
        ("DATE", pa.array([0, 86400, 86401], pa.timestamp("s"))),
        ("TIME", pa.array(["01:02:03", "01:02:03.7", "x"])),
        ("VARBINARY(2) NOT NULL", pa.array([b"", b"\xff\0", b"abc"])),
        ("DATE", pa.array([-1, -354285, -719529, 2932896, 2**31 - 1], pa.date32())),
        ("DATETIME", pa.array(seconds, pa.timestamp("s", "UTC"))),
        ("DATETIME(3)", pa.array([-(10**6), 1, -1500000, 10**18], pa.timestamp("ns"))),
        ("DATETIME(6)", pa.array([-1, 2**62], pa.timestamp("ms", "UTC"))),
        ("VARCHAR(3)", pa.array(["", "\\N", "日", "日本", " a "]).dictionary_encode()),
        ("CHAR(1)", pa.array([b"a", b"\\N", b"\xff"], pa.binary_view())),
        (
            "STRING",
            pa.Array.from_buffers(pa.binary(), 2, [None, offsets, pa.py_buffer("é".encode())]),
        ),
        ("ARRAY<FLOAT> NOT NULL", pa.array([[0.5, None, -0.0, 1e999], [], [0.1 + 0.2], [1e300]])),
        ("ARRAY<DATETIME>", pa.array([[s] for s in seconds], pa.list_(pa.timestamp("s", "UTC")))),
        ("MAP<INT,CHAR(1)>", pa.array(entries, pa.map_(pa.utf8(), pa.binary()))),
        ("STRUCT<A:INT,b:BOOLEAN>", pa.array([{"a": 1, "b": True}, {"a": 2**40}])),
        ("STRUCT<b:INT,a:INT>", pa.array([{"a": 1, "b": 2}])),
        ("STRUCT<a:INT>", pa.array([{"a": 1, "b": 2}, {"a": 1}])),
        ("INT NOT NULL", pa.array([1])),
        ("INT UNSIGNED", pa.array([-1, 1, 2**32])),
        ("ENUM('a','b')", pa.array(["a", "c"])),
    ]
    c.sql("CREATE TABLE d.p (k INT, v INT) DUPLICATE KEY(k) PARTITION BY RANGE(k) "
          "(PARTITION a VALUES LESS THAN ('1'))")  # fmt: skip

    for i, (type_, values) in enumerate(cases):
        c.create_table(f"t{i}", f"k INT, v {type_}")
        values = pa.concat_arrays([values, pa.nulls(1, values.type)])
        outcomes = []
        for headers in {}, {"where": "k >= 0"}:
            rows = pa.table({"k": range(len(values)), "v": values})
            # Each value alone, so that no other keeps it from being copied, and then in pairs.
            body = stream(*(rows.slice(at, size) for size in (1, 2) for at in range(len(rows))))
            outcomes.append((load_outcome(c, f"t{i}", body, **headers), sorted(c.scan(f"t{i}"))))
            c.sql(f"TRUNCATE TABLE d.t{i}")
        assert outcomes[0] == outcomes[1], type_
    assert "1\t\\N" in load_outcome(c, "p", stream({"k": [0, 1], "v": [5, None]}))[2]
    c.create_table("u", "k DATETIME, v INT", key="UNIQUE")
    loaded, _, log = load_outcome(c, "u", stream({"k": pa.array(twice, pa.timestamp("s", "UTC"))}))
    assert loaded == 1 and "cannot hold the value exactly" in log


@pytest.mark.lenient
def test_nested_values_that_end_a_batch(c):
    """Long values fill a batch of rows, and one that needs its text begins the next batch."""
    count = 2500
    texts = [b"\xff" if k % 701 == 5 else b"\\N" for k in range(count)]
    first = [[b"\xff" if k % 601 == 7 else b"x" * (k % 1500)] for k in range(count)]
    second = [None if k % 9 == 0 else {"n": 2**40 if k % 997 == 1 else k} for k in range(count)]
    first[2000:2003] = [b"y" * 700_000], [b"z" * (2**20 - 4)], [b"z" * 2**20]
    body = stream({"k": range(count), "a": first, "s": texts, "b": second})
    c.create_table("t", "k INT, a ARRAY<STRING>, s STRING, b STRUCT<n:INT>")
    for mode in {}, {"strict_mode": "true"}:
        outcomes = []
        for headers in mode, mode | {"where": "k >= 0"}:
            loaded, conversions, log = load_outcome(c, "t", body, **headers)
            # The log has the unreadable rows of each batch first.
            outcomes.append((loaded, conversions, sorted(log.splitlines()), sorted(c.scan("t"))))
            c.sql("TRUNCATE TABLE d.t")
        assert outcomes[0] == outcomes[1]
        assert loaded == count - 9 - (4 if mode else 0)


@pytest.mark.lenient
def test_bytes_are_never_read_as_their_hex_text(c):
    c.create_table("t", "k INT, b VARBINARY(9), s STRING")
    body = stream({"k": [1, 2]} | {name: [b"ab", b"c"] for name in "bsx"})
    for headers in (
        {"columns": "k,b,s=md5(b)"},
        {"columns": "k,s,b=s"},
        {"columns": "k,x,b=x,s=x"},
        {"columns": "k,x,b=x", "where": "x != 'c'"},
        {"columns": "k,x,b=x", "where": "x != 'true'"},
        {"columns": "k,b,s=ifnull(b,'false')"},
    ):
        response = c.load("t", body, {**ARROW, **headers})
        tide.assert_load_failed(response, "is loaded into a VARBINARY column")
    c.load_ok("t", body, {**ARROW, "columns": "k,s,x,b=x", "where": "b != 'c' AND x IS NOT NULL"})
    assert read(c, "t/_scan?order=key").to_pylist() == [{"k": 1, "b": b"ab", "s": "ab"}]


@pytest.mark.lenient
def test_computed_bytes_are_never_parsed_as_hex(c):
    c.create_table("t", "k INT, b VARBINARY(9)")
    body = stream({"k": [1, 2, 3], "x": [b"0x41", b"ab", None], "h": ["FF"] * 3})
    for columns in ("k,x,b=ifnull(x,'')", "k,x,y=trim(x),b=y"):
        response = c.load("t", body, {**ARROW, "columns": columns})
        tide.assert_load_failed(response, "CAST(... AS BINARY)")
    cast = {**ARROW, "columns": "k,x,b=CAST(ifnull(x,'') AS BINARY)"}
    c.load_ok("t", body, cast)
    assert c.load("t", stream({"k": [4], "x": [b"\xff"]}), cast)["Status"] == "Fail"
    c.load_ok("t", body, {**ARROW, "columns": "k,h,b=unhex(h)", "where": "k = 1"})
    assert sorted(read(c, "t/_scan?order=key")["b"].to_pylist()) == [b"", b"0x41", b"ab", b"\xff"]


@pytest.mark.lenient
def test_refusals_name_the_cause(c):
    c.create_table("t", "k INT, v STRING", key="UNIQUE")
    row = {"k": [1], "v": ["a"]}
    bad_index = pa.DictionaryArray.from_arrays([1], ["a"], safe=False)
    for body, headers, message in (
        (stream(row)[:-8], {}, "end-of-stream marker"),
        (stream(row) + b"1,a\n2,b\n", {}, "IPC streaming format"),
        (stream(row, compression="zstd"), {}, "compressed buffers"),
        (gzip.compress(stream(row)), {}, "compress_type: gz"),
        (b"ARROW1\0\0" + stream(row), {}, "Feather"),
        (b"PAR1\x15\x04\x15\x10", {}, "Parquet"),
        (stream(row), {"format": "orc"}, "format: arrow"),
        (stream(row), {"format": "csv"}, "format: arrow"),
        (stream(row | {"v": pa.array([1], pa.duration("s"))}), {}, "column 'v': type duration"),
        (stream(row | {"v": bad_index}), {}, "out of range"),
        (stream(row | {"K": [2]}), {}, "two columns named 'K'"),
        (stream(row | {"__op": [1]}), {}, "delete sign"),
        (stream(row | {"_deleted": [True]}), {}, "deleted rows would be loaded"),
        (stream(row | {"_op": ["delete"]}), {}, "deleted rows would be loaded"),
        (stream({"k": [1], "w": ["a"]}), {}, "the table has no column 'w'"),
        (stream({"v": ["a"]}), {}, "no column 'k'"),
        (stream({"k": [1]}), {"columns": "k,v"}, "no column 'v'"),
    ):
        response = c.load("t", body, {**ARROW, "max_filter_ratio": "1", **headers})
        tide.assert_load_failed(response, message)
    assert c.scan("t") == []
