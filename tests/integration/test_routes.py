# SPDX-License-Identifier: Apache-2.0
"""Both servers explain a wrong HTTP method."""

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
