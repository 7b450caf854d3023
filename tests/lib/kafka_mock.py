# SPDX-License-Identifier: Apache-2.0
"""librdkafka's mock broker, in this process. It keeps only about 5 MB per partition and does not hide
aborted transactions; tests/sources has a real broker."""

import ctypes
from ctypes import c_char_p, c_size_t, c_void_p

import tide

LIBRARY = ctypes.CDLL("librdkafka.so.1")
PRODUCER = 0
COPY_PAYLOAD = 2
BROKER_ID = 1
LIST_OFFSETS = 2
UNKNOWN_TOPIC = 3


class Handle(c_void_p):
    """Unlike c_void_p, it is not converted to an int when returned."""


def call(name, *args, returns=ctypes.c_int):
    function = LIBRARY[f"rd_kafka_{name}"]
    function.restype = returns
    return function(*(arg.encode() if isinstance(arg, str) else arg for arg in args))


class Broker:
    def __init__(self):
        error = (ctypes.create_string_buffer(512), c_size_t(512))
        conf = call("conf_new", returns=Handle)
        for name, value in {
            "test.mock.num.brokers": "1",
            "max.in.flight": "1",
            "message.max.bytes": "2000000",
            "log_level": "0",
        }.items():
            assert call("conf_set", conf, name, value, *error) == 0
        self.producer = call("new", PRODUCER, conf, *error, returns=Handle)
        self.mock = call("handle_mock_cluster", self.producer, returns=Handle)
        # The mock is the system's. From ListOffsets version 4 on, that of librdkafka 2.0 sends a
        # response in which a client finds only the first partition.
        assert call("mock_set_apiversion", self.mock, LIST_OFFSETS, 0, 3) == 0
        self.address = call("mock_cluster_bootstraps", self.mock, returns=c_char_p).decode()

    def close(self):
        call("destroy", self.producer)

    def create_topic(self, topic, partitions=1):
        assert call("mock_topic_create", self.mock, topic, partitions, 1) == 0

    def remove_leader(self, topic, partition):
        assert call("mock_partition_set_leader", self.mock, topic, partition, -1) == 0

    def hide_topic(self, topic, hidden=True):
        """The mock would create a topic that is really missing."""
        call("mock_topic_set_error", self.mock, topic, UNKNOWN_TOPIC if hidden else 0)

    def delay_offset_lookups(self, ms):
        delay = (BROKER_ID, LIST_OFFSETS, c_size_t(1), 0, ms)
        for _ in range(1000):
            assert call("mock_broker_push_request_error_rtts", self.mock, *delay) == 0

    def produce(self, topic, values, partition=0, key=None):
        """The values are ASCII text or None."""
        handle = call("topic_new", self.producer, topic, None, returns=Handle)
        for value in values:
            texts = (value, c_size_t(len(value or "")), key, c_size_t(len(key or "")))
            assert call("produce", handle, partition, COPY_PAYLOAD, *texts, None) == 0
        assert call("flush", self.producer, tide.DEADLINE_S * 1000) == 0
        call("topic_destroy", handle)
