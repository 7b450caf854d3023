# SPDX-License-Identifier: Apache-2.0
"""Aggregates that are large enough to read their tablets on several threads."""

from concurrent.futures import ThreadPoolExecutor

KEYS = range(200_000)
WORDS = ("", "a", "abcdefgh", "abcdefghi", "abcdefghj", "abcdefgx", "\\N")


def test_every_row_counts_once_and_any_error_fails_the_statement(cluster):
    c = cluster(1, 2)
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k BIGINT, s STRING", buckets=16, replicas=1)
    c.load_ok("t", "".join(f"{k}\t{WORDS[k % 7]}\n" for k in KEYS).encode())

    def check(i):
        others = [k for k in KEYS if k % 7 not in (i, 6)]
        for operator, keys in (("=", KEYS[i::7]), ("!=", others)):
            result = c.sql(f"SELECT count(*), sum(k) FROM d.t WHERE s {operator} '{WORDS[i]}'")
            assert list(map(int, result["data"][0])) == [len(keys), sum(keys)]
        overflow = f"CAST({2**127 - 1} AS LARGEINT) + if(k = {i}, 1, 0)"
        c.sql(f"SELECT count(*) FROM d.t WHERE {overflow} > 0 OR k = {i}")
        c.sql(f"SELECT count(*) FROM d.t WHERE {overflow} > 0", fails=True)
        c.sql(f"SELECT max({overflow}) FROM d.t", fails=True)

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(check, range(6)))
