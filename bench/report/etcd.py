# SPDX-License-Identifier: Apache-2.0
"""A three-node etcd cluster with the default options, driven over gRPC by h2load."""

import http.client
import json
import math
import re
import struct

from harness import PEERS, expect, output, wait_until

SERVER = PEERS / "debian/usr/bin/etcd"
STREAMS = 32  # per connection; gRPC clients share connections


def status(port):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    connection.request("POST", "/v3/maintenance/status", "{}")
    return json.load(connection.getresponse())


class Etcd:
    def __init__(self, run):
        self.run = run
        version = output(SERVER, "--version").split()[2]
        self.name = f"etcd {version.rpartition('.')[0]}"
        run.versions[self.name] = version
        peers = {next(run.ports): f"http://127.0.0.1:{next(run.ports)}" for _ in range(3)}
        for port, peer in peers.items():
            run.serve(
                SERVER,
                f"--name={port}",
                f"--data-dir={run.server_directory(f'etcd-{port}')}",
                f"--listen-client-urls=http://127.0.0.1:{port}",
                f"--advertise-client-urls=http://127.0.0.1:{port}",
                f"--listen-peer-urls={peer}",
                f"--initial-advertise-peer-urls={peer}",
                "--initial-cluster=" + ",".join(f"{name}={url}" for name, url in peers.items()),
            )
        self.ports = list(peers)
        self.requests = 2000  # of the next sample
        self.puts(STREAMS)

    def leader(self):
        for port in self.ports:
            node = status(port)
            if "leader" in node and node["leader"] == node["header"]["member_id"]:
                return port

    def puts(self, clients):
        """Returns puts per second. All write the same key, as etcd's own benchmark does."""
        port = wait_until("a leader of etcd", self.leader)
        message = b"\x0a\x08" + b"k" * 8 + b"\x12\x20" + b"v" * 32  # PutRequest{key, value}
        body = self.run.directory / "put.grpc"
        body.write_bytes(struct.pack(">BI", 0, len(message)) + message)
        before = int(status(port)["header"]["revision"])
        report = output(
            *("h2load", "-n", self.requests, "-c", math.ceil(clients / STREAMS), "-m", STREAMS),
            *("-d", body, "-H", "content-type: application/grpc", "-H", "te: trailers"),
            f"http://127.0.0.1:{port}/etcdserverpb.KV/Put",
        )
        expect("puts in etcd", int(status(port)["header"]["revision"]) - before, self.requests)
        rate = float(re.search(r"([\d.]+) req/s", report)[1])
        self.requests = max(2000, round(rate * self.run.seconds))
        return rate
