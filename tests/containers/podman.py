# SPDX-License-Identifier: Apache-2.0
"""Containers on a private network, each start with a new address. Only for use below run.py."""

import functools
import itertools
import os
import subprocess
import threading
from pathlib import Path

import net
import tide

IMAGE = "localhost/tidegate:test"
DEPS = Path(os.environ.get("TIDEGATE_DEPS", tide.SOURCE / "build/deps")).resolve()
LOGS = tide.SOURCE / "build/containers"
TEMPORARY = Path("/run/tmp")
HOSTS = TEMPORARY / "hosts"
RESOLVER = TEMPORARY / "resolv.conf"  # empty, so that any other name fails at once

numbers = itertools.count(1)
network_lock = threading.Lock()


def run(*args, status=0):
    return tide.run("/usr/bin/env", "podman", *args, status=status)


@functools.cache
def network():
    RESOLVER.touch()
    set_names({})
    return net.Net()


def set_names(addresses):
    """Replaces the names that containers resolve. This process resolves none of them, like a client
    outside the cluster."""
    lines = "".join(f"{ip} {name}\n" for name, ip in sorted(addresses.items()))
    HOSTS.touch()
    with HOSTS.open("r+") as file:  # it is mounted, and must never look empty
        file.write(f"127.0.0.1 localhost\n{lines}".ljust(4096, "\n"))


class Container:
    """Starts the image in the background. `flags` are those of `podman run`."""

    def __init__(self, name, command=(), env=None, flags=()):
        with network_lock:
            self.id = f"container{next(numbers)}"
            self.ip = network().add(self.id)
        self.log_path = LOGS / f"{name}.log"
        flags = [
            *flags,
            *(f"--env={key}={value}" for key, value in (env or {}).items()),
            f"--name={self.id}",
            f"--hostname={name}",
            f"--network=ns:/run/netns/{self.id}",
            f"--volume={HOSTS}:/etc/hosts:ro",
            f"--volume={RESOLVER}:/etc/resolv.conf:ro",
            "--read-only-tmpfs=false",
            "--pull=never",
            "--rm",
        ]
        with self.log_path.open("a") as log:
            print(f"---- started at {self.ip}", file=log, flush=True)
            self.process = subprocess.Popen(
                ["podman", "run", *flags, IMAGE, *command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def running(self):
        return self.process.poll() is None

    def wait_healthy(self):
        """Waits for the image's own health check."""

        def healthy():
            assert self.running(), self.log_path.read_text()
            check = subprocess.run(["podman", "healthcheck", "run", self.id], capture_output=True)
            return check.returncode == 0

        tide.wait_until(f"{self.log_path.stem} is healthy", healthy, every=1)

    def stop(self, seconds=tide.DEADLINE_S):
        """Sends SIGTERM, and SIGKILL after `seconds`. Removes the address and returns the exit status."""
        while self.running():  # it may not have been created yet
            run("stop", "--ignore", f"--time={seconds}", self.id, status=None)
        with network_lock:
            network().remove(self.id)
        return self.process.returncode
