# SPDX-License-Identifier: Apache-2.0
"""Runs `tidegate start` in the directory and on the ports of a tide.Cluster that is not started."""

import contextlib
import os
import re
import subprocess
from pathlib import Path

import tide

DEFAULTS = {"TIDEGATE_DISK_RESERVE_BYTES": "1m", "TIDEGATE_DRAIN_S": "0"}


class SingleNode:
    """Ready when constructed. If it still runs at the end of a `with`, it must stop cleanly."""

    def __init__(self, c, env=None, prefix=(), stderr=subprocess.STDOUT, folder=None):
        self.log = Path(c.top, "start.log")
        flags = "--dir", folder or c.folder, "--port-offset", str(c.ports.offset)
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [*prefix, f"{tide.BIN}/tidegate", "start", *flags],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=stderr,
                env={**os.environ, **DEFAULTS, **(env or {})},
            )
        ready = re.compile(r'Tidegate is ready|"start","message":"ready')
        tide.wait_until(
            "the node is ready",
            lambda: self.process.poll() is not None or ready.search(self.output()),
            every=0.01,
        )
        assert self.process.poll() is None, self.output()
        c.refresh()
        for pid in self.children():
            for node in c.nodes():
                if node.conf in Path(f"/proc/{pid}/cmdline").read_text():
                    node.pid = pid

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.terminate()
            assert self.wait() == 0, self.output()
        assert not tide.BUG_REPORT.search(self.output()), self.output()

    def children(self):
        found = []
        for stat in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                if int(stat.read_bytes().rsplit(b")", 1)[1].split()[1]) == self.process.pid:
                    found.append(int(stat.parent.name))
        return found

    def output(self):
        return self.log.read_text()

    def wait(self):
        return self.process.wait(tide.DEADLINE_S)
