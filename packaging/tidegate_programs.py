# SPDX-License-Identifier: Apache-2.0
"""The programs of Tidegate. `make wheel` puts this file beside their folders, as __init__.py.

It is a package of its own so that the `tidegate` command starts without importing pyarrow.
"""

import os
import signal
import sys

BIN = os.path.join(os.path.dirname(__file__), "bin")


def main() -> None:
    """Replaces this process with the `tidegate` program."""
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    program = os.path.join(BIN, "tidegate")
    os.execv(program, [program, *sys.argv[1:]])
