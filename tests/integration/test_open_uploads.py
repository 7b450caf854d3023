# SPDX-License-Identifier: Apache-2.0
"""Many uploads stay open together, as those of a Flink job do between two checkpoints."""

import contextlib
import datetime
import gzip
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import tide
from tide import chunk, read_response, wait_until

MIB = 1 << 20
MINIMUM = 4 * MIB
PATH = "/api/d/t/_stream_load"
CHUNKED = {"Transfer-Encoding": "chunked", "Expect": "100-continue", "two_phase_commit": "true"}
OTHER_USER = tide.basic_auth("bob", "secret")
NAMES = ("k", "day", "n", "v")
DAYS = [str(datetime.date(2023, 1, 1) + datetime.timedelta(n)) for n in range(3 * 365)]
DAILY = "AUTO PARTITION BY RANGE (date_trunc(day, 'day')) ()"


def start(cluster, memory, buckets, key="DUPLICATE", partitions="", participants=1):
    c = cluster(1, participants, coordinator=["participant_lease_ms=60000"], participant=[memory])
    c.sql("CREATE DATABASE d")
    c.sql(
        f"CREATE TABLE d.t (k BIGINT, day DATE NOT NULL, n INT, v STRING) {key} KEY(k, day) "
        f"{partitions} DISTRIBUTED BY HASH(k) BUCKETS {buckets} "
        f'PROPERTIES ("replication_num" = "{participants}")'
    )
    c.create_table("other", "k INT, v STRING")
    c.sql("CREATE USER bob IDENTIFIED BY 'secret'")
    c.sql("GRANT LOAD_PRIV ON d.* TO bob")
    return c, c.participants[0]


def make_rows(size, form="csv", keys=10**9, days=DAYS):
    """Returns a body of about `size` bytes, its headers and its rows. `n` numbers the rows."""
    rng, rows, lines = tide.seeded_random(), [], []
    while size > 0:
        row = (rng.randrange(keys), rng.choice(days), len(rows), rng.randbytes(10).hex())
        text = "\t".join(map(str, row)) if form == "csv" else json.dumps(dict(zip(NAMES, row)))
        rows.append(row)
        lines.append(text.encode() + b"\n")
        size -= len(lines[-1])
    headers = {} if form == "csv" else {"format": "json", "read_json_by_line": "true"}
    return b"".join(lines), headers, rows


def begin_upload(stack, node, headers=None):
    sock = stack.enter_context(tide.send(node.http, "PUT", PATH, CHUNKED | (headers or {})))
    sock.settimeout(600)
    assert sock.recv(100).startswith(b"HTTP/1.1 100")
    return sock


def end_upload(sock):
    sock.sendall(chunk(b""))
    return read_response(sock).json()


def load_others(node):
    """Loads 2 MB as the uploads' user and as another, and one row as the other."""
    for auth, rows in ((tide.AUTH, 20000), (OTHER_USER, 20000), (OTHER_USER, 1)):
        body, path = (b"1\t" + b"x" * 97 + b"\n") * rows, "/api/d/other/_stream_load"
        response = tide.request(node.http, "PUT", path, body, timeout=600, auth=auth).json()
        assert response["Message"] == "OK"


def checkpoint(c, count, body, headers):
    """Sends `body` on each of `count` uploads at once. None ends before all have begun and sent it."""
    node, sent = c.participants[0], threading.Semaphore(0)

    def send(_):
        try:
            sock = begin_upload(stack, node, headers)
            with contextlib.suppress(OSError):  # the response has the reason
                sock.sendall(chunk(body))
            return sock
        finally:
            sent.release()

    with contextlib.ExitStack() as stack, ThreadPoolExecutor(count) as pool:
        uploads = pool.map(send, range(count))
        sent.acquire()
        load_others(node)
        uploads = list(uploads)
        wait_until("all have begun", lambda: node.metric("tidegate_loads_queued") == 0, 300)
        load_others(node)
        responses = list(pool.map(end_upload, uploads))
    assert {response["Message"] for response in responses} == {"OK"}
    for response in responses[:-1]:
        assert c.end_txn(response["TxnId"], "commit")["status"] == "Success"
    c.commit(responses[-1]["TxnId"])
    wait_until("the memory is released", lambda: node.metric("tidegate_loads_memory_bytes") == 0)


def assert_rows(c, rows, copies):
    """`copies` is None for a UNIQUE table, which keeps the last row of each key."""
    if copies is None:
        rows, copies = {row[:2]: row for row in rows}.values(), 1
    expected = [copies * len(rows), *(copies * sum(row[i] for row in rows) for i in (0, 2))]
    found = c.sql("SELECT count(*), sum(k), sum(n) FROM d.t")["data"][0]
    assert list(map(int, found)) == expected


@pytest.mark.parametrize(
    "form, buckets, key, participants",
    [
        ("csv", 256, "UNIQUE", 1),
        pytest.param("json", 256, "DUPLICATE", 1, marks=pytest.mark.long),
        pytest.param("csv", 32, "UNIQUE", 3, marks=pytest.mark.long),
        pytest.param("csv", 1, "DUPLICATE", 1, marks=pytest.mark.long),
    ],
)
def test_uploads_work_within_their_minimum(cluster, form, buckets, key, participants):
    """Thirteen uploads and one further load are all that 64 MiB admit."""
    c, _ = start(cluster, "loads_memory_bytes=64m", buckets, key, participants=participants)
    size = 2_000_000 if (buckets, key) == (256, "UNIQUE") else 5_000_000
    body, headers, rows = make_rows(size, form, keys=30000, days=DAYS[:1])
    checkpoint(c, 13, body, headers)
    assert_rows(c, rows, 13 if key == "DUPLICATE" else None)


@pytest.mark.slow
@pytest.mark.unsanitized
@pytest.mark.parametrize(
    "uploads, size, form, buckets, key, partitions",
    [
        pytest.param(200, 137_000, "csv", 256, "DUPLICATE", "", id="few-rows"),
        pytest.param(200, 5_000_000, "csv", 256, "DUPLICATE", "", id="csv"),
        pytest.param(200, 5_000_000, "json", 256, "DUPLICATE", "", id="json"),
        pytest.param(200, 5_000_000, "csv", 32, "UNIQUE", "", id="unique"),
        pytest.param(64, 10_000_000, "csv", 1, "DUPLICATE", DAILY, id="daily"),
        pytest.param(64, 10_000_000, "csv", 2, "DUPLICATE", DAILY, id="daily-2-buckets"),
    ],
)
def test_checkpoint_of_a_large_job(cluster, uploads, size, form, buckets, key, partitions):
    c, _ = start(cluster, "memory_bytes=2g", buckets, key, partitions)
    body, headers, rows = make_rows(size, form)
    checkpoint(c, uploads, body, headers)
    assert_rows(c, rows, uploads if key == "DUPLICATE" else None)


@pytest.mark.parametrize("compressed", [False, True])
def test_waiting_upload_gives_back_all_but_its_minimum(cluster, compressed):
    c, node = start(cluster, "loads_memory_bytes=128m", 16)
    body, _, rows = make_rows(MIB)
    used = lambda: node.metric("tidegate_loads_memory_bytes")
    with contextlib.ExitStack() as stack:
        first = begin_upload(stack, node, {"compress_type": "gz"} if compressed else {})
        first.sendall(chunk((gzip.compress(body, 1) if compressed else body) * 12))
        wait_until("it holds its rows", lambda: used() > 3 * MINIMUM)
        for _ in range(27):
            begin_upload(stack, node)
        wait_until("it has written them", lambda: node.metric("tidegate_rowsets_open") > 0)
        wait_until("each holds only its minimum", lambda: used() == 28 * MINIMUM)
        c.commit(end_upload(first)["TxnId"])
    assert_rows(c, rows, 12)


def test_upload_without_its_minimum_stays_queued(cluster):
    c, node = start(cluster, "loads_memory_bytes=32m", 1)
    body, _, rows = make_rows(MIB)
    queued = lambda: node.metric("tidegate_loads_queued")
    with contextlib.ExitStack() as stack, ThreadPoolExecutor() as pool:
        uploads = [begin_upload(stack, node) for _ in range(7)]
        assert node.metric("tidegate_loads_memory_bytes") == 7 * MINIMUM
        late = pool.submit(c.load, "t", iter([body]), {"label": "late"}, node=node.http)
        wait_until("it is queued", queued)

        # Flink's label probe, its checkpoint without rows, and a small load.
        assert c.load_ok("t", b"", {"two_phase_commit": "true"})["NumberLoadedRows"] == 0
        assert end_upload(begin_upload(stack, node))["Message"] == "OK"
        c.load_ok("other", b"1\ta\n" * 15000)

        with tide.send(node.http, "PUT", PATH, {"Transfer-Encoding": "chunked"}):
            wait_until("another is queued", lambda: queued() == 2)
        wait_until("it is dropped with its client", lambda: queued() == 1)
        for framing in ({"Content-Length": MIB}, {"Transfer-Encoding": "chunked"}):
            with tide.send(node.http, "PUT", PATH, framing | {"timeout": 1}) as sock:
                tide.assert_load_failed(read_response(sock).json(), "raise loads_memory_bytes")

        assert (queued(), c.load_state("late")) == (1, "UNKNOWN")
        assert end_upload(uploads[0])["Message"] == "OK"
        assert late.result()["Message"] == "OK"
    assert_rows(c, rows, 1)


@pytest.mark.unsanitized
def test_queued_uploads_hold_no_uncounted_input(cluster):
    c, node = start(cluster, "memory_bytes=64m", 1)
    count = 400
    uncounted = lambda: node.memory_kib() * 1024 - node.metric("tidegate_memory_bytes")
    with contextlib.ExitStack() as stack:
        for _ in range(7):
            begin_upload(stack, node)
        uploads = [begin_upload(stack, node) for _ in range(count)]
        assert node.metric("tidegate_loads_queued") == count
        before = uncounted()
        for sock in uploads:
            sock.sendall(chunk(b"1" * 60000))
        assert end_upload(begin_upload(stack, node))["Message"] == "OK"
        assert uncounted() - before < count * 16 * 1024


def test_empty_load_keeps_to_the_budget(cluster):
    c, _ = start(cluster, "loads_memory_bytes=32m", 1)
    constants = ",".join(f"t{i}=repeat('x', {1000000 + i})" for i in range(60))
    used = "+".join(f"instr(t{i}, v)" for i in range(60))
    response = c.load("t", b"", {"columns": f"k,day,v,{constants},n={used}"})
    tide.assert_load_failed(response, "memory limit exceeded")
