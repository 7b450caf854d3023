# SPDX-License-Identifier: Apache-2.0
"""Keeps the data that messages quote from controlling a terminal. The rule is that of the command."""

import logging
import re

# Control characters other than line feeds and tabs, bidirectional controls and zero-width spaces
INVISIBLE = re.compile(
    r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]"
)


def escaped(text: str) -> str:
    return INVISIBLE.sub(lambda c: r"\r" if c[0] == "\r" else rf"\u{ord(c[0]):04x}", text)


def escape_record(record: logging.LogRecord) -> bool:
    """A filter for a logger, which passes every record."""
    if INVISIBLE.search(message := record.getMessage()):
        record.msg, record.args = escaped(message), ()
    return True
