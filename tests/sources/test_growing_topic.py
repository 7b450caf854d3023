# SPDX-License-Identifier: Apache-2.0
"""Change events from a real Kafka broker whose topic gains partitions."""

import re
import time

import pytest
from confluent_kafka import Producer, TopicPartition, admin

import tide
from change_stream import PLACEHOLDER, ChangeStream, create_table
from routine_load import Job

ENVELOPE = {"envelope": "debezium"}


class Topic(ChangeStream):
    def __init__(self, kafka, name, partitions):
        super().__init__(partitions)
        self.kafka, self.name, self.sent = kafka, name, 0
        self.time_ms = 1000 * int(time.time())  # within the broker's retention
        self.admin = admin.AdminClient(kafka.client_config)
        kafka.create_topic(name, partitions)

    def flush(self):
        producer = Producer({**self.kafka.client_config, "enable.idempotence": True})
        for partition, key, value, time_ms in self.records[self.sent :]:
            producer.produce(self.name, value, key, partition, timestamp=time_ms)
        assert producer.flush(tide.DEADLINE_S) == 0
        self.sent = len(self.records)

    def grow(self):
        self.flush()
        self.partitions += 1
        grown = self.admin.create_partitions([admin.NewPartitions(self.name, self.partitions)])
        grown[self.name].result(tide.DEADLINE_S)
        tide.wait_until(
            "Kafka lists the partition",
            lambda: len(self.admin.list_topics().topics[self.name].partitions) == self.partitions,
        )

    def delete_before(self, offset):
        for deleted in self.admin.delete_records([TopicPartition(self.name, 0, offset)]).values():
            deleted.result(tide.DEADLINE_S)


def test_topic_grows_while_the_job_is_paused_and_while_it_runs(cluster, kafka):
    c, r, topic = cluster(1, 3), tide.seeded_random(), Topic(kafka, "growing", 2)
    c.sql("CREATE DATABASE d")
    create_table(c, "growing")
    for k in range(1000):
        topic.write(k, "first")
    topic.flush()
    job = Job(c, kafka.address, "growing", **ENVELOPE)
    topic.check(job)

    job.control("PAUSE")
    for k in range(1000):
        topic.write(k, "second")
    topic.grow()
    for k in range(1000):
        topic.write(k)
    topic.flush()
    job.control("RESUME")
    topic.check(job)

    for step in range(20):
        topic.write_randomly(r, keys=1000, count=2000)
        topic.grow() if step % 7 == 3 else topic.flush()
    topic.check(job)
    assert c.status("/api/_load_errors")["loads"] == []


def load_first_row(c, kafka, name):
    """Returns a topic whose job has loaded one row and stopped. Later events have lower timestamps."""
    topic = Topic(kafka, name, 1)
    c.sql("CREATE DATABASE d")
    create_table(c, name)
    topic.write(1, "first")
    topic.flush()
    job = Job(c, kafka.address, name, **ENVELOPE)
    topic.check(job)
    job.control("STOP")
    topic.time_ms -= 60_000
    topic.send(9, None)
    return topic


@pytest.mark.parametrize("start", ["number", "end", "altered"])
def test_later_offset_wins_after_unread_messages(cluster, kafka, start):
    c = cluster(1, 1)
    topic = load_first_row(c, kafka, name := f"from_{start}")
    topic.flush()
    offset = {"number": 2, "end": "OFFSET_END", "altered": 99}[start]
    job = Job(
        c, kafka.address, name, source={"kafka_partitions": 0, "kafka_offsets": offset}, **ENVELOPE
    )
    if start == "altered":
        job.wait_paused("out of range")
        job.resume_with({"kafka_partitions": 0, "kafka_offsets": 2})
    job.wait("it has its offset", lambda row: row["Progress"].get("0") == "1")
    topic.write(1, "second")
    topic.flush()
    topic.check(job)
    assert c.sql(f"SELECT kafka_time FROM d.{name}")["data"] == [[topic.records[0][3]]]


def test_later_offset_wins_after_deleted_messages(cluster, kafka):
    c = cluster(1, 1)
    topic = load_first_row(c, kafka, "deleted")
    topic.write(1, "second")
    topic.flush()
    topic.delete_before(1)
    job = Job(c, kafka.address, "deleted", **ENVELOPE)
    job.wait("it pauses or ends", lambda r: r["State"] == "PAUSED" or r["Progress"].get("0") == "2")
    if job.show()["State"] == "PAUSED":
        highest = topic.records[0][3]
        job.resume_with({"kafka_partitions": 0, "kafka_offsets": 1, "kafka_sequences": highest})
    topic.check(job)


@pytest.mark.parametrize("hidden", [0, 1])
def test_skipped_message_of_the_year_2100(cluster, kafka, hidden):
    """A search by time cannot see the messages between that one and the job's offset."""
    c, name = cluster(1, 1), f"future{hidden}"
    topic = load_first_row(c, kafka, name)
    setting = admin.ConfigEntry(
        "message.timestamp.after.max.ms",
        str(2**63 - 1),
        incremental_operation=admin.AlterConfigOpType.SET,
    )
    resource = admin.ConfigResource("topic", name, incremental_configs=[setting])
    topic.admin.incremental_alter_configs([resource])[resource].result(tide.DEADLINE_S)
    tide.wait_until(
        "the broker has the setting",
        lambda: (
            topic.admin.describe_configs([resource])[resource].result()[setting.name].value
            == setting.value
        ),
    )
    topic.records.append((0, None, None, 4_102_444_800_000))
    for _ in range(hidden):
        topic.send(9, None)
    source = {"kafka_partitions": 0, "kafka_offsets": len(topic.records)}
    topic.write(1, "second")
    topic.flush()
    job = Job(c, kafka.address, name, source=source, **ENVELOPE)
    if hidden:
        job.wait_paused("offset 2 is over an hour ahead")
        job.resume_with(source | {"kafka_sequences": topic.records[0][3]})
    topic.check(job)
    assert c.sql(f"SELECT kafka_time FROM d.{name}")["data"] == [[topic.records[0][3]]]


def test_remedy_for_a_job_without_a_sequence_column(cluster, kafka):
    """Runs the statements of the guide."""
    c, topic = cluster(), Topic(kafka, "app.public.orders", 1)
    guide = (tide.SOURCE / "docs/guide/debezium.md").read_text()
    scripts = re.findall(r"```sql\n(.*?)```", guide.replace("localhost:9092", kafka.address), re.S)

    def run(script):
        for statement in re.sub(r"--.*", "", script).split(";")[:-1]:
            c.sql(statement)

    def send(op, keys, total, note):
        for k in keys:
            topic.send(k, {"op": op, "after": {"id": k, "total": total, "note": note}})
        topic.flush()

    def wait_rows(expected):
        query = "SELECT CAST(total AS INT), note, count(*) FROM shop.orders GROUP BY 1, 2"
        tide.wait_until("the rows are loaded", lambda: c.sql(query)["data"] == expected)

    def reason():
        result = c.sql("SHOW ROUTINE LOAD FOR shop.orders_changes")
        names = [column["name"] for column in result["meta"]]
        return result["data"][0][names.index("ReasonOfStateChanged")]

    topic.key_column = "id"
    c.sql("CREATE DATABASE shop")
    send("r", range(100), 1, "first")
    run(scripts[0])
    wait_rows([[1, "first", 100]])
    topic.delete_before(100)  # the snapshot has expired

    c.sql("PAUSE ROUTINE LOAD FOR shop.orders_changes")
    send("u", range(100), 2, "second")
    topic.grow()
    send("u", range(100), 3, PLACEHOLDER)
    c.sql("RESUME ROUTINE LOAD FOR shop.orders_changes")
    assert "has grown to 2 partitions" in tide.wait_until("the job pauses", reason)
    wait_rows([[1, "first", 100]])
    run(next(script for script in scripts if "kafka_time" in script))
    run(next(script for script in scripts if "REPLACE WITH" in script))
    assert "set kafka_sequences" in tide.wait_until("the new job pauses", reason)
    run(next(script for script in scripts if "kafka_sequences" in script))
    wait_rows([[3, "second", 100]])
