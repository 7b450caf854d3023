# SPDX-License-Identifier: Apache-2.0
"""Finds the tests that a change has touched, for `make stress`. Paths are relative to the root."""

import ast
import re
import subprocess
from pathlib import Path

TEST_FILES = [":(glob)tests/**/test_*.c", ":(glob)tests/**/test_*.py", ":!tests/lib"]


def git(*args):
    return subprocess.check_output(["git", *args], text=True)


def changed_lines(commit, path):
    """Returns line numbers of the present file. A deletion counts for the line before it."""
    diff = git("diff", "--no-color", "--no-ext-diff", "-U0", commit, "--", path)
    lines = set()
    for first, count in re.findall(r"^@@ \S+ \+(\d+)(?:,(\d+))?", diff, re.M):
        lines.update(range(int(first), int(first) + max(int(count or 1), 1)))
    return lines


def names_in(node):
    """Returns the variables below a syntax node, and the parameters, which may name fixtures."""
    variables = {n.id for n in ast.walk(node) if isinstance(n, ast.Name)}
    return variables | {n.arg for n in ast.walk(node) if isinstance(n, ast.arg)}


def python_tests(path, lines):
    """Returns the tests that contain one of `lines`, or use a definition in their file that does.

    If the lines belong to no test in that way, the result is the whole file."""
    definitions = {}
    for node in ast.parse(Path(path).read_text()).body:
        if isinstance(node, (ast.FunctionDef, ast.ClassDef)):
            definitions[node.name] = node
        elif isinstance(node, ast.Assign):
            definitions.update(dict.fromkeys(names_in(node.targets[0]), node))

    def has_changed(node):
        first = min(part.lineno for part in [node, *getattr(node, "decorator_list", [])])
        return any(first <= line <= node.end_lineno for line in lines)

    touched = set()
    found = {name for name, node in definitions.items() if has_changed(node)}
    while found:
        touched |= found
        found = {name for name, node in definitions.items() if names_in(node) & found} - touched
    return [f"{path}::{name}" for name in sorted(touched) if name.startswith("test_")] or [path]


def since(base):
    """Returns C files and pytest ids for all changes, committed or not, since HEAD left `base`."""
    commit = git("merge-base", base, "HEAD").strip()
    tests = git("ls-files", "--others", "--exclude-standard", "--", *TEST_FILES).split()
    for path in git("diff", "--name-only", "--diff-filter=d", commit, "--", *TEST_FILES).split():
        tests += [path] if path.endswith(".c") else python_tests(path, changed_lines(commit, path))
    return sorted(tests)


def program_of(source):
    """Returns the name that tests/CMakeLists.txt gives to the test in a C file."""
    _, kind, *folders, stem = Path(source).with_suffix("").parts
    prefix = "test_sim" if kind == "sim" else "test"
    return "_".join([prefix, *folders, stem.removeprefix("test_")])
