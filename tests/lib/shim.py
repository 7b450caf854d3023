# SPDX-License-Identifier: Apache-2.0
"""Controls the preloaded fault-injection library, tests/sweep/shim.c, through shared memory."""

import argparse
import ctypes
import mmap
import os
import struct
import time

import tide

KINDS = ["alloc", "write", "sync", "truncate", "name", "read"]
COUNT, FAIL, KILL, TORN, NOSYNC, CUT = range(6)
ONCE, HERE, ALL = range(3)  # fail once, from then on at that call site, or from then on everywhere
HEADER = struct.Struct(f"<IIIIQQQIIQ{len(KINDS)}Q")
SITE = struct.Struct("<QIIQ")
SITES_MAX = 8192
SIZE = HEADER.size + SITE.size * SITES_MAX
ADDR_NO_RANDOMIZE = 0x0040000


def parse_options(doc, points, add=lambda parser: None):
    """Parses the options common to all sweeps, plus those that add(parser) defines."""
    parser = argparse.ArgumentParser(description=doc.splitlines()[0])
    parser.add_argument("--points", type=type(points), default=points)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    add(parser)
    return parser.parse_args()


def bits(kinds):
    return sum(1 << KINDS.index(kind) for kind in kinds)


def disable_aslr():
    """Gives programs started by this thread the same call-site addresses in every run."""
    ctypes.CDLL(None).personality(ADDR_NO_RANDOMIZE)


class Shim:
    """Programs started with `env` load the shim."""

    def __init__(self, directory):
        path = os.path.join(directory, "shim")
        library = os.path.join(tide.BIN, "tests", "libtidegate_shim.so")
        # The loader ignores a missing library, and then no fault would be injected.
        assert os.path.exists(library), "build the target tidegate_shim first"
        self.env = {"LD_PRELOAD": library, "TIDEGATE_SHIM": path}
        with open(path, "wb") as file:
            file.truncate(SIZE)
        with open(path, "r+b") as file:
            self.page = mmap.mmap(file.fileno(), SIZE)

    def arm(
        self, action=COUNT, kinds=(), n=0, site=0, forever=ONCE, error=5, caller=0, record=False
    ):
        """Sets the fault to inject and resets all counters."""
        self.page[:] = bytes(SIZE)
        header = (action, bits(kinds), forever, error, n, site, caller, int(record))
        self.page[: HEADER.size] = HEADER.pack(*header, 0, 0, *[0] * len(KINDS))

    def header(self):
        return HEADER.unpack(self.page[: HEADER.size])

    @property
    def hits(self):
        return self.header()[8]

    @property
    def counts(self):
        return dict(zip(KINDS, self.header()[10:]))

    def sites(self):
        """Returns {site: (kind, call count, innermost return address)} after a recording run."""
        found = {}
        for at in range(HEADER.size, SIZE, SITE.size):
            site, count, kind, caller = SITE.unpack(self.page[at : at + SITE.size])
            if site:
                found[site] = (KINDS[kind], count, caller)
        return found
