# SPDX-License-Identifier: Apache-2.0
"""Both servers explain a wrong HTTP method or an unexpected body."""

from tide import request


def test_wrong_method(cluster):
    c = cluster(1, 1)
    cases = [
        (address, *case)
        for address in (c.address(), c.participants[0].http)
        for case in (
            ("POST", "/api/d/t/_stream_load", "PUT"),
            ("GET", "/api/d/_stream_load_2pc", "PUT"),
            ("POST", "/api/d/t/_scan", "GET, HEAD"),
            ("DELETE", "/", "GET, HEAD"),
        )
    ]
    cases.append((c.address(), "GET", "/api/query/_cancel", "POST"))  # matches two patterns
    for address, method, path, allowed in cases:
        response = request(address, method, path, b"1\n" * 500_000 if method == "POST" else None)
        assert (response.status, response.headers["allow"]) == (405, allowed)
        assert f"{path} accepts {allowed}" in response.text()
        assert f"not {method}" in response.text()


def test_parameters_in_the_body(cluster):
    c = cluster(1, 1)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    for row in b"1\n", b"2\n":
        c.load_eventually("t", row, {"label": f"v{int(row)}"})
    for address, method, path in [
        (c.address(), "POST", "d/t/_clean?keep=1"),
        (c.address(), "POST", "d/t/_savepoint?name=b"),
        (c.address(), "DELETE", "d/t/_hold?name=b"),
        (c.address(), "POST", "d/t/_declare_lost"),
        (c.address(), "POST", "nodes/1/decommission"),
        (c.address(), "POST", "coordinators/transfer"),
        (c.participants[0].http, "GET", "d/t/_scan"),
    ]:
        for body in b"dry_run=true", iter([b"chunked=true"]):
            response = request(address, method, f"/api/{path}", body)
            assert response.status == 400 and "in the URL" in response.text(), path
    assert c.scan("t", "&version=1") == [["1"]]
    assert request(c.address(), "POST", "/api/d/t/_savepoint?name=b", b"").status == 200
    for doris_path in "d/get_load_state?label=v1", "d/t/_schema", "backends":
        assert request(c.address(), "GET", f"/api/{doris_path}", b"{}").json()["code"] == 0
