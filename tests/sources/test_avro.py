# SPDX-License-Identifier: Apache-2.0
"""Routine Load of Avro from a real broker. Confluent's serializer writes the messages, and fastavro says
what they mean."""

import contextlib
import datetime
import decimal
import io
import json
import math
import struct
import uuid

import fastavro
import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaReference

import kafka_broker
import schema_registry
import tide
from routine_load import REJECTED, Job, record

PREFIX = "confluent.schema.registry."
SCHEMAS, DATA_PER_SCHEMA = 300, 10

pytestmark = pytest.mark.usefixtures("runs_kafka_client")


def produce(kafka, topic, messages):
    """The messages are pairs of a key and a value."""
    kafka.create_topic(topic)
    producer = Producer({**kafka.client_config, "enable.idempotence": True})
    for key, value in messages:
        producer.produce(topic, value, key)
    assert producer.flush(tide.DEADLINE_S) == 0


def start(c, kafka, registry, name, columns, clauses="", source=None, **properties):
    c.sql("CREATE DATABASE d")
    c.create_table(name, columns)
    c.create_table("bad", REJECTED)
    source = {PREFIX + "url": registry.url, **(source or {})}
    return Job(c, kafka.address, name, clauses, source, format="avro", **properties)


def select(c, query, count):
    tide.wait_until("the rows are visible", lambda: len(c.sql(query)["data"]) >= count)
    return c.sql(query)["data"]


# ---- Random schemas and data ----

UTC = datetime.timezone.utc
TEXTS = ["", "a", 'q"\\', "\n\0\x7f", "é€😀", "x" * 70]
REALS = [0.0, -0.0, 0.1, 1e-40, 3e38, math.inf, -math.inf, math.nan]


class Generator:
    """Its methods return a schema, and a function that draws a datum of it."""

    def __init__(self, rng, has_logical_types):
        self.rng = rng
        self.has_logical_types = has_logical_types
        self.named = []
        self.names = 0

    def name(self):
        self.names += 1
        return f"{self.rng.choice(['a', 'a.b'])}.N{self.names}"

    def integer(self, bits):
        limit = 1 << self.rng.choice([1, 7, 14, bits - 1])
        return self.rng.choice([-limit, limit - 1, self.rng.randrange(-limit, limit)])

    def real(self, code):
        bits = self.rng.randbytes(struct.calcsize(code))
        return self.rng.choice([self.rng.choice(REALS), struct.unpack(code, bits)[0]])

    def moment(self):
        since = datetime.timedelta(microseconds=self.rng.randrange(9998 * 365 * 86400 * 10**6))
        return datetime.datetime(1, 1, 2) + since

    def primitives(self):
        rng = self.rng
        return [
            ("null", lambda: None),
            ("boolean", lambda: rng.random() < 0.5),
            ("int", lambda: self.integer(32)),
            ("long", lambda: self.integer(64)),
            ("float", lambda: self.real("f")),
            ("double", lambda: self.real("d")),
            ("bytes", lambda: rng.randbytes(rng.randrange(5))),
            ("string", lambda: rng.choice(TEXTS)),
        ]

    def decimal(self):
        digits = self.rng.choice([1, 9, 18, 19, 38, 39, 80])
        scale = self.rng.randint(0, digits)
        fixed = {"type": "fixed", "name": self.name(), "size": digits // 2 + 1}
        schema = self.rng.choice([{"type": "bytes"}, fixed])
        return (
            schema | {"logicalType": "decimal", "precision": digits, "scale": scale},
            lambda: decimal.Decimal(f"{self.rng.randrange(1 - 10**digits, 10**digits)}e-{scale}"),
        )

    def logical(self):
        type, name, draw = self.rng.choice(
            [
                ("int", "date", lambda: self.moment().date()),
                ("int", "time-millis", lambda: self.moment().time()),
                ("long", "time-micros", lambda: self.moment().time()),
                ("long", "timestamp-millis", lambda: self.moment().replace(tzinfo=UTC)),
                ("long", "timestamp-micros", lambda: self.moment().replace(tzinfo=UTC)),
                ("long", "local-timestamp-millis", self.moment),
                ("long", "local-timestamp-micros", self.moment),
                ("string", "uuid", lambda: uuid.UUID(bytes=self.rng.randbytes(16))),
            ]
        )
        return {"type": type, "logicalType": name}, draw

    def define(self, schema, draw):
        self.named.append((schema["name"], draw))
        return schema, draw

    def enum(self):
        symbols = [f"S{n}" for n in range(self.rng.choice([1, 3, 100]))]
        schema = {"type": "enum", "name": self.name(), "symbols": symbols}
        return self.define(schema, lambda: self.rng.choice(symbols))

    def fixed(self):
        schema = {"type": "fixed", "name": self.name(), "size": self.rng.randrange(1, 4)}
        return self.define(schema, lambda: self.rng.randbytes(schema["size"]))

    def record(self, depth):
        name = self.name()
        fields = {f"f{n}": self.any(depth + 1) for n in range(self.rng.randrange(5))}

        def draw():
            return {field: pair[1]() for field, pair in fields.items()}

        if self.rng.random() < 0.2:
            fields["next"] = ["null", name], lambda: draw() if self.rng.random() < 0.5 else None
        return self.define(record(name, **{n: pair[0] for n, pair in fields.items()}), draw)

    def collection(self, depth):
        schema, draw = self.any(depth + 1)
        if self.rng.random() < 0.5:
            array = {"type": "array", "items": schema}
            return array, lambda: [draw() for _ in range(self.rng.randrange(4))]
        return (
            {"type": "map", "values": schema},
            lambda: {key: draw() for key in self.rng.sample(TEXTS, self.rng.randrange(4))},
        )

    def union(self, depth):
        """A datum is a pair that names its branch, which is fastavro's notation."""
        branches = self.rng.sample(self.primitives(), self.rng.randint(1, 3))
        branches += [self.record(depth) for _ in range(self.rng.randrange(3))]

        def draw():
            schema, value = self.rng.choice(branches)
            return schema if isinstance(schema, str) else schema["name"], value()

        return [schema for schema, _ in branches], draw

    def any(self, depth):
        if depth < 4 and self.rng.random() < 0.5:
            return self.rng.choice([self.record, self.collection, self.union])(depth)
        if self.has_logical_types and self.rng.random() < 0.5:
            return self.rng.choice([self.decimal, self.logical, self.logical])()
        if self.rng.random() < 0.3:
            return (
                self.rng.choice(self.named + [None] * 3)
                or self.rng.choice([self.enum, self.fixed])()
            )
        return self.rng.choice(self.primitives())


def is_same_real(ours, theirs):
    """Our text must give the same double, or the same float."""
    return repr(float(ours)) == repr(theirs) or (
        abs(theirs) < 3.5e38
        and struct.unpack("f", struct.pack("f", float(ours)))[0] == theirs
        and math.copysign(1, float(ours)) == math.copysign(1, theirs)
    )


def is_same(ours, theirs):
    """Compares our JSON, whose numbers are Decimals, with a value that fastavro has read."""
    if isinstance(theirs, tuple):
        theirs = {"__type": theirs[0], **theirs[1]}
    if isinstance(theirs, dict):
        return list(ours) == list(theirs) and all(is_same(ours[k], theirs[k]) for k in theirs)
    if isinstance(theirs, list):
        return len(ours) == len(theirs) and all(map(is_same, ours, theirs))
    if isinstance(theirs, float):
        return is_same_real(ours, theirs)
    if isinstance(theirs, bytes):
        return ours == "0x" + theirs.hex().upper()
    if isinstance(theirs, (datetime.date, datetime.time)):
        return type(theirs).fromisoformat(ours) == theirs
    if isinstance(theirs, uuid.UUID):
        return ours == str(theirs)
    return ours == theirs and isinstance(ours, bool) == isinstance(theirs, bool)


def read(schema, message):
    stream = io.BytesIO(message[5:])
    options = {"return_record_name": True, "return_record_name_override": True}
    datum = fastavro.schemaless_reader(stream, schema, **options)
    assert stream.read() == b""
    return datum


def damage(rng, message):
    """Keeps the id."""
    at = rng.randint(5, len(message))
    return message[:at] + rng.randbytes(rng.randrange(2)) + message[at + rng.randrange(2) :]


@pytest.mark.parametrize("is_damaged", [False, True])
def test_values_equal_those_of_fastavro(cluster, kafka, registry, is_damaged):
    """A damaged message may be rejected. If it is loaded, fastavro must read the same from it."""
    rng, topic = tide.seeded_random(1), f"random_{int(is_damaged)}"
    sent = []
    for _ in range(SCHEMAS):
        schema, draw = Generator(rng, has_logical_types=not is_damaged).any(0)
        schema = record("Row", w=record("Wrapper", v=schema))
        serialize = registry.serializer(f"{topic}_{len(sent)}", schema)
        values = [serialize({"w": {"v": draw()}}) for _ in range(DATA_PER_SCHEMA)]
        sent += [(schema, damage(rng, value) if is_damaged else value) for value in values]
    rng.shuffle(sent)
    produce(kafka, topic, [(None, value) for _, value in sent])
    c = cluster(1, 1)
    clauses = "INCLUDE METADATA (OFFSET AS k)"
    # An exact job would refuse to store nested bytes as hexadecimal text.
    properties = {"rejected_table": "bad", "exact": "false"}
    job = start(c, kafka, registry, topic, "k BIGINT, w STRING", clauses, **properties)
    row = job.wait("all are read", lambda row: row["Statistic"]["totalRows"] == len(sent))
    loaded = row["Statistic"]["loadedRows"]
    assert len(sent) // 5 < loaded < len(sent) if is_damaged else loaded == len(sent)
    for offset, text in select(c, f"SELECT k, w FROM d.{topic} LIMIT {len(sent)}", loaded):
        schema, value = sent[int(offset)]
        ours = json.loads(text, parse_float=decimal.Decimal, parse_int=decimal.Decimal)
        assert is_same(ours, read(schema, value)["w"]), (schema, value.hex(), text)


# ---- The registry ----


def test_references_versions_paths_and_keys(cluster, kafka, registry):
    def register(subject, schema, *references):
        listed = [SchemaReference(name, subject, 1) for name, subject in references]
        schema = Schema(json.dumps(schema), "AVRO", listed)
        registry.client.register_schema(subject, schema)
        return schema

    register("geo city", {"type": "enum", "name": "geo.City", "symbols": ["Oslo", "Rome"]})
    city = ("geo.City", "geo city")
    register("address", record("geo.Address", city="City"), city)
    order = record("Order", id="long", to="geo.Address")
    old = registry.serializer("orders", register("orders-value", order, ("geo.Address", "address")))
    tags = {"type": "array", "items": "string"}
    new = registry.serializer("later", record("Order", tags=tags, id="int"))
    key = registry.serializer("orders", record("Key", id="long"), "key")
    text_key = registry.serializer("later", "string", "key")
    produce(
        kafka,
        "orders",
        [
            (key({"id": 1}), old({"id": 1, "to": {"city": "Rome"}})),
            (text_key('a"b'), new({"id": 2, "tags": ["x"]})),
            (b"plain", old({"id": 3, "to": {"city": "Oslo"}})),
        ],
    )
    c = cluster(1, 1)
    columns = "id INT, city STRING, tags ARRAY<STRING>, k STRING"
    paths = json.dumps(["$.id", "$.to.city", "$.tags"])
    clauses = "INCLUDE METADATA (KEY AS k)"
    with registry.down():
        job = start(c, kafka, registry, "orders", columns, clauses, jsonpaths=paths)
        job.wait("the error is shown", lambda row: "HTTP 503" in row["OtherMsg"])
    assert job.wait_loaded(3)["Statistic"]["committedTaskNum"] == 1
    assert select(c, "SELECT city, tags, k FROM d.orders ORDER BY id", 3) == [
        ["Rome", None, '{"id":1}'],
        [None, '["x"]', 'a"b'],
        ["Oslo", None, "plain"],
    ]


def test_tls_and_login(cluster, kafka, tmp_path):
    certs = kafka_broker.create_certificates(tmp_path)
    with contextlib.closing(schema_registry.Registry(("ann", "secret"), certs)) as registry:
        value = registry.serializer("secure", record("Row", k="int"))({"k": 1})
        produce(kafka, "secure", [(None, value), (None, b"\0\0\0\1\0\2")])
        c = cluster(1, 1)
        job = start(c, kafka, registry, "secure", "k INT", rejected_table="bad")
        job.wait_retrying("certificate")
        job.alter({PREFIX + "ssl.ca.pem": (certs / "ca.crt").read_text()})
        job.wait_retrying("check the credentials")
        job.alter({PREFIX + "basic.auth.user.info": "ann:secret"})
        job.wait_keys([1])
        assert "has no schema 256" in select(c, "SELECT reason FROM d.bad", 1)[0][0]


def test_a_context_is_part_of_the_address(cluster, kafka, registry):
    """Each context numbers its own schemas, so the default context has another one with this id."""
    registry.serializer("other", record("Row", other="int"))({"other": 1})
    value = registry.serializer(":.staging:staged", record("Row", k="int"))({"k": 7})
    assert value[:5] == b"\0\0\0\0\1"
    produce(kafka, "staged", [(None, value)])
    registry.url += "/contexts/.staging"
    start(cluster(1, 1), kafka, registry, "staged", "k INT").wait_keys([7])


def test_the_subject_finds_the_context(cluster, kafka, registry):
    """The ids 1 and 2 and the subject "part" mean other schemas in each context. Keys are in the default one."""

    def register(subject, schema, *subjects):
        schema = Schema(
            json.dumps(schema), "AVRO", [SchemaReference("Part", s, 1) for s in subjects]
        )
        return registry.client.register_schema(subject, schema)

    register("part", record("Part", b="int", a="int"))
    register(":.staging:part", record("Part", a="int", b="int"))
    assert register("found-key", record("Key", id="int")) == 2
    assert register(":.staging:found-value", record("Row", p="Part"), "part") == 2
    produce(kafka, "found", [(b"\0\0\0\0\2\2", b"\0\0\0\0\2\4\6")])
    c = cluster(1, 1)
    clauses = "INCLUDE METADATA (KEY AS k)"
    start(c, kafka, registry, "found", "a INT, k STRING", clauses, jsonpaths='["$.p.a"]').wait_keys(
        [2]
    )
    assert select(c, "SELECT a, k FROM d.found", 1) == [[2, '{"id":1}']]


@pytest.mark.parametrize("topic, subject", [("usual", "usual-value"), ("named", "Row")])
def test_references_with_a_context_in_the_address(cluster, kafka, registry, topic, subject):
    """If a subject is named after its record, the registry has no schema for the topic's subject."""
    part = Schema(json.dumps(record("Part", k="int")), "AVRO")
    row = Schema(json.dumps(record("Row", p="Part")), "AVRO", [SchemaReference("Part", "part", 1)])
    registry.client.register_schema(":.staging:part", part)
    assert registry.client.register_schema(f":.staging:{subject}", row) == 2
    produce(kafka, topic, [(None, b"\0\0\0\0\2\x0e")])
    registry.url += "/contexts/.staging"
    start(cluster(1, 1), kafka, registry, topic, "k INT", jsonpaths='["$.p.k"]').wait_keys([7])
