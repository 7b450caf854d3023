# SPDX-License-Identifier: Apache-2.0
"""The Python package when requests and responses are lost, and when nodes are killed."""

import concurrent.futures
import contextlib
import random
import threading

import pyarrow as pa
import pytest

import tide
import tidegate
from arrow_streams import stream
from lossy_proxy import LossyProxy
from python_client import frame, keys, new_table, reader

LARGE = frame(*range(400), width=10_000)  # several chunks, and more than is kept of a stream
LOAD = b"/_load?"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as c:
        c.sql("CREATE DATABASE d")
        yield c


@pytest.fixture
def proxy(c, monkeypatch):
    for module in "_input", "transaction":
        monkeypatch.setattr(f"tidegate.{module}.KEPT_BYTES_MAX", 3 << 20)
    with contextlib.closing(LossyProxy(c.address())) as proxy:
        yield proxy
        assert proxy.faults == []


@pytest.fixture
def client(proxy):
    return tidegate.connect(proxy.address, retry_for=tide.DEADLINE_S)


@pytest.fixture
def t(c):
    return new_table(c)


def test_small_load_is_one_request(proxy, client, t):
    client.load(t, frame(1), exact=False)
    client.load(t, {"s": ["x"]})
    client.load(t, frame(1))
    probe, *loads = proxy.requests
    assert probe.startswith(b"GET /api/live ")
    assert len(loads) == 3 and all(b"Content-Length" in r for r in loads)


@pytest.mark.parametrize(
    "data",
    [lambda: LARGE, lambda: lambda: reader(LARGE), lambda: reader(LARGE.slice(0, 200))],
    ids=["frame", "function", "short_stream"],
)
def test_load_is_repeated(proxy, client, t, data):
    proxy.lose_request(LOAD, after=1_500_000)
    proxy.lose_response(LOAD)
    result = client.load(t, data())
    assert result.version == 1 and result.rows in (200, 400)
    assert keys(client, t) == list(range(result.rows))


def test_long_stream(c, proxy, client, t):
    def endless():
        while True:
            yield LARGE

    proxy.lose_request(LOAD, after=4 << 20)
    with pytest.raises(tidegate.InputConsumedError, match="stored nothing"):
        client.load(t, endless())
    proxy.lose_response(LOAD)
    result = client.load(t, reader(LARGE))
    assert (result.version, result.rows, keys(client, t)) == (1, 400, list(range(400)))
    proxy.lose_response(LOAD)
    with pytest.raises(tidegate.InputConsumedError):  # it was sent in full, and aborted
        client.load(t, iter([LARGE, pa.table({"k": ["x"]})]))


def test_function_that_does_not_start_again(proxy, client, t):
    """What is left of its stream must not be taken for all rows."""
    client.load(t, frame(1))
    pieces = [LARGE.slice(start, 40) for start in range(0, 400, 40)]
    same = iter(pieces)  # unlike a generator, it allows no weak reference
    results = iter([reader(LARGE), reader()])  # like a query over a stream
    pages = iter([LARGE.slice(0, 190), LARGE.slice(190)])  # like a cursor that has more rows left
    # If the socket's buffers take the whole first attempt, the client cannot know its outcome.
    errors = tidegate.InputConsumedError, tidegate.OutcomeUnknownError
    for function in lambda: same, lambda: next(results), lambda: next(pages):
        proxy.lose_request(LOAD)
        with pytest.raises(errors, match="build the stream again at each call"):
            client.load(t, function, overwrite=True)
    assert keys(client, t) == [1]


def test_deadline(proxy, t):
    client = tidegate.connect(proxy.address, retry_for=0.1)
    proxy.lose_response(LOAD, stays_down=True)
    with pytest.raises(tidegate.OutcomeUnknownError) as error:
        client.load(t, frame(1))
    with pytest.raises(tidegate.UnavailableError):
        client.read(t)
    proxy.is_down = False
    assert client.load(t, frame(1), label=error.value.label).repeated
    with pytest.raises(tidegate.UnavailableError, match="refused"):  # nothing was sent
        tidegate.connect("127.0.0.1:1", retry_for=0).load(t, frame(2))
    for _ in range(8):  # each starts at a random address
        assert keys(tidegate.connect(["127.0.0.1:1", proxy.address]), t) == [1]


def test_refusal_after_a_lost_response_is_no_failure(c, proxy, client, t):
    def rename(_):
        c.sql(f"ALTER TABLE {t} RENAME renamed")
        return b""

    proxy.edit_response(LOAD, rename)
    with pytest.raises(tidegate.OutcomeUnknownError):
        client.load(t, frame(1))
    assert keys(client, "d.renamed") == [1]


@pytest.mark.parametrize("label", [None, "chosen"])
@pytest.mark.parametrize("lose", ["lose_request", "lose_response"])
def test_transaction_is_repeated(c, proxy, client, t, label, lose):
    lose = getattr(proxy, lose)
    for operation in b"begin", b"abort", b"precommit", b"commit":
        lose(b"txn_operation: " + operation)
    buffer = bytearray((1).to_bytes(8, "little"))
    reused = pa.table({"k": pa.Array.from_buffers(pa.int64(), 1, [None, pa.py_buffer(buffer)])})
    with client.transaction("d", label=label and label + t[2:]) as txn:
        txn.load(t, reused)
        buffer[0] = 2
        txn.load(t, reused)
        lose(LOAD)
        lose(b"txn_operation: begin")
        txn.load(t, reader(frame(3)))
        txn.precommit()
    assert (txn.versions, keys(client, t)) == ({t[2:]: 1}, [1, 2, 3])


def load_as_worker(c, table, txn):
    c.load_ok(table[2:], "9\tx\n", {"txn_id": str(txn.id), "two_phase_commit": "true"})


@pytest.mark.parametrize("lose", ["lose_request", "lose_response"])
def test_transaction_with_a_load_of_another_client_is_not_repeated(c, proxy, client, t, lose):
    with pytest.raises(tidegate.UnavailableError, match="other clients may have added loads"):
        with client.transaction("d") as txn:
            txn.load(t, frame(1))
            load_as_worker(c, t, txn)
            getattr(proxy, lose)(LOAD)
            proxy.lose_response(b"txn_operation: abort")
            txn.load(t, frame(2))
    assert txn.state == "aborted" and keys(client, t) == []


def test_others_can_join_a_transaction_that_has_started_again(c, proxy, client, t):
    with client.transaction("d") as txn:
        first = txn.id
        proxy.lose_response(LOAD)
        txn.load(t, frame(1))
        assert txn.id != first
        load_as_worker(c, t, txn)
    assert keys(client, t) == [1, 9]


def test_transaction_below_level_6_is_repeated_unless_its_id_was_read(cluster):
    c = cluster(1, 1, coordinator=["hold_feature_level=true"])
    c.sql("CREATE DATABASE d")
    t = new_table(c)
    with contextlib.closing(LossyProxy(c.address())) as proxy:
        client = tidegate.connect(proxy.address)
        with pytest.raises(tidegate.UnavailableError, match="other clients"):
            with client.transaction("d") as txn:
                load_as_worker(c, t, txn)
                proxy.lose_response(LOAD)
                txn.load(t, frame(1))
        with client.transaction("d") as txn:
            proxy.lose_response(LOAD)
            txn.load(t, frame(2))
        assert txn.state == "committed"


@pytest.mark.long
def test_limit_on_loads_is_not_retried(c, t):
    with pytest.raises(tidegate.RequestError, match="too many loads") as error:
        with tidegate.connect(c.address(), retry_for=1).transaction("d") as txn:
            for _ in range(1025):
                txn.load(t, frame(), columns="k,s", exact=False)
    assert error.value.status == 413


def test_digest_survives_retries(proxy, client, t):
    proxy.lose_response(LOAD)
    assert client.load(t, frame(1), label="retried").repeated
    proxy.lose_response(LOAD)
    proxy.lose_response(b"txn_operation: commit")
    assert client.load(t, reader(frame(4)), label="streamed").version == 2
    with client.transaction("d", label="restarted") as txn:
        txn.load(t, frame(2))
        body = b'{"status": "Fail", "msg": "Failed to commit txn"}'  # so it starts once more
        refusal = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)
        proxy.edit_response(b"txn_operation: precommit", lambda _: refusal)
        txn.precommit()
    for label in "retried", "streamed", "restarted":
        with pytest.raises(tidegate.RequestError, match="an earlier batch"):
            client.load(t, frame(3), label=label)
    assert keys(client, t) == [1, 2, 4]


def test_preempted_transaction_does_not_begin_again(c, proxy, client, t):
    """It loses a response, so it does not learn of the abort from its load. The label is free again."""

    def next_attempt(_):
        with tidegate.connect(c.address()).transaction("d", label="preempted") as later:
            later.abort()
        return b""

    with pytest.raises(tidegate.RequestError, match="preempted by a later attempt"):
        with client.transaction("d", label="preempted") as txn:
            proxy.edit_response(LOAD, next_attempt)
            txn.load(t, frame(1))
    assert (c.load_state("preempted"), keys(client, t)) == ("ABORTED", [])


def test_digest_cannot_be_read(proxy, t):
    client = tidegate.connect(proxy.address, retry_for=0.1)
    proxy.lose_response(LOAD)
    proxy.lose_response(b"/_label", stays_down=True)
    with pytest.raises(tidegate.OutcomeUnknownError):  # UnavailableError would deny the commit
        client.load(t, frame(1), label="unread")


def test_label_commits_while_a_transaction_starts_again(c, proxy, client, t):
    other = new_table(c)
    label = "taken" + t[2:]

    def rows():
        if c.load_state(label) == "PREPARE":
            c.end_txn(txn.id, "abort")
            client.load(other, frame(1), label=label)
            proxy.lose_response(LOAD)
        return frame(1)

    with pytest.raises(tidegate.RequestError, match=f"{t}: .* did not load the same table"):
        with client.transaction("d", label=label) as txn:
            txn.load(t, frame(1))
            txn.load(other, rows)


def test_large_transaction_is_not_repeated(c, proxy, client, t):
    with pytest.raises(tidegate.InputConsumedError), client.transaction("d") as txn:
        proxy.lose_response(LOAD)
        txn.load(t, LARGE)  # the frame is at hand for as long as this call runs
        assert proxy.faults == []
        proxy.lose_response(LOAD)
        txn.load(t, frame(1))
    assert (c.load_state(txn.label), keys(client, t)) == ("ABORTED", [])


def test_unknown_commit(proxy, t):
    client = tidegate.connect(proxy.address, retry_for=0.1)
    proxy.lose_response(b"txn_operation: commit", stays_down=True)
    with pytest.raises(tidegate.OutcomeUnknownError), client.transaction("d") as txn:
        txn.load(t, frame(1))
    proxy.is_down = False
    assert txn.state == "unknown"
    txn.commit()
    assert (txn.state, keys(client, t)) == ("committed", [1])


def test_only_reading_statements_are_repeated(proxy, client, t):
    proxy.lose_response(b"/query/")
    with pytest.raises(tidegate.OutcomeUnknownError):
        client.sql(f"INSERT INTO {t} (k) VALUES (1)")
    proxy.lose_response(b"/query/")
    assert client.sql(f"SELECT k FROM {t}").to_pylist() == [{"k": 1}]


@pytest.mark.parametrize("framing", [b"Connection: close", b"Content-Length: 9999"])
def test_truncated_read(proxy, client, t, framing):
    """It ends between two batches, where Arrow's reader sees nothing wrong."""
    truncated = b"HTTP/1.1 200 OK\r\n%b\r\n\r\n%b" % (framing, stream(frame(1))[:-8])
    client.load(t, frame(1, 2))
    proxy.edit_response(b"/_scan", lambda _: truncated)
    assert keys(client, t) == [1, 2]
    proxy.edit_response(b"/_scan", lambda _: truncated)
    with pytest.raises(tidegate.UnavailableError, match="discard the rows"):
        client.scan(t).read_all()


def test_feed_reads_one_page_ahead_and_repeats_a_broken_one(c, proxy, client, t):
    def requested():
        return sum(b"/_changes?" in request for request in proxy.requests)

    client.load(t, frame(*range(7)))
    first = next(tidegate.connect(c.address()).changes(t, limit=2))
    head = f"HTTP/1.1 200 OK\r\nX-Tidegate-Token: {first.token}\r\nX-Tidegate-More: true\r\n\r\n"
    proxy.edit_response(b"after=earliest", lambda _: head.encode() + stream(first.rows)[:-8])
    feed = client.changes(t, limit=2)
    pages = [next(feed)]
    tide.wait_until(
        "the first page is repeated, and the second requested", lambda: requested() == 3
    )
    pages += feed
    assert sorted(k for page in pages for k in page.rows["k"].to_pylist()) == list(range(7))
    assert requested() == len(pages) + 1


def test_redirects_and_proxies_are_not_followed(c, proxy, client, t, monkeypatch):
    with contextlib.closing(LossyProxy(c.address())) as stranger:
        monkeypatch.setenv("http_proxy", f"http://{stranger.address}")
        redirect = f"HTTP/1.1 307 Moved\r\nLocation: http://{stranger.address}/\r\n\r\n".encode()
        proxy.edit_response(b"/_scan", lambda _: redirect)
        with pytest.raises(tidegate.RequestError, match="HTTP 307"):
            client.read(t)
        assert stranger.requests == []


class Rival:
    """Produces the numbers from 0, in batches of random sizes, and restarts when it is fenced."""

    def __init__(self, client, seed, stopping):
        self.client, self.random, self.stopping = client, random.Random(seed), stopping
        self.commits = self.fences = 0

    def run(self):
        while not self.stopping.is_set():
            try:
                self.produce()
            except tidegate.FencedError:
                self.fences += 1
                self.stopping.wait(self.random.uniform(0, 0.4))

    def produce(self):
        producer = self.client.producer("d.stream", "numbers")
        position = producer.position or 0
        while not self.stopping.is_set():
            end = position + self.random.randint(1, 100)
            producer.load(frame(*range(position, end)), end)
            position = end
            self.commits += 1


@pytest.mark.parametrize(
    "kills", [pytest.param(2, marks=pytest.mark.long), pytest.param(12, marks=pytest.mark.slow)]
)
def test_rival_producers_through_kills(cluster, kills):
    """Every other kill is of the leader. Any error but FencedError fails the test."""
    c = cluster(3, 3)
    c.sql("CREATE DATABASE d")
    for table in "stream", "plain":
        c.create_table(table, "k BIGINT, s STRING", buckets=3)
    client = tidegate.connect([node.http for node in c.coordinators], retry_for=tide.DEADLINE_S)
    rng, stopping, loaded = tide.seeded_random(), threading.Event(), []
    rivals = [Rival(client, rng.random(), stopping) for _ in range(2)]

    def load_plainly():
        while not stopping.wait(0.01):
            client.load("d.plain", frame(len(loaded)))
            loaded.append(len(loaded))

    def wait_progress():
        def counts():
            return [len(loaded), *(n for rival in rivals for n in (rival.commits, rival.fences))]

        before = counts()
        tide.wait_until(
            "each rival commits and is fenced",
            lambda: any(w.done() for w in workers) or all(map(int.__gt__, counts(), before)),
        )

    with concurrent.futures.ThreadPoolExecutor() as pool:
        workers = [pool.submit(run) for run in (load_plainly, *(rival.run for rival in rivals))]
        try:
            for kill in range(kills):
                wait_progress()
                victim = rng.choice(c.participants) if kill % 2 else c.leader()
                victim.kill()
                wait_progress()
                victim.start()
                c.wait_probes()
        finally:
            stopping.set()
        for worker in workers:
            worker.result()
    c.wait_published()
    assert keys(client, "d.stream") == list(range(client.producer("d.stream", "numbers").position))
    assert keys(client, "d.plain") == loaded
    print(f"{sum(r.commits for r in rivals)} commits, {sum(r.fences for r in rivals)} fences")


@pytest.mark.slow
def test_idle_follower_lets_a_drain_end():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE, ["drain_s=15"]) as c:
        c.sql("CREATE DATABASE d")
        table, node = new_table(c), c.participants[0]
        with (
            tidegate.connect(c.address(), retry_for=0) as client,
            concurrent.futures.ThreadPoolExecutor(1) as pool,
        ):
            client.load(table, frame(1))
            feed = client.changes(table, follow=True)
            next(feed)
            waiting = pool.submit(next, feed)
            concurrent.futures.wait([waiting], timeout=1)
            node.stop()
            assert isinstance(waiting.exception(), tidegate.UnavailableError)
        assert "drain done" in node.log()
