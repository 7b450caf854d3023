# SPDX-License-Identifier: Apache-2.0
"""Parquet in loads and reads, and the converter that they run. tests/lake has Apache's corpus."""

import contextlib
import gzip
import http.client
import io
import json
import os
import random
import re
import shutil
import signal
import struct
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import tide
import wire
from arrow_streams import ARROW, PARQUET, parquet, stream
from export_history import Export
from test_arrow import TYPES
from test_iceberg import start as start_exporting

pytestmark = pytest.mark.parquet

CONVERTER = Path(tide.BIN, "tidegate-parquet")
# Several megabytes that do not compress, so that every stage sees more than one chunk.
WIDE = pa.table(
    {"k": range(4000), "v": [random.Random(k).randbytes(500).hex() for k in range(4000)]}
)


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """A copy of the programs, in which a test can replace the converter."""
    directory = tmp_path_factory.mktemp("bin")
    for name in ("tidegate", "tidegate-coordinator", "tidegate-participant"):
        shutil.copy(Path(tide.BIN, name), directory)
    return directory


@pytest.fixture(scope="module")
def shared(programs):
    options = ["loads_memory_bytes=128m", "streaming_load_max_mb=64"]
    with tide.Cluster(coordinator=tide.WAIT_VISIBLE, participant=options, programs=programs) as c:
        yield c


def replace_converter(c, script):
    path = c.programs / CONVERTER.name
    path.unlink(missing_ok=True)
    if script is None:
        path.symlink_to(CONVERTER)
    elif script:
        waits = "[ $1 != read-later ] || { head -c1 <&2 >/dev/null; set -- read $2; }"
        path.write_text(f"#!/bin/sh\n{waits}\nreal() {{ '{CONVERTER}' $1; }}\n{script}\n")
        path.chmod(0o755)


@pytest.fixture
def c(shared):
    replace_converter(shared, None)
    shared.sql("DROP DATABASE IF EXISTS d FORCE")
    shared.sql("CREATE DATABASE d")
    shared.create_table("t", "k INT, v STRING")
    yield shared
    node = shared.participants[0]
    tide.wait_until("no converter or spool is left", lambda: not converters(node) + spools(node))


def converters(node):
    return node.children()


def spools(node):
    paths = map(os.path.realpath, Path(f"/proc/{node.pid}/fd").iterdir())
    return [path for path in paths if re.search(r"/(#|spool-)\w+ \(deleted\)", path)]


def get(c, path):
    return c.participants[0].get(f"/api/d/{path}&format=parquet")


def read(c, path):
    response = get(c, path)
    assert response.status == 200, response.text()
    assert response.headers["content-type"] == "application/vnd.apache.parquet"
    return pq.ParquetFile(io.BytesIO(response.body), page_checksum_verification=True).read()


def test_every_type_in_and_out(c):
    c.create_table(
        "a", "k INT, " + ", ".join(f"c{i} {t[0]}" for i, t in enumerate(TYPES)), "UNIQUE"
    )
    columns = {f"c{i}": pa.array([t[3], None], t[1]) for i, t in enumerate(TYPES)}
    table = pa.table({"k": pa.array([1, 2], pa.int32()), **columns})
    assert read(c, "a/_scan?").schema == table.schema
    c.load_ok("a", parquet(table.select(table.column_names[::-1])), PARQUET)
    assert read(c, "a/_scan?order=key") == table
    assert read(c, "a/_get?key=2") == table.slice(1)
    assert read(c, "a/_changes?after=0")["k"].to_pylist() == [1, 2]
    assert get(c, "_changes?after=0").status == 400


@pytest.mark.parametrize("codec", ["none", "snappy", "gzip", "brotli", "lz4", "zstd"])
def test_codecs(c, codec):
    table = WIDE.slice(0, 300)
    c.load_ok("t", parquet(table, compression=codec, row_group_size=128), PARQUET)
    assert read(c, "t/_scan?order=key").to_pydict() == table.to_pydict()


def test_large_file(c):
    body = gzip.compress(parquet(WIDE), 1)
    assert c.load_ok("t", body, PARQUET | {"compress_type": "gz"})["LoadBytes"] == len(body)
    assert read(c, "t/_scan?order=key").to_pydict() == WIDE.to_pydict()


@pytest.mark.lenient
def test_damaged_files_load_nothing(c):
    good = parquet(WIDE, row_group_size=1000, write_page_checksum=True, use_dictionary=False)
    at = len(good) * 9 // 10
    # From DuckDB: SELECT 1 k, {'a': 1}::VARIANT v
    variant = (tide.SOURCE / "tests/golden/variant.parquet").read_bytes()
    for body, message in (
        (b"", "could not read the Parquet file"),
        (good[:-1], "could not read the Parquet file"),
        (good[:at] + bytes([good[at] ^ 1]) + good[at + 1 :], "checksum"),
        (parquet({"k": [1], "w": [1]}), "Parquet file: it has no column 'v'"),
        (variant, "column 'v' holds VARIANT, which is not supported"),
        (b"PAR1" + bytes(64 << 20), "exceed"),
    ):
        headers = PARQUET | {"max_filter_ratio": "1", "compress_type": "gz"}
        tide.assert_load_failed(c.load("t", gzip.compress(body, 1), headers), message)
    tide.assert_load_failed(c.load("t", good[:99]), "format: parquet")
    assert c.scan("t") == []


def test_snappy_is_decoded_by_our_decoder(c):
    """Arrow's slower one would take over unnoticed, except for its message."""
    table = {"k": [1], "v": ["abcd" * 20]}
    good = parquet(table, compression="snappy", use_dictionary=False, write_statistics=False)
    at = good.index(b"abcd") + 5  # the distance of the copy that repeats these bytes
    damaged = good[:at] + b"\xff" + good[at + 1 :]
    tide.assert_load_failed(c.load("t", damaged, PARQUET), "damaged Snappy data")


def test_the_early_converter_is_the_only_one(c, tmp_path):
    """A second one would hide that the first has failed."""
    modes = tmp_path / "modes"
    path = c.programs / CONVERTER.name
    path.unlink()
    path.write_text(f"#!/bin/sh\necho $1 >>'{modes}'\nexec '{CONVERTER}' \"$@\"\n")
    path.chmod(0o755)
    assert c.load_ok("t", parquet({"k": [1], "v": ["a"]}), PARQUET)["NumberLoadedRows"] == 1
    assert modes.read_text().split() == ["read-later"]


def test_memory_is_charged_as_it_grows(c):
    def file(megabytes):  # a few kilobytes, with one page of that size
        values = pa.array(["x" * (1 << 19)] * 2 * megabytes)
        table = {"k": range(len(values)), "v": values}
        return parquet(table, compression="zstd", use_dictionary=False, data_page_size=1 << 30)

    tide.assert_load_failed(c.load("t", file(140), PARQUET), "loads_memory_bytes")
    assert c.load_ok("t", file(24), PARQUET | {"where": "k = 0"})["NumberLoadedRows"] == 1


def test_memory_does_not_grow_with_the_batches(cluster):
    c = cluster(participant=["memory_bytes=128m"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING")
    for _ in range(30):
        c.load_ok("t", f"1\t{'x' * 1000}\n" * 4000)
    response = tide.request(c.address(), "GET", "/api/d/t/_scan?format=parquet")
    assert pq.read_metadata(io.BytesIO(response.body)).num_rows == 120_000


def test_small_file_is_queued_unless_its_converter_fits(cluster, programs):
    c = cluster(participant=["loads_memory_bytes=32m"], programs=programs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    replace_converter(c, "exec sleep 600")
    node, body = c.participants[0], parquet({"k": [1]})
    request = (node.http, "PUT", "/api/d/t/_stream_load", PARQUET | {"Content-Length": len(body)})
    with tide.send(*request, body):
        tide.wait_until("a converter runs", lambda: converters(node))
        with tide.send(*request, body):
            tide.wait_until("a load is queued", lambda: node.metric("tidegate_loads_queued_total"))


def test_stored_dictionaries_are_read_as_values():
    """Otherwise every batch carries the whole dictionary, which takes quadratic time."""

    def table(text):
        columns = {
            "v": (text, "a"),
            "l": (pa.list_(pa.list_(text)), [["b", None], None, []]),
            "m": (pa.map_(text, text), [("c", "d")]),
            "s": (pa.struct({"v": text, "d": pa.duration("s")}), {"v": "e", "d": 1}),
            "t": (pa.timestamp("ms", "Asia/Tokyo"), 2),
        }
        return pa.table({name: pa.array([v, None], kind) for name, (kind, v) in columns.items()})

    with tempfile.TemporaryFile(buffering=0) as file:
        file.write(parquet(table(pa.dictionary(pa.int32(), pa.utf8()))))
        output = subprocess.check_output([CONVERTER, "read"], stdin=file)
    assert pa.ipc.open_stream(output).read_all() == table(pa.utf8())


def test_repeated_long_value_fits_in_memory(cluster):
    c = cluster(participant=["loads_memory_bytes=128m"])
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    # After many short values, neither the average nor the previous batch predicts the size.
    for short_rows, store_schema in ((0, False), (50_000, True)):
        v = pa.DictionaryArray.from_arrays([0] * short_rows + [1] * 1100, ["", "x" * 300_000])
        body = parquet({"v": v}, store_schema=store_schema)
        headers = PARQUET | {"columns": "v, k=length(v)", "where": "k = 300000"}
        assert c.load_ok("t", body, headers)["NumberLoadedRows"] == 1100


@pytest.mark.parametrize(
    "options", [{}, {"write_page_index": True}, {"bloom_filter_options": {"v": {"ndv": 100_000}}}]
)
@pytest.mark.lenient
def test_concatenated_files_are_refused(c, options):
    def file(table):
        return parquet(table, compression="none", **options)

    first, second = (file({"k": [k], "v": ["PAR1PAR1"]}) for k in (1, 2))
    for body in (first + second, first * 3, first + file(WIDE), file(WIDE) + file(WIDE[:0])):
        tide.assert_load_failed(c.load("t", body, PARQUET), "several files")
    assert c.scan("t") == []
    footer = len(first) - 8 - int.from_bytes(first[-8:-4], "little")
    padded = first[:footer] + bytes(1000) + first[footer:]
    for body in (first, padded, file({"k": [1], "v": [parquet({"k": [1]}) * 2]})):
        assert c.load_ok("t", body, PARQUET | {"columns": "k"})["NumberLoadedRows"] == 1


def test_dry_run_finds_a_damaged_page_of_a_small_file(c, tmp_path):
    good = parquet(WIDE.slice(0, 300), write_page_checksum=True, use_dictionary=False)
    path = tmp_path / "rows.parquet"
    path.write_bytes(good[:500] + bytes([good[500] ^ 1]) + good[501:])
    flags = "--url", c.address(), "--dry-run"
    assert "checksum" in tide.run("tidegate", "load", *flags, "d.t", path, status=1)


@pytest.mark.parametrize("ending", ["exit 1", "kill -SEGV $$"])
def test_output_of_a_failed_converter_does_not_count(c, ending):
    c.load_ok("t", parquet(WIDE), PARQUET)
    replace_converter(c, f"ulimit -c 0; real $1; {ending}")
    tide.assert_load_failed(c.load("t", parquet({"k": [-1], "v": [""]}), PARQUET), "Parquet")
    assert len(c.scan("t", "&columns=k")) == len(WIDE)
    assert get(c, "t/_scan?limit=1").status == 500
    with pytest.raises((http.client.IncompleteRead, ConnectionError)) as failure:
        get(c, "t/_scan?")
    assert not getattr(failure.value, "partial", b"").endswith(b"PAR1")


def test_without_the_converter_only_parquet_is_refused(c):
    replace_converter(c, "")
    tide.assert_load_failed(c.load("t", parquet({"k": [1]}), PARQUET), "Parquet is not available")
    response = get(c, "t/_scan?")
    assert response.status == 400 and "Parquet is not available" in response.text()
    c.load_ok("t", "1\ta\n")


def test_converters_are_bounded_and_end_with_their_requests(cluster, programs):
    c = cluster(programs=programs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    replace_converter(c, "exec /bin/sleep 600")
    node, labels = c.participants[0], [f"l{i}" for i in range(17)]
    with ThreadPoolExecutor(len(labels)) as pool:
        loads = [pool.submit(c.load, "t", b"x", PARQUET | {"label": label}) for label in labels]
        tide.wait_until("all have begun", lambda: len(spools(node)) == 17)
        tide.wait_until("converters run", lambda: len(converters(node)) >= 16)
        assert len(converters(node)) == 16
        for label in labels:
            tide.request(c.address(), "POST", f"/api/d/_cancel?label={label}")
        assert {load.result()["Status"] for load in loads} == {"Fail"}
    assert not converters(node)


def test_stalled_readers_leave_a_converter_to_other_users(cluster, programs):
    c = cluster(programs=programs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", "1\n")
    c.sql("CREATE USER slow IDENTIFIED BY 'pw'")
    c.sql("GRANT SELECT_PRIV ON d.t TO slow")
    replace_converter(c, "exec /bin/cat /dev/zero")
    node, login = c.participants[0], {"Authorization": tide.basic_auth("slow", "pw")}
    with contextlib.ExitStack() as stack:
        for _ in range(16):
            client = stack.enter_context(wire.Connection(node.http, tide.DEADLINE_S))
            client.send(wire.request_header("GET", "/api/d/t/_scan?format=parquet", login))
            assert client.sock.recv(12) == b"HTTP/1.1 200"
        stalled = set(converters(node))
        replace_converter(c, None)
        assert read(c, "t/_scan?").to_pydict() == {"k": [1]}
        assert len(stalled) == 16 and stalled <= set(converters(node))


def wait_for_sandbox(node):
    """Returns the process id of the node's only converter, once that is in its sandbox."""
    (pid,) = tide.wait_until("the converter starts", lambda: converters(node))
    filters = node.proc_status("Seccomp_filters")  # a container has some
    confined = f"Seccomp_filters:\t{int(filters) + 1}\n"
    tide.wait_until("it is confined", lambda: confined in Path(f"/proc/{pid}/status").read_text())
    return pid


@pytest.mark.long
def test_crash_of_the_converter_costs_an_export_no_snapshot(cluster, programs, tmp_path):
    c = start_exporting(cluster, tmp_path, programs=programs)
    replace_converter(c, None)
    export = Export(c, "crashes", "(k INT, v INT) UNIQUE KEY(k)", write_mode="copy-on-write")
    export.insert(range(16))
    export.start().check()
    script = f"""ulimit -c 0; [ "$1" != merge ] || kill -SEGV $$; exec '{CONVERTER}' "$@" """
    replace_converter(c, script)
    export.insert([3], 1)
    tide.wait_until("a round fails", lambda: "signal 11" in str(export.job()["LastError"]))
    replace_converter(c, None)
    assert set(export.check().snapshots) == {1, 2}


def test_crash_in_the_sandbox_is_logged(cluster, programs):
    c = cluster(programs=programs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    node = c.participants[0]
    replace_converter(c, f"exec '{CONVERTER}' write $2 <&1")  # waits, as in test_sandbox
    with c.open_load("t", PARQUET) as finish, ThreadPoolExecutor() as pool:
        load = pool.submit(finish, b"x")
        os.kill(wait_for_sandbox(node), signal.SIGSEGV)
        assert "the Parquet converter ended with signal 11" in load.result().text()
    assert re.search(r"converter_crashed .* build_id=\w{16}.*tidegate-parquet\+0x", node.log())


def test_sandbox(cluster, programs):
    c = cluster(programs=programs)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING")
    node = c.participants[0]
    # It waits for input on the socket of its output, where a load sends none.
    replace_converter(c, f"exec '{CONVERTER}' write $2 <&1")
    with c.open_load("t", PARQUET) as finish, ThreadPoolExecutor() as pool:
        pool.submit(finish, b"x")
        pid = wait_for_sandbox(node)
        process = Path(f"/proc/{pid}")
        os.kill(pid, signal.SIGSTOP)  # so that the end of its input cannot end it
        assert "Threads:\t1\n" in (process / "status").read_text()
        assert sorted(os.listdir(process / "fd")) == ["0", "1", "2"]
        assert b"PATH" not in (process / "environ").read_bytes()
        node.kill()
        tide.wait_until("it ends with the server", lambda: not tide.is_running(pid))


@pytest.mark.parametrize("rows", [5000, 40000])  # within the sample, and beyond it
def test_only_repeated_values_get_a_dictionary(rows):
    values = {
        "ascending": [n // 4 for n in range(rows)],
        "names": [f"name {n}" if n % 3 else None for n in range(rows)],
        "days": [n % 1000 for n in range(rows)],
        "modes": [f"mode {n % 7}" for n in range(rows)],
    }
    table = pa.Table.from_batches(pa.table(values).to_batches(1000))
    written = subprocess.check_output([CONVERTER, "write"], input=stream(table))
    file = pq.ParquetFile(io.BytesIO(written))
    chunks = map(file.metadata.row_group(0).column, range(len(values)))
    assert [c.path_in_schema for c in chunks if c.has_dictionary_page] == ["days", "modes"]
    assert file.read() == table


def test_booleans_are_plain_whatever_the_default_of_libparquet():
    """They are run-length encoded in pages of version 2, which not every reader supports."""
    table = pa.table({"flag": [True, False, None]})
    written = subprocess.check_output([CONVERTER, "write"], input=stream(table))
    file = pq.ParquetFile(io.BytesIO(written))
    assert "PLAIN" in file.metadata.row_group(0).column(0).encodings
    assert file.read() == table


@pytest.mark.parametrize("real", [pa.float32(), pa.float64()])
def test_no_bounds_hide_nan(real):
    values = pa.array([-1.5, float("nan")], real)
    table = pa.table({"k": [1, 2], "v": values, "s": pa.StructArray.from_arrays([values], ["v"])})
    written = subprocess.check_output([CONVERTER, "write"], input=stream(table))
    group = pq.read_metadata(io.BytesIO(written)).row_group(0)
    assert [group.column(i).is_stats_set for i in range(3)] == [True, False, False]


def test_merge_keeps_field_ids_and_required_flags():
    def field(name, kind, number, nullable=True):
        return pa.field(name, kind, nullable, {"PARQUET:field_id": str(number)})

    def convert(mode, data):
        return subprocess.run([CONVERTER, mode], input=data, capture_output=True)

    def merge(*files):
        return convert("merge", b"".join(struct.pack("<Q", len(file)) + file for file in files))

    values = field("value", pa.list_(field("element", pa.decimal128(9, 2), 5)), 4)
    pairs = pa.map_(field("key", pa.utf8(), 3, False), values)
    schema = pa.schema([field("k", pa.int32(), 1, False), field("m", pairs, 2)])
    tables = [pa.table({"k": [k], "m": [[("a", [k])]]}, schema) for k in (1, 2)]
    files = [convert("write", stream(table)).stdout for table in tables]
    first, merged = (pq.ParquetFile(io.BytesIO(f)) for f in (files[0], merge(*files).stdout))
    assert merged.read() == pa.concat_tables(tables)
    assert merged.schema.equals(first.schema)
    assert re.findall(r"field_id=(\d)", str(merged.schema)) == list("12345")
    failed = merge(files[0], parquet({"k": [1]}))
    assert b"differ" in failed.stderr and failed.returncode == 1


# ---- The writer's metadata ----


@pytest.mark.lenient
def test_range_index_of_pandas(c, tmp_path):
    def frame(name):
        index = {"kind": "range", "name": name, "start": 101, "stop": -8898, "step": -3}
        metadata = json.dumps({"index_columns": [index], "attributes": float("nan")})
        return pa.table({"v": range(101, -8898, -3)}, metadata={"pandas": metadata})

    table = frame("k")
    c.load_ok("t", parquet(table, row_group_size=700), PARQUET)
    c.load_ok("t", stream(table[:5], table[5:]) * 2, ARROW)
    for body, headers in (parquet(table[1:]), PARQUET), (stream(table, table), ARROW):
        assert "pandas index 'k' has 3000" in c.load("t", body, headers)["Message"]
    rows = read(c, "t/_scan?").to_pylist()
    assert len(rows) == 9000 and all(str(row["k"]) == row["v"] for row in rows)
    c.load_ok("t", parquet(frame("unused")[1:]), PARQUET | {"columns": "v"})
    for i, name in enumerate(["id", None, "v"]):
        path = tmp_path / "f.parquet"
        path.write_bytes(parquet(frame(name)))
        tide.run("tidegate", "load", "--url", c.address(), f"d.n{i}", path, "--create", "--strict")
        stored = read(c, f"n{i}/_scan?")
        assert set(stored.column_names) == {name or "v", "v"} and stored[0] == stored["v"]


def test_ranges_in_an_index_of_several_levels(c, tmp_path):
    def load(name, rows, *levels, status=0):
        metadata = {"pandas": json.dumps({"index_columns": levels})}
        path = tmp_path / "f.parquet"
        path.write_bytes(parquet(pa.table({"s": rows}, metadata=metadata), row_group_size=1))
        flags = "--url", c.address(), "--create", "--strict", "--changed", "add"
        return tide.run("tidegate", "load", *flags, f"d.{name}", path, status=status)

    x = {"kind": "range", "name": "x", "start": 1, "stop": 3, "step": 1}
    y = {"kind": "range", "name": "y", "start": 9, "stop": 5, "step": -2}
    load("m", ["a", "b"], "s", x, x | {"name": None}, y)
    rows = c.sql("SELECT s, x, __index_level_2__, y FROM d.m ORDER BY s")["data"]
    assert rows == [["a", 1, 1, 9], ["b", 2, 2, 7]]
    error = load("m", ["a", "b"], x, y | {"stop": 8}, status=1)
    assert "index 'y' has 1" in error and "--max-filter-ratio" not in error
    assert "--max-filter-ratio" in load("m", ["a" * (2 << 20), "b"], x, y, status=1)
    assert "over 32 ranges" in load("n", ["a", "b"], *[x] * 33, status=1)


def spark(version, *flags, **keys):
    keys |= {"version": version} | dict.fromkeys(flags, "")
    return {f"org.apache.spark.{key}": value for key, value in keys.items()}


YEAR_1 = -719164  # in the Julian calendar
LEGACY = spark("3.5.3", "legacyDateTime", timeZone="UTC")
HIVE = {"writer.time.zone": "Asia/Tokyo", "writer.date.proleptic": "false"}
SPARK_SCHEMA = "org.apache.spark.sql.parquet.row.metadata"


@pytest.mark.parametrize(
    "metadata, kind, day, expected",
    [
        (LEGACY, "date", YEAR_1, "0001-01-01"),
        (LEGACY, "date", -141428, "1582-10-04"),
        (LEGACY, "date", -141427, "1582-10-15"),
        (LEGACY, "date", -171596, None),  # 1500-02-29
        (LEGACY, "instant", -141428, "1582-10-04 14:00:00"),
        (LEGACY, "local", YEAR_1 + 2, "0001-01-01 12:00:00"),
        (LEGACY, "int96", YEAR_1 + 2, "0001-01-01 14:00:00"),
        (spark("3.5.3", "legacyINT96", timeZone="UTC"), "int96", YEAR_1, "0001-01-01 14:00:00"),
        (spark("3.5.3", "legacyINT96", timeZone="Asia/Tokyo"), "int96", -30000, None),
        (spark("3.0.1"), "int96", YEAR_1, None),
        (spark("3.0.1"), "int96", 0, "1970-01-01 14:00:00"),
        (spark("3.0.1"), "date", YEAR_1 + 2, "0001-01-01"),
        (spark("2.4.8"), "date", YEAR_1, "0001-01-01"),
        ({SPARK_SCHEMA: "{}"}, "date", YEAR_1, None),
        (HIVE, "date", YEAR_1, "0001-01-01"),
        (HIVE, "int96", 0, "1970-01-01 21:00:00"),
        ({}, "int96", 0, "1970-01-01 12:00:00"),
        ({}, "int96 instant", 0, "1970-01-01 14:00:00"),
    ],
)
def test_calendar_and_zone_of_the_writer(c, metadata, kind, day, expected):
    name, value, of = "DATE", day, pa.date32()
    if kind != "date":
        name, value = "DATETIME", (day * 24 + 12) * 3600_000
        of = pa.timestamp("ms", "UTC" if "instant" in kind else None)
    c.create_table("a", f"k INT, m MAP<INT, {name}>, v {name}")
    nested = pa.array([[(1, value)]], pa.map_(pa.int32(), of))
    table = pa.table({"k": [1], "m": nested, "v": pa.array([value], of)}, metadata=metadata)
    body = parquet(table, use_deprecated_int96_timestamps="int96" in kind)
    response = c.load("a", body, PARQUET | {"timezone": "+02:00", "max_filter_ratio": "1"})
    if expected is None:
        assert "writer's calendar" in response["Message"]
    else:
        assert str(c.sql("SELECT m, v FROM d.a")["data"]).count(expected) == 2


@pytest.mark.lenient
def test_numbers_that_encode_other_types(c, tmp_path):
    period = pa.field("v", pa.int64(), metadata={"ARROW:extension:name": "pandas.period"})
    interval = {SPARK_SCHEMA: json.dumps({"fields": [{"name": "v", "type": "interval day"}]})}
    for field, metadata in (period, None), (period.remove_metadata(), interval):
        table = pa.table([[1], [648]], schema=pa.schema([("k", pa.int32()), field], metadata))
        for body, headers in (parquet(table), PARQUET), (stream(table), ARROW):
            assert "column 'v': type" in c.load("t", body, headers)["Message"]
            c.load_ok("t", body, headers | {"columns": "k"})
            (path := tmp_path / "f").write_bytes(body)
            tide.run("tidegate", "load", "--url", c.address(), "d.n", path, "--create", status=1)
    assert c.sql("SHOW TABLES FROM d")["data"] == [["t"]]
