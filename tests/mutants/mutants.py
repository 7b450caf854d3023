# SPDX-License-Identifier: Apache-2.0
"""Mutation testing: checks that the tests catch deliberately injected bugs.

Each *.patch in this directory injects one bug. It starts with a description and a line
"Caught-by: PROGRAM TEST". The patch is applied to a copy of the sources in build-mutants; the named
cmocka test must pass without it and fail with it. A patch that no longer applies is an error.
"""

import argparse
import functools
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
COPY = SOURCE / "build-mutants"
PATCHES = sorted(Path(__file__).resolve().parent.glob("*.patch"))
TEST_SECONDS = 300  # a bug may make its test hang


def caught_by(patch):
    """Returns the test program and the test in it that must fail."""
    return re.search(r"^Caught-by: (\w+) (\w+)$", patch.read_text(), re.M).groups()


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))}\n{result.stdout[-4000:]}{result.stderr}")


def apply(patch, tree, *options):
    run("patch", "-p1", "-fF0", "--no-backup-if-mismatch", "-d", tree, "-i", patch, *options)


def prepare_copy():
    shutil.rmtree(COPY, ignore_errors=True)
    for folder in (
        "cmake",
        "scripts",
        "common",
        "sql",
        "formats",
        "coordinator",
        "participant",
        "client",
        "tests",
    ):
        shutil.copytree(SOURCE / folder, COPY / folder)
    shutil.copy(SOURCE / "CMakeLists.txt", COPY)
    options = ["-DTIDEGATE_WERROR=OFF", "-DCMAKE_BUILD_TYPE=None"]
    options.append(f"-DTIDEGATE_DEPS={SOURCE}/build/deps")
    run("cmake", "-S", COPY, "-B", COPY / "build", "-G", "Ninja", *options)


def output_of(program, test):
    """Builds the program and runs one of its tests."""
    run("ninja", "-C", COPY / "build", "-j", os.environ.get("JOBS", "2"), program)
    return subprocess.run(
        ["timeout", "-sKILL", str(TEST_SECONDS), COPY / "build/bin/tests" / program],
        capture_output=True,
        errors="replace",
        env={**os.environ, "TIDEGATE_SOURCE": str(COPY), "CMOCKA_TEST_FILTER": test},
    ).stdout


unpatched_output_of = functools.cache(output_of)


def outcome(output, test):
    """A crash or hang counts as a failure. A test may run several times, with different set-ups."""
    events = re.findall(rf"\[ +(RUN|OK|SKIPPED) +\] {test}$", output, re.M)
    if 2 * events.count("RUN") > len(events):
        return "failed"
    return "passed" if "OK" in events else "did not run"


def check(patch):
    """Returns None if the bug is caught, else what went wrong."""
    program, test = caught_by(patch)
    if (before := outcome(unpatched_output_of(program, test), test)) != "passed":
        return f"{test} {before} without the patch"
    apply(patch, COPY)
    after = outcome(output_of(program, test), test)
    apply(patch, COPY, "--reverse")
    return None if after == "failed" else f"{test} {after} with the patch"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("prefixes", nargs="*", default=[""], help="patches to run, such as 03 12")
    prefixes = tuple(parser.parse_args().prefixes)
    patches = [patch for patch in PATCHES if patch.name.startswith(prefixes)]
    if not patches:
        parser.error("no patch has such a name")
    prepare_copy()
    failed = 0
    for patch in patches:
        error = check(patch)
        failed += error is not None
        print(f"{patch.stem:39} {f'NOT CAUGHT: {error}' if error else 'caught'}", flush=True)
    print(f"{len(patches) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
