// SPDX-License-Identifier: Apache-2.0
// The scan service as the Flink and Spark connectors call it.

struct Status {
  1: required i32 code
  2: optional list<string> messages
}

struct Open {
  1: string cluster
  2: string database
  3: string table
  4: list<i64> tablets
  5: string plan
  6: i32 batch_rows
  7: map<string, string> properties
  8: i64 limit
  9: string user
  10: string password
  11: i16 keep_alive_min
}

struct Column {
  1: string name
  2: i32 type
}

struct Opened {
  1: required Status status
  2: string context
  3: list<Column> columns
}

struct Position {
  1: string context
  2: i64 offset
}

struct Batch {
  1: required Status status
  2: bool eos
  3: binary rows
}

struct Closed {
  1: required Status status
}

service Scan {
  Opened open_scanner(1: Open params)
  Batch get_next(1: Position params)
  Closed close_scanner(1: Position params)
  void no_such_method()
}
