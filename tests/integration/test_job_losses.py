# SPDX-License-Identifier: Apache-2.0
"""A Routine Load pauses rather than lose data, and reports the bad rows that it may skip."""

import contextlib
import json
import re

import pytest

import kafka_log
import kafka_mock
import tide
from routine_load import (
    Job,
    apply_snapshot_remedy,
    pairs,
    reports,
    start,
    wait_reports,
    wait_snapshot_remedy,
    with_rejected_table,
)

PROPERTIES = (
    ") PROPERTIES ('enable_unique_key_merge_on_write' = 'true', 'function_column.%s' = '%s')"
)
SEQUENCE_COLUMN = ", `when` BIGINT" + PROPERTIES % ("sequence_col", "when")
HIDDEN_SEQUENCE = PROPERTIES % ("sequence_type", "BIGINT")
# A job for a table with rows needs these properties, because the mock cannot rule out compaction.
FROM_START = {"kafka_partitions": 0, "kafka_offsets": 0, "kafka_sequences": 1}


def gauge(c, name):
    [value] = re.findall(
        f"tidegate_routine_load_{name}{{.*}} (.*)", c.leader().get("/metrics").text()
    )
    return int(value)


def wait_read(job, count):
    """Waits until the job has passed so many messages, and returns its Statistic."""

    def has_read(row):
        return sum(int(at) + 1 for at in row["Progress"].values() if at.isdigit()) == count

    return job.wait(f"{count} messages are read", has_read)["Statistic"]


def problems(c):
    """The detail of each problem's first table."""
    listed = c.status("/api/status")["problems"]
    return {p["name"]: p["tables"][0].get("detail") for p in listed if p.get("tables")}


def alter(job, **properties):
    job.control("PAUSE")
    job.resume_with(**properties)


@pytest.mark.parametrize(
    "limit, fate",
    [({"rejected_table": "bad"}, "in its rejected_table"), ({"max_filter_ratio": 1}, "discarded")],
)
def test_bad_rows_without_any_good_row(cluster, broker, limit, fate):
    c = with_rejected_table(cluster())
    broker.create_topic("t")
    broker.produce("t", ['{"k":1}', '{"k":100}'])
    job = start(c, broker.address, "t", "WHERE k < 100", format="json", max_batch_rows=2, **limit)
    assert wait_read(job, 2)["unselectedRows"] == 1
    assert gauge(c, "losing_values") == 0

    broker.produce("t", ["\0avro", "\0avro"])
    wait_reports(c, {"losing_values": f"2 bad rows {fate}"})
    assert gauge(c, "losing_values") == 1
    alter(job, max_batch_rows=1)
    assert gauge(c, "losing_values") == 0

    broker.produce("t", [None], key="1")
    assert wait_read(job, 5)["skippedMessages"] == gauge(c, "skipped_messages_total") == 1
    assert gauge(c, "losing_values") == 0  # a table without a key has no row to delete


def test_new_job_reads_the_messages_that_its_topic_has(cluster, broker):
    broker.create_topic("t", 2)
    broker.produce("t", ["1\ta"])
    broker.produce("t", ["2\tb"], 1)
    default = {"property.kafka_default_offsets": None}
    c = cluster()
    whole = start(c, broker.address, "t", source=default)
    listed = {"kafka_topic": "t", "kafka_partitions": 1, **default}
    start(c, broker.address, "u", source=listed).wait_keys([2])
    whole.wait_keys([1, 2])


@pytest.mark.parametrize(
    "limit", [{}, {"max_error_number": 100}, {"exact": "true", "max_filter_ratio": 1}]
)
def test_unknown_field_pauses_the_job(cluster, broker, limit):
    broker.create_topic("t")
    broker.produce("t", ['{"k":1}', '{"k":2,"v":1,"w":5}'])
    c = cluster()
    job = start(c, broker.address, "t", format="json", **limit)
    paused = job.wait_paused("no column takes the field 'w'")
    assert (paused["Progress"], paused["Statistic"]["errorRows"]) == ({"0": "0"}, 0)
    c.sql("ALTER ROUTINE LOAD FOR d.t COLUMNS (k, v, w)")
    job.control("RESUME")
    job.wait_keys([1, 2])

    broker.produce("t", ['{"k":3,"x":5}'])
    job.wait_paused("no column takes the field 'x'")
    job.resume_with(ignore_unknown_fields="true")
    row = job.wait_keys([1, 2, 3])
    assert json.loads(row["JobProperties"])["ignore_unknown_fields"] == "true"


def test_new_job_follows_a_lenient_table(cluster, broker):
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT, v TINYINT) PROPERTIES ('exact' = 'false')")
    broker.produce("t", ["1\t300"])
    assert Job(c, broker.address, "t").wait_keys([1])["Statistic"]["changedValues"] == 1


def test_tombstone_for_a_unique_table(cluster, broker):
    c = with_rejected_table(cluster())
    c.sql("CREATE TABLE d.t (k INT PRIMARY KEY, v STRING)")
    broker.create_topic("t")
    broker.produce("t", ["1\ta", "", None], key="1")
    broker.produce("t", [None, "2\tb"])
    broker.produce("t", [None, "3\tc"], key=b"\xff2")
    job = Job(c, broker.address, "t", rejected_table="bad", max_error_number=100)
    reason = job.wait_paused(
        'offset 2: the job cannot delete the row of the tombstone with the key "1"'
    )
    assert reason["Progress"] == {"0": "1"}

    c.sql("DELETE FROM d.t WHERE k = 1")
    [skip] = re.findall(r"FROM KAFKA \(.*?\)", reason["ReasonOfStateChanged"])
    c.sql(f"ALTER ROUTINE LOAD FOR d.t {skip}")
    job.control("RESUME")
    job.wait_paused("offset 5: the job cannot delete the row of the tombstone with the key 0x")
    job.resume_with(ignore_tombstones="true")
    wait_read(job, 7)
    c.wait_published()
    assert sorted(row[0] for row in c.scan("t")) == ["2", "3"]
    assert reports(c) == {}


@pytest.mark.long
def test_path_that_stops_matching(cluster, broker):
    """$.never has never matched, and $.v matches only null. Each partition has a task."""
    c = cluster(3, 1)
    broker.create_topic("t", 2)
    paths = '["$.k", "$.v", "$.never"]'
    job = start(
        c,
        broker.address,
        "t",
        "COLUMNS (k, v, never)",
        format="json",
        jsonpaths=paths,
        max_batch_rows=700,
        desired_concurrent_number=2,
    )
    sent = 0

    def send(*partitions):
        nonlocal sent
        for partition, values in enumerate(partitions):
            broker.produce("t", values, partition)
            sent += len(values)
        return wait_read(job, sent)["unmatchedPaths"]

    match, miss = '{"k":1,"v":null}', '{"k":1}'
    assert send([miss, match + miss * 5000, miss * 5000]) == ""  # rows do not count
    assert send([miss] * 2000, [miss] * 2000) == ""
    alter(job, max_batch_rows=900)
    leader = c.leader()
    leader.kill()
    leader.start()
    assert send([miss] * 2999, [miss] * 2999) == ""
    assert send([miss]) == "$.v"
    job.wait_paused("the paths are $.v")
    assert gauge(c, "unmatched_paths") == 1
    job.control("RESUME")
    assert send([miss]) == ""

    alter(job, ignore_unknown_fields="true")
    assert send([match]) == ""
    assert send([miss] * 5000, [miss] * 5000) == "$.v"
    assert send([miss]) == "$.v"

    c.sql("ALTER TABLE d.t SET ('exact' = 'true')")  # which no job can relax
    job.wait_paused("'ignore_unknown_fields' = 'true' on the table")


class Source:
    """Sends the events of a table (k INT PRIMARY KEY) as Debezium does."""

    def __init__(self, c, broker, partitions, definition=")", source=None):
        self.broker, self.partitions, self.sent = broker, partitions, 0
        broker.create_topic("t", partitions)
        c.sql("CREATE DATABASE d")
        c.sql(f"CREATE TABLE d.t (k INT PRIMARY KEY, v INT{definition}")
        self.job = Job(
            c,
            broker.address,
            "t",
            source=source,
            envelope="debezium",
            max_batch_rows=2,
            desired_concurrent_number=partitions,
        )

    def send(self, op, keys, ends=True, **source):
        """Returns whether the job then knows of a new snapshot. Unless it `ends`, a snapshot says
        that it has further events."""
        for k in keys:
            image = {"before" if op == "d" else "after": {"k": k}}
            if op == "r" and source.get("snapshot") != "incremental":
                source["snapshot"] = "last" if ends and k == keys[-1] else "true"
            event = json.dumps({"op": op, "source": {"ts_ms": self.sent, **source}, **image})
            values = [event, None] if op == "d" else [event]
            self.broker.produce("t", values, k % self.partitions, json.dumps({"k": k}))
            self.sent += len(values)
        return wait_read(self.job, self.sent)["newSnapshotTimestamp"] != 0

    def keys(self):
        return sorted(int(row[0]) for row in self.job.c.scan("t"))


@pytest.mark.long
@pytest.mark.parametrize(
    "partitions, definition",
    [(1, ")"), (2, SEQUENCE_COLUMN), (1, HIDDEN_SEQUENCE)],
    ids=["none", "visible", "hidden"],
)
def test_new_snapshot_and_its_remedy(cluster, broker, partitions, definition):
    c = cluster()
    source = Source(c, broker, partitions, definition)
    assert not source.send("r", range(8), lsn=100)
    assert not source.send("d", [0], lsn=101)
    assert not source.send("r", [1, 2, 3, 4], snapshot="incremental")
    assert (gauge(c, "losing_values"), gauge(c, "new_snapshot")) == (0, 0)

    assert source.send("r", [5, 2], ends=False, lsn=200)
    alter(source.job, max_batch_rows=1)  # which accepts nothing
    dismiss = f"ALTER ROUTINE LOAD FOR {source.job.name} PROPERTIES ('dismiss' = 'new_snapshot')"
    assert "invalid 'dismiss'" in c.sql(dismiss, "d", fails=True)
    assert source.send("r", [1], ends=False, lsn=200)
    assert source.send("r", [6], lsn=200)
    wait_snapshot_remedy(source.job)
    for node in c.nodes():
        node.stop()
    c.start_stopped()
    c.wait_probes()
    c.sql("RESUME ALL ROUTINE LOAD", "d")
    tide.wait_until("the table is overdue", lambda: "routine_load_overdue" in problems(c))
    assert gauge(c, "overdue") == 1
    assert source.keys() == list(range(1, 8))
    assert ("DELETE" in apply_snapshot_remedy(source.job)) == (definition != ")")
    assert not source.send("c", [10], lsn=202)
    assert source.keys() == [1, 2, 5, 6, 10]
    tide.wait_until("the table is current", lambda: "routine_load_overdue" not in problems(c))

    assert source.send("r", [1], lsn=300)
    wait_snapshot_remedy(source.job)
    assert gauge(c, "new_snapshot") == 1


def test_first_snapshot_of_a_table_with_copied_rows(cluster, broker):
    c = cluster()
    source = Source(c, broker, 1, SEQUENCE_COLUMN, FROM_START)
    c.sql("INSERT INTO d.t VALUES (1, 0, 0), (7, 0, 0)")
    assert source.send("r", [1, 2], lsn=100)
    apply_snapshot_remedy(source.job)
    c.wait_published()
    assert source.keys() == [1, 2]


def test_no_statement_removes_the_rows_of_another_job(cluster, broker):
    c = cluster()
    source = Source(c, broker, 1, SEQUENCE_COLUMN)
    assert not source.send("r", [1, 2], lsn=100)
    broker.create_topic("shard")
    broker.produce("shard", ['{"op": "c", "after": {"k": 100}}'])
    c.sql(
        "CREATE ROUTINE LOAD d.shard ON t PROPERTIES ('envelope' = 'debezium') "
        f"FROM KAFKA ('kafka_broker_list' = '{broker.address}', 'kafka_topic' = 'shard', "
        f"{pairs(FROM_START)})"
    )
    assert source.send("r", [1], lsn=200)
    remedy = wait_snapshot_remedy(source.job)
    assert remedy == "compare the table with its sources, since another job loads it too"


@pytest.mark.long
def test_no_statement_removes_the_rows_of_skipped_events(cluster, broker):
    c = cluster()
    source = Source(c, broker, 1, SEQUENCE_COLUMN)
    assert not source.send("r", [1, 2, 3, 4], lsn=100)
    assert source.send("r", [1], ends=False, lsn=200)
    source.job.control("PAUSE")
    broker.produce("t", [json.dumps({"op": "r", "source": {"lsn": 200}, "after": {"k": 2}})])
    source.sent += 1
    source.job.resume_with({"kafka_partitions": 0, "kafka_offsets": source.sent})
    assert source.send("r", [3], lsn=200)
    remedy = wait_snapshot_remedy(source.job)
    assert remedy == "take another snapshot, since the job may lack a part of this one"

    source.job.control("RESUME")
    assert source.send("r", [1, 2, 3], lsn=300)
    assert "DELETE" in apply_snapshot_remedy(source.job)
    c.wait_published()
    assert source.keys() == [1, 2, 3]


@pytest.mark.parametrize(
    "first, second",
    [
        ({"file": "binlog.000001", "pos": 4}, {"file": "binlog.000002", "pos": 4}),
        ({"commit_lsn": "00000027:00000758:0005"}, {"commit_lsn": "00000027:00000ac0:0002"}),
        ({"commit_lsn": None, "scn": "2122185"}, {"commit_lsn": None, "scn": "2122186"}),
    ],
)
def test_snapshots_differ_by_their_position(cluster, broker, first, second):
    source = Source(cluster(), broker, 1)
    assert not source.send("r", [1, 2], **first)
    assert source.send("r", [1, 2], **second)


@pytest.mark.long
def test_job_pauses_before_a_gap_that_may_have_held_a_delete(cluster, broker):
    """The table has rows of any age, so the job counts as far behind."""

    def append(op, k, **source):
        event = json.dumps({"op": op, "source": source, "after": {"k": k}})
        log.append([event.encode()], json.dumps({"k": k}).encode())

    log = kafka_log.Log("none")
    for k in 1, 3, 4:
        log.end += 1  # what compaction has removed
        append("c", k)
    c = cluster()
    c.sql("CREATE DATABASE d")
    c.sql("CREATE TABLE d.t (k INT PRIMARY KEY)")
    c.sql("INSERT INTO d.t VALUES (2)")
    with contextlib.closing(kafka_mock.FillingProxy(broker, "t", [log])) as proxy:
        job = Job(c, proxy.address, "t", envelope="debezium", max_batch_rows=1)
        paused = job.wait_paused("let Debezium take a new snapshot")
        assert paused["Statistic"]["loadedRows"] == 0 and c.scan("t") == [["2"]]
        tide.wait_until("the table is overdue", lambda: "routine_load_overdue" in problems(c))

        for k in 1, 3, 4:
            append("r", k, lsn=9, snapshot="last" if k == 4 else "true")
        job.control("RESUME")  # once, for all gaps of the backlog
        apply_snapshot_remedy(job)
        job.wait_loaded(9)
        c.wait_published()
        assert sorted(c.scan("t")) == [["1"], ["3"], ["4"]]


def refusals(c):
    """The detail of each job that the status names while the cluster is below level 6."""
    listed = c.status("/api/status")["problems"]
    tables = [t for p in listed if p["name"] == "upgrade_refuses_writes" for t in p["tables"]]
    return {table["name"]: table["detail"] for table in tables if table.get("name")}


def raise_level(c):
    for node in c.coordinators:
        node.stop()
        node.set_option("hold_feature_level", "false")
    c.start_stopped()
    c.wait_probes()
    tide.wait_until("the level rises", lambda: c.leader().metric("tidegate_feature_level") == 6)


@pytest.mark.long
def test_new_snapshot_from_level_5_pauses_the_job_after_the_rise(cluster, broker):
    c = cluster(coordinator=["hold_feature_level=true"])
    source = Source(c, broker, 1, SEQUENCE_COLUMN)
    assert not source.send("r", [1, 2], lsn=100)
    assert source.send("r", [1], lsn=200)
    assert source.send("c", [3], lsn=201)
    tide.wait_until("the status has it", lambda: "remedy: DELETE" in str(refusals(c)))
    source.job.control("PAUSE")
    raise_level(c)
    tide.wait_until("the table is overdue", lambda: "routine_load_overdue" in problems(c))
    source.job.control("RESUME")
    apply_snapshot_remedy(source.job)
    c.wait_published()
    assert source.keys() == [1, 3]


@pytest.mark.long
def test_only_choices_made_at_level_5_outlast_the_rise(cluster, broker):
    c = cluster(coordinator=["hold_feature_level=true"])
    c.sql("CREATE DATABASE d")
    broker.create_topic("t")
    jobs = {}
    for name in "stored", "chosen":
        c.sql(f"CREATE TABLE d.{name} (k INT PRIMARY KEY, v INT)")
        source = {"kafka_topic": "t"}
        jobs[name] = Job(c, broker.address, name, source=source, format="json", max_error_number=9)
    alter(jobs["chosen"], ignore_unknown_fields="true", ignore_tombstones="true")
    broker.produce("t", ['{"k":1,"w":5}', None], key="1")
    for job in jobs.values():
        wait_read(job, 2)
    expected = "1 tombstone or empty message skipped, 1 value of an unknown field ignored"
    tide.wait_until("the status names one job", lambda: refusals(c) == {"stored": expected})

    raise_level(c)
    broker.produce("t", ['{"k":2,"w":5}', None], key="2")
    paused = jobs["stored"].wait_paused("no column takes the field 'w'")
    assert "ignore_unknown_fields" not in paused["JobProperties"]
    assert wait_read(jobs["chosen"], 4)["loadedRows"] == 2
    assert refusals(c) == {}
