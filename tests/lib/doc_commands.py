# SPDX-License-Identifier: Apache-2.0
"""Adapts the commands of the documentation to a test cluster."""

import re


def relocate(command, c):
    """Rewrites a command to use the test's directory and ports."""
    offset = c.ports.offset
    command = command.replace("/tmp/", c.top + "/").replace("build/bin/", "")
    command = re.sub(r" --port-offset \w+| --url 127\.0\.0\.1:8\d30", "", command)
    command = re.sub(r"(?<=:)8\d([34]\d)\b", lambda m: str(8000 + int(m[1]) + offset), command)
    command = command.replace("-P 9030", f"-P {9000 + offset}")
    command = re.sub(r"cluster start", rf"\g<0> --port-offset {offset}", command)
    command = re.sub(
        r"\btidegate (?!cluster|cert)\w[\w-]*", rf"\g<0> --url 127.0.0.1:{8030 + offset}", command
    )
    return re.sub(r"\bcurl ", "curl -sS --fail-with-body ", command)
