# SPDX-License-Identifier: Apache-2.0
"""The timeline beyond the coordinators' memory, and the system table that holds it."""

import json

import pytest

import tide

ARCHIVE_EVERY_PAGE = ["timeline_memory=1"]
LOADS = 60  # with long labels, more than two pages
TIMES_KEPT_SEED = "1"  # makes that knob small


def load_and_archive(c, labels):
    """Appends the new labels to `labels`, and waits until only the two open pages are in memory."""
    for _ in range(LOADS):
        labels.append(f"{len(labels):0128}")
        c.load_eventually("t", b"1\n", {"label": labels[-1]})
    tide.wait_until(
        "the full pages are archived",
        lambda: c.leader().metric("tidegate_timeline_bytes") <= 2 * 4096,
    )


def start(cluster, coordinators, participants):
    c = cluster(coordinators, participants, coordinator=ARCHIVE_EVERY_PAGE)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    labels = []
    load_and_archive(c, labels)
    return c, labels


def listed_labels(c, path="d/t"):
    labels, cursor = [], ""
    while True:
        page = c.status(f"/api/{path}/_timeline?action=deltacommit&limit=17{cursor}")
        labels += [instant["label"] for instant in page["instants"]]
        if not page["left_off"]:
            return labels[::-1]
        cursor = f"&cursor={page['next_cursor']}"


def wait_replication(c, count):
    def reached():
        text = json.dumps(c.sql("SHOW CREATE TABLE archive", "__tidegate"))
        return f'\\"replication_num\\" = \\"{count}\\"' in text

    tide.wait_until(f"the archive has replication {count}", reached)


@pytest.mark.long
def test_archived_instants_survive_failures(cluster):
    c, labels = start(cluster, 3, 3)
    assert listed_labels(c) == listed_labels(c, "d") == labels
    c.wait_equal_states()

    c.leader().kill()
    c.participants[0].kill()
    assert listed_labels(c) == labels
    load_and_archive(c, labels)
    assert listed_labels(c) == labels

    for node in c.participants:
        node.kill()
    assert c.status("/api/d/t/_timeline?limit=1&state=INFLIGHT")["version"] == len(labels)
    tide.wait_until(
        "a listing that needs the archive fails",
        lambda: "from the archive" in c.leader().get("/api/d/t/_timeline?limit=999").text(),
    )


def test_archive_follows_the_size_of_the_cluster(cluster):
    c, labels = start(cluster, 1, 1)
    first, second, _ = c.participants[0], c.add_participant(), c.add_participant()
    wait_replication(c, 3)
    load_and_archive(c, labels)

    for node in first, second:
        response = tide.request(c.address(), "POST", f"/api/nodes/{node.id}/decommission").json()
        assert response["code"] == 0, response
    tide.wait_until(
        "both are decommissioned",
        lambda: [n["state"] for n in c.status("/api/nodes")["nodes"]].count("decommissioned") == 2,
    )
    wait_replication(c, 1)
    first.kill()
    second.kill()
    assert listed_labels(c) == labels


def test_users_cannot_change_the_archive(cluster):
    c, labels = start(cluster, 1, 1)
    assert "__tidegate" not in json.dumps([c.sql("SHOW DATABASES"), c.status("/api/cluster")])
    for statement in (
        "CREATE DATABASE __tidegate",
        "DROP DATABASE __tidegate FORCE",
        "DROP TABLE archive",
        "TRUNCATE TABLE archive",
        'ALTER TABLE archive SET ("retention_seconds" = "5")',
        "CREATE TABLE u (k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1",
    ):
        assert "reserved" in json.dumps(c.sql(statement, "__tidegate", fails=True)), statement
    tide.assert_load_failed(c.load("archive", b"=a\t=b\n", db="__tidegate"), "reserved")
    assert listed_labels(c) == labels


@pytest.mark.long
def test_background_work_is_summarized(cluster):
    options = [*ARCHIVE_EVERY_PAGE, "timeline_summary_s=1", "clean_interval_ms=100"]
    eager = ["compaction_flush_rowsets=2", "compaction_pack_versions=8", "compaction_idle_ms=100"]
    c = cluster(1, 1, coordinator=options, participant=eager)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT", "UNIQUE")
    load_and_archive(c, [])

    def wait_summary(action, statistic):
        def found():
            instants = c.status(f"/api/d/t/_timeline?action={action}")["instants"]
            return any(i["automatic"] and i["statistics"][statistic] > 0 for i in instants)

        tide.wait_until(f"an automatic {action} reports {statistic}", found)

    wait_summary("archive", "instants")
    wait_summary("compaction", "bytes_written")
    wait_summary("logcompaction", "jobs")
    c.sql('ALTER TABLE t SET ("retention_seconds" = "0")', "d")
    wait_summary("clean", "versions")
    wait_summary("clean", "jobs")


@pytest.mark.slow
def test_old_times_come_from_the_archive(cluster):
    c = cluster(3, 1, coordinator=ARCHIVE_EVERY_PAGE, env={"TIDEGATE_TEST_KNOBS": TIMES_KEPT_SEED})
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    load_and_archive(c, [])
    instants = c.status("/api/d/t/_timeline?action=deltacommit")["instants"]
    times = sorted(instant["completed_us"] for instant in instants)

    def scan(bound):
        return tide.request(c.address(), "GET", f"/api/d/t/_scan?{bound}")

    def forget_fetched_times():
        c.leader().kill()
        c.start_stopped()
        c.wait_healthy()

    forget_fetched_times()
    for count, us in enumerate(times):
        response = scan(f"as_of={us - 1}")
        assert (response.status, len(response.text().splitlines())) == (200, count), response.text()
    c.sql("DROP TABLE __tidegate.archive FORCE")
    forget_fetched_times()
    tide.wait_until("the time is lost", lambda: "has lost it" in scan(f"as_of={times[1]}").text())
    by_number = scan("version=2")
    assert len(by_number.text().splitlines()) == 2 and "x-tidegate-as-of" not in by_number.headers


@pytest.mark.slow
def test_transactions_of_1024_tables(cluster):
    c = cluster(
        1, 1, coordinator=[*tide.AGGRESSIVE_EXPIRY, *tide.WAIT_VISIBLE, "timeline_summary_s=1"]
    )
    tables, labels = [f"t{i}" for i in range(1024)], [f"{i:0128}" for i in range(8)]
    c.sql("CREATE DATABASE d")
    for table in tables:
        c.create_table(table, "k INT")
    for label in labels:
        txn = c.begin(label)
        for table in tables if label == labels[0] else tables[-128:]:
            c.load_ok(table, b"1\n", {"txn_id": txn, "two_phase_commit": "true"})
        assert listed_labels(c, "d/t1023")[-1] == label
        c.commit(txn)
    archived = "/api/d/t1023/_timeline?action=archive"
    tide.wait_until("pages are archived", lambda: c.status(archived)["instants"])
    c.coordinators[0].kill()
    c.coordinators[0].start()
    c.wait_ready()

    assert listed_labels(c, "d/t1023") == listed_labels(c, "d") == labels
    assert c.status(f"/api/d/_timeline?label={labels[0]}")["instants"][0]["tables_left_off"] == 960
    assert c.load_state(labels[0]) == "VISIBLE"
    assert len(c.participants[0].get("/api/d/_changes?after=earliest").text().splitlines()) == 1024
