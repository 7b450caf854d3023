# SPDX-License-Identifier: Apache-2.0
"""Every Stream Load header takes effect, is refused, or cannot change what is stored."""

import gzip

import tide

TABLE = """CREATE TABLE d.t (k INT, v STRING) UNIQUE KEY(k)
    PARTITION BY LIST(k) (PARTITION a VALUES IN (1), PARTITION b VALUES IN (2))
    DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ('enable_unique_key_merge_on_write' = 'true')"""
ROW = b"1\tnew"
OBJECT = b'{"k":1,"v":"new"}'
JSON = {"format": "json"}
EPOCH = {"columns": "k,v=hour(from_unixtime(0))"}

# Headers, body, and the value that key 1 has afterwards. It starts as "old".
STORED = [
    (JSON, OBJECT, "new"),
    ({"column_separator": "\\x01"}, b"1\1new", "new"),
    ({"line_delimiter": ";"}, ROW + b";", "new"),
    ({"columns": "v,k"}, b"new\t1", "new"),
    ({"where": "k = 2"}, ROW, "old"),
    ({"partitions": "b", "max_filter_ratio": "1"}, ROW, "old"),
    (EPOCH | {"timezone": "+03:00"}, b"1", "3"),
    (EPOCH | {"time_zone": "+03:00"}, b"1", "3"),
    (JSON | {"jsonpaths": '["$.k","$.k"]'}, OBJECT, "1"),
    (JSON | {"json_root": "$.r"}, b'{"r":%s}' % OBJECT, "new"),
    (JSON | {"strip_outer_array": "true"}, b"[%s]" % OBJECT, "new"),
    (
        JSON | {"strip_outer_array": "true", "read_json_by_line": "true"},
        b'[{"k":1}]\n[%s]' % OBJECT,
        "new",
    ),
    (JSON | {"num_as_string": "true"}, b'{"k":1,"v":%d}' % 3**70, str(3**70)),
    ({"merge_type": "DELETE"}, ROW, None),
    ({"merge_type": "MERGE", "delete": "v = 'new'"}, ROW, None),
    ({"hidden_columns": "__DORIS_DELETE_SIGN__"}, ROW + b"\t1", None),
    ({"compress_type": "gz"}, gzip.compress(ROW), "new"),
    ({"trim_double_quotes": "true"}, b'1\t"new"', "new"),
    ({"enclose": "'", "escape": "!"}, b"1\t'a!'b'", "a'b"),
    ({"skip_lines": "1"}, b"title\n" + ROW, "new"),
    ({"empty_field_as_null": "true"}, b"1\t", "\\N"),
    ({"columns": "k", "partial_columns": "true"}, b"1", "old"),
    ({"columns": "k", "unique_key_update_mode": "UPDATE_FIXED_COLUMNS"}, b"1", "old"),
    ({"two_phase_commit": "true"}, ROW, "old"),
    ({"overwrite": "false", "partial_update_new_key_behavior": "APPEND"}, ROW, "new"),
]
TUNING = {
    "exec_mem_limit": "1",
    "fuzzy_parse": "true",
    "load_to_single_tablet": "true",
    "send_batch_parallelism": "-1",
    "memtable_on_sink_node": "true",
    "load_stream_per_node": "2",
    "enable_profile": "true",
    "cloud_cluster": "x",
    "compute_group": "x",
    "skip_record_to_audit_log_table": "true",
    "redirect-policy": "random-be",
}
# Headers, a field of the response, and part of its value.
REPORTED = [
    ({"label": "mine"}, "Label", "mine"),
    ({"comment": "note"}, "Comment", "note"),
    ({"group_commit": "async_mode"}, "Label", "group_commit_"),
    ({"columns": "v,k", "strict_mode": "true"}, "FirstErrorMsg", "strict mode"),
    ({"timeout": "0"}, "Message", "Invalid timeout"),
    ({"txn_id": "1"}, "Message", "needs two_phase_commit"),
    # test_key_models.py has tables that accept these.
    ({"negative": "true"}, "Message", "requires an AGGREGATE table"),
    ({"function_column.sequence_col": "k"}, "Message", "no sequence column"),
]
CONDITIONS = {"if_version": "-1", "if_unchanged_since": "1.0"}  # valid ones: test_commits.py
REFUSED = CONDITIONS | {
    "overwrite": "yes",
    "temporary_partitions": "a",
    "sql": "SELECT 1",
    "hidden_columns": "__DORIS_SEQUENCE_COL__",
    "unique_key_update_mode": "UPDATE_FLEXIBLE_COLUMNS",
    "partial_update_new_key_behavior": "ERROR",
}


def test_no_header_is_silently_ignored(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.sql(TABLE)
    for headers, body, value in [*STORED, (TUNING, ROW, "new")]:
        c.load_ok("t", b"1\told")
        c.load_ok("t", body, headers)
        assert dict(c.scan("t")).get("1") == value, headers
    for headers, field, text in REPORTED:
        assert text in c.load("t", ROW, headers)[field]
    for name, value in REFUSED.items():
        for spelling in name, name.replace("_", "-"):
            tide.assert_load_failed(c.load("t", ROW, {spelling: value}), f"header '{name}'")

    c.load_ok("t", ROW, {"label": "open", "two_phase_commit": "true"})
    for node in c.coordinators + c.participants:
        for name, value in CONDITIONS.items():
            for spelling in name, name.replace("_", "-"):
                headers = {"txn_operation": "commit", "label": "open", spelling: value}
                response = tide.request(node.http, "PUT", "/api/d/_stream_load_2pc", b"", headers)
                assert f"header '{name}'" in response.json()["msg"]
    assert c.load_state("open") == "PRECOMMITTED"
