# SPDX-License-Identifier: Apache-2.0
"""The newest change wins across Kafka's partitions, and the metadata of messages as fields. The mock
broker cannot add partitions, so its topics have grown before; see tests/sources/test_growing_topic.py."""

import contextlib
import json
import re

import pytest

import kafka_mock
import tide
from change_stream import COLUMNS, MERGE_ON_WRITE, ChangeStream, create_table
from routine_load import REJECTED, Job

pytestmark = pytest.mark.usefixtures("runs_kafka_client")
ENVELOPE = {"envelope": "debezium", "desired_concurrent_number": 3}
FROM_BEGINNING = '"property.kafka_default_offsets" = "OFFSET_BEGINNING"'


@pytest.fixture(scope="module")
def c():
    with tide.Cluster() as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


@pytest.fixture(scope="module")
def broker():
    with contextlib.closing(kafka_mock.Broker()) as mock:
        yield mock


def fill(broker, topic, partitions, records):
    broker.create_topic(topic, partitions)
    broker.produce_records(topic, records)


def select(c, statement):
    c.wait_published()
    return c.sql(statement)["data"]


def test_job_starts_after_its_topic_has_grown(c, broker):
    stream = ChangeStream(2)
    for stream.partitions, v in (2, "old"), (3, "new"):
        for k in range(1000):
            stream.write(k, v)
    fill(broker, "grown", 3, stream.records)
    create_table(c, "grown", has_sequence=False)
    job = Job(c, broker.address, "grown", **ENVELOPE)
    row = job.wait(
        "it pauses or ends", lambda r: r["State"] == "PAUSED" or r["Statistic"]["totalRows"] == 2000
    )
    if row["State"] != "PAUSED":
        stream.check(job)
    assert row["Statistic"]["totalRows"] == 0
    job.control("STOP")

    definition = r"column \((.*?)\) and (PROPERTIES \(.*?\))"
    column, properties = re.search(definition, row["ReasonOfStateChanged"]).groups()
    c.sql(f"CREATE TABLE d.sequenced ({COLUMNS}, {column}) {properties}")
    job = Job(c, broker.address, "sequenced", source={"kafka_topic": "grown"}, **ENVELOPE)
    stream.check(job)
    job.control("STOP")


@pytest.mark.long
def test_placeholders_and_deletes_while_a_topic_grows_three_times(c, broker):
    r, stream = tide.seeded_random(), ChangeStream(1)
    for stream.partitions in 1, 2, 3, 4:
        stream.write_randomly(r, keys=100, count=500)
    fill(broker, "random", 4, stream.records)
    c.sql(
        f"CREATE TABLE d.random ({COLUMNS}) "
        f"PROPERTIES ('function_column.sequence_type' = 'BIGINT', {MERGE_ON_WRITE})"
    )
    job = Job(c, broker.address, "random", max_batch_rows=r.randrange(150, 400), **ENVELOPE)
    stream.check(job)

    # Messages that are read again must not replace the rows of keys that have moved.
    loaded = job.show()["Statistic"]["totalRows"]
    job.control("PAUSE")
    c.sql("ALTER ROUTINE LOAD FOR d.random PROPERTIES ('max_batch_rows' = '9999')")
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": 0})
    job.wait("it has read them", lambda row: row["Statistic"]["totalRows"] > loaded)
    stream.check(job)
    job.control("STOP")


@pytest.mark.long
def test_later_offset_wins_within_a_partition(c, broker):
    """Each message is a batch. The last event changes a key, and is read after the offset was set."""
    stream = ChangeStream(1)
    for k, v in (1, "first"), (2, "first"), (1, "second"), (3, "gone"):
        stream.write(k, v)
        stream.time_ms -= 1000
    stream.delete(3)
    fill(broker, "falling", 1, stream.records)
    create_table(c, "falling")
    c.sql("INSERT INTO d.falling VALUES (1, 'by hand', 0, NULL)")
    job = Job(c, broker.address, "falling", max_batch_rows=1, **ENVELOPE)
    job.wait_paused("cannot read cleanup.policy")  # the mock has no DescribeConfigs
    job.resume_with(job.positions())
    stream.check(job)
    job.control("PAUSE")
    stream.rows[4] = [4, "moved", stream.rows.pop(2)[2]]
    stream.send(4, {"op": "u", "before": {"k": 2}, "after": {"k": 4, "v": "moved", "n": 1}})
    broker.produce_records("falling", stream.records[-1:])
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": 4})
    stream.check(job)
    assert select(c, "SELECT DISTINCT kafka_time FROM d.falling") == [[stream.records[0][3]]]
    job.control("STOP")
    assert job.positions() == {
        "kafka_partitions": "0",
        "kafka_offsets": str(len(stream.records)),
        "kafka_sequences": str(stream.records[0][3]),
    }


@pytest.mark.long
def test_later_offset_wins_after_a_restore(cluster, broker, tmp_path):
    def backup(verb):
        return tide.run("tidegate", "backup", verb, "--url", c.address(), "-D", "d", tmp_path / "b")

    c, stream = cluster(), ChangeStream(1)
    stream.write(1, "first")
    fill(broker, "restored", 1, stream.records)
    c.sql("CREATE DATABASE d")
    create_table(c, "restored")
    stream.check(Job(c, broker.address, "restored", max_batch_rows=1, **ENVELOPE))
    backup("create")
    c.sql("STOP ROUTINE LOAD FOR d.restored")
    c.sql("DROP DATABASE d FORCE")

    stream.time_ms -= 1000
    stream.write(1, "second")
    broker.produce_records("restored", stream.records[1:])
    line = re.search("Routine Load restored continues from (.*)", backup("restore"))[1]
    source = dict(re.findall(r'"(\w+)" = "(.*?)"', line))
    stream.check(Job(c, broker.address, "restored", source=source, max_batch_rows=1, **ENVELOPE))


@pytest.mark.long
def test_merge_pauses_exactly_at_the_event(c, broker):
    stream = ChangeStream(2)
    for k in range(20):
        stream.write(k, "v")
    stream.send(20, {"op": "c", "after": {"k": 20, "v": "v", "n": 1, "unknown": 1}})
    for k in range(21, 40):
        stream.write(k, "v")
    fill(broker, "exactly", 3, stream.records)
    create_table(c, "exactly")
    job = Job(c, broker.address, "exactly", **ENVELOPE)
    job.wait_paused("the field `unknown`")
    assert select(c, "SELECT count(*), max(k) FROM d.exactly") == [[20, 19]]
    job.resume_with(evolve="true", max_batch_rows=20)
    job.wait_loaded(40)
    assert select(c, "SELECT count(kafka_time), count(`unknown`) FROM d.exactly") == [[40, 1]]
    job.control("STOP")


@pytest.mark.parametrize(
    "name, column, reason",
    [
        ("of_source", "n BIGINT", "the field `n` has the name of the table's sequence column"),
        ("narrow", "n INT, s INT", "in which it is a BIGINT"),
    ],
)
def test_unsuitable_sequence_column(c, broker, name, column, reason):
    stream = ChangeStream(1)
    stream.write(1, "v")
    fill(broker, name, 1, stream.records)
    c.sql(
        f"CREATE TABLE d.{name} (k INT PRIMARY KEY, v STRING, {column}) "
        f"PROPERTIES ('function_column.sequence_col' = '{column.split()[-2]}', {MERGE_ON_WRITE})"
    )
    job = Job(c, broker.address, name, max_batch_rows=1, **ENVELOPE)
    assert job.wait_paused(reason)["Statistic"]["loadedRows"] == 0
    job.control("STOP")


@pytest.mark.parametrize("form", ["csv", "json", "paths"])
def test_metadata_as_fields(c, broker, form):
    def value(*numbers):
        return "\n".join(str(n) if form == "csv" else json.dumps({"n": n}) for n in numbers)

    keys = ["a", None, "", "\\N", "0xFF00"]
    records = [(1, key, value(2 * i, 2 * i + 1), 5000 - i) for i, key in enumerate(keys)]
    fill(broker, name := f"fields_{form}", 2, records + [(0, "z", value(10), -1)])
    c.create_table(name, "n INT, k STRING, p INT, o BIGINT, t BIGINT")
    properties = {"format": "csv" if form == "csv" else "json", "max_batch_rows": 6}
    clauses = "INCLUDE METADATA (KEY AS k, PARTITION AS p, OFFSET AS o, TIMESTAMP AS t)"
    if form == "paths":
        properties["jsonpaths"] = '["$.n"]'
        clauses = clauses.replace("AS o", "AS at") + ", COLUMNS (n, o = at + 0), WHERE at >= 0"
    job = Job(c, broker.address, name, clauses, **properties)
    job.wait_loaded(11)
    expected = [[n, keys[n // 2], 1, n // 2, 5000 - n // 2] for n in range(10)]
    assert select(c, f"SELECT * FROM d.{name} ORDER BY n") == expected + [[10, "z", 0, 0, None]]
    job.control("STOP")


@pytest.mark.parametrize("type", ["VARCHAR(9)", "VARBINARY(9)"])
@pytest.mark.parametrize("clauses", ["KEY AS k)", "KEY AS id), COLUMNS (n, k = id)"])
def test_binary_key_does_not_equal_a_text_key(c, broker, type, clauses):
    name = f"keys_{type[3]}_{len(clauses)}"
    fill(broker, name, 1, [(0, "0xFF", "1", 1000), (0, b"\xff", "2\n3", 1000), (0, "a", "4", 1000)])
    c.sql(f"CREATE TABLE d.{name} (k {type}, n INT) UNIQUE KEY (k)")
    c.create_table(f"{name}_bad", REJECTED)
    clauses = f"INCLUDE METADATA ({clauses}"
    job = Job(c, broker.address, name, clauses, max_batch_rows=3, rejected_table=f"{name}_bad")
    job.wait("all are read", lambda row: row["Statistic"]["totalRows"] == 4)
    expected = [["30784646", 1], ["FF", 3], ["61", 4]]
    if type == "VARCHAR(9)":
        del expected[1]
        reasons = select(c, f"SELECT reason FROM d.{name}_bad")
        assert reasons and all("key is not valid UTF-8" in reason for (reason,) in reasons)
    assert select(c, f"SELECT hex(k), n FROM d.{name} ORDER BY n") == expected
    job.control("STOP")


def test_key_is_not_read_both_as_bytes_and_as_text(c, broker):
    fill(broker, "mixed", 1, [(0, "0x41", "1", 1000)])
    c.create_table("mixed", "n INT, b BLOB, s STRING")
    clauses = "INCLUDE METADATA (KEY AS id), COLUMNS (n, b = id, s = id)"
    job = Job(c, broker.address, "mixed", clauses, max_batch_rows=1)
    row = job.wait("it is read", lambda r: r["State"] == "PAUSED" or r["Statistic"]["totalRows"])
    assert select(c, "SELECT hex(b), s FROM d.mixed") == []
    assert "'id' is loaded into a VARBINARY column" in row["ReasonOfStateChanged"]
    job.control("STOP")


@pytest.mark.long
def test_plain_job_keeps_the_newest_message(c, broker):
    """The keys are binary, and the sequence column is hidden."""
    records = [(0, "a", "1", 2000), (0, "a", "2", 1000), (1, "a", "3", 1500)]
    records += [(1, "0x41", "4", 3000), (0, "0x41", "5", 2500)]
    fill(broker, "plain", 2, records)
    c.sql(
        "CREATE TABLE d.plain (k VARBINARY(8), n INT) UNIQUE KEY (k) "
        "PROPERTIES ('function_column.sequence_type' = 'BIGINT')"
    )
    clauses = "INCLUDE METADATA (KEY AS k, SEQUENCE AS s), ORDER BY s"
    job = Job(c, broker.address, "plain", clauses, max_batch_rows=1)
    job.wait_loaded(5)
    assert select(c, "SELECT hex(k), n FROM d.plain ORDER BY n") == [["61", 2], ["30783431", 4]]
    job.control("STOP")


def test_large_key_of_many_rows(c, broker):
    fill(broker, "copies", 1, [(0, "a", "1", 1000), (0, "k" * 700_000, "2\n" * 8000, 1000)])
    c.create_table("copies", "n INT, k STRING")
    job = Job(c, broker.address, "copies", "INCLUDE METADATA (KEY AS k)", max_batch_rows=2)
    row = job.wait_paused("partition 0, offset 1: the message's key is too large")
    assert "remove KEY from INCLUDE METADATA" in row["ReasonOfStateChanged"]
    assert select(c, "SELECT * FROM d.copies") == [[1, "a"]]
    job.control("STOP")


def test_example_of_the_guide(c, broker):
    fill(broker, "sensors", 1, [(0, "roof", '{"celsius": 21.5}', 1_700_000_000_999)])
    guide = (tide.SOURCE / "docs/guide/routine-load.md").read_text()
    script = re.search(r"CREATE TABLE shop.sensors.*?(?=;\n```)", guide, re.S)[0]
    script = script.replace('"localhost:9092"', f'"{broker.address}", {FROM_BEGINNING}')
    script = script.replace('"format"', '"timezone" = "UTC", "max_batch_rows" = "1", "format"')
    for statement in script.replace("shop.", "d.").split(";"):
        c.sql(statement)
    rows = tide.wait_until("the row is loaded", lambda: select(c, "SELECT * FROM d.sensors"))
    assert rows == [["roof", 21.5, "2023-11-14 22:13:20", 1_700_000_000_999]]
    c.sql("STOP ROUTINE LOAD FOR d.sensors_feed")
