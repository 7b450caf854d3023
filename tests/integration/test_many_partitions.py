# SPDX-License-Identifier: Apache-2.0
"""A load into one partition of many does not fetch the others. A restore makes such a load for each."""

import datetime
import re
from pathlib import Path

import pytest

import tide

FIRST = datetime.date(2030, 1, 1)
DAYS = 1500


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


def day(number):
    return str(FIRST + datetime.timedelta(number))


def bytes_received(node):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{node.pid}/io").read_text())[1])


@pytest.mark.parametrize("kind", ["fixed", "automatic"])
def test_a_load_gets_only_the_partitions_that_it_needs(c, kind):
    by = "PARTITION BY RANGE(day)"
    if kind == "automatic":
        by = "AUTO PARTITION BY RANGE(date_trunc(day, 'day'))"
    c.sql(
        f"CREATE TABLE d.{kind} (day DATE NOT NULL, v STRING) DUPLICATE KEY(day) {by} "
        f"(FROM ('{day(0)}') TO ('{day(DAYS)}') INTERVAL 1 DAY) DISTRIBUTED BY HASH(day) BUCKETS 1"
    )
    days = [day(number) for number in range(0, DAYS, 150)]
    received = []
    for text in days:
        before = bytes_received(c.participants[0])
        c.load_ok(kind, f"{text}\tx\n".encode())
        received.append(bytes_received(c.participants[0]) - before)
    # Heartbeats and the like add to some. A partition in a plan takes over 40 bytes.
    assert min(received) < 10 * DAYS

    # These batches need a partition each, so the load asks again, and keeps those that it has.
    more = [day(7), day(1001), day(7), days[3]]
    c.load_ok(kind, "".join(f"{text}\t{'x' * 1000}\n" * 2000 for text in more).encode())
    counts = c.sql(f"SELECT day, count(*) FROM d.{kind} GROUP BY day")["data"]
    assert dict(counts) == {d: days.count(d) + 2000 * more.count(d) for d in days + more}
    response = c.load(kind, f"{day(20)}\tx\n{day(DAYS + 5)}\tx\n".encode())
    assert response["Status"] == ("Success" if kind == "automatic" else "Fail")
