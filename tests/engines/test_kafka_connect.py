# SPDX-License-Identifier: Apache-2.0
"""Kafka Connect with the Doris connector, configured as in examples/kafka.

DORIS_KAFKA_PLUGIN may name a directory with the connector's jars, which replaces the download."""

import json
import os
import re
import signal
from pathlib import Path

import pytest

import jvm
import shop
import tide
from kafka_broker import write_properties


@pytest.fixture(scope="session")
def plugins(tmp_path_factory):
    try:
        plugin = Path(os.environ.get("DORIS_KAFKA_PLUGIN") or jvm.classpath("examples/kafka"))
    except jvm.MissingArtifact:
        pytest.skip("Maven could not find doris-kafka-connector; set DORIS_KAFKA_PLUGIN")
    folder = tmp_path_factory.mktemp("plugins")
    (folder / plugin.name).symlink_to(plugin.resolve())
    return folder


def example(name):
    text = (tide.SOURCE / f"examples/kafka/{name}.properties").read_text()
    return dict(re.findall(r"^([\w.]+)=(.*)", text, re.M))


@pytest.fixture
def c(cluster):
    return shop.create(cluster(), "LOAD_PRIV")


@pytest.fixture
def connect(plugins, kafka, c, tmp_path_factory):
    """Starts a worker. `tables` maps each table to the options of a connector that fills it."""

    def start(topic, tables, worker_options=None):
        folder = tmp_path_factory.mktemp("worker")
        worker = example("worker") | {
            "bootstrap.servers": kafka.address,
            "listeners": f"http://127.0.0.1:{c.ports.spare[0]}",
            "plugin.path": plugins,
            "offset.storage.file.filename": folder / "offsets",
            "consumer.group.instance.id": "worker",  # replaces a killed worker without a timeout
        }
        files = [write_properties(folder / "worker.properties", worker | (worker_options or {}))]
        for table, options in tables.items():
            connector = example("orders") | {
                "name": f"{topic}-{table}",
                "topics": topic,
                "doris.user": shop.USER,
                "doris.password": shop.PASSWORD,
                "doris.topic2table.map": f"{topic}:{table}",
                "doris.http.port": tide.split_address(c.coordinators[0].http)[1],
                "doris.query.port": tide.split_address(c.coordinators[0].mysql)[1],
            }
            files.append(write_properties(folder / f"{table}.properties", connector | options))
        main = "org.apache.kafka.connect.cli.ConnectStandalone"
        return jvm.Server(folder / "log", kafka.jars, main, *files)

    return start


def batches(rows):
    """Options under which every load has this many rows."""
    return {"buffer.count.records": rows, "buffer.flush.time": 3600}


def logged(worker, pattern):
    return re.findall(pattern, worker.log.read_text())


def create_control(c):
    c.create_table("control", "id BIGINT, city VARCHAR(40), price DECIMAL(9,2)", db="shop")


def offsets(kafka, topic):
    return [kafka.committed_offset(f"connect-{topic}-{t}", topic) for t in ("orders", "control")]


def test_exactly_once_through_worker_kills(connect, kafka, c):
    """A second connector without exactly_once is the control: it must store rows twice."""
    create_control(c)
    kafka.create_topic("kills")

    def start(rows, control_rows, worker_options=None):
        """Each worker's loads end at other offsets, or their random labels could collide."""
        control = batches(control_rows) | {"delivery.guarantee": "at_least_once"}
        return connect("kills", {"orders": batches(rows), "control": control}, worker_options)

    def counts():
        return [shop.count(c), shop.count(c, "control")]

    # The first kill comes between precommit and commit.
    kafka.produce("kills", map(shop.order, range(1000)))
    with start(333, 333, {"offset.flush.interval.ms": 3_600_000}) as worker:
        worker.wait_until("all is loaded", lambda: len(shop.transactions(c, "precommitted")) == 6)
        worker.kill()
    assert counts() == [0, 0]

    # The second comes between the commit in Tidegate and that of the offset in Kafka.
    with start(100, 100) as worker:
        worker.wait_until("all is committed", lambda: offsets(kafka, "kills") == [1000, 1000])
        shop.assert_orders(c, range(1000))
        c.coordinators[0].signal(signal.SIGSTOP)
        kafka.produce("kills", map(shop.order, range(1000, 1100)))
        worker.wait_until(
            "both loads start", lambda: len(logged(worker, r"load started for \w+_1099_")) == 2
        )
        kafka.kill()
        c.coordinators[0].signal(signal.SIGCONT)
        worker.wait_until("both loads are visible", lambda: counts() == [1100, 1100])
        worker.kill()
    kafka.start()
    assert offsets(kafka, "kills") == [1000, 1000]

    kafka.produce("kills", map(shop.order, range(1100, 1200)))
    with start(100, 200) as worker:
        worker.wait_until("all is committed", lambda: offsets(kafka, "kills") == [1200, 1200])
    shop.assert_orders(c, range(1200))
    assert shop.count(c, "control") == 1300


def test_connector_retry_loses_buffered_rows(connect, kafka, c):
    """See "Connector defects" in docs/guide/engines.md. The control has retries; the example has none."""
    create_control(c)
    kafka.create_topic("retry")
    tables = {"orders": batches(2), "control": batches(2) | {"max.retries": 10}}
    with connect("retry", tables) as worker:
        kafka.produce("retry", [shop.order(0)])
        worker.wait_until("the row is buffered", lambda: len(logged(worker, "init topic")) == 2)
        c.participants[0].kill()
        kafka.produce("retry", [shop.order(1)])
        for message in ("Task is being killed", "Retrying to insert"):
            worker.wait_until(f"the worker logs {message!r}", lambda: logged(worker, message))
        c.participants[0].start()
        c.wait_healthy()
        path = "/connectors/retry-orders/tasks/0/restart"
        assert tide.request(f"127.0.0.1:{c.ports.spare[0]}", "POST", path).status == 204
        kafka.produce("retry", [shop.order(2), shop.order(3)])
        worker.wait_until("all is committed", lambda: offsets(kafka, "retry") == [4, 3])
    shop.assert_orders(c, range(4))
    assert [row[0] for row in c.scan("control", db="shop")] == ["1", "2"]


def debezium_insert(**row):
    types = {int: "int64", str: "string", float: "double", bool: "boolean"}
    columns = [dict(field=name, type=types[type(v)], optional=True) for name, v in row.items()]
    fields = [dict(field="after", type="struct", fields=columns), dict(field="op", type="string")]
    schema = dict(name="app.events.Envelope", type="struct", fields=fields)
    return json.dumps(dict(schema=schema, payload=dict(op="c", after=row)))


def test_schema_evolution(connect, kafka, c):
    c.create_table("events", "id BIGINT", db="shop")
    c.sql(f"GRANT ALTER_PRIV ON shop.events TO {shop.USER}")
    kafka.create_topic("events")
    options = batches(2) | {
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "converter.mode": "debezium_ingestion",
        "debezium.schema.evolution": "basic",
    }
    with connect("events", {"events": options}) as worker:
        kafka.produce("events", [debezium_insert(id=i) for i in (1, 2, 3)])
        worker.wait_until("the first load is visible", lambda: shop.count(c, "events") == 2)
        kafka.produce("events", [debezium_insert(id=4, note="new", score=0.5, paid=True)])
        worker.wait_until("the second load is visible", lambda: shop.count(c, "events") == 4)
    rows = c.scan("events", "&columns=id,note,score,paid", db="shop")
    assert rows == [[i, "\\N", "\\N", "\\N"] for i in "123"] + [["4", "new", "0.5", "1"]]
