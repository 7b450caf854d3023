# SPDX-License-Identifier: Apache-2.0
"""The servers that the tests of one file share."""

import contextlib

import pytest

import tide
from postgres_server import PROGRAMS, Postgres

pytest.register_assert_rewrite("debezium_worker")


@pytest.fixture(scope="module", params=PROGRAMS, ids="pg{}".format)
def postgres(request):
    with contextlib.closing(Postgres(request.param)) as server:
        yield server


@pytest.fixture(scope="module")
def node():
    with tide.Cluster() as started:
        yield started
