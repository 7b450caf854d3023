# SPDX-License-Identifier: Apache-2.0
"""Clients that know only a coordinator's address."""

import gzip
import http.client
import os
import select
import signal

import pytest
import requests

import tide
from tide import request, wait_until

LOAD = "/api/d/t/_stream_load"
PLAIN_LOAD = "/api/d/t/_load"
EXPECT = {"Expect": "100-continue"}
CHUNKED = {"Transfer-Encoding": "chunked"}
MEGABYTE = (b"1\t" + b"x" * 1021 + b"\n") * 1024


def start(cluster, participants=1):
    c = cluster(1, participants)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v STRING")
    return c


def call(c, method, path, **kwargs):
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, f"http://{c.address()}{path}", auth=("root", ""), **kwargs)


def begin_load(c, label, method="PUT", path=LOAD):
    sock = tide.connect(c.address())
    sock.sendall(
        tide.request_header(method, path, {"label": label, **CHUNKED}) + b"4\r\n1\ta\n\r\n"
    )
    c.wait_load_state(label, "PREPARE")
    return sock


def test_requests_loads_and_reads(cluster):
    c = start(cluster)
    for headers in {}, EXPECT:
        # 20 MiB is more than a server discards after a redirect.
        for pieces in [], [b"1\ta\n"] * 1000, [MEGABYTE] * 20:
            response = call(c, "PUT", LOAD, data=iter(pieces), headers=headers).json()
            assert response["Status"] == "Success"
            assert response["NumberLoadedRows"] == sum(piece.count(b"\n") for piece in pieces)
    for status in "Success", "Label Already Exists":
        response = call(c, "PUT", LOAD, data=MEGABYTE, headers={"label": "once"})
        assert response.json()["Status"] == status
    for method, route in [
        ("GET", "t/_scan?format=csv&order=key"),  # compaction may change any other order
        ("HEAD", "t/_scan"),
        ("GET", "t/_get?key=2"),
        ("GET", "t/_changes?after=0&limit=3"),
        ("GET", "t/_scan?typo=1"),
        ("GET", "missing/_scan"),
    ]:
        direct = request(c.participants[0].http, method, f"/api/d/{route}")
        relayed = call(c, method, f"/api/d/{route}", allow_redirects=False)
        assert relayed.status_code == direct.status
        assert relayed.content == direct.body
        for name in "content-type", "x-tidegate-version", "x-tidegate-token":
            assert relayed.headers.get(name) == direct.headers.get(name)


def test_plain_loads_report_their_outcome_in_the_status(cluster):
    c = start(cluster)
    row, packed = b"1\ta\n", {"Content-Encoding": "gzip"}

    def post(query="", body=row, headers=None, path=PLAIN_LOAD, **kwargs):
        return request(
            c.address(), "POST", f"{path}?{query}", body, headers, follow=False, **kwargs
        )

    c.load_ok("t", row, {"label": "undecided", "two_phase_commit": "true"})
    with begin_load(c, "running", "POST", PLAIN_LOAD) as running:
        for status, text, *arguments in [
            (200, "Success", "format=json&label=once", gzip.compress(b'{"k":2,"v":"b"}'), packed),
            (200, "FINISHED", "label=once"),
            (
                200,
                "Success",
                "column_separator=%2C&label=same",
                b"3,c",
                {"label": "same", **EXPECT},
            ),
            (422, "filtered rows", "", b"bad row\n"),
            (400, "decompression failed", "", gzip.compress(row)[:-9], packed),
            (400, "Content-Encoding", "", row, {"Content-Encoding": "br"}),
            (400, "multipart", "", row, {"Content-Type": "multipart/form-data; boundary=x"}),
            (400, "'lable' is unknown", "lable=x"),
            (400, "more than once", "label=a&label=b"),
            (400, "differs from the header", "label=a", row, {"label": "b"}),
            (400, "is empty", "strict_mode"),
            (400, "percent escape", "where=k%"),
            (400, "unknown data format", "format=xml"),
            (400, "missing", "columns=k,v=missing"),
            (409, "condition failed", "if_version=0"),
            (404, "missing", "", row, {}, "/api/d/missing/_load"),
            (503, "RUNNING", "label=running"),
            (503, "PRECOMMITTED", "label=undecided"),
            (504, "timed out", "timeout=1", row, {"Content-Length": "100"}),
            (200, "Success", "", b"4\td\n", EXPECT, LOAD),
            (200, "Fail", "", b"bad row\n", {}, LOAD),
        ]:
            response = post(*arguments)
            assert response.status == status and text in response.text(), response.text()
        assert post(auth=tide.basic_auth("root", "wrong")).status == 401
        assert c.scan("t") == [["2", "b"], ["3", "c"], ["4", "d"]]
        c.participants[0].kill()
        response = tide.read_response(running)
        assert response.status == 503 and "may have committed" in response.text()
    assert post().status == 503


def test_chunks_larger_than_the_relay_buffer(cluster):
    c = start(cluster)
    c.create_table("wide", "k INT NOT NULL, a STRING, b STRING, c STRING")
    values = [os.urandom(450_000).hex() for _ in range(3)]
    rows = "".join(",".join([str(k), *values]) + "\n" for k in range(3)).encode()
    response = call(c, "PUT", "/api/d/wide/_stream_load", data=rows.replace(b",", b"\t"))
    assert response.json()["Status"] == "Success"
    path = "/api/d/wide/_scan?format=csv&order=key"
    assert call(c, "GET", path, allow_redirects=False).content == rows


def test_doris_clients_are_redirected(cluster):
    c = start(cluster)
    for agent, body in [
        ("Apache-HttpClient/4.5.13 (Java/17)", iter([])),
        ("curl/8.5.0", iter([])),
        ("Fluent-Bit", b"1\ta\n"),
    ]:
        headers = {"User-Agent": agent, **EXPECT}
        response = request(c.address(), "PUT", LOAD, body, headers, follow=False)
        assert response.headers["location"] == f"http://root:@{c.participants[0].http}{LOAD}?"
    # A script that follows the redirect with a consumed stream fails, and keeps its label.
    headers = {"label": "stream", **EXPECT}
    tide.assert_load_failed(c.load("t", iter([b"1\ta\n"]), headers), "without the Expect header")
    assert c.load_ok("t", [b"1\ta\n"], headers)["NumberLoadedRows"] == 1


def test_broken_connections_are_passed_on(cluster):
    c = start(cluster)
    begin_load(c, "client").close()
    c.wait_load_state("client", "ABORTED")
    c.load_ok("t", MEGABYTE * 64)
    with begin_load(c, "server") as load, tide.connect(c.address()) as scan:
        scan.sendall(tide.request_header("GET", "/api/d/t/_scan", {}))
        with http.client.HTTPResponse(scan) as response:
            response.begin()
            assert response.status == 200
            c.participants[0].kill()
            with pytest.raises(tide.NETWORK_ERRORS):
                response.read()
        with pytest.raises(tide.NETWORK_ERRORS):
            tide.read_response(load)


def test_stalled_participant_stops_the_upload(cluster):
    c = start(cluster)
    coordinator, participant = c.coordinators[0], c.participants[0]
    with begin_load(c, "stalled") as sock:
        participant.signal(signal.SIGSTOP)
        sock.sendall(b"40000000\r\n")
        sent = 0
        while select.select([], [sock], [], 0.3)[1]:
            sent += sock.send(MEGABYTE)
            assert sent < 256 << 20  # far more than socket buffers hold
        assert coordinator.ready()
        participant.signal(signal.SIGCONT)
    c.wait_load_state("stalled", "ABORTED")
    wait_until("the relay has ended", lambda: coordinator.metric("tidegate_http_connections") <= 1)


def test_dead_participants_are_skipped(cluster):
    c = start(cluster, 3)
    c.load_ok("t", b"1\ta\n")
    c.wait_equal_tablets()
    dead = c.busiest_loader()
    dead.kill()
    for _ in c.participants:
        assert c.scan("t") == [["1", "a"]]
    c.load_ok("t", b"1\ta\n")
    for node in set(c.participants) - {dead}:
        node.kill()
    assert request(c.address(), "GET", "/api/d/t/_scan").status == 503
    assert c.load("t", b"1\ta\n")["msg"].startswith("No backend load available.")


@pytest.mark.long
def test_a_frozen_participant_ends_its_relays(cluster):
    c = start(cluster)
    with begin_load(c, "frozen") as load:
        c.participants[0].signal(signal.SIGSTOP)
        try:
            assert request(c.address(), "GET", "/api/d/t/_scan").status == 503
            with pytest.raises(ConnectionError):
                tide.read_response(load)
        finally:
            c.participants[0].signal(signal.SIGCONT)


def test_public_url(cluster):
    c = start(cluster)
    node = c.participants[0]
    node.stop()
    node.set_option("public_url", "https://p1.invalid/")
    node.start()
    public = {"backends": [{"ip": "p1.invalid", "http_port": 443, "is_alive": True}]}
    wait_until("it has registered", lambda: c.status("/api/backends") == public)
    response = request(c.address(), "PUT", LOAD, b"", EXPECT, follow=False)
    assert response.headers["location"] == f"https://root:@p1.invalid:443{LOAD}?"
    direct = c.load("t", b"bad row\n", node=node.http)
    assert direct["ErrorURL"].startswith("https://p1.invalid:443/api/_load_error_log?")
    _, _, address, path = c.load("t", b"bad row\n")["ErrorURL"].split("/", 3)
    assert address == c.address()
    assert "bad row" in request(address, "GET", "/" + path, auth=None).text()
