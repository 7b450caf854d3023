# SPDX-License-Identifier: Apache-2.0
"""Overloads a cluster with little CPU time, by limiting how fast its participants write."""

import base64
import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import faults
import tide

ROWS = 200
BODY = b"".join(
    b"%d\t%s\n" % (i, base64.b64encode(random.Random(i).randbytes(1500))) for i in range(ROWS)
)


def prepare(c):
    """Creates the table d.flood for BODY. Returns a FaultPage for each participant."""
    pages = [faults.FaultPage(node) for node in c.participants]
    for node, page in zip(c.participants, pages):
        node.stop()
        node.start(env=page.env)
    c.wait_ready()
    c.wait_healthy()
    c.sql("CREATE DATABASE IF NOT EXISTS d")
    c.create_table("flood", "k INT, v STRING", lz4=True)
    return pages


def is_reported(c):
    return "overloaded" in [problem["name"] for problem in c.status("/api/status")["problems"]]


@contextlib.contextmanager
def flood(c, chunked=True):
    """Runs the body while the status reports overload. No load of the flood may fail."""
    pages, stop = prepare(c), threading.Event()

    def write():
        loads = 0
        while not stop.is_set():
            c.load_ok("flood", [BODY] if chunked else BODY, node=c.participants[0].http)
            loads += 1
        return loads

    with ThreadPoolExecutor(32) as pool:
        try:
            for page in pages:
                page.slow_writes(2_000_000)
            writers = [pool.submit(write) for _ in range(32)]
            failed = lambda: [writer.exception() for writer in writers if writer.done()]
            tide.wait_until(
                "the status reports overload", lambda: failed() or is_reported(c), every=0.5
            )
            assert not failed(), failed()[0]
            yield
        finally:
            stop.set()
            for page in pages:
                page.slow_writes(0)
    rows = ROWS * sum(writer.result() for writer in writers)
    assert int(c.sql("SELECT count(*) FROM d.flood")["data"][0][0]) == rows
