# SPDX-License-Identifier: Apache-2.0
"""The Tidegate services of packaging/compose.yaml, as Compose renders them."""

import json
import subprocess

import podman
import tide

SECRETS = {"TIDEGATE_ROOT_PASSWORD": "a", "TIDEGATE_CLUSTER_SECRET": "b", "GRAFANA_PASSWORD": "c"}


def render(env):
    command = [podman.DEPS / "kubernetes/bin/docker-compose", "--env-file=/dev/null"]
    command += ["--file", tide.SOURCE / "packaging/compose.yaml", "config", "--format=json"]
    return subprocess.run(command, env=env, capture_output=True, text=True)


def start(name, service):
    flags = [f"--volume={v['source']}:{v['target']}" for v in service["volumes"]]
    flags += [f"--cap-drop={capability}" for capability in service["cap_drop"]]
    flags += [f"--security-opt={option}" for option in service["security_opt"]]
    flags += [f"--read-only={service['read_only']}"]
    return podman.Container(name, service["command"], service["environment"], flags)


def test_secrets_have_no_default():
    for name in SECRETS:
        assert f"required variable {name}" in render(SECRETS | {name: ""}).stderr


def test_cluster_serves_a_client_that_resolves_no_name(tmp_path):
    rendered = render(SECRETS | {"TIDEGATE_IMAGE": podman.IMAGE})
    assert rendered.returncode == 0, rendered.stderr
    services = json.loads(rendered.stdout)["services"]
    for service in services.values():
        for volume in service["volumes"]:
            assert volume["type"] == "volume" or (tide.SOURCE / volume["source"]).is_file()
    services = {name: s for name, s in services.items() if s["image"] == podman.IMAGE}
    assert len(services) == 6

    for key, total in (1, "1"), (2, "3"):  # the second time after `down` and `up`
        (rows := tmp_path / "rows.csv").write_text(f"k,v\n{key},a\n")
        nodes = {name: start(name, service) for name, service in services.items()}
        podman.set_names({name: node.ip for name, node in nodes.items()})
        for node in nodes.values():
            node.wait_healthy()
        env = {"TIDEGATE_URL": f"{nodes['coordinator2'].ip}:8030", "TIDEGATE_PASSWORD": "a"}
        tide.run("tidegate", "load", "d.t", rows, "--create", env=env)
        assert tide.run("tidegate", "sql", "SELECT SUM(k) FROM d.t", env=env).split()[-1] == total
        for name in sorted(nodes, reverse=True):  # participants first, as depends_on asks
            assert nodes[name].stop(services[name]["stop_grace_period"].removesuffix("s")) == 0
