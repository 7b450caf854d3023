# SPDX-License-Identifier: Apache-2.0
"""Downloads pinned jars with Maven, and runs Java programs that end with the test process."""

import functools
import os
import subprocess
import tempfile
from pathlib import Path

import tide

# Test JVMs are small and short-lived, so the optimizing compiler would only take CPU time.
FLAGS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
ENV = {**os.environ, "JAVA_TOOL_OPTIONS": " ".join(FLAGS), "LC_ALL": "C.UTF-8"}
DIE_WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"]


class MissingArtifact(Exception):
    """The Maven repository responded that it does not have a jar."""


@functools.cache
def classpath(directory):
    """The dependencies of the pom.xml in `directory`, which is relative to the source tree."""
    with tempfile.NamedTemporaryFile() as out:
        maven = ["mvn", "-q", "-B", "dependency:build-classpath", f"-Dmdep.outputFile={out.name}"]
        result = subprocess.run(
            maven, cwd=tide.SOURCE / directory, env=ENV, text=True, capture_output=True
        )
        if "Could not find artifact" in result.stdout or "was not found in" in result.stdout:
            raise MissingArtifact(result.stdout)
        assert result.returncode == 0, result.stdout + result.stderr
        return Path(out.name).read_text()


def run(*command, cwd=tide.SOURCE, env=None):
    """Runs a command that must succeed, and returns its standard output."""
    return subprocess.check_output(
        [*DIE_WITH_PARENT, *command], cwd=cwd, env={**ENV, **(env or {})}, text=True
    )


class Server:
    """A running `java` with the given arguments. Its output is appended to the file `log`."""

    def __init__(self, log, jars, *args):
        self.log = log
        command = ["java", "-Xmx1g", f"-Djava.io.tmpdir={log.parent}", "-cp", jars, *args]
        with log.open("a") as file:
            self.process = subprocess.Popen(
                DIE_WITH_PARENT + command,
                env=ENV,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
            )
        print(f"Java log: {log}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def wait_until(self, what, condition):
        """Like tide.wait_until, but fails at once if the server exits."""

        def check():
            assert self.process.poll() is None, self.log.read_text()[-4000:]
            return condition()

        return tide.wait_until(what, check, 240, every=0.2)
