# SPDX-License-Identifier: Apache-2.0
"""A source table (k, v, n) and Debezium's events for it, in a topic that can gain partitions."""

import json
import zlib

PLACEHOLDER = "__debezium_unavailable_value"
COLUMNS = "k INT PRIMARY KEY, v STRING, n INT"
MERGE_ON_WRITE = "'enable_unique_key_merge_on_write' = 'true'"


def create_table(c, name, has_sequence=True):
    c.sql(
        f"CREATE TABLE d.{name} ({COLUMNS}, kafka_time BIGINT) "
        f"PROPERTIES ('function_column.sequence_col' = 'kafka_time', {MERGE_ON_WRITE})"
        if has_sequence
        else f"CREATE TABLE d.{name} ({COLUMNS})"
    )


class ChangeStream:
    key_column = "k"

    def __init__(self, partitions):
        self.partitions = partitions
        self.time_ms = 1_700_000_000_000  # of the last event; each takes a millisecond
        self.rows = {}
        self.records = []  # as kafka_mock's produce_records() takes them

    def send(self, k, event):
        key = json.dumps({self.key_column: k})
        self.time_ms += 1
        partition = zlib.crc32(key.encode()) % self.partitions
        self.records.append((partition, key, event and json.dumps(event), self.time_ms))

    def write(self, k, v=None):
        """Inserts or updates a row. Without `v`, the event has a placeholder for that column."""
        op, old = ("u", self.rows[k]) if k in self.rows else ("c", [k, None, 0])
        self.rows[k] = [k, v or old[1], old[2] + 1]
        self.send(k, {"op": op, "after": {"k": k, "v": v or PLACEHOLDER, "n": old[2] + 1}})

    def delete(self, k, has_event=True):
        del self.rows[k]
        if has_event:
            self.send(k, {"op": "d", "before": {"k": k}})
        self.send(k, None)

    def write_randomly(self, r, keys, count):
        for _ in range(count):
            k, action = r.randrange(keys), r.random()
            if k in self.rows and action < 0.15:
                self.delete(k, has_event=action < 0.1)
            else:
                self.write(k, None if k in self.rows and action < 0.7 else f"v{self.time_ms}")

    def check(self, job):
        """Waits until the job has loaded all records, and compares its table with the source."""
        ends = {}
        for partition, *_ in self.records:
            ends[str(partition)] = ends.get(str(partition), -1) + 1
        job.wait(
            "all events are loaded",
            lambda row: all(row["Progress"].get(p) == str(end) for p, end in ends.items()),
        )
        job.c.wait_published()
        found = job.c.sql(f"SELECT k, v, n FROM d.{job.name} ORDER BY k")["data"]
        wrong = [row for row in found if row != self.rows.get(row[0])]
        assert not wrong, f"{len(wrong)} rows differ from the source, such as {wrong[0]}"
        assert len(found) == len(self.rows)
