# SPDX-License-Identifier: Apache-2.0
"""Routine Load of messages that are far larger than the batches in which a broker sends them."""

import contextlib
import json

import pytest

import change_stream
import kafka_mock
import tide
from kafka_log import Log
from routine_load import Job

MIB = 1 << 20
FORMATS = [(codec, 2) for codec in ("gzip", "snappy", "snappy-java", "lz4", "zstd", "zstd-java")]
FORMATS += [("gzip", 0), ("lz4", 1), ("none", 1)]

pytestmark = pytest.mark.skipif(
    not (tide.DEPS / "lib/librdkafka.a").exists(), reason="only the pinned librdkafka has the bound"
)


@pytest.fixture
def serve(broker):
    """A function that serves logs as the partitions of a topic, and returns the proxy."""
    with contextlib.ExitStack() as stack:
        yield lambda topic, *logs: stack.enter_context(
            contextlib.closing(kafka_mock.FillingProxy(broker, topic, logs))
        )


def start_cluster(cluster, memory_mib):
    c = cluster(1, 1, participant=[f"memory_bytes={memory_mib}m"])
    c.sql("CREATE DATABASE d")
    return c


def start_job(c, proxy, name="t", **properties):
    c.create_table(name, "k INT NOT NULL")
    return Job(c, proxy.address, name, format="json", **properties)


def padded(key, size):
    return json.dumps({"k": key}).encode().ljust(size)


def log_of(keys, size, codec="zstd", version=2):
    """Has a batch for each key."""
    log = Log(codec, version)
    for key in keys:
        log.append([padded(key, size)])
    return log


@pytest.mark.alone
@pytest.mark.unsanitized
@pytest.mark.parametrize("place", ["value", "key"])
def test_backlog_stays_within_the_budget(cluster, serve, place):
    c, log = start_cluster(cluster, 128), Log()
    for key in range(600):
        if place == "value":
            log.append([padded(key, 900_000)])
        else:
            log.append([padded(key, 0)], key=bytes(900_000))
    start_job(c, serve("t", log)).wait_keys(range(600))
    assert c.participants[0].proc_status("VmHWM") >> 10 < 128


@pytest.mark.alone
@pytest.mark.unsanitized
def test_batch_of_very_many_messages_stays_within_the_budget(cluster, serve):
    c, log = start_cluster(cluster, 128), Log()
    log.append([padded(1, 0), *[b""] * 600_000, padded(2, 0)])
    job = start_job(c, serve("t", log), max_batch_rows=10**6)
    assert job.wait_keys([1, 2])["Statistic"]["unselectedRows"] == 600_000
    assert c.participants[0].proc_status("VmHWM") >> 10 < 128


@pytest.mark.long
def test_the_rest_of_a_response_is_fetched_again(cluster, serve):
    """Each partition has another format, and a response ends within a batch of small messages too."""
    logs, keys = [Log(*format) for format in FORMATS], []
    for log in logs:
        for count, size in [(3, 300_000)] * 6 + [(20_000, 0)]:
            batch = range(len(keys), len(keys) + count)
            log.append([padded(key, size) for key in batch])
            keys += batch
    job = start_job(start_cluster(cluster, 256), serve("t", *logs), max_batch_rows=50_001)
    job.wait_keys(keys)


@pytest.mark.long
def test_aborted_transactions_are_left_out(cluster, serve):
    """One aborted batch could not be unpacked, and responses end within transactions."""
    log, committed = Log(), []
    log.append_transaction([[padded(-1, 30 * MIB)]], commits=False)
    for number in range(6):
        keys = range(number * 12, number * 12 + 12)
        log.append_transaction([[padded(key, MIB)] for key in keys], commits=number % 2 == 1)
        committed += keys if number % 2 == 1 else []
    start_job(start_cluster(cluster, 64), serve("t", log), max_batch_rows=7).wait_keys(committed)


@pytest.mark.long
def test_partitions_take_turns(cluster, serve):
    """Each partition alone could fill all the responses of the first batch."""
    c = start_cluster(cluster, 256)
    logs = [log_of(range(n * 100, n * 100 + 100), 900_000) for n in range(6)]
    limits = {"max_batch_rows": 60, "max_batch_interval": 60, "desired_concurrent_number": 1}
    start_job(c, serve("t", *logs), **limits).wait_loaded(60)
    first = tide.request(c.address(), "GET", "/api/d/t/_scan?version=1&format=csv").text()
    assert {int(key) // 100 for key in first.split()} == set(range(6))


@pytest.mark.long
@pytest.mark.parametrize("codec, version", FORMATS)
def test_batch_that_cannot_fit_pauses_its_job(cluster, serve, codec, version):
    c, log = start_cluster(cluster, 64), log_of([0, 1], 0, codec, version)
    log.append([padded(2, 24 * MIB)])
    log.append([padded(3, 0)])
    job = start_job(c, serve("t", Log(), log))
    job.wait_paused(
        'topic "t": the producer\'s batch that ends at offset 2 of partition 1 cannot be unpacked '
        "within 22 MiB; raise memory_bytes of the participants and resume, or to skip it, set"
    )
    job.wait_keys([0, 1])
    job.resume_with({"kafka_partitions": 1, "kafka_offsets": 3})
    job.wait_keys([0, 1, 3])


@pytest.mark.long
def test_old_batch_of_very_many_messages_is_not_loaded_in_part(cluster, serve):
    """In that format, only the last message of a batch gives the offsets of the others."""
    log = log_of([0], 0, "gzip", 1)
    log.append([padded(1, 0)] * 100_000)
    job = start_job(start_cluster(cluster, 64), serve("t", log))
    job.wait_paused("ends at offset 100000 of partition 0")
    job.wait_keys([0])


@pytest.mark.long
def test_jobs_wait_for_memory_that_others_hold(cluster, serve):
    """The memory for Routine Loads has room for one of these batches, but not for two."""
    c, log = start_cluster(cluster, 256), Log()
    for first in range(0, 105, 35):
        log.append([padded(key, MIB) for key in range(first, first + 35)])
    for job in [start_job(c, serve(name, log), name) for name in "abc"]:
        job.wait_keys(range(105))


@pytest.mark.long
def test_large_batch_loads_with_more_memory(cluster, serve):
    c, log = start_cluster(cluster, 64), Log()
    log.append([padded(key, MIB) for key in range(40)])
    job = start_job(c, serve("t", log))
    job.wait_paused("ends at offset 39 of partition 0")
    node = c.participants[0]
    node.kill()
    node.set_option("memory_bytes", "256m")
    node.start()
    c.wait_ready()
    job.control("RESUME")
    job.wait_keys(range(40))
    tide.wait_until("the memory is released", lambda: node.metric("tidegate_memory_bytes") < MIB)


@pytest.mark.long
def test_merge_that_cannot_hold_a_batch_of_each_partition_pauses(cluster, serve):
    c, logs = start_cluster(cluster, 64), [Log() for _ in range(3)]
    change_stream.create_table(c, "t")
    for log in logs:
        log.append([b"{}".ljust(9 * MIB)])
    job = Job(c, serve("t", *logs).address, "t", envelope="debezium")
    job.wait_paused("within 22 MiB beside one of each other partition; raise memory_bytes")
