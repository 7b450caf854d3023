# SPDX-License-Identifier: Apache-2.0
"""Routine Loads that add and widen columns, from a mock broker."""

import json

import pytest

import iceberg_table
import tide
from routine_load import REJECTED, Job, start, wait_reports
from test_erasure import export, objects
from test_job_losses import gauge


@pytest.fixture
def broker(broker):
    broker.create_topic("t", 2)
    return broker


def produce(broker, *rows, **options):
    broker.produce("t", [json.dumps(row) for row in rows], **options)


def scan(c):
    """The rows by their keys, without NULLs."""
    text = tide.request(c.address(), "GET", "/api/d/t/_scan?format=json").text()
    rows = sorted(map(json.loads, text.splitlines()), key=lambda row: row["k"])
    return [{name: value for name, value in row.items() if value is not None} for row in rows]


def changes(c):
    events = c.status("/api/_audit?object=d.t")["events"]
    return [event for event in events if event["action"] == "alter_columns"]


@pytest.mark.long
@pytest.mark.parquet
def test_first_values_reach_the_lake(cluster, broker):
    c = cluster()
    job = start(c, broker.address, "t", format="json", evolve="true")
    produce(broker, {"k": 1, "v": "a"})
    job.wait_keys([1])
    export(c, keep_seconds=3600)
    produce(broker, {"k": 2, "text": 7, "doc": {"a": [1]}, "never": None})
    job.wait_keys([1, 2])
    produce(broker, {"k": 3, "text": {"b": 2}, "doc": "123"})
    counts = job.wait_keys([1, 2, 3])["Statistic"]
    assert (counts["changedValues"], counts["unknownFields"]) == (0, 0)
    [event] = changes(c)
    assert event["user"] == "root"
    assert event["detail"] == "by Routine Load t: ADD COLUMN `text` STRING, ADD COLUMN `doc` JSON"

    def exported():
        lake = iceberg_table.Table(objects(c))
        return lake.version == int(job.version()) and lake.read(lake.current)

    rows = [(1, "a", None, None), (2, None, "7", '{"a":[1]}'), (3, None, '{"b":2}', '"123"')]
    lake = tide.wait_until("the lake has the rows", exported)
    assert lake == (["k", "v", "text", "doc"], [repr(row) for row in rows])


@pytest.mark.long
def test_backlog_needs_one_change_and_the_limit_loses_nothing(cluster, broker):
    """The padding spreads the new fields over several chunks of the parser."""
    c = cluster()
    rows = [{"k": k, "v": "x" * 8000, f"f{k}": str(k)} for k in range(103)]
    produce(broker, *rows)
    job = start(c, broker.address, "t", format="json", evolve="true", max_error_number=1000)
    row = job.wait_paused("partition 0, offset 100: the message needs more changes")
    assert (row["Progress"]["0"], len(changes(c))) == ("99", 1)
    job.resume_with(evolve="true")
    job.wait_keys(range(103))
    assert scan(c) == rows


def test_tasks_and_jobs_share_a_table(cluster, broker):
    c = cluster()
    broker.create_topic("other", 1)
    rows = [{"k": k, "v": "a", f"f{k}": "b", "shared": "c"} for k in range(3)]
    produce(broker, rows[0], {"k": "bad", "junk": 1})
    produce(broker, rows[1], partition=1)
    broker.produce("other", [json.dumps(rows[2])])
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT NOT NULL, v STRING) PROPERTIES ('exact' = 'true')")
    c.create_table("bad", REJECTED)
    properties = {"format": "json", "evolve": "true", "desired_concurrent_number": 2}
    job = Job(c, broker.address, "t", rejected_table="bad", **properties)
    c.sql(
        "CREATE ROUTINE LOAD d.other ON t "
        "PROPERTIES ('format' = 'json', 'evolve' = 'true', 'max_batch_interval' = '1') "
        f"FROM KAFKA ('kafka_broker_list' = '{broker.address}', 'kafka_topic' = 'other', "
        "'kafka_default_offsets' = 'OFFSET_BEGINNING')"
    )
    job.wait("all rows are loaded", lambda _: len(scan(c)) >= 3)
    assert scan(c) == rows
    assert len(c.scan("bad")) == 1 and "junk" not in str(changes(c))


def event(row, **types):
    fields = [{"field": name, **kind} for name, kind in types.items()]
    after = {"field": "after", "type": "struct", "fields": fields}
    return {"schema": {"type": "struct", "fields": [after]}, "payload": {"op": "c", "after": row}}


@pytest.mark.long
def test_change_events_add_and_widen_columns(cluster, broker):
    c = cluster()
    int32, int64 = {"type": "int32"}, {"type": "int64"}
    date = int32 | {"name": "io.debezium.time.Date"}
    events = [
        event({"k": 1, "n": 1}, k=int32, n=int32),
        event({"k": 2, "n": 2**40, "day": 1}, k=int32, n=int64, day=date),
        event({"k": 3, "m": 3, "day": None}, k=int32, m=int64, day=date),
    ]
    produce(broker, *events)
    c.sql("CREATE DATABASE d")
    c.sql(
        "CREATE TABLE d.t (k INT, n INT, seq BIGINT) UNIQUE KEY (k) PROPERTIES "
        "('enable_unique_key_merge_on_write' = 'true', 'function_column.sequence_col' = 'seq')"
    )
    job = Job(c, broker.address, "t", envelope="debezium", evolve="true")
    job.wait_paused("offset 2: the event has the new field `m` and lacks column `n`")
    c.sql("ALTER TABLE d.t RENAME COLUMN n m")
    job.control("RESUME")
    job.wait_keys([1, 2, 3])
    rows = scan(c)
    assert all(row.pop("seq") > 0 for row in rows)
    assert rows == [
        {"k": 1, "m": 1},
        {"k": 2, "m": 2**40, "day": "1970-01-02"},
        {"k": 3, "m": 3},
    ]


@pytest.mark.parametrize("has_schema", [True, False])
def test_backlog_adds_a_column_and_renames_it(cluster, broker, has_schema):
    c = cluster()
    k, text = {"type": "int32"}, {"type": "string"}
    events = [
        event({"k": 1, "old": "a"}, k=k, old=text),
        event({"k": 2, "new": "b"}, k=k, new=text),
    ]
    broker.create_topic("events", 1)
    broker.produce("events", [json.dumps(e if has_schema else e["payload"]) for e in events])
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT PRIMARY KEY)")
    source = {"kafka_topic": "events"}
    job = Job(c, broker.address, "t", source=source, envelope="debezium", evolve="true")
    row = job.wait("it stops", lambda r: r["State"] == "PAUSED" or r["Progress"].get("0") == "1")
    assert "`new` and lacks column `old`" in row["ReasonOfStateChanged"], scan(c)
    c.sql("ALTER TABLE d.t RENAME COLUMN old new")
    job.control("RESUME")
    job.wait_keys([1, 2])
    assert scan(c) == [{"k": 1, "new": "a"}, {"k": 2, "new": "b"}]


@pytest.mark.long
@pytest.mark.parametrize("has_schema", [True, False])
def test_columns_that_earlier_rows_lack_are_reported(cluster, broker, has_schema):
    def send(topic, *rows):
        types = {"k": {"type": "int32"}, "a": {"type": "string"}, "b": {"type": "string"}}
        events = [event(row, **{name: types[name] for name in row}) for row in rows]
        broker.produce(topic, [json.dumps(e if has_schema else e["payload"]) for e in events])

    def follow(name, *rows):
        broker.create_topic(name, 1)
        send(name, *rows)
        return Job(c, broker.address, name, envelope="debezium", evolve="true")

    def dismiss(job):
        job.control("PAUSE")
        job.resume_with(dismiss="unfilled_columns")
        wait_reports(c, {})

    c = cluster()
    c.sql("CREATE DATABASE d")
    for name in "empty", "copied":
        c.sql(f"CREATE TABLE d.{name} (k INT PRIMARY KEY)")

    # The table is still empty when it gets `b`, but the batch has an earlier row. No row lacks `a`.
    job = follow("empty", {"k": 1, "a": "x"}, {"k": 2, "a": "x", "b": "y"})
    job.wait_keys([1, 2])
    wait_reports(c, {"unfilled_columns": "`b`"})
    c.leader().kill()
    c.coordinators[0].start()
    c.wait_healthy()
    wait_reports(c, {"unfilled_columns": "`b`"})
    assert gauge(c, "unfilled_columns") == 1
    dismiss(job)

    # The job has loaded nothing yet, but the table has rows.
    c.sql("INSERT INTO d.copied VALUES (1)")
    job = follow("copied", {"k": 2, "a": "x"})
    wait_reports(c, {"unfilled_columns": "`a`"})
    send("copied", {"k": 3, "a": "x", "b": "y"})
    wait_reports(c, {"unfilled_columns": "`a`, `b`"})
    dismiss(job)
