# SPDX-License-Identifier: Apache-2.0
"""From Kafka to Iceberg, with all that a company's topic has at once: Debezium's change events in
Avro, a schema registry, expiring OAuth tokens, new fields and a new partition.
TIDEGATE_TEST_SHORT shortens the test."""

import contextlib
import datetime as dt
import itertools
import time
from decimal import Decimal

import pytest
from confluent_kafka import Producer, admin

import kafka_broker
import tide
from export_history import Export
from routine_load import Job, pairs, wait_reports
from token_server import TokenServer

TOPIC = "orders"
KEYS = 2000
EVENTS_PER_KILL = 600
TOKEN_LIFE_S = 6
EPOCH = dt.datetime(1970, 1, 1)

DECIMAL = {
    "type": "bytes",
    "logicalType": "decimal",
    "precision": 12,
    "scale": 2,
    "connect.name": "org.apache.kafka.connect.data.Decimal",
    "connect.parameters": {"scale": "2", "connect.decimal.precision": "12"},
}
TIMESTAMP = {"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}
FIRST_FIELDS = {"quantity": "int", "total": DECIMAL, "note": "string"}
SCHEMA_CHANGES = [{"city": "string"}, {"quantity": "long"}, {"shipped": TIMESTAMP}]


def record(name, fields, namespace=f"app.public.{TOPIC}"):
    return {
        "type": "record",
        "name": name,
        "namespace": namespace,
        "fields": fields,
        "connect.name": f"{namespace}.{name}",
    }


def optional(name, kind):
    return {"name": name, "type": ["null", kind], "default": None}


ID = {"name": "id", "type": "long"}


def envelope(fields):
    """The schema that Confluent's converter registers for Debezium's events, with a shorter `source`."""
    row = record("Value", [ID, *itertools.starmap(optional, fields.items())])
    source = [{"name": name, "type": "string"} for name in ("connector", "db", "table")]
    return record(
        "Envelope",
        [
            optional("before", row),
            optional("after", "Value"),
            {
                "name": "source",
                "type": record("Source", source, "io.debezium.connector.postgresql"),
            },
            {"name": "op", "type": "string"},
            optional("ts_ms", "long"),
        ],
    )


class Source:
    """A table with random changes, which go to Kafka. `rows` is what the lake must come to hold."""

    def __init__(self, kafka, registry, random):
        self.kafka, self.registry, self.random = kafka, registry, random
        self.rows, self.fields, self.ends, self.errors = {}, {}, [0, 0], []
        self.time_ms = int(time.time() * 1000) - 3600_000
        kafka.create_topic(TOPIC, len(self.ends))
        self.connect()
        self.serialize_key = registry.serializer(TOPIC, record("Key", [ID]), "key")
        self.change_schema(FIRST_FIELDS)

    def connect(self):
        config = {"enable.idempotence": True, "on_delivery": lambda e, _: self.errors.append(e)}
        self.producer = Producer(self.kafka.client_config | config)

    def change_schema(self, fields):
        self.fields |= fields
        self.serialize = self.registry.serializer(TOPIC, envelope(self.fields))

    def add_partition(self):
        """Moves most keys to another partition."""
        self.ends.append(0)
        client = admin.AdminClient(self.kafka.client_config)
        client.create_partitions([admin.NewPartitions(TOPIC, len(self.ends))])[TOPIC].result()
        tide.wait_until(
            "Kafka lists the partition",
            lambda: len(client.list_topics().topics[TOPIC].partitions) == len(self.ends),
        )
        self.connect()

    def draw(self, kind):
        number = self.random.randrange
        if number(10) == 0:
            return None
        if kind == DECIMAL:
            return Decimal(number(1 - 10**12, 10**12)).scaleb(-2)
        if kind == TIMESTAMP:
            return number(2 * 10**15)
        if kind == "string":
            return f'é"{number(10**6)}'
        return number(-(2**31), 2**31) if kind == "int" else number(-(2**63), 2**63)

    def send(self, key, value):
        partition = key % len(self.ends)
        self.time_ms += 1
        self.ends[partition] += 1
        key = self.serialize_key({"id": key})
        self.producer.produce(TOPIC, value, key, partition, timestamp=self.time_ms)

    def send_event(self, key, op, before=None, after=None):
        source = {"connector": "postgresql", "db": "app", "table": TOPIC}
        self.send(
            key, self.serialize({"before": before, "after": after, "source": source, "op": op})
        )

    def change_rows(self, count):
        for key in self.random.choices(range(KEYS), k=count):
            if key in self.rows and self.random.randrange(4) == 0:
                self.send_event(key, "d", before={"id": key})
                self.send(key, None)
                del self.rows[key]
            else:
                row = {"id": key} | {name: self.draw(kind) for name, kind in self.fields.items()}
                self.send_event(key, "u" if key in self.rows else "c", after=row)
                self.rows[key] = row | {"kafka_time": self.time_ms}
        assert self.producer.flush(tide.DEADLINE_S) == 0
        assert set(self.errors) == {None}

    def expected(self, names):
        """The rows as iceberg_table.Table.read() returns them."""

        def value(row, name):
            is_time = name == "shipped" and row.get(name) is not None
            return EPOCH + dt.timedelta(microseconds=row[name]) if is_time else row.get(name)

        return sorted(repr(tuple(value(row, name) for name in names)) for row in self.rows.values())


def position(row):
    """How many messages the job has passed."""
    return sum(int(offset) + 1 for offset in row["Progress"].values() if offset.isdigit())


@pytest.fixture
def tokens():
    with TokenServer() as server:
        yield server


@pytest.fixture
def kafka(tmp_path, tokens):
    with contextlib.closing(kafka_broker.Broker(tmp_path)) as broker:
        broker.add_token_listener(tokens)
        broker.start()
        yield broker


@pytest.mark.parquet
@pytest.mark.timeout(1800)
def test_iceberg_equals_what_was_produced(cluster, kafka, tokens, registry, tmp_path):
    kills, random = 5 if tide.SHORT else 20, tide.seeded_random()
    source = Source(kafka, registry, random)
    (tmp_path / "lake").mkdir()
    c = cluster(3, 3, participant=[f"export_folders={tmp_path / 'lake'}"])
    c.lake = tmp_path / "lake"
    c.sql("CREATE DATABASE d")
    columns = "id BIGINT, quantity INT, total DECIMAL(12, 2), note STRING, kafka_time BIGINT"
    model = {
        "enable_unique_key_merge_on_write": "true",
        "function_column.sequence_col": "kafka_time",
    }
    distribution = f"HASH(id) BUCKETS 3 PROPERTIES ({pairs(model)})"
    export = Export(c, TOPIC, f"({columns}) UNIQUE KEY (id)", None, distribution, file_rows=1000)
    export.start()
    client = tokens.add_client("pipeline", lifetime_s=TOKEN_LIFE_S * tide.TIME_FACTOR)
    login = kafka.token_login | tokens.properties(client)
    job = Job(
        c,
        kafka.token_address,
        TOPIC,
        source=login | {"confluent.schema.registry.url": registry.url},
        format="avro",
        envelope="debezium",
        evolve="true",
        max_batch_rows=EVENTS_PER_KILL // 4,  # so that more kills hit a commit
    )
    schema_changes = dict(zip((kills // 5, kills * 2 // 5, kills * 4 // 5), SCHEMA_CHANGES))
    victims = itertools.cycle([lambda: random.choice(c.participants), c.leader])

    for number in range(kills):
        first = sum(source.ends)
        if number == kills * 3 // 5:  # with a backlog, which the job could read in the wrong order
            job.control("PAUSE")
            source.change_rows(KEYS // 2)
            source.add_partition()
            source.change_rows(KEYS // 2)
            job.control("RESUME")
        source.change_rows(EVENTS_PER_KILL // 2)
        if number in schema_changes:
            source.change_schema(schema_changes[number])
        source.change_rows(EVENTS_PER_KILL // 2)
        target = random.randrange(first, (first + sum(source.ends)) // 2)
        row = job.wait("the job advances", lambda r: position(r) > target)
        victim = next(victims)()
        victim.kill()
        print(f"kill {number + 1}: {victim.name}, at {position(row)} of {sum(source.ends)}")
        victim.start()
        c.wait_healthy()

    def problems():
        return {problem["name"] for problem in c.status("/api/status")["problems"]}

    row = job.wait("the job catches up", lambda r: position(r) == sum(source.ends))
    c.wait_published()
    table = export.wait()
    names, rows = table.read(table.current)
    assert names == ["id", "quantity", "total", "note", "kafka_time", "city", "shipped"]
    assert rows == source.expected(names)
    assert row["Statistic"]["errorRows"] == 0
    assert len(set(client.accepted)) > len(c.participants)
    wait_reports(c, {"unfilled_columns": "`city`, `shipped`"})
    job.control("PAUSE")
    job.resume_with(dismiss="unfilled_columns")
    tide.wait_until("only the kills are reported", lambda: problems() <= {"nodes_killed"})
    print(f"{len(rows)} rows from {sum(source.ends)} messages, with {len(client.tokens)} tokens")
