#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Writes man pages and shell completion from --help, which the option tables generate.

Usage: packaging/manuals.py BIN_DIR SHARE_DIR
"""

import gzip
import re
import shlex
import subprocess
import sys
from pathlib import Path

SERVERS = {
    "tidegate-coordinator": "keep the catalog and decide the transactions of a Tidegate cluster",
    "tidegate-participant": "store and serve the rows of a Tidegate cluster",
}
SERVER_SECTIONS = """.SH FILES
.TP
/etc/tidegate/{role}.conf
The service's options, one "name = value" per line, with underscores in the names.
.TP
/var/lib/tidegate/{role}
The service's data.
.SH ENVIRONMENT
TIDEGATE_ and an option's name in upper case, as in TIDEGATE_DATA_DIR, sets that option.
It overrides the file, and a flag overrides it.
.SH SIGNALS
SIGTERM stops the server, after its running requests have had drain_s seconds to finish.
A second one ends it at once. SIGHUP reloads its certificates.
.SH EXIT STATUS
0 stopped; 1 could not start; 2 invalid option; 3 fenced or refused by the cluster;
70 fatal disk, store or Raft error; 71 out of memory;
75 a coordinator was dropped while it was down, and joins again at its next start.
"""
FLAG = re.compile(r"^  (?:-\w, |    )?(--[a-z][\w-]*)", re.M)
COMMAND = re.compile(r"^  ([a-z][\w-]*) +(.*)", re.M)
# A term, and its description after a gap or on further lines.
ITEM = re.compile(r"  (?:    (?=--))?(\S.*?)(?:  +|\n {6,}(?![ -]))(.*(?:\n {7,}.*)*)\n")

BASH = """_tidegate() {
    local word=${COMP_WORDS[COMP_CWORD]} command=${1##*/} verb_at=1 verbs= flags=
    if [[ $command == tidegate ]] && ((COMP_CWORD > 1)); then
        command+=" ${COMP_WORDS[1]}" verb_at=2
    fi
    case $command in
%s    esac
    COMPREPLY=()
    if [[ $word == -* ]]; then
        COMPREPLY=($(compgen -W "$flags" -- "$word"))
    elif ((COMP_CWORD == verb_at)); then
        COMPREPLY=($(compgen -W "$verbs" -- "$word"))
    fi
}
complete -o default -F _tidegate tidegate tidegate-coordinator tidegate-participant
"""
ZSH = """#compdef tidegate tidegate-coordinator tidegate-participant
local command=$service verb_at=2 verbs= flags=
if [[ $command == tidegate ]] && ((CURRENT > 2)); then
    command+=" $words[2]" verb_at=3
fi
case $command in
%sesac
if [[ $PREFIX == -* ]]; then
    compadd -- $=flags
else
    ((CURRENT == verb_at)) && compadd -- $=verbs || _files
fi
"""


def escape(text):
    text = text.replace("\\", r"\e").replace("-", r"\-")
    return r"\&" + text.replace("'", r"\(aq").replace("`", r"\(ga")


def man_body(help_text):
    usage, text = re.match(r"Usage: (.*(?:\n +\S.*)*)\n((?s:.*))", help_text).groups()
    lines = [".SH SYNOPSIS", *(escape(line.strip()) + "\n.br" for line in usage.splitlines())]
    lines.append(".SH DESCRIPTION")
    while text:
        if FLAG.match(text) and ".SH OPTIONS" not in lines:
            lines.append(".SH OPTIONS")
        if item := ITEM.match(text):
            lines += [".TP", rf"\fB{escape(item[1])}\fR", escape(" ".join(item[2].split()))]
            text = text[item.end() :]
            continue
        line, _, text = text.partition("\n")
        if re.fullmatch(r"[A-Z][\w ]{,30}:", line):
            lines.append(f".SS {line[:-1]}")
        else:
            lines.append(escape(line) if line else ".PP")
    return "\n".join(lines) + "\n"


def verbs_of(command, help_text):
    """Verbs are listed as alternatives in the usage line, or as items of the description."""
    if command == "tidegate":
        return [name for name, _ in COMMAND.findall(help_text)]
    usage = re.sub(r"\[.*?\]", "", help_text.splitlines()[0])
    verbs = re.findall(r"\| ?([a-z][\w-]*)", usage)
    verbs += re.findall(rf"^(?:Usage:)? +{command} ([a-z][\w-]*)(?![\w.])", help_text, re.M)
    return sorted({*verbs, *re.findall(r"^  ([a-z][a-z-]*)  ", help_text, re.M)})


def main(programs, share):
    def output(command, flag):
        program, *args = command.split()
        return subprocess.check_output([Path(programs, program), *args, flag], text=True)

    def write(name, text):
        path = Path(share, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        data = text.encode()
        path.write_bytes(gzip.compress(data, mtime=0) if path.suffix == ".gz" else data)

    version = " ".join(output("tidegate", "--version").split()[:2])  # without the commit
    summaries = {"tidegate": "load, read and manage a Tidegate cluster", **SERVERS}
    for name, summary in COMMAND.findall(output("tidegate", "--help")):
        summaries[f"tidegate {name}"] = summary
    pages = {c: (c.replace(" ", "-"), 8 if c in SERVERS else 1) for c in summaries}
    cases = ""
    for command, (name, section) in pages.items():
        text = output(command, "--help")
        page = f'.TH {name.upper()} {section} "" "{version}"\n.nh\n.ad l\n'
        page += f".SH NAME\n{name} \\- {summaries[command]}\n{man_body(text)}"
        if command in SERVERS:
            page += SERVER_SECTIONS.format(role=command.removeprefix("tidegate-"))
        related = pages if command == "tidegate" else ["tidegate", *SERVERS]
        page += ".SH SEE ALSO\n"
        page += ",\n".join(".BR %s (%d)" % pages[c] for c in related if c != command)
        write(f"man/man{section}/{name}.{section}.gz", page + "\n")

        verbs = shlex.quote(" ".join(verbs_of(command, text)))
        flags = shlex.quote(" ".join(sorted({"--help", *FLAG.findall(text)})))
        cases += f"    '{command}') verbs={verbs} flags={flags} ;;\n"
    for program in ("tidegate", *SERVERS):
        write(f"bash-completion/completions/{program}", BASH % cases)
    write("zsh/site-functions/_tidegate", ZSH % cases)


if __name__ == "__main__":
    main(*sys.argv[1:])
