# SPDX-License-Identifier: Apache-2.0
"""Both servers explain a wrong HTTP method, an unexpected body or a foreign host name."""

from tide import basic_auth, request


def test_wrong_method(cluster):
    c = cluster(1, 1)
    cases = [
        (address, *case)
        for address in (c.address(), c.participants[0].http)
        for case in (
            ("GET", "/api/d/t/_load", "POST"),
            ("POST", "/api/d/_stream_load_2pc", "PUT"),
            ("GET", "/api/d/_stream_load_2pc", "PUT"),
            ("POST", "/api/d/t/_check", "GET, HEAD"),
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


def test_host_of_a_login_without_a_password(cluster):
    options = ["allow_empty_password=true"]  # for the proxy
    c = cluster(1, 1, [*options, "allowed_hosts=a.example, Console.example"], options)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT")
    c.sql("CREATE USER ann IDENTIFIED BY 'secret'")
    c.sql("GRANT SELECT_PRIV ON d.t TO ann")
    browser, proxy = {"Accept-Language": ""}, {"X-Forwarded-For": "10.0.0.7"}

    def status(node, host, headers, **kwargs):
        headers = {"Host": f"{host}:8030", **headers}
        return request(node.http, "GET", "/api/d/t/_scan", None, headers, **kwargs).status

    for node in c.nodes():
        for host in "evil.example", "localhost.evil.example", "127.0.0.1.example", "evil.example.":
            for headers in {}, browser, browser | proxy:
                assert status(node, host, headers) == 403, (host, headers)
        for host in "localhost", "db", "db.internal", "10.1.2.3", "[::ffff:127.0.0.1]":
            assert status(node, host, browser) == 200, host
        assert status(node, "db.example", proxy) == 200
        assert status(node, "db.example", browser, auth=basic_auth("ann", "secret")) == 200
    assert status(c.coordinators[0], "console.example", browser) == 200
