# SPDX-License-Identifier: Apache-2.0
"""/metrics and the files in monitoring/, checked with promtool and a real Prometheus."""

import json
import math
import re
import shutil
import subprocess
import urllib.parse
from pathlib import Path

import pytest

import tide

MONITORING = tide.SOURCE / "monitoring"
ALERTS = (MONITORING / "alerts.yml").read_text()


def test_alerts_have_tests_and_runbook_entries():
    names = re.findall(r"alert: (\w+)", ALERTS)
    runbook = (tide.SOURCE / "docs/operate/monitoring.md").read_text()
    assert re.findall(r"^### (\w+)", runbook, re.M) == names
    assert re.findall(r"monitoring.md#(\w+)", ALERTS) == [name.lower() for name in names]
    assert re.findall(r'alertname="(\w+)', (MONITORING / "alerts_test.yml").read_text()) == names


def test_metrics_follow_the_cluster(cluster):
    c = cluster(1, 3)
    leader, (first, second, third) = c.leader(), c.participants
    assert first.metric('tidegate_loads_total{status="fail"}') == 0
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", buckets=2)
    assert leader.metric("tidegate_transaction_oldest_seconds") == 0
    counters = [(leader, "raft_syncs"), (first, "store_commits"), (first, "rpc_messages_sent")]
    counters.append((first, "store_intent_syncs"))

    def counts():
        return [node.metric(f"tidegate_{name}_total") for node, name in counters]

    before = counts()
    c.load_ok("t", "1\n", {"two_phase_commit": "true"}, node=first.http)
    assert 0 < leader.metric("tidegate_transaction_oldest_seconds") < tide.DEADLINE_S
    loads = 'tidegate_http_request_duration_seconds_%s{route="/api/{db}/{table}/_stream_load"}'
    tide.wait_until("the load is timed", lambda: first.metric(loads % "count") == 1)
    assert 0 < first.metric(loads % "sum") < tide.DEADLINE_S
    tide.wait_until("its work is counted", lambda: all(a < b for a, b in zip(before, counts())))

    def health():
        names = "participants_offline", "tablets_under_replicated", "tablets_without_quorum"
        return [leader.metric(f"tidegate_{name}") for name in names]

    second.kill()
    tide.wait_until("one participant is missed", lambda: health() == [1, 2, 0])
    third.kill()
    tide.wait_until("two are missed", lambda: health() == [2, 2, 2])


@pytest.mark.slow
def test_alert_rules():
    subprocess.run(["promtool", "test", "rules", "alerts_test.yml"], cwd=MONITORING, check=True)


def start_prometheus(c, address):
    """Uses the shipped configuration. The cluster's cleanup ends the process."""
    top = Path(c.top)
    config = (MONITORING / "prometheus.yml").read_text().replace("15s", "1s")
    for port, nodes in ((8030, c.coordinators), (8040, c.participants)):
        config = re.sub(rf'\["tide1:{port}.*\]', json.dumps([n.http for n in nodes]), config)
    (top / "prometheus.yml").write_text(config)
    (top / "alerts.yml").write_text(ALERTS)
    shutil.copy(c.certs / "ca.crt", top / "tidegate-ca.crt")
    flags = [f"--config.file={top}/prometheus.yml", f"--storage.tsdb.path={top}/tsdb"]
    subprocess.Popen(["prometheus", *flags, f"--web.listen-address={address}"])


@pytest.mark.slow
def test_dashboard_and_alerts_have_data(cluster, runs_kafka_client):
    c = cluster(1, 1, tls=True)
    address = f"127.0.0.1:{c.ports.spare[0]}"
    start_prometheus(c, address)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    source = "'kafka_broker_list' = '127.0.0.1:1', 'kafka_topic' = 'x'"
    c.sql(f"CREATE ROUTINE LOAD d.j ON t FROM KAFKA ({source})")

    def has_data(query):
        query = query.replace("$cluster", "main").replace("$__rate_interval", "5m")
        path = "/api/v1/query?query=" + urllib.parse.quote(query)
        response = tide.request(address, "GET", path).json()
        assert response["status"] == "success", f"{query}: {response}"
        if any(math.isfinite(float(s["value"][1])) for s in response["data"]["result"]):
            return True
        c.load_ok("t", "1\n")  # rates need traffic between two scrapes
        c.scan("t")
        return False

    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    for query in queries + re.findall(r"\b(?:tidegate_\w+|up\b)(?:\{.*?\})?", ALERTS):
        tide.wait_until(f"{query} has data", lambda: has_data(query), every=0.3)

    c.sql("SELECT count(*) FROM t", "d")  # some metrics appear on first use
    for node in c.nodes():
        subprocess.run(
            ["promtool", "check", "metrics"], input=node.get("/metrics").body, check=True
        )
