# SPDX-License-Identifier: Apache-2.0
"""Fills the table whose past versions are read."""

from dataclasses import replace

import datasets
from clickhouse import ClickHouse

HISTORY_KEYS = 1_000_000


def load_history(run, ours, revisions, on_revision=lambda dataset: None, keys=HISTORY_KEYS):
    """Loads all keys `revisions` times. Returns the dataset and the time of each version."""
    keys, generator, times = run.scaled(keys), ClickHouse(run), []
    dataset = replace(datasets.HISTORY, rows=keys, path=run.directory / "history.csv")
    ours.create(dataset, model="UNIQUE")
    for revision in range(revisions):
        generator.sql(f"""SELECT number AS id, {revision} AS revision, {datasets.HISTORY_VALUES}
            FROM numbers({keys}) ORDER BY id INTO OUTFILE '{dataset.path}' TRUNCATE
            FORMAT CustomSeparated SETTINGS format_custom_field_delimiter = ','""")
        ours.load(dataset)
        times.append(ours.version_time(dataset))
        on_revision(dataset)
    ours.wait_for_compaction()
    return dataset, times
