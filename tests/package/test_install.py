# SPDX-License-Identifier: Apache-2.0
"""What `make install` installs: units, configuration, man pages and completion."""

import os
import re
import subprocess
from pathlib import Path

import pytest

import tide

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized]


def output(*command, **env):
    """Warnings count as failures."""
    result = subprocess.run(command, capture_output=True, text=True, env={**os.environ, **env})
    assert (result.returncode, result.stderr) == (0, ""), result.stdout
    return result.stdout


def install(prefix):
    output("cmake", "--install", Path(tide.BIN).parent, "--prefix", prefix)
    return prefix


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    return install(tmp_path_factory.mktemp("prefix") / "with space, 100%n")


def complete(prefix, *words):
    script = """. "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1))
                _tidegate "$1"; echo " ${COMPREPLY[*]}" """
    path = prefix / "share/bash-completion/completions" / words[0]
    return output("bash", "-c", script, path, *words).split()


def test_units(prefix):
    for role in ("coordinator", "participant", "participant@", "mirror@"):
        unit = prefix / f"lib/systemd/system/tidegate-{role}.service"
        output("systemd-analyze", "verify", "--recursive-errors=no", "--man=no", unit)
        output("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


@pytest.mark.parquet
def test_converter_finds_its_libraries(prefix):
    result = subprocess.run([prefix / "bin/tidegate-parquet"], capture_output=True, env={})
    assert result.stderr.startswith(b"Usage")
    has_libraries = (prefix / "lib/tidegate").exists()
    assert (prefix / "share/doc/tidegate/licenses/arrow/LICENSE.txt").exists() == has_libraries


def test_configuration_is_kept(prefix):
    config = prefix / "etc/tidegate/participant.conf"
    config.write_text(config.read_text() + "zone = mine\n")
    install(prefix)
    assert "zone = mine" in config.read_text()


def test_every_flag_is_in_the_manual_and_completes(prefix):
    table = re.findall(r'\{"([\w-]+)",\s+cli_', (tide.SOURCE / "client/cli/main.c").read_text())
    operations = (tide.SOURCE / "common/proto/operation_list.h").read_text()
    table = sorted({*table, *re.findall(r'\.command = "([\w-]+)', operations)})
    assert table and sorted(complete(prefix, "tidegate", "")) == table
    servers = [["tidegate-coordinator"], ["tidegate-participant"]]
    for words in servers + [["tidegate", name] for name in table]:
        section = "8" if words in servers else "1"
        page = output("man", "--warnings", "-M", prefix / "share/man", section, "-".join(words))
        flags = set(re.findall(r"^ {2,6}(?:-\w, )?(--[\w-]+)", tide.run(*words, "--help"), re.M))
        assert flags and flags <= set(re.findall(r"^ +(?:-\w, )?(--[\w-]+)", page, re.M)), words
        assert flags <= set(complete(prefix, *words, "--")), words


def test_verbs_complete(prefix):
    assert complete(prefix, "tidegate", "cluster", "st") == ["start", "status", "stop"]
    assert complete(prefix, "tidegate", "savepoint", "") == ["create", "drop", "list"]
    assert complete(prefix, "tidegate-participant", "") == ["shrink"]
    assert complete(prefix, "tidegate", "load", "") == []  # the shell offers files
