# SPDX-License-Identifier: Apache-2.0
"""A _stream_load gets status 200, a redirect or a closed connection, also through nginx.

Doris's connector for Kafka skips the rows of a load that gets any other status. The tests load as an
ordinary user, because root is exempt from some refusals."""

import contextlib
import http.client
import os

import pytest

import tide
from faults import blocking_open
from nginx_proxy import Nginx
from tide import assert_load_failed, read_response, wait_until

STREAM_LOAD = "/api/d/t/_stream_load"
PLAIN_LOAD = "/api/d/t/_load"
LOADER = tide.basic_auth("loader", "secret")


def start(cluster, coordinators=1, **options):
    c = cluster(coordinators, 1, **options)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.sql("CREATE USER loader IDENTIFIED BY 'secret'")
    c.sql("GRANT LOAD_PRIV, SELECT_PRIV ON d.* TO loader")
    for node in c.nodes():
        wait_until(f"{node} knows the user", lambda: post(node, PLAIN_LOAD, b"").status == 200)
    return c


def post(node, path, body=b"1\n", headers=None, auth=LOADER):
    """Unlike tide.request, also returns the response of a starting node."""
    headers = {"Content-Length": len(body), **(headers or {})}
    with tide.connect(node.http) as sock:
        sock.sendall(tide.request_header("POST", path, headers, auth) + body)
        return read_response(sock)


def put_without_tls(address):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=tide.DEADLINE_S)) as client:
        client.request("PUT", STREAM_LOAD, b"1\n", {"Authorization": LOADER})
        return tide.Response(client.getresponse())


def assert_refused(response, message):
    assert response.status == 200, response.text()
    assert_load_failed(response.json(), message)


def load_with_command(c, addresses, path, *flags, status=0):
    env = {"TIDEGATE_URL": ",".join(addresses), "TIDEGATE_PASSWORD": "secret"}
    env |= {"TIDEGATE_CA_FILE": f"{c.certs}/ca.crt"} if c.tls else {}
    return tide.run("tidegate", "load", "-u", "loader", "d.t", path, *flags, env=env, status=status)


def test_starting_node(cluster, tmp_path):
    c = start(cluster)
    starting = c.add_participant()
    starting.kill()
    with blocking_open(os.path.join(starting.data, "lock")):
        starting.start(wait=False)
        wait_until("the port is open", lambda: "starting" in starting.why_unready())
        response = post(starting, STREAM_LOAD, headers={"label": "a"})
        assert_refused(response, "this node is starting")
        assert response.json()["Label"] == "a"
        assert post(starting, PLAIN_LOAD).status == 503

        (tmp_path / "rows").write_text("7\n")
        load_with_command(c, [starting.http, c.participants[0].http], tmp_path / "rows", "--raw")
    assert c.scan("t", node=c.participants[0].http) == [["7"]]


def test_refusals_of_the_port(cluster):
    limit = ["http_connections_max=16"]
    c = start(cluster, tls=True, coordinator=limit, participant=limit)
    for node in c.nodes():
        assert_refused(put_without_tls(node.http), "this port requires TLS")
        long_header = {"columns": "k" + " " * 2**18 + ",x"}
        assert_refused(post(node, STREAM_LOAD, headers=long_header), "headers too large")
        assert post(node, PLAIN_LOAD, headers=long_header).status == 431

        with contextlib.ExitStack() as idle:
            for _ in range(17):
                sock = idle.enter_context(tide.connect(node.http))
                sock.sendall(tide.request_header("GET", "/api/d/_timeline", {}, LOADER))
                sock.recv(1)
            assert_refused(post(node, STREAM_LOAD), "too many connections")
            assert post(node, PLAIN_LOAD).status == 503
    assert c.scan("t") == []


def test_full_port_closes_the_idle_connection_of_a_proxy(cluster):
    """The proxy would otherwise get the refusal for a later load, when the port is no longer full."""
    c = start(cluster, coordinator=["http_connections_max=16"])
    with contextlib.ExitStack() as sockets:
        proxied = sockets.enter_context(tide.connect(c.address()))
        proxied.sendall(tide.request_header("GET", "/api/d/_timeline", {"Via": "1.1 x"}, LOADER))
        assert read_response(proxied).status == 200
        for _ in range(20):
            sockets.enter_context(tide.connect(c.address()))
        c.load_ok("t", b"1\n")  # the server has accepted the connections above
        with pytest.raises(tide.NETWORK_ERRORS):
            proxied.sendall(tide.request_header("GET", "/api/live", {}))
            read_response(proxied)


def test_throttled_login(cluster):
    c = start(cluster)
    for node in c.nodes():

        def is_throttled():
            guess = tide.basic_auth("loader", os.urandom(8).hex())
            response = post(node, STREAM_LOAD, auth=guess)
            assert response.status == 200, response.text()
            return "retry-after" in response.headers and response

        assert_refused(wait_until("guesses are throttled", is_throttled, every=0), "")


@pytest.mark.long
def test_participant_that_cannot_reach_the_coordinators(cluster):
    c = start(cluster)
    participant = c.participants[0]
    c.coordinators[0].kill()
    read = "GET", "/api/d/t/_scan?unknown=1"
    wait_until(
        "its copy of the users has expired",
        lambda: tide.request(participant.http, *read, auth=LOADER).status == 503,
    )
    plain = post(participant, PLAIN_LOAD)
    assert plain.status == 503
    assert_refused(post(participant, STREAM_LOAD), plain.json()["data"])


@pytest.mark.long
@pytest.mark.parametrize("flags", [[], ["--raw"]])
def test_command_leaves_a_node_that_cannot_check_its_user(cluster, tmp_path, flags):
    c, other = start(cluster, coordinators=3), start(cluster)
    for node in c.coordinators[1:]:
        node.kill()
    stale = c.coordinators[0].http
    wait_until(
        "its copy of the users has expired",
        lambda: (
            "could not check user" in tide.request(stale, "GET", "/api/status", auth=LOADER).text()
        ),
    )
    (tmp_path / "rows").write_text("7\n" if flags else "k\n7\n")
    load_with_command(other, [stale, other.address()], tmp_path / "rows", *flags)
    assert other.scan("t") == [["7"]]


# ---- through nginx, which `make test` does not install ----


@pytest.mark.long
def test_nginx_closes_the_connection_instead_of_sending_an_error(cluster, tmp_path):
    c = start(cluster, tls=True)
    with Nginx(c) as nginx:
        long_header = {"columns": "k" + " " * 20000 + ",x"}
        assert post(nginx, STREAM_LOAD, b"1\t\n", long_header).json()["Status"] == "Success"

        # nginx itself refuses these.
        with pytest.raises(tide.NETWORK_ERRORS):
            put_without_tls(nginx.http)
        for headers in (
            {"columns": "k" * 300_000},
            {"Content-Length": "x"},
            {"Transfer-Encoding": "x"},
        ):
            with pytest.raises(tide.NETWORK_ERRORS):
                post(nginx, STREAM_LOAD, headers=headers)
        assert post(nginx, PLAIN_LOAD, headers={"Content-Length": "x"}).status == 400

        # The coordinator dies during a load, and then refuses connections.
        headers = {"label": "open", "Transfer-Encoding": "chunked"}
        with tide.connect(nginx.http) as sock:
            sock.sendall(tide.request_header("PUT", STREAM_LOAD, headers, LOADER))
            sock.sendall(tide.chunk(b"2\n"))
            c.wait_load_state("open", "PREPARE")
            c.coordinators[0].kill()
            with pytest.raises((http.client.RemoteDisconnected, ConnectionResetError)):
                read_response(sock)
        with pytest.raises(tide.NETWORK_ERRORS):
            post(nginx, STREAM_LOAD + "?x=1")
        assert post(nginx, PLAIN_LOAD).status == 502

        rows = tmp_path / "rows"
        rows.write_text("3\n")
        output = load_with_command(c, [nginx.http], rows, "--raw", "--label", "b", status=1)
        assert "outcome of the load is unknown" in output
        c.coordinators[0].start()
        wait_until("loads work again", lambda: post(nginx, PLAIN_LOAD, b"").status == 200)
        load_with_command(c, [nginx.http], rows, "--raw", "--label", "b")
    assert c.scan("t") == [["1"], ["3"]]
