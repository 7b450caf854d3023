# SPDX-License-Identifier: Apache-2.0
"""A private network with injectable faults: one namespace per node and one for the clients.

Everything lives inside the network, mount and PID namespaces that enter() creates, so nothing
outlives this process."""

import contextlib
import os
import shutil
import struct
import subprocess
import sys
import threading

from faults import rig_file

CLIENTS = "clients"  # the namespace of this process
CLIENT_ADDRESS = "10.66.0.254"
ADMIN_ADDRESS = "10.66.0.253"  # exempt from all faults; used by the harness
TABLE = "inet tidegate_chaos"
MARK = "TIDEGATE_CHAOS_INSIDE"
TOOLS = ["unshare", "nsenter", "ip", "nft", "ss"]


def unsupported_reason():
    """Why this machine cannot create such a network, or None."""
    missing = [tool for tool in TOOLS if not shutil.which(tool)]
    if os.geteuid() != 0:
        return "not root"
    if missing:
        return "missing " + ", ".join(missing)
    script = (
        "mount -t tmpfs none /run && mkdir /run/netns && ip netns add x1 && ip link add br0 type bridge"
        f" && ip link add v1 type veth peer name w1 netns x1 && nft add table {TABLE}"
    )
    tried = subprocess.run(
        ["unshare", "-n", "-m", "sh", "-c", script], capture_output=True, text=True, check=False
    )
    return None if tried.returncode == 0 else tried.stderr.strip()[:200]


def enter():
    """Re-executes this program in new namespaces. Returns only inside them."""
    if os.environ.get(MARK):
        return
    os.environ[MARK] = "1"
    inside = 'mount -t tmpfs none /run && mkdir /run/netns && ip link set lo up && exec "$@"'
    spaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    sys.stdout.flush()
    os.execvp("unshare", ["unshare", *spaces, "sh", "-c", inside, "sh", sys.executable, *sys.argv])


class Net:
    """The namespaces are joined by a bridge. Links can lose packets."""

    def __init__(self):
        self.lock = threading.Lock()
        self.addresses = {CLIENTS: CLIENT_ADDRESS}
        self.rules = []  # (from, to, verdict)
        device = self._connect_clients()
        self._ip(
            f"addr add {CLIENT_ADDRESS}/24 dev {device}",
            f"addr add {ADMIN_ADDRESS}/24 dev {device}",
            f"link set {device} up",
        )

    def _connect_clients(self):
        """Creates the device of this namespace and returns its name."""
        # Without a fixed MAC address, adding a port can change it and invalidate ARP caches.
        self._ip("link add br0 address 02:00:00:00:42:01 type bridge")
        return "br0"

    def _connect(self, name, number):
        """Creates eth0 in a node's namespace."""
        self._ip(
            f"link add v{number} type veth peer name eth0 netns {name}",
            f"link set v{number} master br0 up",
        )

    def _ip(self, *commands):
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    def inside(self, name):
        """The command prefix for running in a node's namespace."""
        return [] if name == CLIENTS else ["nsenter", f"--net=/run/netns/{name}"]

    def add(self, name):
        """Creates a node's namespace and returns its IP address. A node of a later cluster gets the
        namespace of the earlier node with its name."""
        if os.path.exists(f"/run/netns/{name}"):
            return self.addresses[name]
        number = len(self.addresses)
        address = f"10.66.0.{number}"
        self._ip(f"netns add {name}")
        self._connect(name, number)
        inner = f"addr add {address}/24 dev eth0\nlink set eth0 up\nlink set lo up"
        subprocess.run(["ip", "-n", name, "-batch", "-"], input=inner, text=True, check=True)
        self.addresses[name] = address
        return address

    def remove(self, name):
        """Deletes a node's namespace. Its address is not used again."""
        subprocess.run(["ip", "-n", name, "link", "del", "eth0"], check=True)
        self._ip(f"netns del {name}")

    def _apply(self, names):
        for name in names:
            script = [f"add table {TABLE}", f"delete table {TABLE}", f"add table {TABLE}"]
            script += [f"add chain {TABLE} in {{ type filter hook input priority 0; }}"]
            if name == CLIENTS:
                script += [f"add rule {TABLE} in ip daddr {ADMIN_ADDRESS} accept"]
            script += [
                f"add rule {TABLE} in ip saddr {self.addresses[source]} {verdict}"
                for source, to, verdict in self.rules
                if to == name
            ]
            subprocess.run(
                self.inside(name) + ["nft", "-f", "-"],
                input="\n".join(script) + "\n",
                text=True,
                check=True,
            )

    def cut(self, pairs, verdict="drop"):
        """Applies an nftables verdict to each (from, to) pair. Returns a handle for heal()."""
        rules = [(source, to, verdict) for source, to in pairs if source != to]
        with self.lock:
            self.rules += rules
            self._apply({to for _, to, _ in rules})
        return rules

    def heal(self, rules):
        with self.lock:
            for rule in rules:
                self.rules.remove(rule)
            self._apply({to for _, to, _ in rules})

    @contextlib.contextmanager
    def dropping(self, pairs, percent=100):
        """Drops that share of the packets of each (from, to) pair."""
        chance = f"numgen random mod 100 < {percent} " if percent < 100 else ""
        rules = self.cut(pairs, chance + "drop")
        try:
            yield
        finally:
            self.heal(rules)

    def flapping(self, pairs, down_s, up_s):
        return intermittent(lambda: self.dropping(pairs), down_s, up_s)

    def kill_connections(self, name, peer=None):
        """Closes a node's connections: all of them, or those to `peer`."""
        to = self.addresses[peer] if peer else "10.66.0.0/24"
        subprocess.run(
            self.inside(name) + ["ss", "-K", "-H", "dst", to],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            check=False,
        )


class ShapedNet(Net):
    """The namespaces are joined by forwarder.c, so links also have a delay and a rate.

    `delay_ms` applies to each direction between any two nodes."""

    def __init__(self, delay_ms=0):
        self.delay_ms = delay_ms
        self.shapes = []  # (pairs, delay in ms, bytes per second, queue)
        self.last_queue = 0
        self.forwarder = subprocess.Popen(
            ["nice", "-n", "-20", rig_file("chaos_forwarder")],  # a switch does not wait for a CPU
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,  # the scheduler may divide the CPUs by session
        )
        super().__init__()

    def _command(self, source, to, delay_ms=0, rate=0, queue=0):
        command = struct.pack("qqHBB0q", int(delay_ms * 1e6), rate, queue, source, to)
        self.forwarder.stdin.write(command)
        assert self.forwarder.stdout.read(1), "the forwarder exited"

    def _number(self, name):
        return int(self.addresses[name].split(".")[-1])

    def _create_device(self, number):
        with self.lock:
            self._command(number, number)
        self._ip(f"link set v{number} txqueuelen 10000")
        return f"v{number}"

    def _connect_clients(self):
        return self._create_device(self._number(CLIENTS))

    def _connect(self, name, number):
        self._ip(f"link set {self._create_device(number)} netns {name} name eth0")

    def _reshape(self, pairs):
        """Where faults overlap, their delays add up and the lowest rate applies."""
        for pair in pairs:
            shapes = [shape[1:] for shape in self.shapes if pair in shape[0]]
            delay_ms = sum(ms for ms, _, _ in shapes) + (0 if CLIENTS in pair else self.delay_ms)
            limit = min(((rate, queue) for _, rate, queue in shapes if rate), default=())
            self._command(*map(self._number, pair), delay_ms, *limit)

    def add(self, name):
        address = super().add(name)
        with self.lock:
            self._reshape(both_ways([name], list(self.addresses)))
        return address

    @contextlib.contextmanager
    def shaping(self, pairs, delay_ms=0, bytes_per_s=0):
        """Delays each (from, to) pair, and limits the rate of all the pairs together."""
        pairs = {(source, to) for source, to in pairs if source != to}
        with self.lock:
            self.last_queue = (self.last_queue + 1) % 65536
            shape = (pairs, delay_ms, bytes_per_s, self.last_queue)
            self.shapes.append(shape)
            self._reshape(pairs)
        try:
            yield
        finally:
            with self.lock:
                self.shapes.remove(shape)
                self._reshape(pairs)

    @contextlib.contextmanager
    def throttling(self, name, bytes_per_s):
        """Limits what a node sends, and separately what it receives."""
        others = list(self.addresses)
        with (
            self.shaping([(name, other) for other in others], bytes_per_s=bytes_per_s),
            self.shaping([(other, name) for other in others], bytes_per_s=bytes_per_s),
        ):
            yield


@contextlib.contextmanager
def intermittent(fault, on_s, off_s):
    """Repeatedly enters and leaves the context that fault() returns."""
    stop = threading.Event()

    def repeat():
        while not stop.is_set():
            with fault():
                stop.wait(on_s)
            stop.wait(off_s)

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def both_ways(some, others):
    pairs = [(a, b) for a in some for b in others if a != b]
    return pairs + [(b, a) for a, b in pairs]
