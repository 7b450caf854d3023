# SPDX-License-Identifier: Apache-2.0
"""The life of one release of the Helm chart. Each test continues where the previous one ended."""

import contextlib
import functools
import itertools
import json
import random
import subprocess
import time

import pymysql
import pytest
import yaml

import background
import kubernetes
import net
import podman
import tide
from kubernetes import CORE, NAMESPACE, api, helm
from postgres_server import Postgres

CHART = tide.SOURCE / "packaging/helm/tidegate"
ROLES = "coordinator", "participant"
IMAGE = [f"image.{key}={v}" for key, v in zip(("repository", "tag"), podman.IMAGE.split(":"))]
VALUES = [
    *IMAGE,
    "minReadySeconds=0",  # a restart waits for readiness and nothing else
    "endpointRemovalSeconds=3",
    "drainSeconds=15",
    "coordinator.options.bootstrap_wait_s=3",
]
SLOW_LOAD_S = 10  # outlasts the preStop hook, but not the drain period


def flags(*values):
    return [f"--set={value}" for value in values]


def upgrade(*values, **kwargs):
    return helm("upgrade", "tidegate", CHART, "--reuse-values", *flags(*values), **kwargs)


class Server(tide.Node):
    """A pod, for checks that bypass the Service."""

    def __init__(self, cluster, pod):
        self.cluster, self.role, self.name = cluster, pod.spec["name"], pod.name
        self.http = pod.address("http")

    def alive(self):
        return True


class Release(tide.Cluster):
    """Sends each request to one of the Service's ready endpoints."""

    def __init__(self):
        self.kubelet = kubernetes.Kubelet()
        self.rows = {}  # by table

    def servers(self, role):
        pods = self.kubelet.pods.values()
        return [Server(self, pod) for pod in pods if role in pod.name and pod.container]

    coordinators = property(lambda self: self.servers("coordinator"))
    participants = property(lambda self: self.servers("participant"))

    def address(self, port="http"):
        if ready := self.kubelet.endpoints.get(("tidegate", port)):
            return random.choice(ready)
        raise ConnectionRefusedError("the Service has no ready endpoint")

    def load(self, table, body, headers, node=None):
        """Like a Doris client, which a coordinator would redirect by default. It does not follow."""

        def slowly():
            yield body[:1].encode()
            time.sleep(SLOW_LOAD_S * random.uniform(0.5, 1) if "slow" in table else 0.1)
            yield body[1:].encode()

        headers = {**headers, "Expect": "100-continue", "Content-Length": len(body)}
        return super().load(table, slowly(), headers)

    def addresses(self):
        return {name: pod.container.ip for name, pod in self.kubelet.pods.items()}

    def nodes_by_pod(self):
        return {node["http"].split(".")[0]: node for node in self.status("/api/nodes")["nodes"]}

    def wait_rolled_out(self):
        """Like `kubectl rollout status`, and until the clients' endpoints have followed."""

        def done(role):
            found = api("GET", f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/tidegate-{role}")
            status, wanted = found["status"], found["spec"]["replicas"]
            counts = {status.get(key) for key in ("replicas", "readyReplicas", "updatedReplicas")}
            pods = [pod for name, pod in self.kubelet.pods.items() if role in name]
            return status.get("observedGeneration") == found["metadata"][
                "generation"
            ] and counts == {wanted, len(pods), sum(pod.ready for pod in pods)} == {wanted}

        def published():
            ready = self.kubelet.endpoints.get(("tidegate", "http"), ())
            return {*ready} == {server.http for server in self.coordinators}

        self.kubelet.wait_until("all pods are ready", lambda: all(map(done, ROLES)) and published())

    def wait_replaced(self, pods):
        self.kubelet.wait_until(
            "they are gone", lambda: not {*pods} & {*self.kubelet.pods.values()}
        )
        self.wait_rolled_out()

    @contextlib.contextmanager
    def writers(self, phase, may_fail=False):
        """Short and slow loads that are never retried. Afterwards, checks every row and label."""
        started = time.monotonic()
        pools = [
            background.Loads(self, f"{phase}_short", threads=3),
            background.Loads(self, f"{phase}_slow", threads=12),
        ]
        with contextlib.ExitStack() as stack:
            for loads in pools:
                self.create_table(loads.table, "k INT", buckets=4)
                stack.enter_context(loads).wait_progress(1)
            yield
            pools[0].wait_progress()
        for loads in pools:
            print(
                f"\n{loads.table}: {len(loads.acknowledged)} acknowledged, {len(loads.failed)} "
                f"failed, {len(loads.unknown)} without a response, "
                f"in {time.monotonic() - started:.0f} s"
            )
        for loads in pools:
            assert may_fail or not loads.unknown
            loads.verify(allow_failed=may_fail)
            assert {self.load_state(loads.label(n)) for n in loads.acknowledged} == {"VISIBLE"}
            self.rows[loads.table] = self.scan(loads.table)
        self.check_rows()

    def check_rows(self):
        assert {table: self.scan(table) for table in self.rows} == self.rows


@pytest.fixture(scope="module")
def release():
    kubernetes.start_control_plane()
    c = Release()
    helm("install", "tidegate", CHART, *flags(*VALUES))
    c.password = kubernetes.secret("tidegate")["root-password"]
    with contextlib.closing(c.kubelet), pytest.MonkeyPatch.context() as patch:
        auth = tide.basic_auth("root", c.password)
        patch.setattr(tide, "request", functools.partial(tide.request, auth=auth, follow=False))
        c.wait_rolled_out()
        c.sql("CREATE DATABASE d")
        yield c


def render(*values, files=(), **kwargs):
    files = [f"--values={CHART / name}" for name in files]
    return helm("template", "tidegate", CHART, *files, *flags(*IMAGE, *values), **kwargs)


def objects(*values, files=()):
    found = yaml.safe_load_all("---" + render(*values, files=files).split("---", 1)[1])
    return {(item["kind"], item["metadata"]["name"]): item for item in found if item}


@pytest.mark.parametrize(
    "value, message",
    [
        ("participants.replicas=5", "participants"),
        ("participant.replica=5", "replica"),
        ("tls.enable=true", "enable"),
        ("coordinator.replicas=2", "/coordinator/replicas"),
        ("participant.options.loads_maxx=5", "loads_maxx"),
        ("coordinator.options.loads_max=5", "loads_max"),
        ("participant.options.data_dir=/tmp", "data_dir"),
        ("participant.options.root_password=x", "root_password"),
        ("participant.storage.size=100", "/participant/storage/size"),
        ("image.repository=", "image.repository is not set"),
        ("image.repository=registry.test:5000/tidegate:1.0", "move that to image.tag"),
        ("tls.existingSecret=my-tls", "tls.enabled is false"),
        ("tls.hosts={db.test}", "tls.enabled is false"),
        ("coordinator.options.zone=a", "zone"),
        ("zones.minimum=3", "DoNotSchedule"),
        ("mirrors.shop.database=shop", "existingSecret"),
        ("mirrors.my_shop.existingSecret=s", "my_shop"),
        ("mirrors.shop.existingSecret=s,mirrors.shop.flags={--drop}", "by hand"),
    ],
)
def test_mistakes_are_refused(value, message):
    assert message in render(value, status=1)


def test_service_account_and_network_policies():
    def pod(found, role):
        return found["StatefulSet", f"tidegate-{role}"]["spec"]["template"]["spec"]

    def policy(found, role):
        return found["NetworkPolicy", f"tidegate-{role}"]["spec"]

    found = objects(
        "serviceAccount.annotations.role=lake", "coordinator.options.plain_http_port=81"
    )
    account = pod(found, "participant")["serviceAccountName"]
    assert found["ServiceAccount", account]["metadata"]["annotations"] == {"role": "lake"}
    assert "serviceAccountName" not in pod(found, "coordinator")
    for role, ports in ("coordinator", [8030, 9030, 81]), ("participant", [8040, 9060]):
        nodes, clients = policy(found, role)["ingress"]
        assert nodes["from"][0]["podSelector"]["matchLabels"].items() < (
            policy(found, role)["podSelector"]["matchLabels"].items()
        )
        assert clients == {"ports": [{"port": port} for port in ports]}
        assert policy(found, role)["policyTypes"] == ["Ingress"]

    block = {"ipBlock": {"cidr": "10.0.0.0/8"}}
    found = objects(
        *("serviceAccount.create=false", "serviceAccount.name=mine"),
        *("participant.env[0].name=AWS_REGION", "participant.env[0].value=eu-west-1"),
        "networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8",
        "networkPolicy.egress[0].to[0].ipBlock.cidr=10.0.0.0/8",
    )
    assert [name for kind, name in found if kind == "ServiceAccount"] == []
    participant = pod(found, "participant")
    assert participant["serviceAccountName"] == "mine"
    assert participant["containers"][0]["env"][-1] == {"name": "AWS_REGION", "value": "eu-west-1"}
    assert policy(found, "coordinator")["ingress"][1]["from"] == [block]
    assert policy(found, "participant")["egress"][2:] == [{"to": [block]}]
    assert policy(found, "coordinator")["egress"][2:] == []
    assert "NetworkPolicy" not in render("networkPolicy.enabled=false")


@pytest.mark.parametrize("role, replicas", [("coordinator", 3), ("participant", 6)])
def test_three_zones(role, replicas):
    found = objects(files=["three-zones.yaml"])
    assert found.keys() == objects().keys()  # so an upgrade keeps the StatefulSets and their claims
    assert not any(kind.startswith("Cluster") for kind, _ in found)
    spec = found["StatefulSet", f"tidegate-{role}"]["spec"]
    pod = spec["template"]["spec"]
    assert spec["replicas"] == replicas
    [spread] = pod["topologySpreadConstraints"]
    assert (spread["whenUnsatisfiable"], spread["minDomains"]) == ("DoNotSchedule", 3)
    label = {"fieldRef": {"fieldPath": f"metadata.labels['{kubernetes.ZONE}']"}}
    assert {"name": "TIDEGATE_ZONE", "valueFrom": label} in pod["containers"][0]["env"]


def test_optional_objects():
    helm("lint", "--strict", CHART, *flags(*IMAGE))
    found = objects(
        *("monitoring.serviceMonitor=true", "monitoring.alerts=true", "tls.enabled=true"),
        *("existingSecret=mine", "tls.existingSecret=my-tls"),
    )
    assert [name for kind, name in found if kind == "Secret"] == []
    volumes = found["StatefulSet", "tidegate-participant"]["spec"]["template"]["spec"]["volumes"]
    assert [volume["secret"]["secretName"] for volume in volumes] == ["mine", "my-tls"]
    assert found["ServiceMonitor", "tidegate"]["spec"]["endpoints"][0]["scheme"] == "https"
    alerts = yaml.safe_load((tide.SOURCE / "monitoring/alerts.yml").read_text())
    assert found["PrometheusRule", "tidegate"]["spec"] == alerts


def test_mirrors():
    found = objects(
        *("mirrors.shop.existingSecret=a", "mirrors.crm.existingSecret=b", "tls.enabled=true"),
        *("mirrors.crm.database=my_crm", "mirrors.crm.flags={--tables,public.*}"),
        "networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8",
    )
    shop, crm = (found["Deployment", f"tidegate-mirror-{name}"]["spec"] for name in ("shop", "crm"))
    assert shop["selector"] != crm["selector"]
    assert shop["template"]["spec"]["containers"][0]["args"] == ["$(SOURCE)", "shop"]
    pod, labels = crm["template"]["spec"], crm["template"]["metadata"]["labels"]
    [container] = pod["containers"]
    assert container["args"] == ["$(SOURCE)", "my_crm", "--tables", "public.*"]
    env = {entry["name"]: entry.get("value") or entry["valueFrom"] for entry in container["env"]}
    assert env["TIDEGATE_PASSWORD"] == {"secretKeyRef": {"name": "b", "key": "password"}}
    assert env["TIDEGATE_URL"] == f"tidegate.{NAMESPACE}.svc.cluster.local:8030"
    assert {"name": "tmp", "mountPath": env["TMPDIR"]} in container["volumeMounts"]
    assert [item["key"] for item in pod["volumes"][-1]["secret"]["items"]] == ["ca.crt"]
    nodes, clients = found["NetworkPolicy", "tidegate-coordinator"]["spec"]["ingress"]
    assert not nodes["from"][0]["podSelector"]["matchLabels"].items() <= labels.items()
    assert clients["from"][1]["podSelector"]["matchLabels"].items() <= labels.items()


def test_install(release):
    c = release
    pods = {name: pod.object for name, pod in c.kubelet.pods.items()}
    assert c.password not in json.dumps(pods)
    zones = {name: kubernetes.MACHINES[pod["spec"]["nodeName"]] for name, pod in pods.items()}
    for role in ROLES:
        assert len({zone for name, zone in zones.items() if role in name}) == 3
    assert all(node["zone"] == zones[name] for name, node in c.nodes_by_pod().items())
    for node in c.status("/api/cluster")["coordinators"]:
        assert node["zone"] == zones[node["http"].split(".")[0]]
    host, port = tide.split_address(c.address("mysql"))
    with pymysql.connect(host=host, port=port, user="root", password=c.password) as connection:
        assert connection.cursor().execute("SHOW BACKENDS") == 3


def test_rolling_upgrade_fails_no_load(release):
    c = release
    before, secrets = c.addresses(), kubernetes.secret("tidegate")
    with c.writers("upgrade"):
        upgrade(*(f"{role}.options.memory_bytes=1000000000" for role in ROLES))
        c.wait_rolled_out()
    assert not {*before.values()} & {*c.addresses().values()}
    assert kubernetes.secret("tidegate") == secrets
    for server in c.nodes():
        assert 1000000000 in [value for name, value in server.metrics().items() if "memory" in name]


def test_only_one_pod_of_a_kind_can_be_evicted(release):
    c = release

    def evict(name):
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        return api("POST", f"{CORE}/pods/{name}/eviction", body, expect=None)["code"]

    with c.writers("eviction"):
        leaving = [c.kubelet.pods[f"tidegate-{role}-0"] for role in ROLES]
        for role in ROLES:
            c.kubelet.wait_until("it is evicted", lambda: evict(f"tidegate-{role}-0") == 201)
            assert evict(f"tidegate-{role}-1") == 429
        c.wait_replaced(leaving)


def test_pods_return_without_their_volumes(release):
    c = release
    members = {*c.members()}
    with c.writers("volumes", may_fail=True):
        lost = [c.kubelet.pods[name] for name in (c.leader().name, "tidegate-participant-0")]
        for pod in lost:
            pod.machine_failed = True
            api("DELETE", f"{CORE}/persistentvolumeclaims/data-{pod.name}")
            api("DELETE", pod.path)
        c.wait_replaced(lost)
    assert [member["role"] for member in c.members().values()] == ["voter"] * 3
    assert len({*c.members()} - members) == 1
    assert len(c.nodes_by_pod()) == len(c.status("/api/nodes")["nodes"]) == 3
    c.wait_equal_tablets()


def test_scaling_up_restarts_nothing(release):
    c = release
    before = c.addresses()
    with c.writers("growth"):
        upgrade("participant.replicas=5", "coordinator.replicas=5")
        c.wait_rolled_out()
        c.kubelet.wait_until(
            "the new participants have replicas",
            lambda: all(node["tablets"] > node["joining"] for node in c.nodes_by_pod().values()),
        )
    assert len(c.nodes_by_pod()) == 5
    assert [member["role"] for member in c.members().values()] == ["voter"] * 5
    assert before.items() < c.addresses().items()


def test_scaling_down_needs_a_decommission(release):
    c = release
    for role in ROLES:
        assert f"data-tidegate-{role}-3 without a pod" in upgrade(f"{role}.replicas=3", status=1)
    assert "below 3" in upgrade("coordinator.replicas=1", "coordinator.removed={1,2,3,4}", status=1)

    def tool(*args):
        env = {"TIDEGATE_URL": c.address(), "TIDEGATE_PASSWORD": c.password}
        return tide.run("tidegate", *args, env=env)

    participants = [c.nodes_by_pod()[f"tidegate-participant-{i}"]["id"] for i in (3, 4)]
    pods = "tidegate-coordinator-3", "tidegate-coordinator-4"
    coordinators = [key for key, member in c.members().items() if member["http"].startswith(pods)]
    with c.writers("shrink"):
        for number in participants:
            tool("node", "decommission", number)
        c.kubelet.wait_until(
            "both are decommissioned",
            lambda: sum(n["state"] == "decommissioned" for n in c.nodes_by_pod().values()) == 2,
        )
        upgrade(*(f"{role}.{value}" for role in ROLES for value in ("replicas=3", "removed={3,4}")))
        c.wait_rolled_out()
        for number in participants:
            tool("node", "drop", number)
        for number in coordinators:
            tool("coordinator", "drop", number)
    for role, i in itertools.product(ROLES, (3, 4)):
        api("DELETE", f"{CORE}/persistentvolumeclaims/data-tidegate-{role}-{i}")
    assert "take it off the list" in upgrade("participant.replicas=5", status=1)


def test_reinstalling_with_tls_keeps_the_data(release, tmp_path):
    c = release
    assert "tls.enabled cannot change" in upgrade("tls.enabled=true", status=1)
    helm("uninstall", "tidegate")
    c.kubelet.wait_until("all pods are gone", lambda: not c.kubelet.pods)
    helm("install", "tidegate", CHART, *flags(*VALUES, "tls.enabled=true", "tls.hosts={db.test}"))
    c.wait_rolled_out()
    c.check_rows()

    certificates = kubernetes.secret("tidegate-tls")
    (tmp_path / "ca.crt").write_text(certificates["ca.crt"])
    (tmp_path / "rows").write_text("1\n2\n")
    c.create_table("tls", "k INT")
    curl = f"""curl -fsS --noproxy * --cacert ca.crt --connect-to ::{c.address()} -T rows
        -u root:{c.password} -H Expect:100-continue https://db.test/api/d/tls/_stream_load"""
    assert json.loads(subprocess.check_output(curl.split(), cwd=tmp_path))["Status"] == "Success"
    assert c.scan("tls") == [["1"], ["2"]]

    upgrade()
    assert kubernetes.secret("tidegate-tls") == certificates
    upgrade("tls.hosts={other.test}")
    renewed = kubernetes.secret("tidegate-tls")
    assert [key for key in renewed if renewed[key] == certificates[key]] == ["ca.crt"]


def test_mirror_follows_postgres(release):
    """With passwords on both sides, and after the previous test with TLS."""
    c = release
    postgres = Postgres(listen_addresses=f"127.0.0.1,{net.CLIENT_ADDRESS}")

    def wait_mirror():
        def running():
            return [pod for name, pod in c.kubelet.pods.items() if "mirror" in name and pod.ready]

        return c.kubelet.wait_until("the mirror runs", running)[0]

    def wait_orders(count):
        query = "SELECT count(*) FROM shop.orders"
        c.kubelet.wait_until("the rows arrive", lambda: c.sql(query)["data"] == [[count]])

    with contextlib.closing(postgres):
        with (postgres.folder / "data/pg_hba.conf").open("a") as rules:
            rules.write("host all app samenet scram-sha-256\n")
        postgres.sql("SELECT pg_reload_conf(); CREATE USER app REPLICATION PASSWORD 'of app'")
        postgres.sql("CREATE DATABASE shop OWNER app")
        orders = "CREATE TABLE orders (k int PRIMARY KEY, v text); INSERT INTO orders VALUES (0)"
        postgres.sql(f"SET ROLE app; {orders}; CREATE TABLE audit (k int PRIMARY KEY)", "shop")
        c.sql("CREATE USER mirror IDENTIFIED BY 'of mirror'")
        c.sql(
            "GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV, DROP_PRIV ON shop.* TO mirror"
        )
        logins = {
            "source": f"postgres://app@{net.CLIENT_ADDRESS}:{postgres.port}/shop",
            "source-password": "of app",
            "user": "mirror",
            "password": "of mirror",
        }
        api("POST", f"{CORE}/secrets", {"metadata": {"name": "shop-mirror"}, "stringData": logins})
        upgrade("mirrors.shop.existingSecret=shop-mirror", "mirrors.shop.flags={--tables,orders}")
        first = wait_mirror()
        c.kubelet.wait_until(
            "it has copied", lambda: "copied table orders" in first.container.log_path.read_text()
        )
        wait_orders(1)
        assert c.sql("SHOW TABLES FROM shop")["data"] == [["_mirror"], ["orders"]]

        # A transaction above 32 MiB needs the pod's only writable folder.
        postgres.sql(
            "INSERT INTO orders SELECT generate_series(1, 400), repeat('x', 100000)", "shop"
        )
        wait_orders(401)

        api("DELETE", first.path)
        c.kubelet.wait_until("it has ended", lambda: first.name not in c.kubelet.pods)
        postgres.sql("DELETE FROM orders WHERE k > 1", "shop")
        wait_orders(2)
        assert "copied table" not in wait_mirror().container.log_path.read_text()
        api("DELETE", f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/tidegate-mirror-shop")
        c.kubelet.wait_until("it is gone", lambda: all("mirror" not in n for n in c.kubelet.pods))
