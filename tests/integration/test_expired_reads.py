# SPDX-License-Identifier: Apache-2.0
"""Reads and clean: a version is either read completely or refused as expired."""

import contextlib
import http.client
import json
import signal
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

import tide
from tide import wait_until

PARTICIPANT = [*tide.AGGRESSIVE_COMPACTION, "heartbeat_ms=50"]
LARGE_KEYS = 400  # of 60 kB each: much more than the server and the sockets buffer
FILLER = "x" * 60000


def start(cluster, participants=1, buckets=2, lease_ms=120000):
    c = cluster(1, participants, [f"participant_lease_ms={lease_ms}", "balance=false"], PARTICIPANT)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING", "UNIQUE", buckets)
    return c


def write(c, value, keys=4):
    c.load_ok("t", "".join(f"{k}\t{value}\n" for k in range(keys)))


def rows(value, keys=4):
    return sorted([str(k), str(value)] for k in range(keys))


def get(c, route):
    return tide.request(c.address(), "GET", f"/api/d/t/{route}")


def call(c, route, method="POST"):
    response = tide.request(c.address(), method, f"/api/d/t/{route}").json()
    assert response["code"] == 0, response
    return response["data"]


def wait_cleans_done(c):
    def done():
        instants = call(c, "_timeline?action=clean", "GET")["instants"]
        return all(instant["state"] == "COMPLETED" for instant in instants)

    wait_until("clean has completed", done)


def clean(c, keep, earliest):
    """Repeats the request, because a version expires only once all replicas have confirmed it."""

    def reached():
        call(c, f"_clean?keep={keep}")
        return get(c, f"_changes?after={earliest - 1}&limit=1").status == 410

    wait_until(f"version {earliest} is the earliest", reached)
    wait_cleans_done(c)


def assert_expired(response, earliest):
    assert response.status == 410, response.text()
    assert response.json()["msg"] == "EXPIRED"
    assert response.json()["earliest_version"] == earliest


def cli(c, *args, **kwargs):
    return tide.run("tidegate", *args, "--url", c.address(), "--db", "d", "--table", "t", **kwargs)


@contextlib.contextmanager
def stalled_read(node, route):
    """Yields a response whose body has not been read."""
    with tide.connect(node.http) as sock, http.client.HTTPResponse(sock) as response:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
        sock.sendall(tide.request_header("GET", f"/api/d/t/{route}", {}))
        response.begin()
        assert response.status == 200
        yield response


def test_reads_of_the_past_follow_each_statement(cluster):
    """Each statement comes between two reads, within the lease on the first one's read point."""
    c = start(cluster)
    for value in range(5):
        write(c, value)
        write(c, "later")
        times = [int(get(c, f"_get?key=0&version={v}").headers["x-tidegate-as-of"]) for v in (1, 2)]
        for at in (times[0], times[1] - 1, times[1], times[1] - 1):
            expected = "later" if at == times[1] else str(value)
            assert get(c, f"_get?key=0&as_of={at}").json()["v"] == expected
        for statement, status in (
            ("ALTER TABLE d.t RENAME u", 404),
            ("ALTER TABLE d.u RENAME t", 200),
            ("DROP TABLE d.t", 404),
        ):
            get(c, "_get?key=0&version=1")
            c.sql(statement)
            assert get(c, "_get?key=0&version=1").status == status
        c.create_table("t", "k INT, v STRING", "UNIQUE", 2)


def test_every_route_at_the_horizon(cluster):
    c = start(cluster)
    times, tokens = {}, {}
    for version in range(1, 11):
        write(c, version)
        page = get(c, f"_changes?after={version - 1}&limit=1")
        times[version] = int(page.headers["x-tidegate-as-of"])
        tokens[version] = page.headers["x-tidegate-token"]  # in the middle of the version
    feed = get(c, "_changes?after=6").text()
    call(c, "_savepoint?name=three&version=3")
    clean(c, keep=5, earliest=6)

    for route in ("_scan?order=key&limit=1", "_get?key=0", "_range?to=1"):
        for at in ("version=0", "version=2", "version=5", f"as_of={times[6] - 1}"):
            assert_expired(get(c, f"{route}&{at}"), 6)
            assert_expired(get(c, f"{route}&{at}&consistency=local"), 6)
        for at in ("version=6", f"as_of={times[6]}"):
            assert get(c, f"{route}&{at}").json() == {"k": 0, "v": "6"}
        for at in ("savepoint=three", "version=3", f"as_of={times[3]}", f"as_of={times[4] - 1}"):
            response = get(c, f"{route}&{at}")
            assert response.json() == {"k": 0, "v": "3"}
            assert int(response.headers["x-tidegate-as-of"]) == times[3]
        assert get(c, f"{route}&savepoint=other").status == 404

    # A savepoint keeps no changes.
    for start_at in ("after=0", "after=3", "after=5", f"after={times[5]}", f"token={tokens[6]}"):
        assert_expired(get(c, f"_changes?{start_at}"), 6)
    for start_at in ("after=6", "after=earliest", f"after={times[6]}"):
        assert get(c, f"_changes?{start_at}").text() == feed
    assert get(c, f"_changes?token={tokens[7]}").text() == feed.split("\n", 1)[1]

    assert feed in cli(c, "changes")
    assert cli(c, "get", "0", "--savepoint", "three", "--format", "csv") == "0,3\n"
    assert "the earliest version is 6" in cli(c, "scan", "--version", "5", status=1)

    call(c, "_savepoint?name=three", "DELETE")
    wait_until("the savepoint's version expires", lambda: get(c, "_scan?version=3").status == 410)


def test_open_transaction_blocks_neither_reads_nor_its_commit(cluster):
    c = start(cluster)
    write(c, 1)
    write(c, 2)
    txn = c.load_ok("t", "9\tlate\n", {"two_phase_commit": "true"})["TxnId"]
    write(c, 3)
    time = get(c, "_scan").headers["x-tidegate-as-of"]
    write(c, 4)
    token = get(c, "_changes?after=3").headers["x-tidegate-token"]
    clean(c, keep=2, earliest=3)
    assert c.scan("t", f"&as_of={time}") == rows(3)
    c.commit(txn)
    assert get(c, f"_changes?token={token}").json()["v"] == "late"


def test_deleted_rows_expire_with_their_version(cluster):
    """The savepoint forces the replica to keep a tombstone that reads must no longer show."""
    c = start(cluster, buckets=1)
    write(c, "a", keys=3)
    call(c, "_savepoint?name=all")
    for key in (0, 1):
        c.load_ok("t", f"{key}\t\t1\n", {"columns": "k,v,__DORIS_DELETE_SIGN__"})
    query = "&include_deleted=true&columns=k"
    assert c.scan("t", query) == [["0", "2"], ["1", "0"], ["1", "1"]]
    clean(c, keep=2, earliest=2)
    assert c.scan("t", query) == [["0", "2"], ["1", "1"]]
    assert c.scan("t", query + "&savepoint=all") == [["0", "0"], ["0", "1"], ["0", "2"]]


def test_slow_reader_keeps_its_version(cluster):
    c = start(cluster, buckets=8)
    node = c.participants[0]
    write(c, FILLER, LARGE_KEYS)
    with stalled_read(node, "_scan?format=csv") as response:
        for version in (2, 3, 4):
            write(c, version, LARGE_KEYS)
        clean(c, keep=1, earliest=4)
        assert node.metric("tidegate_read_pins") == 1
        assert_expired(get(c, "_scan?version=1"), 4)
        assert "reader" in json.dumps(call(c, "_clean?keep=1&dry_run=true"))
        pinned = node.metric("tidegate_run_bytes")
        lines = response.read().decode().splitlines()
    assert sorted(line.split(",") for line in lines) == rows(FILLER, LARGE_KEYS)
    wait_until(
        "the space is reclaimed",
        lambda: call(c, "_clean?keep=1") and node.metric("tidegate_run_bytes") < pinned / 2,
    )


def test_reader_that_lost_its_lease_fails(cluster):
    c = start(cluster, buckets=8, lease_ms=2000)
    holder = c.participants[0]
    for version, value in enumerate((FILLER, "new")):
        body = "".join(f"{k}\t{value}\n" for k in range(LARGE_KEYS))
        c.load_eventually("t", body, {"label": f"v{version}"})
    reader = c.add_participant()
    with stalled_read(reader, "_scan?version=1") as response:
        reader.signal(signal.SIGSTOP)
        clean(c, keep=1, earliest=2)  # completes only when the lease has expired
        wait_until("the replicas clean", lambda: holder.metric("tidegate_clean_freed_bytes_total"))
        assert_expired(holder.get("/api/d/t/_scan?version=1"), 2)
        reader.signal(signal.SIGCONT)
        with pytest.raises(tide.NETWORK_ERRORS):
            response.read()
    assert "error=EXPIRED" in reader.log()


def test_reads_race_with_clean(cluster):
    c = start(cluster, participants=3, buckets=4)
    last = tide.scale(4, 8, 100)
    write(c, 1)

    def load_and_clean():
        for version in range(2, last + 1):
            write(c, version)
            clean(c, keep=1, earliest=version)

    with ThreadPoolExecutor() as pool:
        cleaner = pool.submit(load_and_clean)
        oldest = 1
        while not cleaner.done():
            response = get(c, f"_scan?version={oldest}&format=csv&order=key")
            if response.status == 410:
                assert response.json()["earliest_version"] > oldest
                oldest = response.json()["earliest_version"]
            else:
                assert [line.split(",") for line in response.text().splitlines()] == rows(oldest)
        cleaner.result()
    for node in c.participants:
        assert "error=EXPIRED" not in node.log(), "a replica refused a pinned version"
