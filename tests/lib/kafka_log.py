# SPDX-License-Identifier: Apache-2.0
"""Encodes the log of a Kafka partition, in any message format, for kafka_mock.FillingProxy."""

import functools
import struct
import zlib

import pyarrow

TRANSACTIONAL, CONTROL = 0x10, 0x20
TIME_MS = 1_700_000_000_000  # of offset 0; each offset adds 1


def sized(data):
    return struct.pack(">i", len(data)) + data


def packed_at_once(codec):
    return lambda data: pyarrow.compress(data, codec, asbytes=True)


def packed_as_stream(codec):
    """Java's producer does that, so its frames do not declare their size."""

    def pack(data):
        sink = pyarrow.BufferOutputStream()
        with pyarrow.CompressedOutputStream(sink, codec) as stream:
            stream.write(data)
        return sink.getvalue().to_pybytes()

    return pack


def pack_snappy_java(data):
    chunks = (data[at : at + 32768] for at in range(0, len(data), 32768))
    head = b"\x82SNAPPY\0" + struct.pack(">ii", 1, 1)
    return head + b"".join(sized(packed_at_once("snappy")(chunk)) for chunk in chunks)


CODECS = {  # the number in a batch's attributes, and the function
    "none": (0, bytes),
    "gzip": (1, packed_at_once("gzip")),
    "snappy": (2, packed_at_once("snappy")),
    "snappy-java": (2, pack_snappy_java),
    "lz4": (3, packed_as_stream("lz4")),
    "zstd": (4, packed_at_once("zstd")),
    "zstd-java": (4, packed_as_stream("zstd")),
}


@functools.cache
def crc32c_table():
    table = list(range(256))
    for _ in range(8):
        table = [value >> 1 ^ (0x82F63B78 if value & 1 else 0) for value in table]
    return table


def crc32c(data):
    table, crc = crc32c_table(), 0xFFFFFFFF
    for byte in data:
        crc = table[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def varint(number):
    number, out = number << 1 ^ number >> 63, bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes(out) + bytes([number])


def record(index, key, value):
    key = varint(-1) if key is None else varint(len(key)) + key
    body = b"\0" + varint(index) * 2 + key + varint(len(value)) + value + varint(0)
    return varint(len(body)) + body


def old_message(version, offset, codec_number, value):
    time = struct.pack(">q", TIME_MS) if version == 1 else b""
    body = bytes([version, codec_number]) + time + struct.pack(">i", -1) + sized(value)
    return struct.pack(">q", offset) + sized(struct.pack(">I", zlib.crc32(body)) + body)


class Log:
    """`version` is that of the message format: 0, 1 or 2."""

    def __init__(self, codec="zstd", version=2):
        self.codec, self.version = codec, version
        self.batches = []
        self.ends = []  # the offset after each batch
        self.end = 0
        self.aborted = []  # the producer, first offset and last offset of each such transaction

    def append(self, values, key=None, producer=-1, flags=0):
        """Appends one batch. A `producer` makes it part of a transaction."""
        number, pack = CODECS["none" if flags & CONTROL else self.codec]
        count = len(values)
        if self.version == 2:
            attributes = number | flags | (TRANSACTIONAL if producer >= 0 else 0)
            times = (TIME_MS + self.end, TIME_MS + self.end + count - 1)
            body = struct.pack(">hiqqqhii", attributes, count - 1, *times, producer, 0, 0, count)
            body += pack(b"".join(record(i, key, value) for i, value in enumerate(values)))
            head = struct.pack(">ibI", 0, 2, crc32c(body))
            batch = struct.pack(">q", self.end) + sized(head + body)
        else:
            first = 0 if self.version == 1 and number != 0 else self.end
            batch = b"".join(
                old_message(self.version, first + i, 0, value) for i, value in enumerate(values)
            )
            if number != 0:
                batch = old_message(self.version, self.end + count - 1, number, pack(batch))
        self.batches.append(batch)
        self.ends.append(self.end + count)
        self.end += count

    def append_transaction(self, batches, commits):
        producer, first = 7, self.end
        for values in batches:
            self.append(values, producer=producer)
        if not commits:
            self.aborted.append((producer, first, self.end))
        self.append([bytes(6)], struct.pack(">hh", 0, commits), producer, CONTROL)
