# SPDX-License-Identifier: Apache-2.0
"""The erasure deadline. The tests search the replicas' records and the export's files for a value."""

import contextlib
import itertools
import re
import shutil
import subprocess
import time
from pathlib import Path

import pytest

import iceberg_table
import tide
from iceberg_table import pa, pq

pytestmark = pytest.mark.parquet

# Neither LZ4 nor a shared prefix shortens these. Both sort last, and so become bounds.
SECRET, KEPT = "zQ7xW2pL9vR4", "yH3mB8sJ5cT1"
DEADLINE = '"erasure_seconds" = "4", "retention_seconds" = "0"'
BUSY_SECONDS = 12 * tide.TIME_FACTOR  # a busy table needs time for several cleans and rounds


def start(cluster, *nodes, key="UNIQUE", properties=DEADLINE, rows=100, buckets=1):
    """The key and the column v of one row are the secret."""
    c = cluster(*nodes or (1, 1), coordinator=["clean_interval_ms=100"])
    c.sql("CREATE DATABASE d")
    c.sql(
        f"CREATE TABLE d.t (k VARCHAR(20), v STRING, n INT) {key} KEY(k) "
        f"DISTRIBUTED BY HASH(k) BUCKETS {buckets} PROPERTIES ({properties})"
    )
    c.load_ok("t", "".join(f"{k}\t{k}\t0\n" for k in [*range(rows), KEPT, SECRET]))
    return c


def create_export(c, table="t", **properties):
    properties = {"interval": 1, "keep_seconds": 1, "write_mode": "merge-on-read"} | properties
    text = ", ".join(f"'{name}' = '{value}'" for name, value in properties.items())
    folder = "lake" if table == "DATABASE" else "lake/t"
    c.sql(f"CREATE EXPORT d.e ON {table} TO '{c.folder}/exports/{folder}' PROPERTIES ({text})")


def export(c, table="t", **properties):
    """Creates the export, and waits until both the location and the job have its first commit."""

    def is_exported():
        shown = c.sql("SHOW EXPORT FROM d")
        job = dict(zip((column["name"] for column in shown["meta"]), shown["data"][-1]))
        return "metadata/version-hint.text" in objects(c) and int(job["Rows"]) > 0

    create_export(c, table, **properties)
    tide.wait_until("the table is exported", is_exported)


def objects(c):
    top = Path(c.folder, "exports/lake/t")
    while True:
        with contextlib.suppress(FileNotFoundError):
            names = sorted(top.glob("*/*"))
            found = {str(path.relative_to(top)): path.read_bytes() for path in names}
            if names == sorted(top.glob("*/*")):
                return found


def in_lake(c, value=SECRET):
    def has_value(name, data):
        with contextlib.suppress(pa.ArrowInvalid):  # it is being written
            if name.endswith(".parquet"):
                data += repr(pq.ParquetFile(pa.BufferReader(data)).read().to_pydict()).encode()
        return value.encode() in data

    return [name for name, data in objects(c).items() if has_value(name, data)]


def zstd_frame(data):
    """Decompresses the frame with which `data` begins; see section 3.1.1 of RFC 8878."""
    with contextlib.suppress(OSError, IndexError):  # other bytes may look like its magic number
        flags, is_one_segment = data[4], data[4] >> 5 & 1
        size_bytes = (is_one_segment, 2, 4, 8)[flags >> 6]
        end, is_last = 6 - is_one_segment + (0, 1, 2, 4)[flags & 3] + size_bytes, False
        while not is_last and end < len(data):
            header = int.from_bytes(data[end : end + 3], "little")
            is_last, is_repeated_byte = header & 1, header >> 1 & 3 == 1
            end += 3 + (1 if is_repeated_byte else header >> 3)
        return pa.input_stream(pa.py_buffer(data[: end + (flags & 4)]), "zstd").read()
    return b""


def in_replicas(c, value=SECRET):
    """The LMDB files whose live records or packs have the value."""

    def has_value(path):
        dump = subprocess.run(["mdb_dump", "-a", path.parent], capture_output=True, check=True)
        for line in re.findall(r"^ (\w+)$", dump.stdout.decode(), re.M):
            record = bytes.fromhex(line)
            texts = [record]
            for frame in re.finditer(rb"\x28\xb5\x2f\xfd", record):
                texts.append(zstd_frame(record[frame.start() :]))
            if any(value.encode() in text for text in texts):
                return True
        return False

    return [f for p in c.participants for f in Path(p.data).rglob("data.mdb") if has_value(f)]


def causes(c):
    problems = {p["name"]: p for p in c.status("/api/status")["problems"]}
    return {t["table"]: t["detail"] for t in problems.get("erasure_overdue", {}).get("tables", [])}


def has_problem(c, name):
    return any(problem["name"] == name for problem in c.status("/api/status")["problems"])


def wait_cause(c, **expected):
    with contextlib.suppress(tide.Timeout):
        return tide.wait_until("the status has the cause", lambda: causes(c) == expected)
    assert causes(c) == expected


def wait_folder_named(c, db="d"):
    """Waits until a task of export e has found the files of a purged table."""
    show = f"SHOW EXPORT FOR {db}.e"
    tide.wait_until("the folder is named", lambda: "delete that folder" in str(c.sql(show)))


def wait_erased(c, value=SECRET, rows=None):
    """Sets the deadline, and waits until that has passed and is met. Keeps loading `rows`, if any."""
    seconds = BUSY_SECONDS if rows else 4
    c.sql(f'ALTER TABLE d.t SET ("erasure_seconds" = "{seconds}")')
    due = time.monotonic() + seconds

    def is_erased():
        if rows:
            c.load_ok("t", next(rows))
        if time.monotonic() < due or causes(c):
            return False
        return not in_lake(c, value) and not in_replicas(c, value)

    tide.wait_until("the value is erased", is_erased, every=0.2)
    assert in_replicas(c, KEPT)


def wait_equal(c):
    def is_equal():
        lake = iceberg_table.Table(objects(c))
        rows = sorted(repr(tuple(row)) for row in c.sql("SELECT * FROM d.t")["data"])
        return lake.read(lake.current)[1] == rows

    tide.wait_until("the lake equals the table", is_equal)


def delete(c, table="t"):
    c.sql(f"DELETE FROM d.{table} WHERE k = '{SECRET}'")


def test_property(cluster):
    c = start(cluster)

    def shown(table):
        text = c.sql(f"SHOW CREATE TABLE {table}")["data"][0][1]
        return re.findall(r'"erasure_seconds" = "(\d+)"', text)

    c.sql("CREATE TABLE d.u LIKE d.t")
    c.sql('ALTER TABLE d.t SET ("retention_versions" = "2")')
    assert shown("d.t") == shown("d.u") == ["4"]
    c.sql('ALTER TABLE d.u SET ("erasure_seconds" = "0")')
    for value in "-1", "4294967296", "soon":
        c.sql(f'ALTER TABLE d.u SET ("erasure_seconds" = "{value}")', fails=True)
    tide.run("tidegate", "backup", "create", "-D", "d", f"{c.top}/backup", "--url", c.address())
    c.sql("DROP DATABASE d FORCE")
    tide.run("tidegate", "backup", "restore", "-D", "d", f"{c.top}/backup", "--url", c.address())
    assert (shown("d.t"), shown("d.u")) == (["4"], [])


@pytest.mark.long
@pytest.mark.parametrize(
    "key, mode, is_busy",
    [
        ("UNIQUE", "merge-on-read", False),
        ("UNIQUE", "merge-on-read", True),
        ("UNIQUE", "copy-on-write", False),
        ("DUPLICATE", "merge-on-read", False),
    ],
)
def test_deleted_row(cluster, key, mode, is_busy):
    c = start(cluster, key=key)
    export(c, write_mode=mode, file_rows=40)
    c.sql("COMPACT TABLE d.t")
    assert in_replicas(c)
    assert {Path(name).suffix for name in in_lake(c)} == {".parquet", ".avro", ".state"}
    others = {name for name in objects(c) if name.startswith("data")} - set(in_lake(c))
    delete(c)
    wait_erased(c, rows=is_busy and (f"new\tv\t{n}\n" for n in itertools.count()))
    wait_equal(c)
    assert len(others) == 2 and others <= set(objects(c))


@pytest.mark.long
@pytest.mark.parametrize("key, is_busy", [("UNIQUE", True), ("DUPLICATE", False)])
def test_dropped_column_and_a_later_deadline(cluster, key, is_busy):
    c = start(cluster, key=key, properties='"retention_seconds" = "0"')
    value = "xN6dF0gK3aU8"
    c.load_ok("t", "".join(f"b{k}\t{k or value}\t0\n" for k in range(5000)))  # a bulk version
    c.sql("COMPACT TABLE d.t")
    export(c)
    c.sql("ALTER TABLE d.t DROP COLUMN v")
    wait_equal(c)
    assert in_lake(c, value) and in_replicas(c, value)
    wait_erased(c, value, is_busy and itertools.repeat("new\t1\n"))
    wait_equal(c)


@pytest.mark.long
@pytest.mark.parametrize("operation", ["commit", "abort"])
def test_precommit_outlasts_its_column(cluster, operation):
    c = start(cluster, key="DUPLICATE", properties='"erasure_seconds" = "4"')
    value = "xN6dF0gK3aU8"
    txn = c.precommit("t", "".join(f"b{k}\t{k or value}\t0\n" for k in range(5000)))
    c.sql("ALTER TABLE d.t DROP COLUMN v")
    c.load_ok("t", "new\t1\n")
    c.sql('ALTER TABLE d.t SET ("retention_seconds" = "0")')
    wait_cause(c, t=f"transaction {txn} may have a dropped column")
    assert in_replicas(c, value)
    c.end_txn(txn, operation)
    wait_erased(c, value)
    assert len(c.scan("t")) == (5103 if operation == "commit" else 103)


@pytest.mark.long
def test_overwritten_value_of_small_loads_in_a_database_export(cluster):
    c = start(cluster, properties='"retention_seconds" = "3600"', buckets=4)
    value = "xN6dF0gK3aU8"
    for n in range(300):  # enough for shared blocks and packs
        c.load_ok("t", "".join(f"{n}-{k}\t{n + k or value}\t0\n" for k in range(8)))
    export(c, "DATABASE")
    assert in_lake(c, value) and in_replicas(c, value)
    c.sql("UPDATE d.t SET v = NULL WHERE k = '0-0'")
    c.sql('ALTER TABLE d.t SET ("retention_seconds" = "0")')
    wait_erased(c, value)
    wait_equal(c)


@pytest.mark.long
def test_new_keys_cause_no_rewrite(cluster):
    c = start(cluster, rows=20000)
    export(c)
    files = {name for name in objects(c) if name.startswith("data")}
    c.sql("COMPACT TABLE d.t")

    def has_one_version():
        _, earliest, latest, *_ = c.sql("CLEAN TABLE d.t")["data"][0]
        return earliest == latest

    def written_by(row):
        before = c.participants[0].metric("tidegate_compaction_written_bytes_total")
        c.load_ok("t", row)
        tide.wait_until("the export has released the old version", has_one_version)
        c.sql("CLEAN TABLE d.t")
        return c.participants[0].metric("tidegate_compaction_written_bytes_total") - before

    assert 10 * written_by("new\tv\t1\n") < written_by("new\tv\t2\n")
    wait_equal(c)
    assert files <= set(objects(c))


@pytest.mark.long
@pytest.mark.parametrize("other", ["", "a" * 5000, "z" + "é" * 40, "zz" * 2500], ids=len)
def test_bounds_of_a_copied_file(cluster, other):
    """The reader checks every bound. Parquet has none for the longest of these values."""
    c = start(cluster, properties='"erasure_seconds" = "0"', rows=70)
    c.sql("UPDATE d.t SET v = NULL WHERE k < 'a'")
    c.load_ok("t", f"x\t{other}\t0\n".encode())
    export(c, write_mode="copy-on-write", file_rows=50, keep_seconds=0)
    delete(c)
    wait_equal(c)
    tide.wait_until("no bound has the value", lambda: not in_lake(c))


@pytest.mark.slow
def test_obstacles_are_named_and_respected(cluster):
    c = start(cluster, 3, 3)
    export(c, keep_seconds=3600)
    c.sql('ALTER TABLE d.t SET ("retention_seconds" = "3600", "retention_versions" = "2")')

    def tool(*args):
        tide.run("tidegate", *args, "--url", c.address())

    tool("savepoint", "create", "d.t", "audit")
    tool("hold", "create", "d.t", "feed")
    c.sql("PAUSE EXPORT d.e")
    delete(c)
    wait_cause(c, t="savepoint audit")
    assert c.leader().metric("tidegate_erasure_overdue_tables") == 1
    tool("savepoint", "drop", "d.t", "audit")
    wait_cause(c, t="export e is paused")
    c.sql("RESUME EXPORT d.e")
    wait_cause(c, t="hold feed")
    tool("hold", "drop", "d.t", "feed")
    wait_cause(c, t="retention_versions is 2")
    c.sql('ALTER TABLE d.t SET ("retention_versions" = "1")')
    wait_cause(c, t="retention_seconds is 3600")
    assert SECRET in str(c.scan("t", "&version=1"))

    c.participants[2].stop()
    c.sql('ALTER TABLE d.t SET ("retention_seconds" = "0")')
    c.sql("CLEAN TABLE d.t")
    c.make_leader(c.follower())
    wait_cause(c, t=f"participant {c.participants[2].id} is down")
    assert in_replicas(c)
    c.participants[2].start()
    wait_cause(c, t="keep_seconds of export e is 3600")
    tide.wait_until("replaced parts are deleted", lambda: not in_replicas(c))
    assert SECRET in str(iceberg_table.Table(objects(c)).read(1))
    tide.wait_until(
        "the snapshot is replaced", lambda: not iceberg_table.Table(objects(c)).deletes(2)
    )
    assert any(name.endswith("-deletes.parquet") for name in objects(c))  # for running queries

    c.sql("PAUSE EXPORT d.e")
    c.sql("ALTER EXPORT d.e PROPERTIES ('keep_seconds' = '1')")
    c.sql("RESUME EXPORT d.e")
    wait_cause(c)
    assert not in_lake(c)
    wait_equal(c)


@pytest.mark.long
def test_hidden_rows_are_reported(cluster):
    c = start(cluster, key="DUPLICATE")
    for table in "dropped", "truncated":
        c.sql(f"CREATE TABLE d.{table} LIKE d.t")
        c.sql(f"INSERT INTO d.{table} SELECT * FROM d.t")
    ttl = '"row_ttl.column" = "day", "row_ttl.seconds" = "1"'
    c.sql(f"CREATE TABLE d.ttl (day DATE) DUPLICATE KEY(day) PROPERTIES ({DEADLINE}, {ttl})")
    c.sql("INSERT INTO d.ttl VALUES ('2020-01-01')")
    c.sql(
        "CREATE TABLE d.parts (n INT, v STRING) DUPLICATE KEY(n) PARTITION BY LIST(n) "
        f"(PARTITION a VALUES IN (1), PARTITION b VALUES IN (2)) PROPERTIES ({DEADLINE})"
    )
    c.sql(f"INSERT INTO d.parts VALUES (1, '{SECRET}'), (2, '{KEPT}')")
    export(c, "parts", keep_dropped_partitions="true")
    c.sql("ALTER TABLE d.parts DROP PARTITION a")
    c.sql("DROP TABLE d.dropped")
    c.sql("TRUNCATE TABLE d.truncated")
    c.sql('ALTER TABLE d.t SET ("retention_seconds" = "3600")')
    c.load_ok("t", "bad\tv\t1\n")
    c.sql("REVERT TABLE d.t VERSION 2")
    wait_cause(
        c,
        t="the revert of version 2 only hides its rows",
        dropped="the table is in the recycle bin",
        ttl="the row TTL only hides rows",
        parts="partition a is in the recycle bin",
    )
    c.sql("DROP TABLE d.t")
    c.sql("DROP TABLE d.ttl")
    c.sql("PURGE CATALOG RECYCLE BIN")
    wait_cause(c, parts="export e keeps dropped partitions")
    tide.wait_until("the replicas are erased", lambda: not in_replicas(c))
    assert in_lake(c)


@pytest.mark.parametrize(
    "exported, dropped", [("t", "TABLE d.t"), ("t", "DATABASE d"), ("DATABASE", "DATABASE d")]
)
def test_files_of_a_purged_table_are_reported(cluster, exported, dropped):
    c = start(cluster)
    export(c, exported)
    c.sql(f"DROP {dropped} FORCE")
    tide.wait_until("it is withdrawn", lambda: "metadata/version-hint.text" not in objects(c))
    c.sql("PURGE CATALOG RECYCLE BIN")
    tide.wait_until("a task has found the files", lambda: has_problem(c, "export_failing"))
    wait_cause(c, t="export e has the files of the purged table")
    assert in_lake(c) and c.leader().metric("tidegate_erasure_overdue_tables") == 1
    [db] = {
        t["db"] for p in c.status("/api/status")["problems"] for t in p["tables"] if "name" in t
    }
    wait_folder_named(c, db)
    c.sql(f"RESUME EXPORT {db}.e")
    wait_folder_named(c, db)
    assert causes(c)
    c.sql(f"STOP EXPORT {db}.e")
    wait_cause(c)


def start_participant(c):
    """Starts the stopped participant, with the folder that the local cluster had allowed."""
    c.participants[0].set_option("export_folders", f"{c.folder}/exports")
    c.participants[0].start()


@pytest.mark.parametrize("missing", ["nothing", "*", "*.state"])
def test_files_of_an_interrupted_first_round_are_reported(cluster, missing):
    """An earlier job writes the files, so that the purge always finds a job without progress."""
    c = start(cluster)
    export(c)
    c.sql("STOP EXPORT d.e")
    c.participants[0].stop()
    for path in list(Path(c.folder, "exports/lake/t/metadata").glob(missing)):
        path.unlink()
    create_export(c)
    c.sql("DROP TABLE d.t")
    c.sql("PURGE CATALOG RECYCLE BIN")
    start_participant(c)
    wait_folder_named(c)
    assert in_lake(c) and causes(c) == {"t": "export e has the files of the purged table"}
    shown = str(c.sql("SHOW EXPORT FOR d.e"))
    assert "its table was purged" in shown and ("may still be" in shown) == (missing != "nothing")


@pytest.mark.long
def test_export_that_is_paused_before_its_first_round_is_reported(cluster):
    c = start(cluster)
    export(c)
    c.sql("STOP EXPORT d.e")
    delete(c)
    c.participants[0].stop()
    create_export(c)
    c.sql("PAUSE EXPORT d.e")
    start_participant(c)
    tide.wait_until("the replicas are erased", lambda: not in_replicas(c))
    wait_cause(c, t="export e is paused")
    assert in_lake(c)
    c.sql("RESUME EXPORT d.e")
    wait_erased(c)


@pytest.mark.slow
def test_files_of_another_table_are_not_reported(cluster):
    c = start(cluster)
    c.create_table("u", "k INT")
    c.load_ok("u", "1\n")
    export(c, "u")
    c.sql("STOP EXPORT d.e")
    c.participants[0].stop()
    before = objects(c)
    create_export(c)
    c.sql("DROP TABLE d.t")
    c.sql("PURGE CATALOG RECYCLE BIN")
    assert causes(c)
    start_participant(c)
    tide.wait_until("the job has ended", lambda: not causes(c), seconds=180, every=1)
    assert "delete that folder" not in str(c.sql("SHOW ALL EXPORT FOR d.e"))
    assert objects(c) == before


@pytest.mark.long
def test_files_of_another_program_are_reported(cluster):
    c = start(cluster)
    export(c)
    top = Path(c.folder, "exports/lake/t")
    compacted = shutil.copy(next(top.glob("data/*.parquet")), top / "data/00000-0-spark.parquet")
    delete(c)
    tide.wait_until("only that file has the value", lambda: len(in_lake(c)) == 1)
    wait_cause(c, t="export e has yet to replace its files")
    tide.wait_until("it is named", lambda: compacted.name in str(c.sql("SHOW EXPORT FOR d.e")))
    assert causes(c)
    compacted.unlink()
    c.sql("RESUME EXPORT d.e")
    wait_cause(c)
    assert not has_problem(c, "export_failing")


@pytest.mark.long
def test_row_of_a_block_with_zstd_frames(cluster):
    c = start(cluster, rows=30_000)
    assert in_replicas(c)
    c.sql(f"DELETE FROM d.t WHERE k = '{SECRET}'")
    tide.wait_until("the replicas are erased", lambda: not in_replicas(c))
    assert in_replicas(c, KEPT)
