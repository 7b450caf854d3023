# SPDX-License-Identifier: Apache-2.0
"""Short runs of the rigs behind `make sweep`, `make powercut` and `make chaos`."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

import shim
import tide

SWEEPS = {
    "participant": "sweep.py --target participant --points 24",
    "coordinator": "sweep.py --target coordinator --points 24",
    "leader": "sweep.py --target coordinator --coordinators 3 --as-source --points 16",
    "dead_disk": "sweep.py --target coordinator --kinds write --modes all --points sites",
    "tool": "tool_sweep.py --points 60",
    "kill_at_write": "kill_at_write.py --points 16",
}


def run_rig(command):
    script, *args = command.split()
    args.append(f"--seed={tide.choose_seed()}")
    assert subprocess.call([sys.executable, tide.SOURCE / "tests" / script, *args]) == 0


@pytest.mark.slow
@pytest.mark.unsanitized
@pytest.mark.parametrize("name", SWEEPS)
def test_sweep(name):
    run_rig(f"sweep/{SWEEPS[name]}")


@pytest.mark.unsanitized
def test_openssl_allocates_through_our_hooks(cluster):
    """It crashes after some failed allocations, which a short sweep would only sometimes pick."""
    c = cluster()
    for node in c.nodes():
        node.stop()
        recorder = shim.Shim(node.folder)  # not shared: an address belongs to one process
        recorder.arm(shim.COUNT, ["alloc"], record=True)
        node.start(recorder.env)
        maps = Path(f"/proc/{node.pid}/maps").read_text()
        code = re.search(r"^(\w+)-(\w+) r-x.*/libcrypto\.", maps, re.M)
        callers = {caller for _, _, caller in recorder.sites().values()}
        assert callers and not any(int(code[1], 16) <= at < int(code[2], 16) for at in callers), (
            node
        )


@pytest.mark.privileged
@pytest.mark.unsanitized
@pytest.mark.parametrize("args", ["--cuts 15", "--cuts 10 --nosync"], ids=["durable", "control"])
def test_power_cuts(args):
    run_rig(f"powercut/powercut.py {args}")


@pytest.mark.privileged
@pytest.mark.chaos
@pytest.mark.timeout(1800)  # its six rounds take about seven minutes
def test_chaos():
    """Replacing participants and the timing checks are left to `make chaos`."""
    if tide.SHORT:
        args = "--rounds 1 --seconds 15 --writers 6 --kinds swizzle,storm,kill"
    else:
        args = "--rounds 6 --seconds 9 --kinds members,kill,pause,partition,flaky,reset,slow,delay,"
        args += "swizzle,disk,slowdisk,sync,clock,depose,storm,sick,restart"
    run_rig(f"chaos/chaos.py --before 0 --slow 3 {args}")
