# SPDX-License-Identifier: Apache-2.0
"""For the subject `breadth`: the ways to start and stop a single node, and their times."""

import contextlib
import http.client
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

from harness import PORT_OFFSET, START_WAIT_S, expect, output

OFFSET = PORT_OFFSET + 400
ADDRESS = f"127.0.0.1:{8030 + OFFSET}"
STEPS = "start", "stop", "restart"

# (programs, Python package, folder) -> a context in which the node is ready, with a client of it
Way = Callable[[Path, ModuleType, Path], contextlib.AbstractContextManager[Any]]


@contextlib.contextmanager
def foreground(programs: Path, package: ModuleType, folder: Path) -> Iterator[Any]:
    command = map(str, (programs / "tidegate", "start", "--dir", folder, "--port-offset", OFFSET))
    options: dict[str, Any] = {"env": os.environ | {"TIDEGATE_LOG_LEVEL": "error"}, "text": True}
    with subprocess.Popen(
        list(command), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options
    ) as node:
        try:
            assert node.stdout is not None
            expect("first line", node.stdout.readline().partition(",")[0], "Tidegate is ready")
            with package.connect(ADDRESS) as client:
                yield client
        finally:
            node.terminate()
            node.wait()
    expect("exit status", node.returncode, 0)


@contextlib.contextmanager
def from_python(programs: Path, package: ModuleType, folder: Path) -> Iterator[Any]:
    os.environ["TIDEGATE_BIN"] = str(programs)
    with package.start(folder) as client:
        yield client


def wait_ready(port: int) -> None:
    deadline = time.monotonic() + START_WAIT_S
    while time.monotonic() < deadline:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("GET", "/api/ready")
            if connection.getresponse().status == 200:
                return
        time.sleep(0.005)
    raise TimeoutError(f"timed out waiting for the node at port {port}")


@contextlib.contextmanager
def plain_nodes(programs: Path, package: ModuleType, folder: Path) -> Iterator[Any]:
    """Starts both servers at once, as a service manager does, and waits for their probes."""
    cluster = programs / "tidegate", "cluster"
    nodes = "--coordinators", 1, "--participants", 1
    output(*cluster, "start", "--dir", folder, "--port-offset", OFFSET, *nodes)
    try:
        wait_ready(8030 + OFFSET)
        wait_ready(8040 + OFFSET)
        with package.connect(ADDRESS) as client:
            yield client
    finally:
        output(*cluster, "stop", "--dir", folder)


WAYS: dict[str, Way] = {"command": foreground, "python": from_python, "servers": plain_nodes}


def seconds(way: Way, programs: Path, package: ModuleType, folder: Path) -> list[float]:
    """Returns the times of STEPS: until a table is loaded, the node has gone, and it is read."""
    rows = {"id": [1, 2, 3]}
    began = time.perf_counter()
    with way(programs, package, folder) as client:
        client.load("bench.t", rows, create=True)
        loaded = time.perf_counter()
    stopped = time.perf_counter()
    with way(programs, package, folder) as client:
        expect("rows after the restart", client.read("bench.t", order="key").to_pydict(), rows)
        read = time.perf_counter()
    shutil.rmtree(folder)
    return [loaded - began, stopped - loaded, read - stopped]
