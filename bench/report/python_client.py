# SPDX-License-Identifier: Apache-2.0
"""The package in client/python, with a single node that it starts itself."""

import os
import time

import tidegate
from harness import BIN, expect


class PythonClient:
    def __init__(self, run):
        os.environ["TIDEGATE_BIN"] = str(BIN)
        self.run = run
        self.client = run.enter_context(tidegate.start(run.directory / "node"))
        run.pids.add(self.client.pid)

    def append_all(self, frames):
        """Commits each frame to a new table. Returns seconds and CPU seconds.

        The CPU time is that of this process and the servers, until their background work has ended.
        """
        began, cpu = time.perf_counter(), self.run.cpu_seconds()
        for index, frame in enumerate(frames):
            self.client.load("bench.frames", frame, create=index == 0)
        seconds = time.perf_counter() - began
        self.run.settle()
        cpu = self.run.cpu_seconds() - cpu
        count = self.client.sql("SELECT count(*) FROM bench.frames")[0][0].as_py()
        expect("rows in Tidegate", count, sum(map(len, frames)))
        self.client.sql("DROP TABLE bench.frames FORCE")
        return seconds, cpu
