# SPDX-License-Identifier: Apache-2.0
"""Compares Routine Load with kcat reading the same topic. Needs tests/lib in PYTHONPATH.

Usage: kafka_rate.py DIRECTORY MESSAGES

The topics have the same rows as CSV, JSON and Avro. Avro's ratio_to_json should be at least 0.7.
kcat sleeps whenever its queue is full, so it also runs with a large one; the faster run counts.
Both times include connecting. peak_mb is the largest sample of a participant's anonymous memory."""

import contextlib
import decimal
import io
import json
import statistics
import subprocess
import sys
import time
from pathlib import Path

import fastavro
from confluent_kafka import Producer

import kafka_broker
import routine_load
import schema_registry
import tide

PARTITIONS = 8
ROUNDS = 3
COLUMNS = "id BIGINT, customer INT, created DATETIME, price DECIMAL(10,2), page VARCHAR(64)"
FORMATS = {
    "csv": "%d\t%d\t2026-01-%02d 12:00:00\t%d.99\t/products/%x/details\n",
    "json": '{"id":%d,"customer":%d,"created":"2026-01-%02d 12:00:00","price":%d.99,'
    '"page":"/products/%x/details"}\n',
}
TOPICS = [*FORMATS, "avro"]
AVRO_TYPES = {
    "id": "long",
    "customer": "int",
    "created": {"type": "long", "logicalType": "timestamp-millis"},
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2},
    "page": "string",
}
FIRST_NOON_MS = 1767268800000  # 2026-01-01 12:00:00 UTC
CHECKSUM = "count(*), sum(id), sum(customer), min(created), max(created), sum(price), max(page)"
LARGE_QUEUE = ["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=2097151"]


def kcat(broker, topic, *args, text=None):
    began = time.monotonic()
    command = ["kcat", "-b", broker.address, "-t", topic, *args]
    subprocess.run(command, input=text, text=True, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def rows_of(partition, count):
    for n in range(partition, count, PARTITIONS):
        yield n, n * 7919 % 300007, n % 28 + 1, n % 997, n * 2654435761 % 2**32


def fill(broker, topic, count):
    broker.create_topic(topic, PARTITIONS)
    for partition in range(PARTITIONS):
        text = "".join(FORMATS[topic] % row for row in rows_of(partition, count))
        kcat(broker, topic, "-P", f"-p{partition}", "-Xenable.idempotence=true", text=text)


def avro_datum(id, customer, day, price, page):
    return {
        "id": id,
        "customer": customer,
        "created": FIRST_NOON_MS + (day - 1) * 86_400_000,
        "price": decimal.Decimal(f"{price}.99"),
        "page": f"/products/{page:x}/details",
    }


def fill_avro(broker, registry, count):
    """Confluent's serializer is slow, so it only registers the schema and provides the header."""
    fields = [{"name": name, "type": type} for name, type in AVRO_TYPES.items()]
    schema = {"type": "record", "name": "Row", "fields": fields}
    header = registry.serializer("avro", schema)(avro_datum(0, 0, 1, 0, 0))[:5]
    parsed = fastavro.parse_schema(schema)
    producer = Producer({**broker.client_config, "enable.idempotence": True, "linger.ms": 500})
    broker.create_topic("avro", PARTITIONS)
    for partition in range(PARTITIONS):
        for number, row in enumerate(rows_of(partition, count), 1):
            datum = io.BytesIO()
            fastavro.schemaless_writer(datum, parsed, avro_datum(*row))
            producer.produce("avro", header + datum.getvalue(), partition=partition)
            if number % 50_000 == 0:
                producer.flush()
        assert producer.flush(tide.DEADLINE_S) == 0


def read(broker, topic, count):
    args = ["-C", "-o", "beginning", "-q", "-c", str(count)]
    return min(kcat(broker, topic, *args, *queue) for queue in ([], LARGE_QUEUE))


def load(broker, registry, topic, count, replicas):
    """Returns the seconds until all rows are visible, the peak memory in KiB, and a checksum."""
    source = {"kafka_topic": topic}
    if topic == "avro":
        source["confluent.schema.registry.url"] = registry.url
    with tide.Cluster(3, 3) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("t", COLUMNS, buckets=8, replicas=replicas)
        samples = []

        def done(row):
            samples.extend(node.memory_kib() for node in c.participants)
            committed = row["Statistic"]["loadedRows"] >= count
            return committed and c.leader().metric("tidegate_transactions_publishing") == 0

        began = time.monotonic()
        job = routine_load.Job(
            c,
            broker.address,
            "t",
            source=source,
            format=topic,
            max_batch_interval=10,
            timezone="UTC",
        )
        job.wait("all messages are loaded", done)
        seconds = time.monotonic() - began
        checksum = tuple(c.sql(f"SELECT {CHECKSUM} FROM d.t")["data"][0])
        assert int(checksum[0]) == count
        return seconds, max(samples), checksum


def report(topic, count, replicas, rounds):
    theirs, ours, memory = zip(*rounds)
    return {
        "bench": "routine_load",
        "format": topic,
        "replicas": replicas,
        "kcat_per_s": round(count / statistics.median(theirs)),
        "messages_per_s": round(count / statistics.median(ours)),
        "speed_ratio": round(statistics.median(theirs) / statistics.median(ours), 2),
        "peak_mb": max(memory) // 1024,
    }


def compare(broker, registry, count, replicas):
    """The formats take turns, so that a change in the machine's speed affects all alike."""
    rounds, checksums = {topic: [] for topic in TOPICS}, set()
    for _ in range(ROUNDS):
        for topic in TOPICS:
            seconds, memory, checksum = load(broker, registry, topic, count, replicas)
            rounds[topic].append((read(broker, topic, count), seconds, memory))
            checksums.add(checksum)
    assert len(checksums) == 1, checksums
    results = {topic: report(topic, count, replicas, rounds[topic]) for topic in TOPICS}
    avro = results["avro"]
    avro["ratio_to_json"] = round(avro["messages_per_s"] / results["json"]["messages_per_s"], 2)
    return results.values()


def main(directory, count):
    with (
        contextlib.closing(kafka_broker.Broker(directory)) as broker,
        contextlib.closing(schema_registry.Registry()) as registry,
    ):
        with contextlib.redirect_stdout(sys.stderr):
            broker.start()
        for topic in FORMATS:
            fill(broker, topic, count)
        fill_avro(broker, registry, count)
        for replicas in (1, 3):
            for result in compare(broker, registry, count, replicas):
                print(json.dumps(result), flush=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
