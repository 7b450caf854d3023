# SPDX-License-Identifier: Apache-2.0
"""A cluster that 0.2.0 formed with configured ids is upgraded without a change of its options."""

import tide


def wait_voters(c, ids):
    def voters():
        return [m["id"] for m in c.members().values() if m["role"] == "voter" and m["alive"]]

    c.wait_ready()
    tide.wait_until(f"the voters are {ids}", lambda: voters() == ids)


def test_disks_are_lost_during_the_upgrade(release, cluster):
    c = cluster(3, 1, programs=release)
    c.tool("add-coordinator")
    first, second, third, joined = c.coordinators
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.load_ok("t", b"1\n")

    def restart(node, programs, wipe=False):
        node.stop()
        if wipe:
            node.wipe()
        node.set_option("bootstrap", "true")
        node.programs = programs
        node.start()

    restart(first, tide.BIN, wipe=True)  # a leader of 0.2.0 replaces it
    wait_voters(c, [2, 3, 4, 5])
    for programs in (tide.BIN, release, tide.BIN):
        restart(second, programs)
        wait_voters(c, [2, 3, 4, 5])
        c.make_leader(second)
    restart(joined, tide.BIN, wipe=True)
    wait_voters(c, [2, 3, 5, 6])
    assert "deprecated name=join" in joined.log()

    c.programs = tide.BIN
    c.tool("restart")
    assert "deprecated name=coordinators" in third.log()
    c.tool("add-coordinator")
    wait_voters(c, [2, 3, 5, 6, 7])
    c.tool("drop-coordinator", first.name)
    wait_voters(c, [2, 3, 6, 7])
    c.load_eventually("t", b"2\n", {"label": "after"})
    assert c.scan("t") == [["1"], ["2"]]
    c.wait_equal_states()
