# SPDX-License-Identifier: Apache-2.0
"""Compares Broker Load with curl piped into a stream load, from the same MinIO server.

Usage: broker_rate.py MEGABYTES, with tests/lib in PYTHONPATH

Both times end when the rows are visible. peak_mb is the largest sample of a participant's anonymous
memory, on a cluster that has run nothing else."""

import json
import statistics
import subprocess
import sys
import time

import tide
from minio_server import CURL, Minio
from object_server import show_load, with_s3

ROUNDS = 3
COLUMNS = "id BIGINT, customer INT, created DATETIME, price DECIMAL(10,2), page VARCHAR(64)"
ROW = b"%d\t%d\t2026-01-%02d 12:00:00\t%d.99\t/products/%x/details\n"
ROW_BYTES = 68


def text(numbers):
    return b"".join(
        ROW % (n, n * 7919 % 300007, n % 28 + 1, n % 997, n * 2654435761 % 2**32) for n in numbers
    )


def piped(c, s3, objects):
    url = f"http://{c.participants[0].http}/api/d/t/_stream_load"
    with subprocess.Popen(
        [*CURL, f"{s3.url}/data/{objects}/[0-{objects - 1}]"], stdout=subprocess.PIPE
    ) as download:
        subprocess.check_output(
            ["curl", "-sS", "--noproxy", "*", "-u", "root:", "-T-", url], stdin=download.stdout
        )


def broker(c, s3, objects):
    """Returns the peak memory in KiB."""
    samples = []

    def ended():
        samples.extend(node.memory_kib() for node in c.participants)
        state = show_load(c, "a").get("State")
        return state == "CANCELLED" or state == "FINISHED" and c.load_state("a") == "VISIBLE"

    c.sql(f'LOAD LABEL d.a (DATA INFILE ("s3://data/{objects}/*") INTO TABLE t) {with_s3(s3.url)}')
    tide.wait_until("the job ends", ended, seconds=3600)
    return max(samples)


def measure(load, s3, objects, rows):
    with tide.Cluster(3, 3) as c:
        c.sql("CREATE DATABASE d")
        c.create_table("t", COLUMNS, buckets=8)
        began = time.monotonic()
        memory = load(c, s3, objects)
        seconds = time.monotonic() - began
        assert int(c.sql("SELECT count(*) FROM d.t")["data"][0][0]) == rows
        return seconds, memory


def compare(s3, objects, rows):
    bodies = [text(range(rows * i // objects, rows * (i + 1) // objects)) for i in range(objects)]
    megabytes = sum(map(len, bodies)) / 1e6
    s3.put((f"{objects}/{i}", body) for i, body in enumerate(bodies))
    rounds = [
        (measure(piped, s3, objects, rows)[0], *measure(broker, s3, objects, rows))
        for _ in range(ROUNDS)
    ]
    theirs, ours, memory = zip(*rounds)
    return {
        "bench": "broker_load",
        "objects": objects,
        "curl_mb_per_s": round(megabytes / statistics.median(theirs), 1),
        "mb_per_s": round(megabytes / statistics.median(ours), 1),
        "speed_ratio": round(statistics.median(theirs) / statistics.median(ours), 2),
        "peak_mb": max(memory) // 1024,
    }


def main(megabytes):
    with tide.Cluster(start=False) as home:
        s3 = Minio(home)
        for objects in (1, 100):
            print(json.dumps(compare(s3, objects, megabytes * 10**6 // ROW_BYTES)), flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]))
