#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds the image from the archive of `make dist`, and runs the tests of this directory. Needs root.

Usage: tests/containers/run.py [PYTEST ARGUMENTS]

Everything runs in new network, mount and PID namespaces, with images and volumes in memory, so
nothing outlives this process. Only the base image (build/deps/base-image) and the logs
(build/containers) are kept."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "lib"), str(HERE.parent / "chaos")]

import net
import podman
import tide

BASE = "localhost/tidegate-base:bookworm"
BASE_STORE = podman.DEPS / "base-image"
# Without cgroups and with modest limits, podman also runs inside a container.
ENGINE = """
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=16384:16384", "nproc=4096:4096"]
log_driver = "none"
[engine]
runtime = "crun"
cgroup_manager = "cgroupfs"
events_logger = "none"
"""


def configure(variable, text):
    os.environ[variable] = str(podman.LOGS / f"{variable.lower()}.toml")
    Path(os.environ[variable]).write_text(text)


def use_storage(root, state, read_only=()):
    configure(
        "CONTAINERS_STORAGE_CONF",
        f'[storage]\ndriver = "overlay"\ngraphroot = "{root}"\nrunroot = "{state}"\n'
        f"[storage.options]\nadditionalimagestores = {[str(path) for path in read_only]}\n",
    )


def main():
    os.chdir(tide.SOURCE)
    if not os.environ.get(net.MARK):
        if reason := net.unsupported_reason():
            sys.exit(f"could not create a private network: {reason}")
        shutil.rmtree(podman.LOGS, ignore_errors=True)
        podman.LOGS.mkdir(parents=True)
        use_storage(BASE_STORE, podman.LOGS / "state")
        subprocess.check_call(["unshare", "--mount", "scripts/bootstrap-debian", "--image", BASE])
        net.enter()
    for path in "/var/lib/containers", "/dev/shm":  # podman's cache and locks
        os.makedirs(path, exist_ok=True)
        subprocess.check_call(["mount", "-t", "tmpfs", "none", path])
    subprocess.check_call(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"])
    podman.TEMPORARY.mkdir()
    use_storage("/var/lib/containers/storage", "/run/containers/storage", [BASE_STORE])
    configure("CONTAINERS_CONF", ENGINE)
    os.environ.update(
        TMPDIR=str(podman.TEMPORARY), BUILDAH_ISOLATION="chroot", DISABLE_HC_SYSTEMD="true"
    )
    (archive,) = Path("build/dist").glob("*.tar.gz")
    build = f"ENGINE=buildah IMAGE={podman.IMAGE} BASE_IMAGE={BASE} ARCHIVE={archive}"
    subprocess.check_call(["make", "image", *build.split()])
    pytest = ["-m", "pytest", HERE, "-xsv", "-o", "pythonpath=tests/lib tests/chaos"]
    return subprocess.call([sys.executable, *pytest, *sys.argv[1:]])


if __name__ == "__main__":
    sys.exit(main())
