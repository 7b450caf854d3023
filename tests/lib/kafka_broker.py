# SPDX-License-Identifier: Apache-2.0
"""A real single-node Kafka cluster in KRaft mode, on loopback.

It needs `scripts/setup java sources`. Tests get it from the `kafka` fixture and share it,
so each uses its own topics."""

import contextlib

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import jvm
import tide

CLUSTER_ID = "dGlkZWdhdGUtdGVzdC0wMQ"  # any 16 bytes in base64


def write_properties(path, properties):
    path.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
    return path


def create_certificates(folder):
    """Makes ca.crt, and node.crt and node.key for this machine. `keystore` has the last two."""
    tide.run("tidegate", "cert", "create-ca", "--dir", folder)
    tide.run(
        "tidegate",
        "cert",
        "create-node",
        "--dir",
        folder,
        "--name",
        "node",
        "127.0.0.1",
        "localhost",
    )
    pem = [(folder / name).read_text() for name in ("node.key", "node.crt")]
    (folder / "keystore").write_text("".join(pem))
    return folder


class Broker:
    """Keeps its files in `folder`. start() also restarts it, on the same port, after kill()."""

    def __init__(self, folder):
        self.folder = folder
        self.jars = jvm.classpath("tests/lib/kafka")
        self.server = None
        self.java_options = []
        self.ports = tide.Ports()
        self.address, controller = (f"127.0.0.1:{port}" for port in self.ports.spare[:2])
        self.client_config = {"bootstrap.servers": self.address}
        self.properties = {  # changes apply at the next start
            "node.id": 1,
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{controller}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"1@{controller}",
            "log.dirs": folder / "data",
            "log.cleaner.enable": "false",
            "auto.create.topics.enable": "false",
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 1,
            "group.initial.rebalance.delay.ms": 0,
        }
        self.config = write_properties(folder / "server.properties", self.properties)
        quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
        tool = ["java", quiet, "-cp", self.jars, "kafka.tools.StorageTool"]
        jvm.run(*tool, "format", "--cluster-id", CLUSTER_ID, "--config", self.config)

    def add_token_listener(self, tokens):
        """Call it before start(). Adds a listener at `token_address` that demands TLS and a token that
        the TokenServer `tokens` accepts. A client must log in again before its token expires.
        `token_login` has the properties of a job for that listener, other than those of its tokens."""
        self.certs = create_certificates(self.folder / "token-certs")
        source = tide.SOURCE / "tests/lib/kafka/TokenValidator.java"
        jvm.run("javac", "-proc:none", "-cp", self.jars, "-d", self.folder / "classes", source)
        self.jars += f":{self.folder / 'classes'}"
        self.java_options.append(f"-Dtoken.server={tokens.url}")
        self.token_address = f"127.0.0.1:{self.ports.spare[4]}"
        self.token_login = {
            "property.security.protocol": "SASL_SSL",
            "property.sasl.mechanism": "OAUTHBEARER",
            "property.ssl.ca.pem": (self.certs / "ca.crt").read_text(),
        }
        listener = {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.certs / "keystore",
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            "oauthbearer.connections.max.reauth.ms": 3600_000,
            "oauthbearer.sasl.server.callback.handler.class": "TokenValidator",
            "oauthbearer.sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer."
            "OAuthBearerLoginModule required;",
        }
        self.properties |= {f"listener.name.tokens.{k}": value for k, value in listener.items()}
        self.properties["listeners"] += f",TOKENS://{self.token_address}"
        self.properties["listener.security.protocol.map"] = (
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,TOKENS:SASL_SSL"
        )

    def start(self):
        write_properties(self.config, self.properties)
        self.server = jvm.Server(
            self.folder / "log", self.jars, *self.java_options, "kafka.Kafka", self.config
        )
        self.server.wait_until("Kafka listens", lambda: tide.connect(self.address)).close()

    def kill(self):
        if self.server:
            self.server.kill()

    def close(self):
        self.kill()
        self.ports.close()

    def create_topic(self, topic, partitions=1):
        admin = AdminClient(self.client_config)
        admin.create_topics([NewTopic(topic, partitions)])[topic].result(tide.DEADLINE_S)

    def produce(self, topic, values, partition=0):
        """Appends each value once, in order, and waits for the acknowledgements."""
        errors = []
        producer = Producer({**self.client_config, "enable.idempotence": True})
        for value in values:
            producer.produce(
                topic, value, partition=partition, on_delivery=lambda e, _: errors.append(e)
            )
        assert producer.flush(tide.DEADLINE_S) == 0
        assert set(errors) <= {None}, errors

    def committed_offset(self, group, topic, partition=0):
        """The offset at which the consumer group would resume."""
        with contextlib.closing(Consumer({**self.client_config, "group.id": group})) as consumer:
            [found] = consumer.committed([TopicPartition(topic, partition)], tide.DEADLINE_S)
        assert found.error is None, found.error
        return max(found.offset, 0)
