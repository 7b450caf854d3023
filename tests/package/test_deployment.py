# SPDX-License-Identifier: Apache-2.0
"""Runs the ```sh blocks of docs/operate/deployment.md with the real package and nginx.

Each machine is a set of network, mount and PID namespaces with private copies of /etc, /usr and
/var. ssh, scp and systemctl are stand-ins."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

import tide

HOSTS = {**{f"tide{i}": f"10.0.0.{i}" for i in (1, 2, 3)}, "gateway": "10.0.0.100"}

# The first process of a machine. When its stdin closes, the kernel kills all the others.
BOOT = """
mkdir -p $host
mount -t tmpfs tmpfs $host
for dir in etc usr var; do
    mkdir -m 755 $host/$dir $host/$dir.work
    mount -t overlay -o lowerdir=/$dir,upperdir=$host/$dir,workdir=$host/$dir.work overlay /$dir
done
mkdir -p $host.home $host.log $host.log/nginx $host.log/apt
mount --bind $host.log /var/log
mount -t tmpfs tmpfs /run
rm -rf /etc/hosts /etc/tidegate /etc/nginx/sites-enabled/* /var/lib/tidegate /var/lib/apt/lists/*
rm -f /var/lib/man-db/auto-update
cp hosts /etc/hosts
echo ready
read -r _
"""
SSH = """#!/bin/sh
host=${1#root@}; shift
pid=$(cat "$TOP/$host.pid")
exec nsenter -t "$pid" --net --mount --pid="/proc/$pid/ns/pid_for_children" \\
    env -C "$TOP/$host.home" bash -ec "$*"
"""
SCP = """#!/bin/sh
ssh "${2%%:*}" "cp $PWD/$1 ${2#*:}"
"""


class Machines:
    def __init__(self, top):
        self.top = top
        self.running = {}
        self.env = {"TOP": str(top), "PATH": f"{top}/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        (top / "hosts").write_text("".join(f"{ip} {host}\n" for host, ip in HOSTS.items()))
        (top / "bin").mkdir()
        shutil.copy(Path(__file__).with_name("systemctl"), top / "bin")
        for name, text in (("ssh", SSH), ("scp", SCP)):
            (top / "bin" / name).write_text(text)
            (top / "bin" / name).chmod(0o755)
        self.shell("ip link add switch type bridge; ip link set switch up")

    def shell(self, script, prefix=()):
        command = [*prefix, "bash", "-eo", "pipefail", "-c", script]
        return subprocess.check_output(
            command, cwd=self.top, env=self.env, text=True, timeout=3 * tide.DEADLINE_S
        )

    def boot(self, host):
        process = self.running[host] = subprocess.Popen(
            ["unshare", "--net", "--mount", "--pid", "--fork", "bash", "-ec", BOOT],
            cwd=self.top,
            env={**self.env, "host": host},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert process.stdout.readline() == b"ready\n"
        mac = (
            f"02:00:00:00:00:{list(HOSTS).index(host):02x}"  # a replacement needs no new ARP entry
        )
        self.shell(f"""
            echo {process.pid} >{host}.pid
            ip link add v{process.pid} master switch up type veth peer eth0 address {mac} netns {process.pid}
            ssh {host} 'ip link set lo up; ip link set eth0 up; ip addr add {HOSTS[host]}/24 dev eth0'
            [ {host} = gateway ] || ssh {host} mount -t proc proc /proc""")

    def kill(self, host):
        self.running.pop(host).communicate()

    def type(self, script):
        """Continues the administrator's shell session on the gateway. It stays in our PID namespace,
        from which ssh can enter the others."""
        prologue = """cd gateway.home; touch $TOP/shell; set -a; . $TOP/shell
            trap '{ set +x; export -p; declare -f; echo cd $PWD; umask -p; } >$TOP/shell' EXIT
            systemctl() { ssh gateway unshare --mount-proc systemctl "$@"; }; set -x\n"""
        pid = str(self.running["gateway"].pid)
        return self.shell(prologue + script, ["nsenter", "-t", pid, "--net", "--mount", "--wd"])


@pytest.fixture
def machines(private_network, tmp_path):
    machines = Machines(tmp_path)
    try:
        for host in HOSTS:
            machines.boot(host)
        yield machines
    finally:
        for host in list(machines.running):
            machines.kill(host)
        for log in [*tmp_path.glob("*.log/tidegate*"), *tmp_path.glob("*.log/nginx/error.log")]:
            print(f"---- {log}", *log.read_text().splitlines()[-8:], sep="\n")


@pytest.mark.privileged
@pytest.mark.unsanitized
def test_deployment_guide(machines):
    guide = (tide.SOURCE / "docs/operate/deployment.md").read_text()
    # On a busy machine, a needless election would renew the dead node's lease.
    guide = guide.replace("bootstrap = true", "bootstrap = true\nelection_timeout_ms = 2000")
    deploy, replace = (
        "".join(re.findall(r"^```sh\n(.*?)^```$", part, re.M | re.S))
        for part in guide.split("## Replace a dead host")
    )
    machines.shell(f"cpack --config {Path(tide.BIN).parent}/CPackConfig.cmake -B $TOP/gateway.home")
    machines.type(deploy)
    nodes = machines.type("tidegate node list")
    assert sorted(re.findall(r"(tide\d):8040 +yes .* (rack\d)", nodes)) == [
        (f"tide{i}", f"rack{i}") for i in (1, 2, 3)
    ]

    curl = "curl -sS --cacert ca.crt -u loader:$(cat loader-password) https://gateway/api"
    assert machines.type(f"{curl}/nodes -o /dev/null -w %{{http_code}}") == "403"
    # Headers with underscores pass nginx: the row is parsed, but stays invisible.
    load = f"{curl}/shop/orders/_stream_load -T - -H column_separator:, -H two_phase_commit:true"
    assert '"Success"' in machines.type(f"echo 9,hidden | {load} -H label:hidden")
    machines.type("tidegate txn abort -D shop --label hidden")

    # As in a rolling restart, nginx finds each host down. It must not refuse requests afterwards.
    machines.type(f"""ip route add unreachable 10.0.0.0/29
        for host in 1 2 3; do {curl}/backends | grep -c 'Bad Gateway'; done
        ip route del unreachable 10.0.0.0/29
        tidegate node list""")

    def wait_for(text, command):
        tide.wait_until(text, lambda: re.search(text, machines.type(f"{command} || true")), every=1)

    machines.kill("tide3")
    wait_for("tide3:8040 +no", "tidegate node list --url tide1:8030")
    machines.boot("tide3")
    machines.type(replace)
    wait_for(r"(?m)^4 +tide3:8030 +votes +voter", "tidegate coordinator list")
    wait_for("tide3:8040 +yes", "tidegate node list")
    wait_for('"tablets_low":0', "tidegate node list --json")

    # Now both majorities need the new host.
    machines.kill("tide1")
    load = "echo 3,milk | tidegate load --raw --url tide3:8040 shop.orders -s , -l last -"
    wait_for("Success|FINISHED", load)
    scan = curl.replace("gateway", "tide3:8040") + "/shop/orders/_scan?format=csv"
    wait_for("3,milk", scan)  # after the election, tide3 must renew its lease on the users
    assert sorted(machines.type(scan).split()) == ["1,tea", "2,bread", "3,milk"]
