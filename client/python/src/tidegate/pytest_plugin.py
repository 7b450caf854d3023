# SPDX-License-Identifier: Apache-2.0
"""The fixture `tidegate_client`. pytest finds it through the package's entry point."""

from __future__ import annotations

import shutil
from collections.abc import Iterator

import pytest

from .client import Client
from .server import start


@pytest.fixture
def tidegate_client(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    """A client of a new, empty Tidegate node, which is stopped and deleted after the test."""
    path = tmp_path_factory.mktemp("tidegate")
    with start(path) as client:
        yield client
    shutil.rmtree(path)
