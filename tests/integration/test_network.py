# SPDX-License-Identifier: Apache-2.0
"""Host names, IPv6, DNS failures, the cluster secret, HTTP/1.0 and the limit on open files."""

import contextlib
import os
import shutil
import socket
import subprocess
import time
from pathlib import Path

import pytest

import tide
from tide import request, run, wait_until

ROLES = ["coordinator", "participant"]
WRONG_SECRET = "cluster_secret differs"


def port(address):
    return tide.split_address(address)[1]


def reconfigure(c, host_of):
    """Stops and empties all nodes, so that they form a new cluster advertising host_of(node)."""
    for node in c.nodes():
        node.kill()
        node.wipe()
    for node in c.coordinators:
        node.set_option("bootstrap", "true")
        node.set_option("bootstrap_wait_s", 0)
    for node in c.nodes():
        node.set_option("advertise_host", host_of(node))
        node.set_option(
            "coordinators", ",".join(f"{host_of(n)}:{port(n.rpc)}" for n in c.coordinators)
        )


def wait_online(c, count):
    wait_until(
        f"{count} participants are online",
        lambda: c.status("/api/health")["online_backend_num"] == count,
    )


def start_with_table(c):
    c.start_stopped()
    c.wait_ready()
    wait_online(c, len(c.participants))
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT, v STRING")


def check_replication(c, label):
    """Loads through every participant and waits until all nodes have all changes."""
    for node in c.participants:
        c.load_eventually("t", b"1\tx\n", {"label": f"{label}-{node.id}"}, node=node.http)
    c.wait_equal_tablets()
    c.wait_equal_states()


def name(node):
    """A host name of the maximum length, 253 characters."""
    return ".".join([node.name.ljust(56, "x"), *["y" * 63] * 3, "test"])


def set_dns(node, value):
    Path(node.cluster.top, name(node)).write_text(value)


def restart_at(node, ip):
    node.kill()
    node.set_option("host", ip)
    node.http = f"{ip}:{port(node.http)}"
    node.start()


@pytest.fixture
def named(cluster):
    """A factory for clusters whose nodes know each other only by name, through dns_shim.c."""

    def start(coordinators, participants):
        c = cluster(coordinators, participants)
        reconfigure(c, name)
        c.env = {
            "LD_PRELOAD": f"{tide.BIN}/tests/libdns_shim.so",
            "TIDEGATE_TEST_DNS": c.top,
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
        }
        for node in c.nodes():
            set_dns(node, "127.0.0.1")
        start_with_table(c)
        return c

    return start


def test_long_names_in_urls(named):
    c = named(3, 1)
    node = c.participants[0]
    authority = f"{name(node)}:{port(node.http)}"
    for coordinator in c.coordinators:
        response = request(
            coordinator.http,
            "PUT",
            "/api/d/t/_stream_load",
            b"",
            {"Expect": "100-continue"},
            follow=False,
        )
        assert f"@{authority}/api/d/t/_stream_load" in response.headers["location"]
    url = c.load("t", b"too\tmany\tcolumns\n", node=node.http)["ErrorURL"]
    assert "many" in node.get(url.removeprefix(f"http://{authority}")).text()
    for command, expected in (("node", authority), ("coordinator", name(c.coordinators[0]))):
        url = f"{name(c.coordinators[0])}:{port(c.address())}"
        assert expected in run("tidegate", command, "list", "--url", url, env=c.env)


@pytest.mark.long
def test_rolling_restart_on_new_ips(named):
    c = named(3, 3)
    check_replication(c, "before")
    for number, node in enumerate(c.nodes(), 2):
        set_dns(node, f"127.0.0.{number}")
        restart_at(node, f"127.0.0.{number}")
        check_replication(c, node.name)
    wait_online(c, 3)
    wait_until("coordinators are alive", lambda: all(m["alive"] for m in c.members().values()))


@pytest.mark.privileged
def test_links_to_vanished_ip_time_out(private_network, named):
    c = named(3, 2)
    moving = [c.follower(), c.participants[0]]
    for ip in ("127.0.0.2", "127.0.0.3"):
        for node in moving:
            set_dns(node, ip)
            restart_at(node, ip)
        check_replication(c, ip[-1])
        # From here on, peers receive neither a FIN nor a reset from this address.
        rules = f"type filter hook input priority 0; ip saddr {ip} drop; ip daddr {ip} drop;"
        subprocess.run(["nft", f"table ip t {{ chain c {{ {rules} }}; }}"], check=True)


@pytest.mark.long
def test_stale_dns_leads_to_another_node(named):
    c = named(1, 2)
    other, node = c.participants
    node.set_option("rpc_port", port(other.rpc))
    restart_at(node, "127.0.0.2")
    c.leader().wait_log("another participant responds at its address")
    wait_online(c, 1)
    set_dns(node, "127.0.0.2")
    wait_online(c, 2)
    check_replication(c, "after")


@pytest.mark.parametrize("failure", ["unknown", "silent"])
@pytest.mark.long
def test_unresolvable_name_is_a_peer_that_is_down(named, failure):
    c = named(3, 1)
    down, *others = c.nodes()
    for node in c.nodes():
        node.kill()
    if failure == "silent":
        set_dns(down, "silent")
    else:
        Path(c.top, name(down)).unlink()
    for node in others:
        node.start(wait=False)
    check_replication(c, "without")
    for node in others:
        if node.role == "coordinator":
            node.wait_log("could not resolve host name")
        assert node.stop() == 0
        node.start()
    set_dns(down, "127.0.0.1")
    down.start()
    check_replication(c, "with")


def test_unreachable_participant_is_not_healthy(cluster):
    c = cluster(1, 2)
    node = c.participants[1]
    node.stop()
    node.set_option("advertise_host", "127.0.0.2")
    node.start()
    c.leader().wait_log(f"WARN participants unreachable node={node.id}")
    wait_online(c, 1)
    assert not c.status("/api/backends")["backends"][1]["is_alive"]
    assert not c.status("/api/cluster")["cluster"]["participants"][1]["alive"]
    assert not c.status("/api/nodes")["nodes"][1]["alive"]


@pytest.mark.parametrize(
    "listen, host",
    [("localhost", "localhost"), ("::1", "[::1]"), ("[::]", "[::1]"), ("::", "127.0.0.1")],
)
def test_address_forms(cluster, listen, host):
    try:
        if ":" in listen:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("needs IPv6 on the loopback interface")
    c = cluster(3, 2)
    reconfigure(c, lambda _: host)
    for node in c.nodes():
        node.set_option("host", listen)
        node.set_option("allow_empty_password", "true")
        node.http = f"{host}:{port(node.http)}"
    start_with_table(c)
    check_replication(c, "a")
    for node in c.coordinators:
        assert len(c.scan("t", node=node.http)) == 2
    assert c.load("t", b"too\tmany\tcolumns\n")["ErrorURL"].startswith(f"http://{host}:")
    assert "x" in run("tidegate", "scan", "--url", c.address(), "-D", "d", "-t", "t")


def startup_error(role, **options):
    flags = [f"--{key}={value}" for key, value in options.items()]
    return run(f"tidegate-{role}", "--data_dir=/nonexistent/data", *flags, status=2)


@pytest.mark.parametrize("role", ROLES)
def test_weak_secret_is_rejected(role):
    for host in ("0.0.0.0", "::", "[::]", "0", "192.0.2.1", "2001:db8::1", "127.example.test"):
        assert "cluster_secret" in startup_error(role, host=host, root_password="p")
        assert "cluster_secret" in startup_error(role, host=host, allow_empty_password="true")
        assert "root_password" in startup_error(role, host=host, cluster_secret="s")
    for secret in ("", " "):
        assert "cluster_secret" in startup_error(role, cluster_secret=secret)
    public = {"host": "192.0.2.1", "root_password": "p", "cluster_secret": "s"}
    for second in ("tidegate", " "):
        error = startup_error(role, second_cluster_secret=second, **public)
        assert "second_cluster_secret" in error


@pytest.mark.parametrize("host", ["0.0.0.0", "0", "[::]", "[0::0]", "[::ffff:0.0.0.0]"])
def test_wildcard_is_not_advertised(host):
    secure = {"root_password": "p", "cluster_secret": "s"}
    assert "set advertise_host" in startup_error("participant", host=host, **secure)
    assert "set advertise_host" in startup_error("participant", advertise_host=host)
    assert "set advertise_host" in startup_error("coordinator", host=host, **secure)
    assert "set advertise_host" in startup_error("coordinator", advertise_host=host)


def test_removed_options_name_their_replacement():
    for option in {"coordinator_id": "1"}, {"join": "true"}, {"coordinators": "1=a:1:2:3"}:
        assert "upgrading.md#configured-coordinator-ids" in startup_error("coordinator", **option)


@pytest.mark.parametrize("url", ["p1:80", "ftp://p1", "http://", "http://p1/x", "http://a@p1"])
def test_invalid_public_url(url):
    assert "invalid public_url" in startup_error("participant", public_url=url)


def secret_warnings(node, event):
    return [line for line in node.log().splitlines() if event in line and WRONG_SECRET in line]


def test_wrong_secret_is_logged_on_both_sides(cluster):
    c = cluster(3, 1)
    started = time.monotonic()
    outsider, member, _, participant = c.nodes()
    for node in (outsider, participant):
        node.stop()
        node.set_option("cluster_secret", node.name)
        node.start(wait=False)
    participant.wait_log(WRONG_SECRET)
    wait_until(
        "both ends of both kinds of link warn",
        lambda: (
            secret_warnings(outsider, "WARN rpc connection failed")
            and secret_warnings(outsider, "WARN raft connection failed")
            and secret_warnings(member, "WARN rpc connection refused")
            and secret_warnings(member, "WARN raft link refused")
        ),
    )
    wait_until("many attempts fail", lambda: member.metric("tidegate_rpc_bad_frames_total") >= 8)
    logged = len(secret_warnings(member, "rpc connection refused"))
    assert logged <= 1 + (time.monotonic() - started) / 10


def test_join_by_name_with_wrong_then_right_secret(named):
    c = named(1, 1)
    member = c.coordinators[0]
    addresses = (f"127.0.0.1:{spare}" for spare in c.ports.spare[:3])
    node = tide.Node(
        c, "coordinator", dict(zip(("raft", "rpc", "http"), addresses, strict=True), id=2)
    )
    os.mkdir(node.folder)
    shutil.copy(member.conf, node.conf)
    set_dns(node, "127.0.0.1")
    node.set_option("advertise_host", name(node))
    node.set_ports()
    node.set_option("mysql_port", c.ports.spare.pop())
    correct = Path(node.conf).read_text()
    node.set_option("cluster_secret", "wrong")
    node.start(wait=False)
    node.wait_log(WRONG_SECRET)
    node.stop()
    Path(node.conf).write_text(correct)
    node.start()
    assert c.members()[2]["http"] == f"{name(node)}:{port(node.http)}"


def get_http_1_0(node, path):
    with tide.connect(node.http) as sock:
        sock.sendall(tide.request_header("GET", path, {}).replace(b"HTTP/1.1", b"HTTP/1.0"))
        return tide.read_response(sock)


def test_http_1_0_gets_a_length_or_an_error(cluster):
    c = cluster(1, 1)
    start_with_table(c)
    node = c.participants[0]
    row = b"1\t" + b"x" * 1000 + b"\n"
    paths = ["/api/d/t/_scan", "/api/d/t/_scan?format=csv", "/api/d/t/_changes?after=0"]
    c.load_ok("t", row * 2000)
    for path in paths:
        chunked, buffered = node.get(path), get_http_1_0(node, path)
        assert chunked.headers["transfer-encoding"] == "chunked"
        assert (buffered.status, buffered.body) == (200, chunked.body)
        assert buffered.headers["content-length"] == str(len(chunked.body))
        assert chunked.headers.keys() - buffered.headers.keys() == {"transfer-encoding"}
    c.load_ok("t", row * 3000)
    for path in paths:
        response = get_http_1_0(node, path)
        assert response.status == 505
        assert "proxy_http_version 1.1" in response.text()


def test_401_has_a_challenge(cluster):
    for node in cluster(1, 1).nodes():
        response = request(node.http, "GET", "/api/d/t/_scan", auth=None)
        assert response.status == 401
        assert response.headers["www-authenticate"].startswith("Basic realm=")


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("hard_limit, status", [(2048, 200), (256, 503)])
def test_open_file_limit(cluster, role, hard_limit, status):
    node = cluster(1, 1).by_name[f"{role}-1"]
    node.stop()
    node.start(prefix=["prlimit", f"--nofile=256:{hard_limit}"])
    assert "connection limits reduced" in node.log()
    with contextlib.ExitStack() as idle:
        assert all(tide.hold_connection(idle, node) for _ in range(300)) == (status == 200)
        assert node.get("/metrics").status == 200
    assert ("too many connections" in node.log()) == (status == 503)
    node.wait_ready()
