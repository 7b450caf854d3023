# SPDX-License-Identifier: Apache-2.0
"""A real Kubernetes control plane, with stand-ins for what runs on its machines.

etcd, the API server, the controller manager and the scheduler are the real programs. So they decide
where pods run, in which order they restart, and which endpoints are ready. This file takes the place
of the kubelet, the storage driver, DNS and kube-proxy. It knows only the fields that the chart uses,
and does not enforce resource limits."""

import base64
import collections
import contextlib
import json
import os
import re
import sched
import ssl
import subprocess
import threading
import time

import net
import podman
import tide

BIN = podman.DEPS / "kubernetes/bin"
HOME = podman.TEMPORARY / "kubernetes"
API = "127.0.0.1:6443"
NAMESPACE = "test"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
ZONE = "topology.kubernetes.io/zone"
MACHINES = {f"machine-{i}": f"zone-{i % 3}" for i in range(6)}
ENDPOINT_DELAY_S = 1  # until a change of the endpoints reaches the clients
DNS_DELAY_S = int(os.environ.get("DNS_DELAY_S", 1))  # and the names; CoreDNS caches for up to 30
CONTROLLERS = """statefulset deployment replicaset endpointslice disruption garbagecollector
    serviceaccount persistentvolume-binder pvc-protection"""


def api(method, path, body=None, expect=(200, 201)):
    kind = "merge-patch+json" if method == "PATCH" else "json"
    headers = {"Content-Type": f"application/{kind}"}
    body = body and json.dumps(body)
    response = tide.request(API, method, path, body, headers, auth="Bearer admin")
    assert not expect or response.status in expect, response.text()
    return response.json()


def helm(*args, status=0):
    env = {"KUBECONFIG": str(HOME / "config"), "HOME": str(HOME), "HELM_NAMESPACE": NAMESPACE}
    return tide.run(BIN / "helm", *args, status=status, env=env)


def secret(name):
    data = api("GET", f"{CORE}/secrets/{name}")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


def expand(text, env):
    """Replaces $(NAME) and $$ in a variable's value or in an argument."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda m: env[m[1]] if m[1] else "$", text)


def start_control_plane():
    """The programs end with run.py's PID namespace."""

    def start(program, flags):
        with (podman.LOGS / f"{program}.log").open("w") as log:
            subprocess.Popen([BIN / program, *flags.split()], cwd=HOME, stdout=log, stderr=log)

    podman.network()
    HOME.mkdir()
    subprocess.run(["openssl", "genrsa", "-out", HOME / "key"], check=True)
    (HOME / "tokens").write_text("admin,admin,1,system:masters\n")
    cluster = {"server": f"https://{API}", "insecure-skip-tls-verify": True}
    config = {
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": "admin"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    (HOME / "config").write_text(json.dumps(config))
    (HOME / "config").chmod(0o600)
    context = tide.TLS_CONTEXTS[API] = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

    start("etcd", "--data-dir=etcd")
    start(
        "kube-apiserver",
        f"""--etcd-servers=http://127.0.0.1:2379 --cert-dir=. --token-auth-file=tokens
        --advertise-address={net.CLIENT_ADDRESS} --service-cluster-ip-range=10.96.0.0/24
        --service-account-issuer=test --service-account-key-file=key
        --service-account-signing-key-file=key --disable-admission-plugins=TaintNodesByCondition
        --feature-gates=PodTopologyLabelsAdmission=true""",
    )
    tide.wait_until(
        "the API server is ready",
        lambda: tide.request(API, "GET", "/readyz", auth="Bearer admin").status == 200,
        every=0.5,
    )
    common = "--kubeconfig=config --leader-elect=false --secure-port=0"
    start("kube-controller-manager", f"{common} --controllers={','.join(CONTROLLERS.split())}")
    start("kube-scheduler", common)
    restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
    api("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": restricted}})
    for name, zone in MACHINES.items():
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, ZONE: zone}}
        status = {"capacity": {"cpu": "4", "memory": "16Gi", "pods": "10"}}
        api("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})


class Pod:
    """Does for one pod what a kubelet does. `object` is its latest state in the API server."""

    def __init__(self, pod):
        self.object = pod
        self.name = pod["metadata"]["name"]
        self.path = f"{CORE}/pods/{self.name}"
        (self.spec,) = pod["spec"]["containers"]
        assert "initContainers" not in pod["spec"]
        self.container = None
        self.ready = False
        self.machine_failed = False  # set to end it without notice when it is deleted

    def environment(self):
        pod, env = self.object, {}
        for variable in self.spec["env"]:
            source = variable.get("valueFrom", {})
            if field := source.get("fieldRef", {}).get("fieldPath"):
                if label := re.fullmatch(r"metadata.labels\['(.*)'\]", field):
                    value = pod["metadata"]["labels"].get(label[1], "")
                else:
                    value = pod[field.split(".")[0]][field.split(".")[1]]
            elif key := source.get("configMapKeyRef"):
                value = api("GET", f"{CORE}/configmaps/{key['name']}")["data"][key["key"]]
            elif key := source.get("secretKeyRef"):
                values = secret(key["name"])
                if key["key"] not in values and key.get("optional"):
                    continue
                value = values[key["key"]]
            else:
                assert not source, source
                value = expand(variable["value"], env)
            env[variable["name"]] = value
        return env

    def files(self, volume):
        """The contents of a volume without a claim, by name."""
        if "emptyDir" in volume:
            return {}
        values, items = secret(volume["secret"]["secretName"]), volume["secret"].get("items")
        return {item["path"]: values[item["key"]] for item in items} if items else values

    def volume(self, volume, group):
        """Returns a directory. Like a new disk, it belongs to root and to the pod's fsGroup."""
        if claim := volume.get("persistentVolumeClaim", {}).get("claimName"):
            folder = HOME / api("GET", f"{CORE}/persistentvolumeclaims/{claim}")["metadata"]["uid"]
            (folder / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        else:
            folder = HOME / f"{self.object['metadata']['uid']}-{volume['name']}"
            folder.mkdir(exist_ok=True)
            for key, value in self.files(volume).items():
                (folder / key).write_text(value)
                (folder / key).chmod(volume["secret"]["defaultMode"])
                os.chown(folder / key, 0, group)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        return folder

    def start(self):
        assert self.spec["image"] == podman.IMAGE
        security = self.object["spec"]["securityContext"] | self.spec["securityContext"]
        flags = [
            f"--user={security['runAsUser']}:{security['runAsGroup']}",
            f"--group-add={security['fsGroup']}",
            f"--read-only={security['readOnlyRootFilesystem']}",
            f"--security-opt=no-new-privileges={not security['allowPrivilegeEscalation']}",
            *(f"--cap-drop={name}" for name in security["capabilities"]["drop"]),
            "--image-volume=ignore",
            "--no-healthcheck",
        ]
        volumes = {volume["name"]: volume for volume in self.object["spec"]["volumes"]}
        for mount in self.spec["volumeMounts"]:
            folder = self.volume(volumes[mount["name"]], security["fsGroup"])
            mode = "ro" if mount.get("readOnly") else "rw"
            flags.append(f"--volume={folder}:{mount['mountPath']}:{mode}")
        env = self.environment()
        command = [*self.spec["command"], *(expand(arg, env) for arg in self.spec.get("args", ()))]
        self.container = podman.Container(self.name, command, env, flags)
        self.report("readinessProbe" not in self.spec)

    def report(self, ready):
        self.ready = ready
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": now}
        ip = self.container.ip
        status = {
            "phase": "Running",
            "podIP": ip,
            "podIPs": [{"ip": ip}],
            "conditions": [condition],
        }
        api("PATCH", f"{self.path}/status", {"status": status})

    def address(self, port):
        ports = {entry["name"]: entry["containerPort"] for entry in self.spec["ports"]}
        return f"{self.container.ip}:{ports[port]}"

    def passes(self, probe):
        get = probe["httpGet"]
        address = self.address(get["port"])
        if get["scheme"] == "HTTPS":  # the kubelet does not verify certificates
            tide.TLS_CONTEXTS[address] = tide.TLS_CONTEXTS[API]
        with contextlib.suppress(*tide.NETWORK_ERRORS):
            timeout = probe["timeoutSeconds"]
            return (
                tide.request(address, "GET", get["path"], timeout=timeout, auth=None).status < 400
            )

    def probe_until_deleted(self):
        """A kubelet would restart a container that exits or fails a probe. Here that is a failure."""
        active = ["startupProbe"] if "startupProbe" in self.spec else []
        due, failures = collections.Counter(), collections.Counter()
        while "deletionTimestamp" not in self.object["metadata"]:
            assert self.container.running(), f"{self.name} exited; see {self.container.log_path}"
            for kind in [kind for kind in active if due[kind] <= time.monotonic()]:
                probe = self.spec[kind]
                due[kind] = time.monotonic() + probe["periodSeconds"]
                failures[kind] = 0 if self.passes(probe) else failures[kind] + 1
                failed = failures[kind] >= probe["failureThreshold"]
                if kind != "readinessProbe":
                    assert not failed, f"{self.name} failed its {kind}"
                    active = active if failures[kind] else ["livenessProbe", "readinessProbe"]
                elif failed if self.ready else not failures[kind]:
                    self.report(not self.ready)
            time.sleep(0.1)

    def run(self):
        self.start()
        self.probe_until_deleted()
        self.ready = False
        if self.machine_failed:
            self.container.stop(0)
        else:
            hook = self.spec.get("lifecycle", {}).get("preStop")
            time.sleep(pause := hook["sleep"]["seconds"] if hook else 0)
            grace = self.object["metadata"]["deletionGracePeriodSeconds"]
            status = self.container.stop(grace - pause)
            assert status == 0, f"{self.name} exited with {status} after SIGTERM"
        api("DELETE", self.path, {"gracePeriodSeconds": 0})


class Kubelet:
    """Runs all scheduled pods, provides their volumes, and publishes their names and endpoints."""

    def __init__(self):
        self.pods = {}  # by name
        self.endpoints = {}  # (service, port name) -> the addresses that are ready
        self.errors = []
        self.closing = threading.Event()
        self.thread = self.spawn(self.run)

    def close(self):
        """Stops starting pods and publishing names, which other tests then set."""
        self.closing.set()
        self.thread.join()

    def spawn(self, function):
        def guarded():
            try:
                function()
            except Exception as error:
                self.errors.append(error)

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def wait_until(self, what, condition, seconds=300):
        def checked():
            if self.errors:
                raise RuntimeError("a pod has failed") from self.errors[0]
            return condition()

        return tide.wait_until(what, checked, seconds, every=0.5)

    def provide_volumes(self):
        for claim in api("GET", f"{CORE}/persistentvolumeclaims")["items"]:
            if claim["status"]["phase"] == "Pending":
                owner = {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}
                spec = {
                    "accessModes": claim["spec"]["accessModes"],
                    "capacity": claim["spec"]["resources"]["requests"],
                    "hostPath": {"path": str(HOME / owner["uid"])},
                    "claimRef": owner,
                }
                volume = {"metadata": {"name": owner["uid"]}, "spec": spec}
                api("POST", "/api/v1/persistentvolumes", volume, expect=(201, 409))

    def run_pods(self):
        pods = {}
        for found in api("GET", f"{CORE}/pods?fieldSelector=spec.nodeName!=")["items"]:
            pod = self.pods.get(found["metadata"]["name"])
            if not pod or pod.object["metadata"]["uid"] != found["metadata"]["uid"]:
                pod = Pod(found)
                self.spawn(pod.run)
            pod.object = found
            pods[pod.name] = pod
        self.pods = pods

    def read_endpoints(self):
        names, endpoints = {}, collections.defaultdict(list)
        slices = api("GET", f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices")
        for found in slices["items"]:
            service = found["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in found["endpoints"] or ():
                if endpoint["conditions"]["ready"]:
                    (ip,) = endpoint["addresses"]
                    if host := endpoint.get("hostname"):
                        names[f"{host}.{service}.{NAMESPACE}.svc.cluster.local"] = ip
                    else:  # in place of the Service's own address
                        names.setdefault(f"{service}.{NAMESPACE}.svc.cluster.local", ip)
                    for port in found["ports"]:
                        endpoints[service, port["name"]].append(f"{ip}:{port['port']}")
        return names, endpoints

    def run(self):
        later = sched.scheduler()
        while not self.closing.wait(0.5):
            self.provide_volumes()
            self.run_pods()
            names, endpoints = self.read_endpoints()
            later.enter(DNS_DELAY_S, 0, podman.set_names, [names])
            later.enter(ENDPOINT_DELAY_S, 0, setattr, [self, "endpoints", endpoints])
            later.run(blocking=False)
