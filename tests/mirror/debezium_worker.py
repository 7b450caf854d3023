# SPDX-License-Identifier: Apache-2.0
"""Kafka Connect with a connector of Debezium, and the settings that docs/guide/debezium.md requires."""

import contextlib
import json
import re

import jvm
import tide
from kafka_broker import write_properties

CONVERTER = "org.apache.kafka.connect.json.JsonConverter"


def guide_settings(section):
    """The first block of properties under that heading of the guide."""
    guide = (tide.SOURCE / "docs/guide/debezium.md").read_text()
    block = re.search(rf"^## {section}\n.*?```properties\n(.*?)```", guide, re.M | re.S)[1]
    return dict(line.split("=", 1) for line in block.splitlines())


class Debezium:
    """Writes to topics that start with `app.`, for the jobs of the cluster `c`."""

    def __init__(self, c, kafka, folder, connector):
        self.c, self.kafka, self.folder, self.connector = c, kafka, folder, connector
        self.worker = None
        c.sql("CREATE DATABASE d")

    def close(self):
        if self.worker:
            self.worker.kill()

    def restart_debezium(self, **settings):
        converters = {"key.converter": CONVERTER, "value.converter": CONVERTER}
        worker = converters | {
            "bootstrap.servers": self.kafka.address,
            "listeners": f"http://127.0.0.1:{self.c.ports.spare[0]}",
            "offset.storage.file.filename": self.folder / "offsets",
            "offset.flush.interval.ms": 1000,
            "plugin.discovery": "service_load",
        }
        connector = converters | {
            "name": "source",
            "database.hostname": "127.0.0.1",
            "topic.prefix": "app",
            "topic.creation.default.partitions": 1,
            "topic.creation.default.replication.factor": 1,
            **guide_settings("Follow a table"),
            **self.connector,
            **settings,
        }
        if self.worker:
            self.worker.kill()
        self.worker = jvm.Server(
            self.folder / "log",
            jvm.classpath("tests/mirror/debezium"),
            "-Duser.timezone=UTC",
            "org.apache.kafka.connect.cli.ConnectStandalone",
            write_properties(self.folder / "worker.properties", worker),
            write_properties(self.folder / "source.properties", connector),
        )

    def wait_equal(self, job, source_rows, values):
        """Waits until the job's table equals the rows. `values` makes the rows of both comparable."""

        def ours():
            assert (row := job.show())["State"] != "PAUSED", row["ReasonOfStateChanged"]
            response = tide.request(self.c.address(), "GET", f"/api/d/{job.name}/_scan?format=json")
            lines = response.text().splitlines() if response.status == 200 else []
            return values(list(json.loads(line, parse_float=str).values()) for line in lines)

        expected = values(source_rows)
        with contextlib.suppress(tide.Timeout):
            return self.worker.wait_until("both are equal", lambda: ours() == expected)
        assert ours() == expected


def skip_event(job, paused):
    """Resumes the job after the event that `paused`, its row of SHOW, names."""
    offset = int(re.search(r"offset (\d+)", paused["ReasonOfStateChanged"])[1])
    job.resume_with({"kafka_partitions": 0, "kafka_offsets": offset + 1})
