# SPDX-License-Identifier: Apache-2.0
"""The progress bar of a load."""

import shutil
import sys
import time

from ._input import Input
from ._terminal import escaped

DELAY_S = 0.5  # a shorter load shows nothing
INTERVAL_S = 0.1
WIDTH = 20


class Progress:
    """Draws one line on standard error, and erases it at the end.

    If `enabled` is None, it does so only on a terminal.
    """

    def __init__(self, table: str, source: Input, enabled: bool | None) -> None:
        if enabled is None:
            enabled = sys.stderr is not None and sys.stderr.isatty()
        self._enabled = enabled
        self._table = escaped(table)
        self._source = source
        self._due = time.monotonic() + DELAY_S
        self._shown = 0  # characters

    def update(self) -> None:
        if not self._enabled or time.monotonic() < self._due:
            return
        self._due = time.monotonic() + INTERVAL_S
        rows, total = self._source.rows, self._source.total_rows
        bar = f"[{'#' * (WIDTH * rows // total):<{WIDTH}}] {rows / total:4.0%}  " if total else ""
        self._show(f"{self._table}  {bar}{rows:,} rows, {self._source.size / 2**20:,.0f} MiB")

    def close(self) -> None:
        if self._shown:
            self._show("")

    def _show(self, line: str) -> None:
        line = line[: shutil.get_terminal_size().columns - 1]
        print(f"\r{line:<{self._shown}}", end="\r", file=sys.stderr, flush=True)
        self._shown = len(line)
