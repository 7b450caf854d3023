# SPDX-License-Identifier: Apache-2.0
"""The block encodings of feature level 5 are written only once the level has risen."""

import tide
from test_compression import TEXT_BYTES, compacted_bytes, create, load_digests
from test_release import LEVEL


def switch(c, programs):
    for node in c.nodes():
        node.stop()
        node.programs = programs
    c.start_stopped()
    c.wait_healthy()


def test_new_encodings_wait_for_the_level(release, cluster):
    c = cluster(1, 1, ["hold_feature_level=false"], programs=release)
    tide.wait_until("the level rises", lambda: c.leader().metric("tidegate_feature_level") == 4)
    c.sql("CREATE DATABASE d")
    create(c, "t", "lz4")  # without effect in that release
    rows = load_digests(c, "t", 0, 4)

    c.coordinators[0].set_option("hold_feature_level", "true")
    switch(c, tide.BIN)
    create(c, "early", "lz4")
    assert "compression" not in str(c.sql("SHOW CREATE TABLE d.early"))
    create(c, "z", "zstd")
    rows += load_digests(c, "t", 1, 4)
    assert compacted_bytes(c, "t") > 2 * TEXT_BYTES
    rows += load_digests(c, "t", 2, 4)

    switch(c, release)
    assert c.scan("t") == sorted(rows)

    c.coordinators[0].set_option("hold_feature_level", "false")
    switch(c, tide.BIN)
    tide.wait_until("the level rises", lambda: c.leader().metric("tidegate_feature_level") == LEVEL)
    create(c, "fast", "lz4")
    assert "compression" in str(c.sql("SHOW CREATE TABLE d.fast"))
    assert c.scan("t") == sorted(rows)
    rows += load_digests(c, "t", 3, 4)
    assert c.scan("t") == sorted(rows)
    compacted_bytes(c, "t")
    node = c.participants[0]
    tide.wait_until(
        "the merged rows use zstd", lambda: node.metric("tidegate_run_bytes") < 0.7 * 4 * TEXT_BYTES
    )
    assert c.scan("t") == sorted(rows)
