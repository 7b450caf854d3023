# SPDX-License-Identifier: Apache-2.0
"""Routine Load from a real Kafka broker. TIDEGATE_TEST_SHORT shortens the test with kills."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import re
import threading
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition, admin

import kafka_broker
import kafka_mock
import tide
from change_stream import ChangeStream, create_table
from routine_load import Job, messages, start

PASSWORD = "correct-horse-battery"
LOGIN_MODULES = "org.apache.kafka.common.security"


def results(futures):
    return [future.result(tide.DEADLINE_S) for future in futures.values()]


def secure_listeners(broker):
    """Adds a listener for SASL over TLS, and one that needs a client certificate."""
    certs = broker.folder / "certs"
    tide.run("tidegate", "cert", "create-ca", "--dir", certs)
    tide.run("tidegate", "cert", "create-node", "--dir", certs, "--name", "node", "127.0.0.1")
    broker.pem = {path.name: path.read_text() for path in certs.iterdir()}
    (certs / "keystore").write_text(broker.pem["node.key"] + broker.pem["node.crt"])
    broker.sasl, broker.mutual = (f"127.0.0.1:{port}" for port in broker.ports.spare[2:4])
    broker.properties["listeners"] += f",SASL_SSL://{broker.sasl},SSL://{broker.mutual}"
    broker.properties |= {
        "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,"
        "SASL_SSL:SASL_SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": certs / "keystore",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": certs / "ca.crt",
        "listener.name.ssl.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f"{LOGIN_MODULES}.plain.PlainLoginModule "
        f'required user_ann="{PASSWORD}";',
        "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": f"{LOGIN_MODULES}.scram."
        "ScramLoginModule required;",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
    }


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    """Authenticated users may only read the topics whose names begin with "granted"."""
    with contextlib.closing(kafka_broker.Broker(tmp_path_factory.mktemp("kafka"))) as broker:
        secure_listeners(broker)
        broker.properties |= {
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "log.cleaner.enable": "true",
            "log.cleaner.backoff.ms": 200,
            "log.cleaner.dedupe.buffer.size": 4 << 20,
            "log.retention.ms": -1,
        }
        broker.start()
        broker.admin = admin.AdminClient({**broker.client_config, "log_level": 0})
        scram = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
        user = admin.UserScramCredentialUpsertion("ann", scram, PASSWORD.encode())
        results(broker.admin.alter_user_scram_credentials([user]))
        grant = admin.AclBinding("topic", "granted", "prefixed", "User:*", "*", "read", "allow")
        results(broker.admin.create_acls([grant]))
        yield broker


def filled(kafka, topic, keys):
    kafka.create_topic(topic)
    kafka.produce(topic, messages(keys))
    return topic


def test_documentation(cluster, kafka):
    c = cluster()
    text = (tide.SOURCE / "docs/guide/routine-load.md").read_text()
    kafka.create_topic("orders")
    kafka.produce("orders", re.findall(r"echo '(.*)'", text))
    script = re.search(r"```sql\n(.*?);\n```", text, re.S)[1]
    for statement in script.replace("localhost:9092", kafka.address).split(";"):
        c.sql(statement)
    assert tide.wait_until("the row is visible", lambda: c.scan("orders", db="shop")) == [
        ["1", "Oslo", "12.50"]
    ]


def test_start_offsets_and_new_partitions(cluster, kafka):
    c = cluster(1, 2)
    kafka.create_topic("offsets")
    producer = Producer({**kafka.client_config, "enable.idempotence": True})
    for second, value in enumerate(messages(range(3))):
        producer.produce("offsets", value, timestamp=(1_600_000_000 + second) * 1000)
    assert producer.flush(tide.DEADLINE_S) == 0
    firsts = {
        "OFFSET_BEGINNING": 0,
        "2020-09-13 12:26:41": 1,
        "OFFSET_END": 3,
        "2100-01-01 00:00:00": 3,
    }
    jobs = {}
    for offset, first in firsts.items():
        source = {"kafka_topic": "offsets", "property.kafka_default_offsets": offset}
        job = start(c, kafka.address, f"t{len(jobs)}", source=source, timezone="UTC")
        job.wait("it has its offsets", lambda r: r["State"] == "RUNNING")
        jobs[job] = first
    kafka.produce("offsets", messages([3]))
    results(kafka.admin.create_partitions([admin.NewPartitions("offsets", 2)]))
    tide.wait_until(
        "Kafka lists it", lambda: 1 in kafka.admin.list_topics().topics["offsets"].partitions
    )
    kafka.produce("offsets", messages([4]), partition=1)
    for job, first in jobs.items():
        job.wait_keys(range(first, 5))


def test_only_committed_transactions_are_loaded(cluster, kafka):
    kafka.create_topic("txns")
    producer = Producer({**kafka.client_config, "transactional.id": "txns"})
    producer.init_transactions(tide.DEADLINE_S)

    def begin(keys):
        producer.begin_transaction()
        for value in messages(keys):
            producer.produce("txns", value)
        assert producer.flush(tide.DEADLINE_S) == 0

    begin([1, 2])
    producer.abort_transaction()
    begin([3])
    producer.commit_transaction()
    begin([4])
    job = start(cluster(), kafka.address, "txns")
    job.wait_keys([3])
    version = job.version()
    producer.abort_transaction()
    job.wait("it passes the marker", lambda r: (r["Progress"], r["Lag"]) == ({"0": "6"}, {"0": 0}))
    assert job.version() == version
    begin([5])
    producer.commit_transaction()
    job.wait_keys([3, 5])


class Compacted:
    """A topic in which each message has a segment of its own, and an old timestamp."""

    def __init__(self, kafka, topic, delete_retention_ms=86_400_000):
        self.kafka, self.topic = kafka, topic
        config = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
        config["delete.retention.ms"] = str(delete_retention_ms)
        results(kafka.admin.create_topics([admin.NewTopic(topic, 1, config=config)]))
        self.producer = Producer({**kafka.client_config, "enable.idempotence": True})

    def put(self, keys, first):
        """Adds a message for each letter. Their rows are numbered from `first`."""
        for number, key in enumerate(keys, first):
            self.producer.produce(self.topic, f"{number}\tv", key, timestamp=(number + 1) * 1000)
            assert self.producer.flush(tide.DEADLINE_S) == 0

    def send(self, stream, change, *args):
        """Calls a method of the ChangeStream that makes one record, and adds that."""
        stream.time_ms += 1000
        change(*args)
        _, key, value, time_ms = stream.records[-1]
        self.producer.produce(self.topic, value, key, timestamp=time_ms)
        assert self.producer.flush(tide.DEADLINE_S) == 0

    def reconfigure(self, config):
        """Replaces all settings, and waits until the broker reports the new ones."""
        resource = admin.ConfigResource("topic", self.topic, config)
        results(self.kafka.admin.alter_configs([resource]))

        def is_applied():
            found = self.kafka.admin.describe_configs([resource])[resource].result()
            return all(found[name].value == value for name, value in config.items())

        tide.wait_until("the settings apply", is_applied)

    def wait_removed(self, *offsets, meanwhile=lambda: None):
        config = {**self.kafka.client_config, "group.id": self.topic, "fetch.wait.max.ms": 10}
        with contextlib.closing(Consumer(config)) as consumer:

            def is_removed(offset):
                meanwhile()
                consumer.assign([TopicPartition(self.topic, 0, offset)])
                return consumer.poll(tide.DEADLINE_S).offset() > offset

            tide.wait_until("Kafka compacts", lambda: all(map(is_removed, offsets)))


def test_compaction_leaves_gaps_and_removes_the_last_loaded_message(cluster, kafka):
    topic = Compacted(kafka, "compacted")
    topic.put("a", 1)
    job = start(cluster(), kafka.address, "compacted")
    job.wait_keys([1])
    job.control("PAUSE")
    topic.put("aab", 2)
    topic.wait_removed(0, 1)
    job.control("RESUME")
    job.wait_keys([1, 3, 4])


def test_compaction_pauses_a_job_only_if_it_removes_both_known_messages(cluster, kafka):
    topic = Compacted(kafka, "spare")
    topic.put("abc", 0)
    job = start(cluster(), kafka.address, "spare")
    job.wait_keys([0, 1, 2])
    job.control("PAUSE")
    topic.put("cd", 3)
    topic.wait_removed(2)
    job.control("RESUME")
    job.wait_keys(range(5))
    job.control("PAUSE")
    topic.put("ade", 5)
    topic.wait_removed(0, 4)
    job.control("RESUME")
    row = job.wait("the batch ends", lambda r: r["State"] == "PAUSED" or r["Progress"]["0"] != "4")
    assert "before offset 5 of partition 0: either compaction" in row["ReasonOfStateChanged"]
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": 5})
    job.wait_keys(range(8))


def test_compaction_does_not_pause_a_job_with_a_backlog(cluster, kafka):
    topic = Compacted(kafka, "backlog")
    topic.put("abc", 0)
    topic.producer.produce("backlog", "bad\trow\t!", "x", timestamp=4000)  # stops the job here
    topic.put("defgh", 4)
    job = start(cluster(), kafka.address, "backlog", max_batch_rows=3)
    job.wait_paused("too many filtered rows")
    topic.put("aci", 9)
    topic.wait_removed(0, 2)
    job.resume_with(max_error_number=1)
    job.wait_keys([0, 1, 2, *range(4, 12)])


@pytest.mark.parametrize("offset", ["OFFSET_BEGINNING", 3])
def test_later_offset_wins_after_compacted_messages(cluster, kafka, offset):
    """A row and a deleted row have the timestamps of messages that compaction has removed."""
    c, name = cluster(1, 1), f"outdated_{offset}".lower()
    topic, stream = Compacted(kafka, name), ChangeStream(1)

    def send(step_ms, change, *args):
        stream.time_ms += step_ms
        change(*args)
        _, key, value, time_ms = stream.records[-1]
        topic.producer.produce(name, value, key, timestamp=time_ms)
        assert topic.producer.flush(tide.DEADLINE_S) == 0

    c.sql("CREATE DATABASE d")
    create_table(c, name)
    send(0, stream.write, 1, "first")
    send(0, stream.write, 2, "first")
    send(10_000, lambda: stream.delete(2, has_event=False))
    earlier = Job(c, kafka.address, name, envelope="debezium")
    stream.check(earlier)
    earlier.control("STOP")
    positions = earlier.positions()
    send(-60_000, stream.write, 1, "second")
    send(0, stream.write, 2, "inserted again")
    send(120_000, stream.write, 3, "in a new segment")
    topic.wait_removed(0, 1, 2)

    source = {"kafka_partitions": 0, "kafka_offsets": offset}
    job = Job(c, kafka.address, name, source=source, envelope="debezium")
    job.wait_paused("the topic is compacted")
    job.resume_with(positions)
    stream.check(job)


@pytest.mark.parametrize(
    "name, before_resume",
    [
        ("kept", {}),
        ("removed", {}),
        ("raised", {"cleanup.policy": "compact", "delete.retention.ms": "86400000"}),
        ("turned_off", {"cleanup.policy": "delete", "retention.ms": "-1"}),
    ],
)
def test_delete_that_compaction_removed_unread_pauses_the_job(cluster, kafka, name, before_resume):
    c, name, keeps_tombstone = cluster(1, 1), f"tombstone_{name}", name == "kept"
    topic = Compacted(kafka, name, 86_400_000 if keeps_tombstone else 100)
    stream = ChangeStream(1)
    c.sql("CREATE DATABASE d")
    create_table(c, name)
    for k in 1, 2, 3:
        topic.send(stream, stream.write, k, "first")
    job = Job(c, kafka.address, name, envelope="debezium")
    stream.check(job)
    job.control("PAUSE")
    topic.send(stream, lambda: stream.delete(2, has_event=False))
    for value in "abc":
        topic.send(stream, stream.write, 4, value)
    # Kafka removes a tombstone only in a second pass, and each pass needs a new segment.
    topic.wait_removed(
        4 if keeps_tombstone else 3, meanwhile=lambda: topic.send(stream, stream.write, 4, "d")
    )
    if before_resume:
        topic.reconfigure(before_resume)
    job.control("RESUME")
    if keeps_tombstone:
        stream.check(job)
        create_table(c, "late")
        late = Job(c, kafka.address, "late", source={"kafka_topic": name}, envelope="debezium")
        stream.check(late)
        return
    assert job.wait_paused("take a new snapshot")["Statistic"]["loadedRows"] == 3
    if not before_resume:  # while the retention is that short, no gap can be accepted
        job.control("RESUME")
        assert job.wait_paused("delete.retention.ms")["Statistic"]["loadedRows"] == 3
        topic.reconfigure({"cleanup.policy": "compact", "delete.retention.ms": "86400000"})
    job.control("RESUME")
    job.wait_loaded(4)


@pytest.mark.parametrize(
    "name, config, pauses",
    [
        ("rewound", {"cleanup.policy": "compact"}, True),
        ("rewound_raised", {"cleanup.policy": "compact", "delete.retention.ms": 2**62}, True),
        ("rewound_uncompacted", {"cleanup.policy": "delete"}, False),
        ("granted_rewound", {"cleanup.policy": "delete"}, True),
    ],
)
def test_old_gap_after_offsets_were_set_back(cluster, kafka, name, config, pauses):
    """The gaps are markers of transactions. The user of a "granted" topic lacks DescribeConfigs."""
    results(kafka.admin.create_topics([admin.NewTopic(name, 1, config=config)]))
    producer = Producer({**kafka.client_config, "transactional.id": name})
    producer.init_transactions(tide.DEADLINE_S)
    stream = ChangeStream(1)
    for k in 1, 2:
        stream.write(k, "v")
        _, key, value, time_ms = stream.records[-1]
        producer.begin_transaction()
        producer.produce(name, value, key, timestamp=time_ms)
        producer.commit_transaction(tide.DEADLINE_S)
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    create_table(c, name)
    address, source = (kafka.sasl, sasl(kafka)) if "granted" in name else (kafka.address, None)
    job = Job(c, address, name, source=source, envelope="debezium")
    job.wait_loaded(2)
    job.alter({"kafka_partitions": 0, "kafka_offsets": 0})
    if pauses:
        job.wait_paused("take a new snapshot")
        job.control("RESUME")
    job.wait_loaded(4)


def test_recreated_topic_with_a_compacted_gap_at_the_last_message(cluster, kafka):
    Compacted(kafka, "regrown").put("ab", 100)
    job = start(cluster(), kafka.address, "regrown")
    job.wait_keys([100, 101])
    job.control("PAUSE")
    results(kafka.admin.delete_topics(["regrown"]))
    topic = Compacted(kafka, "regrown")
    topic.put("abbc", 0)
    topic.wait_removed(1)
    job.control("RESUME")
    job.wait("the batch ends", lambda r: r["State"] == "PAUSED" or r["Progress"]["0"] != "1")
    assert "offset 0 of partition 0 has changed" in job.show()["ReasonOfStateChanged"]


@pytest.mark.parametrize("expired", [0, 4, 104])
def test_numeric_offset_after_a_long_gap(cluster, kafka, expired):
    """Three messages and an aborted transaction precede the offset, unless they have expired."""
    topic = filled(kafka, f"gap_{expired}", [0, 1, 2])
    producer = Producer({**kafka.client_config, "transactional.id": topic})
    producer.init_transactions(tide.DEADLINE_S)
    producer.begin_transaction()
    for value in messages(range(100)):
        producer.produce(topic, value)
    assert producer.flush(tide.DEADLINE_S) == 0
    producer.abort_transaction()
    end = {TopicPartition(topic, 0): admin.OffsetSpec.latest()}
    tide.wait_until("it ends", lambda: results(kafka.admin.list_offsets(end))[0].offset == 104)
    results(kafka.admin.delete_records([TopicPartition(topic, 0, expired)]))
    c, source = cluster(), {"kafka_topic": topic, "kafka_partitions": 0, "kafka_offsets": 104}
    same, other = jobs = [start(c, kafka.address, name, source=source) for name in ("t", "u")]
    for job in jobs:
        job.wait("a probe has ended", lambda r: r["Lag"] == {"0": 0})
    other.control("PAUSE")
    results(kafka.admin.delete_records([TopicPartition(topic, 0, max(expired, 2))]))
    kafka.produce(topic, messages([3]))
    same.wait_keys([3])
    results(kafka.admin.delete_topics([topic]))
    kafka.create_topic(topic)
    producer = Producer({**kafka.client_config, "enable.idempotence": True})
    for value in messages(range(105)):
        producer.produce(topic, value, timestamp=1000)
    assert producer.flush(tide.DEADLINE_S) == 0
    other.control("RESUME")
    other.wait("the batch ends", lambda r: r["State"] == "PAUSED" or r["Progress"]["0"] != "103")
    reason = other.show()["ReasonOfStateChanged"]
    assert f"offset {103 if expired else 2} of partition 0 has changed" in reason


def test_topic_is_created_again_with_the_same_messages(cluster, kafka, monkeypatch):
    """The participant keeps the job's Kafka client, which thus sees new ids under one name. An
    unpatched librdkafka 2.8.0 then uses freed memory, which these tunables make glibc overwrite."""
    monkeypatch.setenv("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0:glibc.malloc.perturb=165")

    def fill(count):
        kafka.create_topic("again")
        producer = Producer({**kafka.client_config, "enable.idempotence": True})
        for value in messages(range(count)):
            producer.produce("again", value, timestamp=now_ms)
        assert producer.flush(tide.DEADLINE_S) == 0

    now_ms = int(time.time() * 1000)
    fill(1)
    job = start(cluster(), kafka.address, "t", source={"kafka_topic": "again"})
    for count in range(1, 7):
        job.wait_keys(list(range(count)))
        job.control("PAUSE")
        results(kafka.admin.delete_topics(["again"]))
        fill(count + 1)
        job.control("RESUME")
    job.wait_keys(list(range(7)))


def test_compressed_and_large_messages(cluster, kafka):
    kafka.create_topic("codecs")
    for key, codec in enumerate(["gzip", "snappy", "lz4", "zstd"]):
        producer = Producer(
            {**kafka.client_config, "compression.type": codec, "message.max.bytes": 10**7}
        )
        producer.produce("codecs", " " * 3_000_000 + f'[{{"k": {key}}}, {{"k": {key + 4}}}]')
        assert producer.flush(tide.DEADLINE_S) == 0
    start(cluster(), kafka.address, "codecs", format="json", strip_outer_array="true").wait_keys(
        range(8)
    )


def test_expired_messages_pause_the_job_unless_they_were_loaded(cluster, kafka):
    job = start(cluster(), kafka.address, filled(kafka, "expiring", [0, 1]))
    job.wait_keys([0, 1])
    results(kafka.admin.delete_records([TopicPartition("expiring", 0, 2)]))
    kafka.produce("expiring", messages([2]))
    job.wait_keys([0, 1, 2])
    job.control("PAUSE")
    kafka.produce("expiring", messages([3, 4]))
    results(kafka.admin.delete_records([TopicPartition("expiring", 0, 4)]))
    job.control("RESUME")
    job.wait_paused("offset 3 of partition 0 is out of range")
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": "OFFSET_BEGINNING"})
    job.wait_keys([0, 1, 2, 4])


def test_deleted_and_recreated_topic(cluster, kafka):
    job = start(cluster(), kafka.address, filled(kafka, "recreated", [0, 1]))
    job.wait_keys([0, 1])
    results(kafka.admin.delete_topics(["recreated"]))
    job.wait_paused("the topic does not exist")
    filled(kafka, "recreated", [0])
    job.control("RESUME")
    job.wait_paused("out of range")
    kafka.produce("recreated", messages([1, 2]))  # only the timestamps differ
    job.control("RESUME")
    job.wait_paused("has changed")
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": 0})
    job.wait_keys([0, 1, 0, 1, 2])
    job.c.participants[0].stop()  # waits for every client to close


@pytest.mark.parametrize("offset", ["OFFSET_END", "2", "OFFSET_BEGINNING"])
def test_recreated_topic_without_a_message_to_compare(cluster, kafka, offset):
    """The job has read nothing, or the new topic has a marker in place of its last message."""
    topic = filled(kafka, f"replaced_{offset.lower()}", [0, 1])
    source = {"kafka_partitions": 0, "kafka_offsets": offset}
    job = start(cluster(), kafka.address, topic, source=source)
    job.wait("it is at the end", lambda r: (r["Progress"], r["Lag"]) == ({"0": "1"}, {"0": 0}))
    job.control("PAUSE")
    results(kafka.admin.delete_topics([topic]))
    kafka.create_topic(topic)
    producer = Producer({**kafka.client_config, "transactional.id": topic})
    producer.init_transactions(tide.DEADLINE_S)
    for value in messages([2, 3]):
        producer.begin_transaction()
        producer.produce(topic, value, timestamp=1000)
        producer.commit_transaction()
    for _ in range(2):
        job.control("RESUME")
        job.wait_paused("recognizes no message before offset 2 of partition 0")
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": 0})
    job.wait_keys([0, 1, 2, 3] if offset == "OFFSET_BEGINNING" else [2, 3])


def test_status_and_set_name_the_tables_that_lack_messages(cluster, kafka, tmp_path):
    """Takes the two minutes after which a job is overdue."""

    def overdue():
        problems = {p["name"]: p for p in c.status("/api/status")["problems"]}
        tables = problems.get("routine_load_overdue", {}).get("tables", [])
        listed = json.loads(path.read_text())["overdue"] if path.exists() else None
        return sorted(table["table"] for table in tables), listed

    def begin_transaction(topic):
        producer = Producer(
            {**kafka.client_config, "transactional.id": topic, "transaction.timeout.ms": 600_000}
        )
        producer.init_transactions(tide.DEADLINE_S)
        producer.begin_transaction()
        producer.produce(topic, messages([2])[0])
        assert producer.flush(tide.DEADLINE_S) == 0
        return producer

    c = cluster(1, 1, participant=[f"export_folders={tmp_path}"])
    path = tmp_path / "d/_tidegate/set.json"
    names = ("ends_in_marker", "held_back", "left_paused")
    jobs = {name: start(c, kafka.address, filled(kafka, name, [1])) for name in names}
    location = f"file://{tmp_path}/d"
    c.sql(f"CREATE EXPORT e ON DATABASE TO '{location}' PROPERTIES ('interval' = '1')", "d")
    begin_transaction("ends_in_marker").commit_transaction()
    jobs["ends_in_marker"].wait_keys([1, 2])
    producer = begin_transaction("held_back")
    jobs["left_paused"].control("PAUSE")
    late = ["held_back", "left_paused"]
    tide.wait_until("both are named", lambda: overdue() == (late, late), 200, every=1)
    producer.abort_transaction()
    jobs["left_paused"].control("RESUME")
    tide.wait_until("both have caught up", lambda: overdue() == ([], []))


def tls(kafka):
    return {"property.security.protocol": "SSL", "property.ssl.ca.pem": kafka.pem["ca.crt"]}


def sasl(kafka, mechanism="PLAIN", password=PASSWORD):
    return tls(kafka) | {
        "property.security.protocol": "SASL_SSL",
        "property.sasl.mechanism": mechanism,
        "property.sasl.username": "ann",
        "property.sasl.password": password,
    }


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
def test_sasl(cluster, kafka, mechanism):
    c = cluster(coordinator=["log_level=debug"], participant=["log_level=debug"])
    topic = filled(kafka, f"granted_{mechanism[:5].lower()}", [1])
    job = start(c, kafka.sasl, topic, source=sasl(kafka, mechanism, f"not-{PASSWORD}"))
    refused = job.wait_retrying("Authentication failed")
    job.alter({"property.sasl.password": PASSWORD})
    assert PASSWORD not in str([refused, job.wait_keys([1]), *(node.log() for node in c.nodes())])


def test_tls_and_authorization(cluster, kafka):
    c = cluster()
    untrusted = sasl(kafka) | {"property.ssl.ca.pem": ""}
    start(c, kafka.sasl, "untrusted", source=untrusted).wait_retrying("CA in property.ssl.ca.pem")
    misnamed = kafka.sasl.replace("127.0.0.1", "localhost")
    start(c, misnamed, "misnamed", source=sasl(kafka)).wait_retrying("certificate verify failed")
    start(c, kafka.sasl, "private", source=sasl(kafka)).wait_retrying("authorization failed")
    start(
        c, kafka.mutual, "garbled", source=tls(kafka) | {"property.ssl.key.pem": "x"}
    ).wait_paused("ssl.key.pem")
    identity = {
        "property.ssl.certificate.pem": kafka.pem["node.crt"],
        "property.ssl.key.pem": kafka.pem["node.key"],
    }
    job = start(c, kafka.mutual, filled(kafka, "granted_tls", [1]), source=tls(kafka) | identity)
    assert "PRIVATE KEY" not in str(job.wait_keys([1]))


@pytest.mark.parametrize("operation", ["read", "all"])
def test_job_continues_after_its_acl_returns(cluster, kafka, operation):
    """Without Read, only fetches fail. Without Describe, the requests for metadata fail too."""
    name = filled(kafka, f"granted_again_{operation}", [1])
    job = start(cluster(1, 1), kafka.sasl, name, source=sasl(kafka))
    job.wait_keys([1])
    denial = ("topic", name, "literal", "User:ann", "*", operation, "deny")
    results(kafka.admin.create_acls([admin.AclBinding(*denial)]))
    asked = admin.AclBindingFilter(*denial)
    tide.wait_until("the broker has the ACL", lambda: kafka.admin.describe_acls(asked).result())
    kafka.produce(name, messages([2]))
    job.wait_retrying("authorization failed")
    tide.wait_until("it is reported", lambda: "_retrying" in str(job.c.status("/api/status")))
    results(kafka.admin.delete_acls([asked]))
    job.wait_keys([1, 2])


def copy_first_row(c, kafka, name):
    """Creates a table with a row, and a topic with a change of that row. Returns the change stream."""
    stream = ChangeStream(1)
    c.sql("CREATE DATABASE d")
    create_table(c, name)
    c.sql(f"INSERT INTO d.{name} VALUES (1, 'copied', 0, 0)")
    stream.write(1, "first")
    kafka.create_topic(name)
    kafka.produce(name, [stream.records[0][2]])
    return stream


@pytest.mark.parametrize("remedy", ["privilege", "sequences"])
def test_job_that_cannot_read_the_cleanup_policy(cluster, kafka, remedy):
    c, name = cluster(1, 1), f"granted_{remedy}"
    stream = copy_first_row(c, kafka, name)
    job = Job(c, kafka.sasl, name, source=sasl(kafka), envelope="debezium")
    job.wait_retrying("allow DescribeConfigs on the topic")
    if remedy == "privilege":
        operation = admin.AclOperation.DESCRIBE_CONFIGS
        grant = admin.AclBinding("topic", name, "literal", "User:*", "*", operation, "allow")
        results(kafka.admin.create_acls([grant]))
    else:
        job.alter(job.positions())
    stream.check(job)


class NullNameProxy(kafka_mock.Proxy):
    """Replaces a name in the broker's responses with null."""

    def __init__(self, broker, name):
        self.name = name.encode()
        super().__init__(broker)

    def change_response(self, api, response):
        if api == kafka_mock.METADATA:  # whose strings have the compact encoding
            return response.replace(bytes([len(self.name) + 1]) + self.name, b"\0")
        if api == kafka_mock.DESCRIBE_CONFIGS:
            return response.replace(len(self.name).to_bytes(2, "big") + self.name, b"\xff\xff")
        return response


@pytest.mark.skipif(
    not os.path.exists(f"{tide.DEPS}/lib/librdkafka.a"),
    reason="only the pinned librdkafka has the correction",
)
@pytest.mark.parametrize(
    "topic, name",
    [("null_host", "127.0.0.1"), ("null_topic", "null_topic"), ("null_setting", "retention.ms")],
)
def test_null_name_from_a_broker_crashes_no_participant(cluster, kafka, topic, name):
    c = cluster(1, 1)
    stream = copy_first_row(c, kafka, topic)
    with contextlib.closing(NullNameProxy(kafka, name)) as proxy:
        job = Job(c, proxy.address, topic, envelope="debezium")
        job.wait_paused("Bad message format")
    job.resume_with({"kafka_broker_list": kafka.address})
    stream.check(job)


def test_broker_outage_and_full_restart(cluster, kafka):
    c = cluster()
    job = start(c, kafka.sasl, filled(kafka, "granted_outage", [1]), source=sasl(kafka))
    job.wait_keys([1])
    kafka.kill()
    job.wait("the outage is shown", lambda r: kafka.sasl in r["OtherMsg"])
    for node in c.nodes():
        node.kill()
    c.start_stopped()
    kafka.start()
    c.wait_ready()
    kafka.produce(job.name, messages([2]))
    job.wait_keys([1, 2])
    job.wait("the error is cleared", lambda r: not r["OtherMsg"])


class Feed:
    """Produces the numbers from 0: at full speed up to `target`, then slowly, so that data always flows."""

    def __init__(self, kafka, topic, partitions):
        self.topic = topic
        self.partitions = partitions
        self.count = self.target = 0
        self.stopping = threading.Event()
        self.errors = []
        config = {
            "enable.idempotence": True,
            "message.timeout.ms": 0,
            "reconnect.backoff.max.ms": 1000,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: self.errors.append(error),
            "log_level": 0,
        }
        self.producer = Producer(kafka.client_config | config)

    def run(self):
        while not self.stopping.is_set():
            key = self.count
            with contextlib.suppress(BufferError):
                self.producer.produce(self.topic, f"{key}\tv{key}", partition=key % self.partitions)
                self.count += 1
            if self.count == key or self.count >= self.target or key % 1000 == 0:
                self.producer.poll(0)
                time.sleep(0.002)
        assert self.producer.flush(tide.DEADLINE_S) == 0
        assert not self.errors


@pytest.mark.timeout(3600)
def test_exactly_once_through_kills(cluster, kafka):
    total, kills = (120_000, 6) if tide.SHORT else (5_000_000, 30)
    random = tide.seeded_random()
    c = cluster(3, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("kills", "k INT NOT NULL, v STRING", buckets=4)
    kafka.create_topic("kills", 8)
    # Small batches, so that more kills hit a commit.
    job = Job(c, kafka.address, "kills", max_batch_rows=total // kills // 20)
    feed = Feed(kafka, "kills", 8)
    tasks = "SHOW ROUTINE LOAD TASK WHERE JobName = 'kills'"
    victims = itertools.cycle([c.leader, lambda: random.choice(c.participants), lambda: kafka])

    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        feeding = pool.submit(feed.run)
        stack.callback(feed.stopping.set)
        nodes = set()

        def all_have_run():
            nodes.update(row[2] for row in c.sql(tasks, "d")["data"])
            return len(nodes) == 3

        tide.wait_until("each node has had a task", all_have_run)
        for number in range(1, kills + 1):
            victim, first = next(victims)(), feed.count
            feed.target = first + -(-total // kills)
            row = job.wait_loaded(random.randrange(first, (first + feed.target) // 2))
            victim.kill()
            loaded = row["Statistic"]["loadedRows"]
            print(
                f"kill {number}: {getattr(victim, 'name', 'kafka')}, {loaded} of {feed.count} loaded"
            )
            if victim is not kafka and number % 2 == 0:  # its partitions must move
                last = feed.count // 8
                job.wait(
                    "every partition advances",
                    lambda r: all(at.isdigit() and int(at) > last for at in r["Progress"].values()),
                )
            victim.start()
            c.wait_healthy()
            job.wait_loaded(feed.target)
    feeding.result()

    assert job.wait_loaded(feed.count)["Statistic"]["loadedRows"] == feed.count >= total
    tide.wait_until(
        "all is visible", lambda: c.leader().metric("tidegate_transactions_publishing") == 0
    )
    c.wait_repaired()
    c.wait_equal_tablets()
    seen = bytearray(feed.count)
    for line in tide.request(c.address(), "GET", "/api/d/kills/_scan?format=csv").body.splitlines():
        key, value = line.split(b",v")
        assert key == value
        seen[int(key)] += 1
    missing, once = seen.count(0), seen.count(1)
    assert (missing, once) == (0, feed.count)
    print(f"{once} messages loaded exactly once through {kills} kills")
