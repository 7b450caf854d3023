# SPDX-License-Identifier: Apache-2.0
"""Released clients with their default settings. docs/guide/clients.md lists them."""

import pytest

pytest.register_assert_rewrite("exchange")

import exchange


@pytest.fixture
def db(cluster):
    return exchange.Database(cluster())
