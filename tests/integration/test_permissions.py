# SPDX-License-Identifier: Apache-2.0
"""Everything the three programs create is private to their user, whatever the umask."""

import stat
from pathlib import Path

import pytest


def with_umask(mask):
    return ["sh", "-c", f'umask {mask} && exec "$@"', "sh"]


def walk(root):
    return [Path(root), *Path(root).rglob("*")]


def wrong_modes(root):
    modes = {path: stat.filemode(path.lstat().st_mode) for path in walk(root)}
    return {path: mode for path, mode in modes.items() if mode not in ("drwx------", "-rw-------")}


def fill_and_stop(c):
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL")
    assert c.load_ok("t", b"1\nsecret\n", {"max_filter_ratio": "1"})["ErrorURL"]
    for node in reversed(c.nodes()):
        node.stop()
    assert list(Path(c.participants[0].data, "error_log").iterdir())


@pytest.mark.parametrize("mask", ["000", "277"])
def test_new_files_are_private(cluster, mask):
    c = cluster(1, 1, start=False)
    c.start(prefix=with_umask(mask))
    # Restart the nodes so that they do not inherit the command-line tool's umask.
    for node in c.nodes():
        node.stop()
        node.start(prefix=with_umask(mask))
    c.wait_ready()
    fill_and_stop(c)
    assert wrong_modes(c.folder) == {}


def test_existing_data_is_tightened(cluster, tmp_path):
    c = cluster(1, 1)
    fill_and_stop(c)
    for node in c.nodes():
        for path in walk(node.data):
            path.chmod(0o755 if path.is_dir() else 0o644)
    data = Path(c.participants[0].data)
    foreign, link, outside = data / "notes", data / "meta/link", tmp_path / "outside"
    for path in (foreign, outside):
        path.touch()
        path.chmod(0o644)
    link.symlink_to(outside)

    for node in c.nodes():
        node.start()
    assert c.scan("t") == [["1"]]
    for node in reversed(c.nodes()):
        node.stop()
    assert set(wrong_modes(c.folder)) == {foreign, link}
    assert stat.S_IMODE(outside.stat().st_mode) == 0o644
