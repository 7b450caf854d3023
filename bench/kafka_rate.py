# SPDX-License-Identifier: Apache-2.0
"""Compares Routine Load with kcat reading the same topic. Needs tests/lib in PYTHONPATH.

Usage: kafka_rate.py DIRECTORY MESSAGES

kcat sleeps whenever its queue is full, so it also runs with a large one; the faster run counts.
Both times include connecting. peak_mb is the largest sample of a participant's anonymous memory."""

import contextlib
import json
import statistics
import subprocess
import sys
import time
from pathlib import Path

import kafka_broker
import routine_load
import tide

PARTITIONS = 8
ROUNDS = 3
COLUMNS = "id BIGINT, customer INT, created DATETIME, price DECIMAL(10,2), page VARCHAR(64)"
FORMATS = {
    "csv": "%d\t%d\t2026-01-%02d 12:00:00\t%d.99\t/products/%x/details\n",
    "json": '{"id":%d,"customer":%d,"created":"2026-01-%02d 12:00:00","price":%d.99,'
    '"page":"/products/%x/details"}\n',
}
LARGE_QUEUE = ["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=2097151"]


def kcat(broker, topic, *args, text=None):
    began = time.monotonic()
    command = ["kcat", "-b", broker.address, "-t", topic, *args]
    subprocess.run(command, input=text, text=True, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def fill(broker, topic, count):
    broker.create_topic(topic, PARTITIONS)
    for partition in range(PARTITIONS):
        rows = (
            (n, n * 7919 % 300007, n % 28 + 1, n % 997, n * 2654435761 % 2**32)
            for n in range(partition, count, PARTITIONS)
        )
        text = "".join(FORMATS[topic] % row for row in rows)
        kcat(broker, topic, "-P", f"-p{partition}", "-Xenable.idempotence=true", text=text)


def read(broker, topic, count):
    args = ["-C", "-o", "beginning", "-q", "-c", str(count)]
    return min(kcat(broker, topic, *args, *queue) for queue in ([], LARGE_QUEUE))


def load(broker, topic, count, replicas):
    """Returns the seconds until all rows are visible, and the peak memory in KiB."""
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
            source={"kafka_topic": topic},
            format=topic,
            max_batch_interval=10,
        )
        job.wait("all messages are loaded", done)
        seconds = time.monotonic() - began
        assert int(c.sql("SELECT count(*) FROM d.t")["data"][0][0]) == count
        return seconds, max(samples)


def compare(broker, topic, count, replicas):
    rounds = [
        (read(broker, topic, count), *load(broker, topic, count, replicas)) for _ in range(ROUNDS)
    ]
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


def main(directory, count):
    with contextlib.closing(kafka_broker.Broker(directory)) as broker:
        with contextlib.redirect_stdout(sys.stderr):
            broker.start()
        for topic in FORMATS:
            fill(broker, topic, count)
            for replicas in (1, 3):
                print(json.dumps(compare(broker, topic, count, replicas)), flush=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
