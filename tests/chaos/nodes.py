# SPDX-License-Identifier: Apache-2.0
"""A tide.Cluster in which each node has its own network namespace, clock and failing disk.

`tidegate cluster` only lays out loopback clusters, so this module writes the configuration."""

import itertools
import os
import random
import secrets
import shutil
import signal
import subprocess
import threading
import time

import tide
from faults import FaultPage
from net import ADMIN_ADDRESS, CLIENT_ADDRESS
from nginx_proxy import Nginx

DISK_BYTES = 4 << 30  # a tmpfs, which uses memory only for its contents
STARTUP_S = 15
STOP_S = 30
WATCHDOG_S = 20  # before a disk has hung for this long, its node must not exit with WATCHDOG_STATUS
WATCHDOG_STATUS = 70
ZONES = ("east", "north", "west")
DEFAULTS = {
    "coordinator": {
        "drain_s": 1,
        "snapshot_bytes": "1m",
        "participant_lease_ms": 3000,
        "compare_interval_s": 5,
        **dict(option.split("=") for option in tide.AGGRESSIVE_EXPIRY),
    },
    "participant": {
        "load_lease_rate": 1,
        "drain_s": 1,
        **dict(option.split("=") for option in tide.AGGRESSIVE_COMPACTION),
    },
}
STORM = {"coordinator": {"snapshot_bytes": "64k"}, "participant": {"heartbeat_ms": 50}}


class Node(tide.Node):
    def __init__(self, cluster, role, number, zone, own_disk=False):
        if cluster.net:
            self.host, ports = cluster.net.add(f"{role}-{number}"), (8030, 9010, 9020, 9030)
        else:
            self.host, ports = "127.0.0.1", [cluster.take_port() for _ in range(4)]
        self.ports = dict(zip(("http", "raft", "rpc", "mysql"), ports))
        addresses = {name: f"{self.host}:{port}" for name, port in self.ports.items()}
        super().__init__(cluster, role, {"id": number, **addresses})
        cluster.by_name[self.name] = self
        self.options = {**cluster.defaults[role], **cluster.options[role]}  # written at every start
        self.zone = zone  # None in a cluster without zones
        if zone:
            self.options["zone"] = zone
        if role == "participant":
            self.options["export_folders"] = os.path.join(cluster.folder, "exports")
            self.options["participant_id"] = number
        else:
            self.options.update(raft_port=self.ports["raft"], mysql_port=self.ports["mysql"])
            self.options = {"bootstrap": "true", "bootstrap_wait_s": 0, **self.options}
        if cluster.tls:
            # nginx expects the name localhost in the certificate of every coordinator.
            cluster.cert("create-node", "--name", self.name, "--overwrite", self.host, "localhost")
            self.options["tls_ca_file"] = cluster.certs / "ca.crt"
            self.options["tls_cert_file"] = cluster.certs / f"{self.name}.crt"
            self.options["tls_key_file"] = cluster.certs / f"{self.name}.key"
        if cluster.gateway and role == "coordinator":
            self.options["trusted_proxies"] = CLIENT_ADDRESS if cluster.net else "127.0.0.1"
        self.up = False  # the node is supposed to be running
        self.frozen = False
        self.may_exit = None  # why an exit would not be a violation right now
        self.claimed = threading.Lock()  # held by the nemesis working on this node
        self.own_disk = own_disk
        os.makedirs(self.data)
        self.points = os.path.join(self.folder, "points")
        self.faults = FaultPage(self)
        self.faults.delay_syncs(cluster.sync_ms)
        if own_disk:
            self.data = os.path.join(cluster.top, "mounts", self.name)
            os.makedirs(self.data)
            self.mount(f"size={DISK_BYTES}")

    def arm(self, line):
        """Arms a failpoint; an empty line disarms it."""
        tide.write_atomically(self.points, line + "\n")

    def mount(self, options):
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", self.data], check=True)

    def fill_disk(self, free_bytes):
        def shrink():
            try:
                self.mount(f"remount,size={shutil.disk_usage(self.data).used + free_bytes}")
            except subprocess.CalledProcessError:
                return False  # the node wrote more in the meantime
            return True

        tide.wait_until(f"the disk of {self} has shrunk", shrink)

    def restore_disk(self):
        self.mount(f"remount,size={DISK_BYTES}")

    def start(self):
        cluster = self.cluster
        options = {
            "data_dir": self.data,
            "host": self.host,
            "http_port": self.ports["http"],
            "rpc_port": self.ports["rpc"],
            "coordinators": ",".join(node.rpc for node in cluster.coordinators),
            "cluster_secret": cluster.secret,
            "allow_empty_password": "true",
            "disk_reserve_bytes": "16m",
            **self.options,
            **(STORM[self.role] if cluster.storming else {}),
        }
        tide.write_atomically(self.conf, "".join(f"{k} = {v}\n" for k, v in options.items()))
        prefix = cluster.net.inside(self.name) if cluster.net else ()
        super().start({**self.faults.env, "TIDEGATE_FAILPOINTS": self.points}, prefix, wait=False)
        self.frozen = False
        self.started = time.monotonic()
        self.up = True

    def exits_within(self, seconds):
        try:
            self.wait_exit(seconds)
        except tide.Timeout:
            return False
        return True

    def kill(self):
        self.up = False
        return super().kill()

    def terminate(self):
        """Sends SIGTERM and returns the seconds until exit, or None if it had to be killed."""
        self.up = False
        begin = time.monotonic()
        self.signal(signal.SIGTERM)
        if self.exits_within(STOP_S):
            return time.monotonic() - begin
        self.kill()
        return None

    def is_probe_ready(self):
        """Whether /api/ready succeeds, which allows the next node to be restarted."""
        try:
            return self.get("/api/ready", timeout=3).status == 200
        except tide.NETWORK_ERRORS:
            return False

    def exited_cleanly(self):
        """During startup, SIGTERM may arrive before its handler is installed."""
        starting = time.monotonic() - self.started < STARTUP_S
        return self.child.returncode == 0 or (starting and self.child.returncode == -signal.SIGTERM)

    def cpu_seconds(self):
        with open(f"/proc/{self.pid}/stat", encoding="ascii") as stat:
            fields = stat.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Cluster(tide.Cluster):
    """Other threads iterate over the node lists, so the lists are replaced, never modified."""

    has_small_disk = True  # on one node of each role; like `net`, it needs root
    defaults = DEFAULTS

    def __init__(
        self,
        net,
        seed,
        options,
        coordinators,
        participants,
        tls=False,
        sync_ms=1,
        nginx_config=None,
        zones=(),
    ):
        """`net` may be None. `options` are strings of the form "role:name=value". With the path
        `nginx_config`, which needs `tls`, nginx runs beside the clients at the address `gateway`.
        The nodes of each role are assigned to `zones` in turn."""
        super().__init__(start=False, tls=tls)
        if tls:
            os.makedirs(self.certs)
            self.cert("create-ca")
        os.makedirs(os.path.join(self.folder, "exports"))
        self.net = net
        self.zones = zones
        self.sync_ms = sync_ms  # added to every sync of a healthy disk
        self.source_ip = ADMIN_ADDRESS if net else None
        self.secret = secrets.token_hex(16)
        self.port_blocks = [self.ports]
        self.gateway = f"127.0.0.1:{self.take_port()}" if nginx_config else None
        self.nginx_config = nginx_config
        self.nginx = None
        self.nginx_lock = threading.Lock()
        self.upstreams = []  # of the running nginx
        if self.gateway:
            self.cert("create-node", "--name", "node", "127.0.0.1")  # nginx presents it
        self.storming = False
        self.options = {
            role: dict(o.split(":", 1)[1].split("=", 1) for o in options if o.startswith(role))
            for role in DEFAULTS
        }
        rng = random.Random(seed)

        def create(role, count):
            fillable = rng.randint(1, count) if net and self.has_small_disk else None
            zone = itertools.cycle(zones or [None])
            return [Node(self, role, i, next(zone), i == fillable) for i in range(1, count + 1)]

        self.coordinators = create("coordinator", coordinators)
        self.participants = create("participant", participants)
        for node in self.nodes():
            node.start()
        self.wait_ready()
        self.update_nginx()

    def close(self):
        if self.nginx:
            self.nginx.close()
        super().close()

    def update_nginx(self):
        """Restarts nginx if the coordinators have changed. Its file has room for three."""
        with self.nginx_lock:
            upstreams = [node.http for node in self.coordinators[-3:]]
            if not self.gateway or upstreams == self.upstreams:
                return
            if self.nginx:  # after close(), a client could connect to it without TLS
                self.nginx.child.kill()
                self.nginx.child.wait()
            self.nginx = Nginx(self, upstreams, self.gateway, self.nginx_config)
            self.upstreams = upstreams

    def cert(self, *args):
        tide.run("tidegate", "cert", "--dir", self.certs, *args)

    def take_port(self):
        if not self.port_blocks[-1].spare:
            self.port_blocks.append(tide.Ports())
        return self.port_blocks[-1].spare.pop()

    def new_coordinator(self, number, zone):
        """Starts a coordinator, which joins by itself. `number` is the next free id. See add()."""
        node = Node(self, "coordinator", number, zone)
        node.start()
        return node

    def new_participant(self, zone):
        """Starts a participant, which registers itself. See add()."""
        count = sum(name.startswith("participant") for name in list(self.by_name))
        node = Node(self, "participant", count + 1, zone)
        node.start()
        return node

    def add(self, node):
        """Exposes a new node to clients and faults."""
        setattr(self, node.role + "s", [*getattr(self, node.role + "s"), node])
        self.update_nginx()

    def remove(self, node):
        setattr(self, node.role + "s", [n for n in getattr(self, node.role + "s") if n is not node])
        self.update_nginx()

    def nodes_by_zone(self):
        """A list of nodes for each zone, in the order of nodes(). Empty without zones."""
        return [[node for node in self.nodes() if node.zone == zone] for zone in self.zones]

    def listing(self, kind):
        """Returns /api/nodes or /api/coordinators as (entries by id, all data), or two Nones."""
        for node in self.coordinators:
            try:
                data = node.get(f"/api/{kind}", timeout=3).json()["data"]
                return {entry["id"]: entry for entry in data[kind]}, data
            except (*tide.NETWORK_ERRORS, KeyError, TypeError):
                continue
        return None, None

    def admin(self, path):
        """Sends an admin command once and returns the response or error as text."""
        address = random.choice(self.coordinators).http
        try:
            return tide.request(
                address, "POST", f"/api/{path}", timeout=5, source=self.source_ip
            ).text()
        except tide.NETWORK_ERRORS as error:
            return str(error)

    def current_leader(self):
        return self.find_leader([n for n in self.coordinators if n.up and not n.frozen], timeout=1)

    def set_storm(self, on):
        """A rolling restart with, or without, very short snapshot and heartbeat intervals."""
        self.storming = on
        for node in self.nodes():
            with node.claimed:
                if node in self.nodes():  # it may have been dropped while we waited
                    node.terminate()
                    node.start()
            time.sleep(0.5)

    def keep(self):
        super().keep()
        for node in self.nodes():
            if node.own_disk:
                node.kill()
                shutil.copytree(node.data, os.path.join(node.folder, "data"), dirs_exist_ok=True)
