# SPDX-License-Identifier: Apache-2.0
"""The image's default command, a single node."""

import pytest

import podman
import tide

RESTRICTED = ["--read-only", "--cap-drop=all", "--security-opt=no-new-privileges"]


def client(container, *args, **kwargs):
    """Runs the command-line tool outside the container."""
    env = {"TIDEGATE_URL": f"{container.ip}:8030", "TIDEGATE_PASSWORD": "secret"}
    return tide.run("tidegate", *args, env=env, **kwargs)


def test_single_node_keeps_its_rows(tmp_path):
    flags = [*RESTRICTED, "--volume=single:/var/lib/tidegate"]
    node = podman.Container("single", flags=flags)
    node.wait_healthy()
    assert podman.run("exec", node.id, "id", "-u") == "10001\n"
    mirror = "tidegate mirror --once postgres://app@127.0.0.1:1/shop shop".split()
    assert "port 1 failed" in podman.run("exec", node.id, *mirror, status=1)  # from libpq
    podman.run("exec", node.id, "tidegate", "sql", "CREATE DATABASE d")
    with pytest.raises(ConnectionRefusedError):  # it has no password
        tide.connect(f"{node.ip}:8030")
    assert node.stop() == 0

    (rows := tmp_path / "rows.csv").write_text("k,v\n1,a\n2,b\n")
    for load in True, False:
        node = podman.Container("single", env={"TIDEGATE_ROOT_PASSWORD": "secret"}, flags=flags)
        node.wait_healthy()
        if load:
            client(node, "load", "d.t", rows, "--create")
        assert tide.request(f"{node.ip}:8030", "GET", "/api/d/t/_scan").status == 401
        assert client(node, "sql", "SELECT SUM(k) AS n FROM d.t").split()[-1] == "3"
        assert node.stop() == 0
