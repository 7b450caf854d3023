# SPDX-License-Identifier: Apache-2.0
"""Finds stale mutant patches without building them; `make mutants` runs them."""

import pytest

import mutants


@pytest.mark.slow
@pytest.mark.convention
@pytest.mark.parametrize("patch", mutants.PATCHES, ids=lambda patch: patch.stem)
def test_patch_is_current(patch):
    mutants.apply(patch, mutants.SOURCE, "--dry-run")
    test = mutants.caught_by(patch)[1]
    mutants.run("grep", "-rqw", "--include=*.c", test, mutants.SOURCE / "tests")
