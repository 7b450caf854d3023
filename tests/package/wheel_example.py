# SPDX-License-Identifier: Apache-2.0
"""A first load job, for wheel.sh. Usage: wheel_example.py NEW_FOLDER"""

import sys

import pyarrow as pa

import tidegate

frame = pa.table({"id": [1, 2], "item": ["tea", "bread"]})
more = pa.table({"id": [3], "item": ["jam"]})

with tidegate.start(sys.argv[1]) as tide:
    tide.load("shop.orders", frame, create=True, key="id", label="monday")
    with tide.transaction("shop") as txn:
        txn.load("orders", more)
        txn.precommit()
        assert txn.read("orders").num_rows == 3
        assert tide.read("shop.orders").num_rows == 2
    table = tide.read("shop.orders", version=1)
    assert table.sort_by("id").to_pylist() == frame.to_pylist()
    assert tide.read("shop.orders").num_rows == 3
