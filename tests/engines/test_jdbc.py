# SPDX-License-Identifier: Apache-2.0
"""Connector/J with its default settings."""

import shop


def test_example(cluster):
    c = shop.create(cluster())
    shop.run_example(c, "jdbc")
    assert c.scan("orders", db="shop") == [["5000", "Xi'an", "4.10"]]
