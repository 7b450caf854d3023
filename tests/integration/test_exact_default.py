# SPDX-License-Identifier: Apache-2.0
"""A load that chooses nothing stores what it was given, or fails. It never filters such a row."""

from pathlib import Path

import pymysql
import pytest

import mysql_client
import tide
from object_server import ObjectServer, wait_load, with_s3
from routine_load import REJECTED, Job
from test_exact import EXACT, JSON, LOSSES, ROUNDINGS, bodies, create, lines, refusal

ANY_RATIO = {"max_filter_ratio": "1"}
WAY_OUT = "set exact to false, as a header or a table property"


@pytest.fixture(scope="module")
def c():
    with tide.Cluster(1, 1, tide.WAIT_VISIBLE) as cluster:
        cluster.sql("CREATE DATABASE d")
        yield cluster


@pytest.mark.parametrize("case", LOSSES + ROUNDINGS, ids=lambda case: case[0])
def test_no_value_is_changed(c, case):
    kind, good, bad, _ = case
    table = create(c, f"v {kind}")
    for body, headers in bodies(good, bad):
        for ratio in {}, ANY_RATIO:
            response = c.load(table, body, headers | ratio)
            assert (response["Status"], response["NumberFilteredRows"]) == ("Fail", 0)
            assert " 2: column(v) cannot hold the value exactly" in response["Message"]
            assert WAY_OUT in response["Message"]
    assert c.scan(table) == []
    for body, headers in bodies(good, good):
        assert c.load_ok(table, body, headers)["Exact"] == "true"


@pytest.mark.parametrize(
    ("column", "body", "headers", "error"),
    [
        ("INT", "1\t1.9", {"strict_mode": "true"}, "src value is 1.9"),
        ("INT NOT NULL", "1\t1.9", {}, "src value is 1.9"),
        ("INT", "1\t02134", EXACT, "src value is 02134"),
        ("DATE NOT NULL", "1\t26/01/02", {}, "src value is 26/01/02"),
        ("DATE NOT NULL", "1\t26/01/02", {"columns": "k, s, v = s"}, "'26/01/02' is not a valid"),
        ("INT", "1\tx", {"columns": "k, s, v = s + 1"}, "could not compute column(v)"),
        ("INT", "1\tx", {"where": "v > 0"}, "src value is x"),
        ("STRING", "1\tx", {"where": "cast(v AS INT) > 0"}, "could not evaluate where"),
        ("INT", '{"k":1,"V":2}', JSON, "line 1: no column takes the field 'V'"),
        ("INT", '{"k":1,"v":2,"v":3}', JSON, "the key `v` more than once"),
        ("INT", '{"k":1,"__DORIS_DELETE_SIGN__":"1"}', JSON, "no column takes the field"),
        ("JSON", '{"k":1,"v":"12"}', JSON, "would parse the JSON text"),
        ("INT", "v\tk\n1\t2", {"format": "csv_with_names"}, "the header line names field 1"),
    ],
)
def test_new_refusals_are_never_filtered(c, column, body, headers, error):
    table = create(c, f"v {column}")
    assert error in refusal(c, table, body, headers | ANY_RATIO)
    assert c.load_ok(table, body, headers | {"exact": "false"})["NumberFilteredRows"] == 0


def test_refusal_of_a_csv_header_names_the_way_out(c):
    message = refusal(c, create(c, "v INT"), "v\tk\n1\t2", {"format": "csv_with_names"})
    assert "in columns" in message and WAY_OUT in message


def test_refusal_names_the_declared_type_of_a_time(c):
    c.sql("CREATE TABLE times (k INT PRIMARY KEY, v TIME(1))", "d")
    assert "exactly as TIME(1);" in refusal(c, "times", "1\t10:00:00.25")


def test_refusal_after_a_full_error_log(c):
    table = create(c, "v INT")
    body = "1\n" * 200_000 + "2\t2.5\n" + "3\t3\n" * 200_000
    assert "line 200001: column(v)" in refusal(c, table, body, ANY_RATIO)


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        ("1\tabc\tx", {}),
        ("1\tabc\t\\N", {}),
        ("1\t1.5", {}),
        ("1.5\tabc\t1", {}),
        ("1\tabc\t1", {"strict_mode": "true"}),
        ("1\t1.5\tx", {"strict_mode": "true"}),
        ("1\t1.5\t1", EXACT),
        ('{"k":1,"unknown":1,"n":"x"}', JSON),
        ('{"k":1,"unknown":1}', JSON),
    ],
)
def test_rows_that_cannot_be_stored_at_all_are_still_filtered(c, body, headers):
    table = create(c, "v INT, n INT NOT NULL", key="UNIQUE")
    assert c.load_ok(table, body, headers | ANY_RATIO)["NumberFilteredRows"] == 1
    assert c.scan(table) == []


def test_what_loses_nothing_is_accepted(c):
    table = create(c, "v INT, j JSON")
    c.load_ok(table, "1\t\t\\N")
    c.load_ok(table, "2\t", {"columns": "k, s, v = s + 1"})
    assert c.load_ok(table, "0\tjunk\t\\N", {"where": "k > 0"})["NumberUnselectedRows"] == 1
    rows = [{"k": 3, "j": j, "__DORIS_DELETE_SIGN__": "0"} for j in ('{"a": 1}', "[1]") * 50]
    for headers in JSON, JSON | EXACT:
        response = c.load_ok(table, lines(*rows), headers)
        assert response["NumberChangedValues"] == 0 and "NumberUnknownFields" not in response
    query = f"SELECT DISTINCT cast(j AS STRING) FROM {table} WHERE k = 3 ORDER BY 1"
    assert c.sql(query, "d")["data"] == [["[1]"], ['{"a": 1}']]


def test_headers_and_properties_relax_the_default(c):
    table = create(c, "v INT")
    misfit, unknown = lines({"k": 1, "v": 1.5}), lines({"k": 1, "w": 1})

    def accepted(**headers):
        return [c.load(table, b, JSON | headers)["Status"] == "Success" for b in (misfit, unknown)]

    def alter(properties):
        c.sql(f"ALTER TABLE {table} SET ({properties})", "d")

    assert accepted() == accepted(strict_mode="true") == [False, False]
    assert accepted(exact="false") == accepted(strict_mode="false") == [True, True]
    assert accepted(ignore_unknown_fields="true") == [False, True]
    alter("'exact' = 'false'")
    assert (accepted(), accepted(exact="true")) == ([True, True], [False, False])
    alter("'exact' = 'default', 'ignore_unknown_fields' = 'true'")
    assert (accepted(), accepted(ignore_unknown_fields="false")) == ([False, True], [False, False])
    alter("'exact' = 'allow_rounding'")
    assert accepted() == accepted(exact="false") == [False, True]


def test_backup_keeps_the_properties(c):
    c.sql("CREATE DATABASE kept")
    c.sql(
        "CREATE TABLE kept.t (k INT) PROPERTIES ('exact'='false', 'ignore_unknown_fields'='true')"
    )
    before = c.sql("SHOW CREATE TABLE kept.t")["data"]
    options = "--url", c.address(), "--db", "kept", Path(c.top, "backup")
    tide.run("tidegate", "backup", "create", *options)
    c.sql("DROP DATABASE kept FORCE")
    tide.run("tidegate", "backup", "restore", *options)
    assert c.sql("SHOW CREATE TABLE kept.t")["data"] == before


def test_broker_load(c):
    table = create(c, "v INT")
    with ObjectServer() as s3:
        s3.objects |= {"misfit": b'{"k":1,"v":1.5}\n', "unknown": b'{"k":2,"w":1}\n'}

        def run(label, name, state, properties="'max_filter_ratio' = '1'"):
            source = f"DATA INFILE ('s3://b/{name}') INTO TABLE {table} FORMAT AS 'json'"
            c.sql(f"LOAD LABEL d.{label} ({source}) {with_s3(s3.url)} PROPERTIES ({properties})")
            return wait_load(c, label, state)["ErrorMsg"]

        error = run("a", "misfit", "CANCELLED")
        assert (
            error.count("src value is 1.5") == 1 and "a property of the job or the table" in error
        )
        assert "the field 'w'" in run("b", "unknown", "CANCELLED")
        run("c", "misfit", "FINISHED", "'exact' = 'false'")
        run("d", "unknown", "FINISHED", "'ignore_unknown_fields' = 'true'")
    assert c.scan(table) == [["1", "1"], ["2", "\\N"]]


@pytest.mark.parametrize("autocommit", [True, False])
def test_load_data(c, tmp_path, autocommit):
    table = create(c, "v INT")
    (path := tmp_path / "rows").write_text("1\t2.75\n")
    statement = f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE {table}"
    options = {"autocommit": autocommit, "local_infile": True, "database": "d"}
    with mysql_client.connect(c.coordinators[0], **options) as db:
        for properties in "", "PROPERTIES ('max_filter_ratio' = '1')":
            with pytest.raises(pymysql.Error, match=r"src value is 2\.75.*enable_insert_strict"):
                db.query(f"{statement} {properties}")
            db.rollback()
        db.query(f"{statement} PROPERTIES ('strict_mode' = 'false')")
        db.commit()
    assert c.scan(table) == [["1", "3"]]


@pytest.mark.long
def test_stored_jobs_pause(cluster, broker):
    c = cluster(1, 1, ["hold_feature_level=true"])
    c.sql("CREATE DATABASE d")
    c.sql(f"CREATE TABLE d.bad ({REJECTED}) DUPLICATE KEY (job)")
    jobs = {}
    for name in "old", "new":
        c.create_table(name, "k INT, v INT")
        broker.create_topic(name, 1)
        tolerant = {"max_error_number": 10, "rejected_table": "bad"}
        jobs[name] = Job(c, broker.address, name, format="json", **tolerant)
    # This leaves the job without the header `exact`, like those of release 0.4.
    jobs["old"].alter(strict_mode="false")
    jobs["old"].alter(strict_mode="true")
    c.coordinators[0].stop()
    c.coordinators[0].set_option("hold_feature_level", "false")
    c.start_stopped()
    c.wait_ready()
    tide.wait_until("the level rises", lambda: c.leader().metric("tidegate_feature_level") >= 6)

    broker.produce("old", ['{"k":1}', '{"k":2,"v":"x"}', '{"k":3,"v":1.5}', '{"k":4}'])
    broker.produce("new", ['{"k":1}', '{"k":2,"v":1.5}', '{"k":3,"w":1}', '{"k":4}'])
    jobs["old"].wait_paused("offset 2: column(v) cannot hold the value exactly")
    jobs["new"].wait_paused("offset 2: no column takes the field 'w'")
    assert len(c.scan("bad")) == 2
    jobs["old"].resume_with(exact="false")
    jobs["new"].resume_with(ignore_unknown_fields="true")
    for job in jobs.values():
        job.wait_keys([1, 3, 4])
