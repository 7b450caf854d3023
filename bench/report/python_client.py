# SPDX-License-Identifier: Apache-2.0
"""The package in client/python, with a single node that it starts itself."""

import json
import os
import shutil
import time
import uuid

import tidegate
from harness import BIN, expect, timed, wait_until

EXPORT_INTERVAL_S = 1
EXPORT_WAIT_S = 600
EXPORT_POLL_S = 0.02  # half of it is in each time, on average


def current_snapshot(folder):
    """The id of the snapshot that a reader of the Iceberg table finds."""
    number = (folder / "metadata/version-hint.text").read_text().strip()
    metadata = json.loads((folder / f"metadata/v{number}.metadata.json").read_text())
    return metadata.get("current-snapshot-id")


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

    def export_each(self, write_mode, read_iceberg, steps, key):
        """Loads lists of frames into a new UNIQUE table that is exported to a folder.

        Each load begins once the version of the last one is the current snapshot. Yields the
        seconds until that holds for a whole list, and what read_iceberg(folder) then returns.
        """
        folder = self.run.directory / f"node/exports/{uuid.uuid4()}"
        self.client.load("bench.frames", steps[0][0].slice(0, 0), create=True, key=key)
        self.client.sql(f"""CREATE EXPORT bench.frames ON frames TO '{folder}'
            PROPERTIES ("interval" = "{EXPORT_INTERVAL_S}", "write_mode" = "{write_mode}")""")
        wait_until("the first round", (folder / "metadata/version-hint.text").exists)

        def load_and_export(frame):
            version = self.client.load("bench.frames", frame).version
            wait_until(
                "the export",
                lambda: current_snapshot(folder) == version,
                EXPORT_WAIT_S,
                EXPORT_POLL_S,
            )

        for frames in steps:
            yield sum(timed(load_and_export, frame) for frame in frames), read_iceberg(folder)
        self.client.sql("STOP EXPORT bench.frames")
        self.client.sql("DROP TABLE bench.frames FORCE")
        shutil.rmtree(folder)
