# SPDX-License-Identifier: Apache-2.0
"""Runs the released Doris connector in a Flink mini cluster. Use `make test-engines`."""

import subprocess
from pathlib import Path

import pytest

JOB = Path(__file__).parent / "flink"
FAULTS = {
    "fail-during-upload",
    "fail-after-precommit",
    "fail-after-checkpoint",
    "kill-leader-after-precommit",
    "kill-leader-during-upload",
}


@pytest.fixture(scope="module")
def classpath(tmp_path_factory):
    """Downloads the pinned jars and compiles the job."""
    out = tmp_path_factory.mktemp("flink")
    maven = ["mvn", "-q", "-B", "dependency:build-classpath", f"-Dmdep.outputFile={out}/jars"]
    subprocess.run(maven, cwd=JOB, check=True)
    jars = (out / "jars").read_text()
    javac = ["javac", "-proc:none", "-cp", jars, "-d", out, "ExactlyOnceJob.java"]
    subprocess.run(javac, cwd=JOB, check=True)
    return f"{out}:{jars}"


def run_job(c, classpath, rows, two_phase):
    """Runs the job through all its faults and returns the rows of the table."""
    c.sql("CREATE DATABASE d")
    c.create_table("t", "id BIGINT, name VARCHAR(20)", key="DUPLICATE", buckets=4)
    command = [
        "java",
        "--add-opens=java.base/java.util=ALL-UNNAMED",
        "--add-opens=java.base/java.lang=ALL-UNNAMED",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-Dorg.slf4j.simpleLogger.log.org.apache.flink.metrics=error",
        f"-Djava.io.tmpdir={c.top}",
        f"--class-path={classpath}",
        "ExactlyOnceJob",
        ",".join(node.http for node in c.coordinators),
        "d.t",
        str(rows),
        str(two_phase),
    ]
    faults = set()
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as job:
        try:
            for line in job.stdout:
                if not line.startswith("FAULT "):
                    continue
                fault = line.split()[1]
                faults.add(fault)
                if fault.startswith("kill-leader"):
                    c.start_stopped()  # the previous victim, so that a majority remains
                    c.wait_ready()
                    c.leader().kill()
                print(file=job.stdin, flush=True)
            assert job.wait() == 0
        finally:
            job.kill()
    assert faults == FAULTS
    return c.scan("t")


def test_each_row_arrives_exactly_once(cluster, classpath):
    count = 1_000_000
    c = cluster(3, 3)
    rows = run_job(c, classpath, count, two_phase=True)
    assert len(rows) == count
    missing = {(str(i), f"row {i}") for i in range(count)} - set(map(tuple, rows))
    assert sorted(missing)[:10] == []


def test_same_faults_duplicate_rows_without_two_phase_commit(cluster, classpath):
    """The control: the faults really do make Flink send stored rows again."""
    count = 20_000
    rows = run_job(cluster(3, 3), classpath, count, two_phase=False)
    assert len(rows) > count
    assert len({row[0] for row in rows}) == count
