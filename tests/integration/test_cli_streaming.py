# SPDX-License-Identifier: Apache-2.0
"""The command-line tool streams in constant memory and reports incomplete transfers."""

import contextlib
import http.server
import socket
import subprocess
import threading

import pytest

import tide

TABLE = ["--db", "d", "--table", "t"]
MIB = 1 << 20


def shell(script, *args):
    """Runs a pipeline in which "$@" is the tool, limited to 64 MiB of data."""
    limit = "" if tide.is_sanitized() else "ulimit -d 65536; "
    command = [
        "bash",
        "-o",
        "pipefail",
        "-c",
        limit + script,
        "bash",
        f"{tide.BIN}/tidegate",
        *args,
    ]
    return subprocess.run(command, capture_output=True, text=True, timeout=tide.DEADLINE_S)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, length, status=200):
        self.send_response(status)
        self.send_header("Content-Length", length)
        self.send_header("Connection", "close")
        self.send_header("X-Tidegate-Supported-Level", 6)
        self.end_headers()

    def do_GET(self):
        """Sends 1100 MiB for a scan, and a truncated response otherwise."""
        if self.path == "/api/live":
            return self.respond(0)
        self.respond(1100 * MIB)
        for _ in range(1100 if "_scan" in self.path else 1):
            self.wfile.write(bytes(MIB))

    def do_POST(self):
        """Responds as nginx does when its upstream is down."""
        self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(13, 504)
        self.wfile.write(b"<html></html>")

    def do_PUT(self):
        total = 0
        while size := int(self.rfile.readline(), 16):
            total += len(self.rfile.read(size + 2)) - 2
        self.rfile.readline()
        body = b'{"Status":"Success","LoadBytes":%d}' % total
        self.respond(len(body))
        self.wfile.write(body)


@pytest.fixture
def url():
    """A fake node, on IPv6 where that is available."""

    class Server6(http.server.HTTPServer):
        address_family = socket.AF_INET6

    try:
        server, host = Server6(("::1", 0), Handler), "[::1]"
    except OSError:
        server, host = http.server.HTTPServer(("127.0.0.1", 0), Handler), "127.0.0.1"
    with server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"--url=http://{host}:{server.server_port}"
        server.shutdown()


def test_large_scan(url):
    result = shell('"$@" | wc -c', "scan", url, *TABLE)
    assert (result.returncode, int(result.stdout)) == (0, 1100 * MIB), result.stderr


def test_error_page_of_a_proxy(url):
    assert "the outcome is unknown" in tide.run("tidegate", "sql", url, "SELECT 1", status=1)


@pytest.mark.parametrize("flags", [[], ["--csv"]], ids=["table", "csv"])
def test_statement_without_a_response_is_not_sent_again(flags):
    statements = []

    class Node(Handler):
        def do_POST(self):
            statements.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.close_connection = True

    with http.server.HTTPServer(("127.0.0.1", 0), Node) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        urls = ",".join([f"127.0.0.1:{server.server_port}"] * 2)
        result = shell('"$@"', "sql", *flags, "--url", urls, "INSERT INTO d.t VALUES (1)")
        server.shutdown()
    assert (result.returncode, len(statements)) == (1, 1), result.stderr


def test_large_load(url):
    result = shell('head -c 200M /dev/zero | "$@"', "load", "--raw", url, *TABLE, "-")
    assert result.returncode == 0 and str(200 * MIB) in result.stdout, result


@pytest.mark.long
@pytest.mark.unsanitized
@pytest.mark.parametrize(
    ("name", "header", "row"),
    [("rows.csv", "k,v,text\n", "1,%s,%s\n"), ("rows.json", "", '{"k":1,"v":%s,"text":"%s"}\n')],
    ids=["csv", "json"],
)
def test_types_of_a_large_file(cluster, tmp_path, name, header, row):
    """The file is twice as large as the tool's memory, and only its last row has a fraction."""
    c, path, text = cluster(1, 1), tmp_path / name, "x" * 1024
    with path.open("w") as file:
        file.write(header)
        file.writelines(row % ("1", text) for _ in range(128 * 1024))
        file.write(row % ("0.5", text))
    c.sql("CREATE DATABASE d")
    result = shell('"$@"', "load", "--create", "--url", c.address(), "d.t", path)
    path.unlink()
    assert result.returncode == 0, result
    assert c.read("t", "_scan?columns=v").count("0.5") == 1


@pytest.mark.parametrize(
    ("command", "output", "message"),
    [
        ("range", ">/dev/null", "incomplete response"),
        ("scan", ">/dev/full", "No space left"),
        ("scan", ">&-", "standard output"),
        ("scan", "| true", ""),
    ],
)
def test_incomplete_output_fails(url, command, output, message):
    result = shell(f'"$@" {output}', command, url, *TABLE)
    assert result.returncode == 1 and message in result.stderr, result


def test_stdin_load_through_redirect_ignores_proxy(cluster, monkeypatch):
    for name in ("http_proxy", "all_proxy"):
        monkeypatch.setenv(name, "http://127.0.0.1:1")
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    flags = ["--url", c.address(), *TABLE]
    result = shell('seq 100000 | "$@"', "load", "--raw", *flags, "-")
    assert result.returncode == 0, result
    assert shell('"$@" | cmp - <(seq 100000)', "scan", *flags, "-o", "-fcsv").returncode == 0

    # The server fails this load while input is still arriving.
    result = shell('yes | "$@"', "load", "--raw", *flags, "-H", "compress_type:gz", "-")
    assert '"Fail"' in result.stdout, result
    assert "could not read the input" in shell('"$@"', "load", "--raw", *flags, "/").stderr
    assert "could not read the input" in shell('"$@" <&-', "load", "--raw", *flags, "-").stderr


@pytest.mark.slow
@pytest.mark.parametrize("freezes", [False, True])
def test_statement_may_run_for_as_long_as_its_node_is_live(freezes):
    probes, ended = [], threading.Event()

    class Node(Handler):
        def do_GET(self):
            probes.append(self.path)
            if len(probes) == 3:  # the first one checks the release
                ended.wait() if freezes else ended.set()
            with contextlib.suppress(OSError):
                self.respond(0)

        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            ended.wait()
            with contextlib.suppress(OSError):
                self.respond(20)
                self.wfile.write(b'{"code":0,"data":{}}')

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        result = shell('"$@"', "sql", "--wait=3", f"--url=127.0.0.1:{server.server_port}", "DO 1")
        ended.set()
        server.shutdown()
    assert probes == ["/api/live"] * 3
    assert (result.returncode, "no response" in result.stderr) == (freezes, freezes)
