#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Loads rows with a named time zone into the cluster that TIDEGATE_* names, and reads them back.
set -euxo pipefail

until tidegate node list | grep yes; do sleep 0.2; done
tidegate sql "CREATE DATABASE d"
tidegate sql "CREATE TABLE d.t (k INT, t DATETIME) DUPLICATE KEY(k)
              DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ('replication_num' = '1')"
seq -f $'%g\t2024-07-01T12:00:00Z' 1000 |
    tidegate load --raw d.t --timezone asia/kathmandu -
tidegate sql "SELECT sum(k), max(t) FROM d.t" | grep -w '500500.*2024-07-01 17:45:00'
tidegate scan -D d -t t --format parquet | tidegate load --raw d.t --format parquet -
tidegate sql "SELECT sum(k) FROM d.t" | grep -w 1001000

# The mirror gets as far as libpq's attempt to connect.
(! tidegate mirror --once postgres://app@127.0.0.1:1/shop shop) 2>&1 | grep 'port 1 failed'
