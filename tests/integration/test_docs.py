# SPDX-License-Identifier: Apache-2.0
"""Runs the demo, and every command in the ```sh blocks of the documentation, in order.

A command must succeed unless it ends with a comment whose last word is "fails" or "refused".
Other blocks (```text for output, ```console for commands that cannot run here) are ignored."""

import re
import subprocess

import tide
from doc_commands import relocate

ERROR_RESPONSE = re.compile(r'"Status": "Fail"|"status": "(?!Success|OK)|"code":[1-9]')
EXPECTED_FAILURE = re.compile(r"#.*\b(fails|refused)$")


def commands(document):
    blocks = re.findall(r"^```sh\n(.*?)^```$", (tide.SOURCE / document).read_text(), re.M | re.S)
    found = []
    pending = ""
    for line in "".join(blocks).replace("\\\n", "").splitlines(keepends=True):
        pending += line
        # bash complains about an unfinished quote, loop or here-document.
        if not subprocess.run(["bash", "-nc", pending], capture_output=True).stderr:
            found.append(pending.strip())
            pending = ""
    assert found and not pending, document
    return [command for command in found if command]


def run_commands(script, c):
    state = f"{c.top}/variables"  # carries shell variables from one command to the next
    prologue = (
        f"set -a; . {state} 2>/dev/null; PATH={tide.BIN}:$PATH; trap 'export -p >{state}' EXIT\n"
    )
    node_down = False
    for command in script:
        result = subprocess.run(
            ["bash", "-c", prologue + relocate(command, c)],
            cwd=c.top,
            text=True,
            timeout=tide.DEADLINE_S,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        if verb := re.search("cluster (kill|start|restart)", command):
            node_down = verb[1] == "kill"
        should_fail = EXPECTED_FAILURE.search(command) or node_down and "cluster status" in command
        failed = result.returncode != 0 or ERROR_RESPONSE.search(result.stdout)
        assert bool(failed) == bool(should_fail), f"$ {command}\n{result.stdout}"


def test_readme_and_http_api(cluster):
    """The API examples use the README's cluster, so they run before it is stopped."""
    readme = commands("README.md")
    stop = max(i for i, command in enumerate(readme) if "cluster stop" in command)
    run_commands(
        readme[:stop] + commands("docs/reference/http-api.md") + readme[stop:], cluster(start=False)
    )


def test_tls(cluster):
    run_commands(commands("docs/operate/tls.md"), cluster(start=False))


def test_backup(cluster):
    run_commands(commands("docs/operate/backup.md"), cluster(start=False))


def test_security(cluster):
    run_commands(commands("docs/operate/security.md"), cluster(start=False))


def test_operations(cluster):
    run_commands(commands("docs/operate/operations.md"), cluster(start=False))


def test_loading(cluster):
    run_commands(commands("docs/guide/loading.md"), cluster(start=False))


def test_sql(cluster):
    run_commands(commands("docs/guide/sql.md"), cluster(start=False))


def test_mysql(cluster):
    run_commands(commands("docs/reference/mysql.md"), cluster(start=False))


def test_retention(cluster):
    run_commands(commands("docs/guide/retention.md"), cluster(start=False))


def test_restore(cluster):
    run_commands(commands("docs/guide/restore.md"), cluster(start=False))


def test_clustering(cluster):
    run_commands(commands("docs/guide/clustering.md"), cluster(start=False))


def test_partitions(cluster):
    run_commands(commands("docs/guide/partitions.md"), cluster(start=False))


def test_commits(cluster):
    run_commands(commands("docs/guide/commits.md"), cluster(start=False))


def test_demo(cluster):
    c = cluster(start=False)
    env = {"TIDEGATE_BIN": tide.BIN, "TMPDIR": c.top, "PORT_OFFSET": str(c.ports.offset)}
    tide.run(tide.SOURCE / "scripts/demo", env=env)
