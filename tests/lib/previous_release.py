# SPDX-License-Identifier: Apache-2.0
"""Builds earlier releases from the history.

Environment:
    TIDEGATE_RELEASES_DIR  where the folders build-0.1.0 and so on are (default: the source tree)
    TIDEGATE_RELEASE_BIN   directory of the previous release's programs, to use instead
    TIDEGATE_OLDEST_BIN    the same for the oldest release whose data this one opens
"""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import tide

RELEASE = "0.5.0"
OLDEST = "0.4.0"  # its highest level is FEATURE_LEVEL_MIN
COMMITS = {
    "0.1.0": "3f60d5641a2ebe54adc2cc673c6e1f7398578c3a",
    "0.2.0": "c97d50aa72c20b86c18fd1c860189c77df5ee9a7",
    "0.3.0": "82cb2fc0bc75deb0e27439e95357ea91a7dedf7c",
    "0.4.0": "1eff2c5e101b3efd3161f70f39e40b62f757a037",
    "0.5.0": "dc32c3c1413532402dc61ea551832f82916ea053",
}
CURRENT = "0.6.0"  # this tree, whose last commit is not known yet
ALL = [*COMMITS, CURRENT]


def level_of(release):
    """The release's highest feature level."""
    return ALL.index(release) + 1


def build_release(release):
    top = Path(os.environ.get("TIDEGATE_RELEASES_DIR") or tide.SOURCE, f"build-{release}")
    top.mkdir(parents=True, exist_ok=True)
    with (top / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # parallel tests would damage each other's build
        build_in(top, release)
    return top / "bin"


def build_in(top, release):
    source = top / "source"
    if not source.exists():
        archive = subprocess.run(
            ["git", "archive", COMMITS[release]], cwd=tide.SOURCE, capture_output=True
        )
        assert archive.returncode == 0, (
            f"could not read release {release} from the history: {archive.stderr.decode().strip()}; "
            "use a full clone, or run git fetch --unshallow"
        )
        partial = top / "partial"
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(parents=True)
        subprocess.run(["tar", "-x", "-C", partial], input=archive.stdout, check=True)
        partial.rename(source)
    # Later compilers may warn about code that can no longer be changed.
    options = [f"-DTIDEGATE_DEPS={tide.DEPS}", "-DTIDEGATE_WERROR=OFF"]
    if level_of(release) < level_of(OLDEST):  # these only store a few rows, so build them quickly
        options += ["-DCMAKE_BUILD_TYPE=None", "-DPARQUET=OFF"]
    subprocess.run(["cmake", "-S", source, "-B", top, "-G", "Ninja", *options], check=True)
    subprocess.run(["cmake", "--build", top, "--target", "programs"], check=True)


def programs(release=RELEASE):
    """The directory of a release's programs."""
    if release == CURRENT:
        return tide.BIN
    variable = {RELEASE: "TIDEGATE_RELEASE_BIN", OLDEST: "TIDEGATE_OLDEST_BIN"}.get(release)
    return os.path.abspath((variable and os.environ.get(variable)) or build_release(release))


def oldest_programs():
    return programs(OLDEST)
