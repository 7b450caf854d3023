# SPDX-License-Identifier: Apache-2.0
"""TLS on every port, certificates that must be refused, and their renewal."""

import contextlib
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import time
from pathlib import Path
from urllib.parse import urlsplit

import mysql.connector
import pymysql
import pytest

import tide
from mysql_client import connect, error_of
from tide import request, wait_until

LOAD = "/api/d/t/_stream_load"
EXPECT = {"Expect": "100-continue"}
EXPIRY = 'tidegate_tls_certificate_expiry_timestamp_seconds{certificate="%s"}'
RELOADED = "tidegate_tls_last_reload_successful"


def create_table(c):
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v STRING")
    return c


def cert(verb, directory, *args, **kwargs):
    return tide.run("tidegate", "cert", verb, "--dir", directory, *args, **kwargs)


def issue(directory, name, *flags, host="127.0.0.1"):
    """Returns the paths of a new certificate and its key; creates the CA if necessary."""
    if not Path(directory, "ca.crt").exists():
        cert("create-ca", directory)
    cert("create-node", directory, "--name", name, host, *flags)
    return Path(directory, f"{name}.crt"), Path(directory, f"{name}.key")


def bad_certificates(c):
    return {
        "certificate has expired": issue(c.certs, "expired", "--days", 0),
        "unable to get local issuer": issue(Path(c.top, "foreign"), "foreign"),
        "IP address mismatch": issue(c.certs, "misnamed", host="127.0.0.2"),
    }


def install(c, files):
    shutil.copy(files[0], c.certs / "node.crt")
    shutil.copy(files[1], c.certs / "node.key")


def reload(*nodes, expect="loaded certificate=node"):
    for node in nodes:
        offset = node.log_size()
        node.signal(signal.SIGHUP)
        node.wait_log(expect, offset)


def connect_plain(address):
    return socket.create_connection(tide.split_address(address), tide.DEADLINE_S)


def query(c, statement, **options):
    host, port = tide.split_address(c.coordinators[0].mysql)
    with pymysql.connect(host=host, port=port, user="root", **options) as db, db.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall()


def check_error_url(c, address, scheme, headers=None):
    url = urlsplit(c.load("t", b"bad\tx\n", headers, node=address)["ErrorURL"])
    assert url.scheme == scheme
    assert "bad" in request(url.netloc, "GET", f"{url.path}?{url.query}").text()


def test_clients(cluster):
    c = create_table(cluster(1, 2, tls=True))
    ca = str(c.certs / "ca.crt")
    rng = tide.seeded_random()
    rows = [[str(k), rng.randbytes(4000).hex()] for k in range(1000, 2000)]
    c.load_ok("t", "".join(f"{k}\t{v}\n" for k, v in rows))
    assert c.scan("t") == rows
    found = query(c, "SELECT * FROM d.t", ssl={"ca": ca})
    assert sorted([str(k), v] for k, v in found) == rows
    with pytest.raises(pymysql.Error, match="3159.*requires TLS"):
        query(c, "SELECT 1", ssl_disabled=True)

    redirect = request(c.address(), "PUT", LOAD, b"1\ta\n", EXPECT, follow=False)
    assert redirect.headers["location"].startswith("https://")
    for headers in {}, EXPECT:
        check_error_url(c, c.address(), "https", headers)

    def tool(url, *args, **kwargs):
        return tide.run("tidegate", *args, "--url", url, "-D", "d", **kwargs)

    Path(c.top, "rows").write_text("1\ta\n")
    tool(c.address(), "load", "--raw", "--ca-file", ca, "-t", "t", Path(c.top, "rows"))
    count = "sql", "SELECT count(*) FROM t"
    assert "1001" in tool(c.address(), *count, env={"TIDEGATE_CA_FILE": ca})
    assert "give its CA with --ca-file" in tool(c.address(), *count, status=1)
    assert "check --ca-file" in tool(f"https://{c.address()}", *count, status=1)


def test_a_limited_user(cluster):
    c = create_table(cluster(tls=True))
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV ON d.t TO ann")
    ann = {"Authorization": tide.basic_auth("ann", "pw"), "Origin": f"https://{c.address()}"}
    c.load_eventually("t", "1\ta\n", {"Authorization": ann["Authorization"], "label": "hers"})
    for path, status in ("/ui", 200), ("/api/d/t/_scan", 403), ("/api/_load_errors", 200):
        wait_until(
            path, lambda p=path, s=status: request(c.address(), "GET", p, None, ann).status == s
        )
        assert request(c.address(), "GET", path, auth=None).status == 401


def test_salted_passwords(cluster):
    c = cluster(1, 1, tls=True, coordinator=["allow_plain_mysql=true"])
    node, ca = c.coordinators[0], str(c.certs / "ca.crt")
    host, port = tide.split_address(node.mysql)
    tls, plain = dict(ssl={"ca": ca}), dict(ssl_disabled=True)

    def plugin(user):
        return query(c, f"SHOW CREATE USER {user}", **tls)[0][0].split("'")[5]

    def command_line(password):
        command = ["mariadb", "--no-defaults", f"--ssl-ca={ca}", f"-h{host}", f"-P{port}", "-uann"]
        return subprocess.run([*command, f"-p{password}", "-eSELECT 1"], check=False).returncode

    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    assert error_of(connect, node, "ann", password="pw", **plain) == 1045
    for user in "ann", "nobody":
        assert error_of(connect, node, user, password="wrong", **tls) == 1045
    connect(node, "ann", password="pw", **tls).close()
    connect(node, "ann", password="pw", **plain).close()  # the node now knows the password
    assert error_of(connect, node, "ann", password="wrong", **plain) == 1045

    c.sql("CREATE USER bob IDENTIFIED WITH mysql_native_password BY 'pw'")
    for user in "ann", "bob":
        c.sql(f"SET PASSWORD FOR {user} = PASSWORD('new')")
    assert [plugin("ann"), plugin("bob")] == ["caching_sha2_password", "mysql_native_password"]
    assert [command_line(password) for password in ("pw", "new", "new")] == [1, 0, 0]

    c.sql("ALTER USER ann IDENTIFIED BY 'newer'")
    with mysql.connector.connect(host=host, port=port, user="root", ssl_ca=ca) as db:
        for user, password in ("ann", "newer"), ("bob", "new"), ("ann", "newer"):
            db.cmd_change_user(user, password, "information_schema")
            assert db.info_query("SELECT user(), database()") == (f"{user}@%", "information_schema")
        with pytest.raises(mysql.connector.Error, match="1045"):
            db.cmd_change_user("root", "wrong")


def test_a_truncated_load_is_aborted(cluster):
    c = create_table(cluster(tls=True))
    bodies = {
        "Content-Length": (8, b"1\ta\n"),
        "Transfer-Encoding": ("chunked", b"4\r\n1\ta\n\r\n"),
    }
    for node in c.nodes():
        for name, (value, body) in bodies.items():
            for close_notify in False, True:
                label = f"{node}-{name}-{close_notify}"
                with tide.connect(node.http) as sock:
                    sock.sendall(tide.request_header("PUT", LOAD, {"label": label, name: value}))
                    sock.sendall(body)
                    c.wait_load_state(label, "PREPARE")
                    if close_notify:
                        with contextlib.suppress(OSError):  # the server may just close
                            sock.unwrap()
                assert c.wait_load_state(label, "ABORTED", "VISIBLE") == "ABORTED"


@pytest.mark.long
def test_node_ports_need_a_certificate(cluster):
    c = cluster(tls=True)
    coordinator, participant = c.nodes()
    ports = coordinator.raft, coordinator.rpc, participant.rpc
    silent = [connect_plain(address) for address in ports]
    refused = {**bad_certificates(c), "peer did not return a certificate": None}
    valid = refused.pop("IP address mismatch")  # only the side that dials knows a name

    def greeting(address, files):
        context = ssl.create_default_context(cafile=c.certs / "ca.crt")
        if files:
            context.load_cert_chain(*files)
        with context.wrap_socket(connect_plain(address), server_hostname="127.0.0.1") as sock:
            return sock.recv(4)

    for address in ports:
        assert greeting(address, valid) == b"TGRH"
        for files in refused.values():
            with pytest.raises((ssl.SSLError, ConnectionError)):
                greeting(address, files)
    for sock in silent:
        with sock:
            assert sock.recv(1) == b""
    for node in c.nodes():
        for reason in *refused, "does not use TLS":
            node.wait_log(reason)
        assert node.metric("tidegate_tls_handshake_failures_total") >= 4


def test_an_impostor_is_refused(cluster):
    c = cluster(tls=True)
    coordinator, participant = c.nodes()
    refused = bad_certificates(c)
    coordinator.kill()
    with socket.create_server(tide.split_address(coordinator.rpc)) as server:
        for reason, files in refused.items():
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*files)
            with pytest.raises(ssl.SSLError):
                context.wrap_socket(server.accept()[0], server_side=True)
            participant.wait_log(reason)
        with server.accept()[0] as sock:
            sock.sendall(b"TGRH")
            participant.wait_log("the peer does not use TLS")


def test_a_bad_reload_changes_nothing(cluster):
    c = create_table(cluster(tls=True))
    good = issue(c.certs, "good", "--days", 10)
    refused = {
        **bad_certificates(c),
        "key values mismatch": (good[0], c.certs / "ca.key"),
        "expected a PEM certificate": ("/dev/null", good[1]),
    }
    coordinator, participant = c.nodes()
    before = coordinator.metric(EXPIRY % "node")
    for reason, files in refused.items():
        install(c, files)
        reload(*c.nodes(), expect=reason)
        assert (coordinator.metric(RELOADED), coordinator.metric(EXPIRY % "node")) == (0, before)
        c.load_ok("t", b"1\ta\n")
        assert reason in tide.run("tidegate-participant", "--config", participant.conf, status=1)

    with tide.connect(c.address()) as old:
        old.sendall(tide.request_header("PUT", LOAD, {"Content-Length": 4}) + b"2\t")
        install(c, good)
        reload(*c.nodes())
        old.sendall(b"b\n")
        assert tide.read_response(old).json()["Status"] == "Success"
    with tide.connect(c.address()) as new:
        expiry = ssl.cert_time_to_seconds(new.getpeercert()["notAfter"])
    assert coordinator.metric(EXPIRY % "node") == expiry < time.time() + 10 * 86400
    assert coordinator.metric(RELOADED) == 1


def test_replace_the_ca_while_adding_nodes(cluster):
    c = create_table(cluster(tls=True))
    files = issue(Path(c.top, "new"), "node")
    ca, new_ca = c.certs / "ca.crt", Path(c.top, "new/ca.crt").read_text()
    ca.write_text(ca.read_text() + new_ca)
    c.tls.load_verify_locations(ca)
    reload(*c.nodes())
    install(c, files)
    c.tool("add-coordinator")  # it has the new certificate, the others the old one
    c.add_participant()
    reload(*c.nodes())
    ca.write_text(new_ca)
    reload(*c.nodes())
    c.tool("add-coordinator")
    leader = c.leader()
    leader.stop()
    assert "left open" not in leader.log()
    c.load_eventually("t", b"1\ta\n", {"label": "after"})
    c.wait_equal_states()


def test_plain_ports_and_a_public_certificate(cluster):
    c = create_table(cluster(tls=True))
    public = issue(Path(c.top, "public"), "public")
    c.tls.load_verify_locations(Path(c.top, "public/ca.crt"))
    c.coordinators[0].set_option("allow_plain_mysql", "true")
    for node, port in zip(c.nodes(), c.ports.spare):
        node.set_option("plain_http_port", port)
        node.set_option("tls_public_cert_file", public[0])
        node.set_option("tls_public_key_file", public[1])
        node.stop()
        node.start()
    c.load_eventually("t", b"1\ta\n", {"label": "relayed"})
    plain = [f"127.0.0.1:{port}" for port in c.ports.spare]
    for node, address in zip(c.nodes(), plain):
        with tide.connect(node.http) as sock:
            assert sock.getpeercert()["subject"] == ((("commonName", "public"),),)
        check_error_url(c, address, "http", EXPECT)
    backends = request(plain[0], "GET", "/api/backends").json()["data"]["backends"]
    assert [f"{b['ip']}:{b['http_port']}" for b in backends] == plain[:1]
    assert query(c, "SELECT 1", ssl_disabled=True) == ((1,),)


def test_a_cluster_without_tls(cluster):
    c = cluster(tls=False)
    node = c.coordinators[0]
    node.signal(signal.SIGHUP)
    url = f"https://{node.http}"
    assert "use http://" in tide.run("tidegate", "sql", "--url", url, "SELECT 1", status=1)
    node.wait_log("this port does not use TLS")
    with connect_plain(node.rpc) as sock:
        sock.sendall(b"\x16\x03\x01" + bytes(8))
        node.wait_log("the peer uses TLS")
    assert "created without --tls" in c.tool("start", "--tls", status=1)
    partial = "--config", node.conf, "--tls-ca-file", "ca.crt"
    assert "set all of" in tide.run("tidegate-coordinator", *partial, status=1)


def test_mysql_commands_cannot_be_injected_before_tls(cluster):
    c = cluster(tls=True)
    tls_request = struct.pack("<I28x", 0x8A00)
    packets = (1, tls_request), (2, tls_request + b"root\0\0"), (0, b"\3CREATE DATABASE injected")
    with connect_plain(c.coordinators[0].mysql) as sock, contextlib.suppress(ConnectionError):
        sock.sendall(b"".join(struct.pack("<I", len(p) | n << 24) + p for n, p in packets))
        while sock.recv(4096):
            pass
    c.sql("CREATE DATABASE injected")


def test_the_connection_limit_is_reported_over_tls(cluster):
    c = cluster(participant=["http_connections_max=16"], tls=True)
    node = c.participants[0]
    with contextlib.ExitStack() as stack:
        wait_until("one is refused", lambda: not tide.hold_connection(stack, node), every=0)


def test_connections_are_charged(cluster):
    node = cluster(1, 1, tls=True).participants[0]
    with contextlib.ExitStack() as stack:
        for _ in range(10):
            assert tide.hold_connection(stack, node)
        assert node.metric("tidegate_connections_memory_bytes") >= 10 * 24 << 10


def test_cert_command(tmp_path):
    assert "create-ca" in cert("create-node", tmp_path, "a", status=1)
    cert("create-ca", tmp_path, "--days", 5)
    cert("create-node", tmp_path, "a.example.", "*.b.example", "10.0.0.1", "[::1]", "--name", "a")
    node, ca = cert("list", tmp_path).splitlines()
    assert "DNS:a.example, DNS:*.b.example, IP Address:10.0.0.1, IP Address:0:0" in node
    assert node.split()[1:4] == ca.split()[1:4]  # the expiry
    files = {path: path.read_bytes() for path in tmp_path.iterdir()}
    assert {(p.suffix, p.stat().st_mode & 0o777) for p in files} == {
        (".crt", 0o644),
        (".key", 0o600),
    }
    cert("create-ca", tmp_path, status=1)
    for args in ["a"], ["ca", "--overwrite"], ["b,DNS:c"], ["0.0.0.0"], ["b", "--name", "../b"]:
        cert("create-node", tmp_path, *args, status=1)
    assert files == {path: path.read_bytes() for path in tmp_path.iterdir()}
