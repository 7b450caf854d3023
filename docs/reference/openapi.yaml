# SPDX-License-Identifier: Apache-2.0
# tests/integration/test_openapi.py compares this file with the servers, and runs its examples.
openapi: 3.1.0
info:
  title: Tidegate
  version: 0.6.0
  license: {name: Apache 2.0, identifier: Apache-2.0}
  description: |
    The HTTP API of coordinators and participants. As in Apache Doris, HTTP 200 does not always
    mean success; each response says what to check. Every GET route also accepts HEAD.

    A time is RFC 3339 with an offset, or microseconds since 1970. Responses may gain fields.

    `x-requires` lists the privileges needed on the database or table in the path. ANY is any
    privilege, and LOAD_IN_DB is LOAD_PRIV on some table. With LOGIN, privileges decide what
    is listed or which statements run.
externalDocs: {url: http-api.md}
servers:
  - &coordinator
    url: '{coordinator}'
    variables: {coordinator: {default: 'http://127.0.0.1:8030'}}
security: [{basic: []}]
tags:
  - {name: Loads}
  - {name: Reads}
  - {name: SQL}
  - {name: Tables}
  - {name: Timeline}
  - {name: Recycle bin}
  - {name: Backup}
  - {name: Iceberg}
  - {name: Cluster}
  - {name: Node}
  - {name: Console}

paths:
  /api/{db}/{table}/_stream_load:
    put: &load
      operationId: load
      tags: [Loads]
      summary: Load rows in one transaction
      description: >-
        A load gets 200, a redirect or a closed connection, and never an error status. Without a
        response the outcome is unknown; retry with the same label.
      servers:
        - *coordinator
        - &participant
          url: '{participant}'
          variables: {participant: {default: 'http://127.0.0.1:8040'}}
      x-requires: [LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/txn_label'
        - $ref: '#/components/parameters/txn_id'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/if_version'
        - $ref: '#/components/parameters/if_unchanged_since'
        - $ref: '#/components/parameters/if_files'
        - name: two_phase_commit
          in: header
          description: Stops at PRECOMMITTED
          schema: {type: boolean}
        - {name: allow_offset_gaps, in: header, description: A load of Kafka Connect may skip offsets, schema: {type: boolean}}
        - name: group_commit
          in: header
          schema: {type: string, enum: [off_mode, sync_mode, async_mode]}
        - {name: comment, in: header, description: Echoed in the response and shown in the timeline, schema: {type: string}}
        - $ref: '#/components/parameters/digest'
        - name: format
          in: header
          schema:
            type: string
            enum:
              - csv
              - csv_with_names
              - csv_with_names_and_types
              - json
              - arrow
              - parquet
              - postgres_text
              - mysql_text
        - name: compress_type
          in: header
          schema: {type: string, enum: [gz, bz2, zstd, lzop, lzo, lz4, deflate]}
        - name: Content-Encoding
          in: header
          description: Applies unless there is a compress_type
          schema: {type: string, enum: [gzip, deflate, zstd, lz4, bzip2, identity]}
        - name: columns
          in: header
          description: The input fields in order, and name=expression
          schema: {type: string}
        - {name: where, in: header, description: Loads only matching rows, schema: {type: string}}
        - name: max_filter_ratio
          in: header
          description: The fraction of rows that may be bad
          schema: {type: number}
        - name: strict_mode
          in: header
          description: Filters a row instead of storing NULL or a truncated string
          schema: {type: boolean}
        - name: exact
          in: header
          description: Stores each value and field as given, or fails
          schema: {type: string, enum: ['true', 'false', allow_rounding]}
        - {name: ignore_unknown_fields, in: header, description: Although the load is exact, schema: {type: boolean}}
        - {name: decimal_mark, in: header, schema: {type: string, enum: [".", ","]}}
        - {name: thousands_mark, in: header, description: "'.', ',', space, apostrophe or none", schema: {type: string}}
        - {name: currency_sign, in: header, description: May precede or follow a number, schema: {type: string}}
        - {name: date_format, in: header, description: Such as DD.MM.YYYY, schema: {type: string}}
        - {name: encoding, in: header, description: Such as windows-1252, schema: {type: string}}
        - {name: skip_last_lines, in: header, schema: {type: integer, format: int64}}
        - {name: ignore_declarations, in: header, description: Those of the table, schema: {type: string, enum: ['true', 'false', layout]}}
        - {name: null_markers, in: header, description: Comma-separated texts that mean NULL, schema: {type: string}}
        - name: report_conversions
          in: header
          description: Lists the changed values by column in the response
          schema: {type: boolean}
        - {name: files, in: header, description: Entries for the table's list of files, schema: {type: string}}
        - {name: file_name, in: header, description: Percent-encoded; names the input in reports of bad rows, schema: {type: string}}
        - {name: line_offset, in: header, description: Added to the line numbers in reports of bad rows, schema: {type: integer}}
        - {name: report_shared_keys, in: header, description: Adds NumberMergedRows and SharedKey to the response, schema: {type: boolean}}
        - {name: guesses, in: header, description: "Only for tidegate load: what it has inferred from the start of the body", schema: {type: string}}
        - {name: all_columns, in: header, description: Refuses Arrow or Parquet input that lacks a column of a UNIQUE table, schema: {type: boolean}}
        - {name: replayable, in: header, description: With txn_id; the load does not count among the other_loads of an abort, schema: {type: boolean}}
        - {name: timezone, in: header, description: The zone of the table or the cluster by default, schema: {type: string}}
        - name: overwrite
          in: header
          description: Replaces the table or the named partitions; with the partitions `*`, those that get rows. A table without partitions refuses `*`
          schema: {type: boolean}
        - name: partitions
          in: header
          description: Filters the rows of other partitions
          schema: {type: string}
        - name: partial_columns
          in: header
          description: Updates only the named columns
          schema: {type: boolean}
        - name: unique_key_update_mode
          in: header
          schema: {type: string, enum: [UPSERT, UPDATE_FIXED_COLUMNS, UPDATE_FLEXIBLE_COLUMNS]}
        - name: partial_update_new_key_behavior
          in: header
          schema: {type: string, enum: [APPEND, ERROR]}
        - name: function_column.sequence_col
          in: header
          description: The field that orders the rows of a key
          schema: {type: string}
        - {name: negative, in: header, description: Subtracts from sums, schema: {type: boolean}}
        - {name: merge_type, in: header, schema: {type: string, enum: [APPEND, DELETE, MERGE]}}
        - name: delete
          in: header
          description: With MERGE, matching rows delete their key
          schema: {type: string}
        - name: hidden_columns
          in: header
          description: Further fields, such as __DORIS_DELETE_SIGN__
          schema: {type: string}
        - name: column_separator
          in: header
          description: A tab by default
          schema: {type: string}
        - {name: line_delimiter, in: header, schema: {type: string}}
        - {name: enclose, in: header, description: The quote character, schema: {type: string}}
        - {name: escape, in: header, schema: {type: string}}
        - {name: skip_lines, in: header, schema: {type: integer, format: int64}}
        - {name: trim_double_quotes, in: header, schema: {type: boolean}}
        - {name: empty_field_as_null, in: header, schema: {type: string, enum: ['true', 'false', values]}}
        - {name: strict_allows_empty, in: header, schema: {type: boolean}}
        - {name: documents_as_strings, in: header, description: Parsing a string for a JSON column is no change, schema: {type: boolean}}
        - {name: keep_placeholders, in: header, schema: {type: boolean}}
        - {name: read_json_by_line, in: header, schema: {type: boolean}}
        - {name: strip_outer_array, in: header, schema: {type: boolean}}
        - {name: envelope, in: header, description: The documents are change events, schema: {type: string, enum: [debezium, none]}}
        - {name: source_key, in: header, description: The key columns of the source of the change events, schema: {type: string}}
        - {name: json_root, in: header, description: The path to the rows, schema: {type: string}}
        - name: jsonpaths
          in: header
          description: A JSON array with a path for each field
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {type: string, format: binary}, example: "2\t3.20\n"}
      responses:
        '200':
          description: The outcome; check `Status`
          content: {application/json: {schema: {$ref: '#/components/schemas/LoadResult'}}}
        '307':
          description: >-
            After `Expect: 100-continue`, a coordinator may name a participant to send to.
          headers: {Location: {schema: {type: string}}}
    post:
      <<: *load
      operationId: loadWithPost

  /api/{db}/{table}/_load:
    post:
      <<: *load
      operationId: loadWithStatus
      summary: Load rows, with the outcome in the HTTP status
      description: >-
        Every header except Content-Encoding can also be sent as a URL parameter of the same name.
        Unknown, repeated and conflicting parameters are errors. It never redirects.
      responses:
        '200':
          description: The rows are stored, by this load or by an earlier one with its label
          content: {application/json: {schema: {$ref: '#/components/schemas/LoadResult'}}}
        4XX:
          description: The request or its rows are wrong; do not repeat it, except after 429
          content: &load_failure
            application/json:
              schema:
                anyOf:
                  - $ref: '#/components/schemas/LoadResult'
                  - $ref: '#/components/schemas/Error'
            text/plain: {schema: {type: string}}
        5XX:
          description: Repeat the request, with the same label
          content: *load_failure

  /api/{db}/_stream_load_2pc:
    put:
      operationId: changeTransaction
      tags: [Loads]
      summary: Begin, precommit, commit or abort a transaction
      servers: [*coordinator, *participant]
      x-requires: [LOAD_IN_DB]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/txn_operation'
        - $ref: '#/components/parameters/txn_id'
        - $ref: '#/components/parameters/txn_label'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/commit_if_version'
        - $ref: '#/components/parameters/if_unchanged_since'
        - $ref: '#/components/parameters/if_files'
        - $ref: '#/components/parameters/preemptible'
        - $ref: '#/components/parameters/digest'
        - $ref: '#/components/parameters/reason'
      responses:
        '200': {$ref: '#/components/responses/TransactionResult'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_stream_load_2pc:
    put:
      operationId: changeTableTransaction
      tags: [Loads]
      summary: Change a transaction; the table is ignored
      servers: [*coordinator, *participant]
      x-requires: [LOAD_IN_DB]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/txn_operation'
        - $ref: '#/components/parameters/txn_id'
        - $ref: '#/components/parameters/txn_label'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/commit_if_version'
        - $ref: '#/components/parameters/if_unchanged_since'
        - $ref: '#/components/parameters/if_files'
        - $ref: '#/components/parameters/preemptible'
        - $ref: '#/components/parameters/digest'
        - $ref: '#/components/parameters/reason'
      responses:
        '200': {$ref: '#/components/responses/TransactionResult'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/get_load_state:
    get:
      operationId: getLoadState
      tags: [Loads]
      summary: Get the state of a label
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/label'
        - name: table
          in: query
          description: A committed label then gets FINISHED or an error, like a load into this table
          schema: {type: string}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/TransactionState'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_fit:
    post:
      operationId: fitArrow
      tags: [Loads]
      summary: Find the columns and types that Arrow streams need
      description: >-
        Stores nothing, and reads only its body, which is a JSON object followed by Arrow streams, of 64 MiB together.
        The object has `columns`, as `_describe` returns them. With `evolve`, the response lists changes, and only the
        first stream adds columns. `assume_values` widens for the streams' types instead of their values. `allow_misfits`
        and `allow_rounding` leave such values to the load, `forbid_rounding` keeps errors from advising it, and
        `time_zone` is that of the load. It examines at most 16,777,216 values, with 512 MiB of text.
      servers: [*coordinator, *participant]
      x-requires: [LOAD_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
            example: '{"columns": [{"name": "id", "type": "int"}]}'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        type: object
                        required: [streams, changes]
                        properties:
                          streams:
                            type: array
                            items:
                              type: array
                              items:
                                type: object
                                required: [name, needs_values]
                                properties:
                                  name: {type: string}
                                  column: {type: string, description: Absent if the table has none for the field}
                                  needs_values: {type: boolean, description: Its values decide whether the column must widen}
                          changes:
                            type: array
                            items:
                              type: object
                              required: [column, type, is_new, loses_zones]
                              properties:
                                column: {type: string}
                                type: {type: string, description: For ADD COLUMN or MODIFY COLUMN}
                                is_new: {type: boolean}
                                loses_zones: {type: boolean, description: A nested type gets timestamps with a zone}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_label:
    get:
      operationId: describeLabel
      tags: [Loads]
      summary: Get what a label has stored in a table
      description: A committed label gets FINISHED or an error, like a load into this table.
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: label, in: query, required: true, schema: {type: string, minLength: 1, maxLength: 128}, example: unused}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        type: object
                        required: [state]
                        properties:
                          state: {type: string, enum: [UNKNOWN, PREPARE, PRECOMMITTED, FINISHED, ABORTED]}
                          txn: {type: integer, format: int64}
                          version: {type: integer, format: int64}
                          rows: {type: integer, format: int64}
                          bytes: {type: integer, format: int64, description: As received}
                          digest: {type: string}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_dismiss:
    post:
      operationId: dismissExpiredPrecommits
      tags: [Loads]
      summary: Remove expired precommits from the status
      description: Give either `txn` or `all`.
      x-requires: [LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - {name: txn, in: query, description: The id of one transaction, schema: {type: integer, format: int64, minimum: 1}}
        - {name: all, in: query, description: All of the database, schema: {type: boolean}, example: true}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        type: object
                        properties:
                          remaining: {type: integer, format: int64, description: Those of the database that are still reported}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_abort_precommits:
    post:
      operationId: abortPrecommits
      tags: [Loads]
      summary: Abort abandoned precommits, which discards their rows
      description: A request aborts up to 200. Repeat it until none remain.
      x-requires: [LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - {name: prefix, in: query, required: true, description: The start of their labels, schema: {type: string}, example: old_job_}
        - {name: older_than, in: query, required: true, description: Seconds since their precommit, schema: {type: integer, format: int64, minimum: 0}, example: 86400}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        type: object
                        properties:
                          aborted: {type: integer, format: int64}
                          rows: {type: integer, format: int64, description: Of the aborted transactions}
                          remaining: {type: integer, format: int64, description: Those that still match}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_freshness:
    post:
      operationId: declareFreshness
      tags: [Loads]
      summary: Declare a writer's deadline, its incomplete tables, or both
      x-requires: [LOAD_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                within_s: {type: integer, format: int64, minimum: 0, description: Seconds until the deadline; 0 removes it}
                if_version: {type: integer, format: int64, description: Fail unless this is the table's latest version}
                incomplete:
                  type: array
                  maxItems: 1024
                  items:
                    type: object
                    required: [table]
                    properties:
                      table: {type: string}
                      reason: {type: string}
                      stopped: {type: boolean}
            example: {within_s: 90000}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Freshness'}}}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: clearFreshness
      tags: [Loads]
      summary: Remove a writer's declaration
      x-requires: [LOAD_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Freshness'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_cancel:
    post:
      operationId: cancelLoad
      tags: [Loads]
      summary: Abort a transaction in PREPARE
      x-requires: [LOAD_IN_DB]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/label'}]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data: {anyOf: [{type: 'null'}, {$ref: '#/components/schemas/Message'}]}
        default: {$ref: '#/components/responses/Error'}

  /api/_transactions:
    get:
      operationId: listTransactions
      tags: [Loads]
      summary: List up to 1,000 unfinished transactions
      description: Includes VISIBLE ones that are still not published after a second.
      x-requires: [LOGIN]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Transactions'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_audit:
    get:
      operationId: listAuditEvents
      tags: [Cluster]
      summary: List the changes that users have made, newest first
      x-requires: [ADMIN_PRIV]
      parameters:
        - {name: by, in: query, description: Only this user's, schema: {type: string}}
        - name: object
          in: query
          description: DB with its tables, DB.TABLE, user:NAME, participant:ID or coordinator:ID
          schema: {type: string}
        - $ref: '#/components/parameters/instants_from'
        - $ref: '#/components/parameters/instants_to'
        - $ref: '#/components/parameters/instants_limit'
        - name: cursor
          in: query
          description: The next_cursor of the last event of a response
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/AuditEvents'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/_load_stats:
    get:
      operationId: getLoadStats
      tags: [Loads]
      summary: Get the rate and latency of loads and reads in the last hour
      x-requires: [ADMIN_PRIV]
      parameters:
        - {name: participant, in: query, description: Only those that it received, schema: {type: integer, format: int64}}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/LoadStats'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_load_errors:
    get:
      operationId: listLoadErrors
      tags: [Loads]
      summary: List up to 1,000 recent loads that failed, filtered rows or changed values
      x-requires: [LOGIN]
      parameters:
        - $ref: '#/components/parameters/only_db'
        - $ref: '#/components/parameters/only_table'
        - {name: txn, in: query, schema: {type: integer, format: int64}}
        - {name: time_us, in: query, schema: {type: integer, format: int64}}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/LoadErrors'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/nodes/{id}/_load_error_log:
    get:
      operationId: getBadRows
      tags: [Loads]
      summary: Get the first 50 bad rows of a load
      servers: [*coordinator, *participant]
      security: []
      parameters: [{$ref: '#/components/parameters/id'}, {$ref: '#/components/parameters/file'}]
      responses:
        '200': {$ref: '#/components/responses/Text'}
        default: {$ref: '#/components/responses/Error'}

  /api/_load_error_log:
    get:
      operationId: getLocalBadRows
      tags: [Loads]
      summary: Get bad rows from the participant that ran the load
      servers: [*participant]
      security: []
      parameters: [{$ref: '#/components/parameters/file'}]
      responses:
        '200': {$ref: '#/components/responses/Text'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_scan:
    get:
      operationId: scan
      tags: [Reads]
      summary: Read a table
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: &scan
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/version'
        - $ref: '#/components/parameters/as_of'
        - $ref: '#/components/parameters/savepoint'
        - $ref: '#/components/parameters/read_txn_id'
        - $ref: '#/components/parameters/read_label'
        - $ref: '#/components/parameters/table_id'
        - $ref: '#/components/parameters/columns'
        - $ref: '#/components/parameters/where'
        - $ref: '#/components/parameters/partitions'
        - $ref: '#/components/parameters/limit'
        - $ref: '#/components/parameters/format'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/include_deleted'
        - $ref: '#/components/parameters/order'
        - $ref: '#/components/parameters/explain'
        - $ref: '#/components/parameters/ignore_indexes'
        - name: count_keys
          in: query
          description: With txn_id or label, returns the number of distinct keys that the transaction writes to a UNIQUE table
          schema: {type: boolean}
        - name: for_backup
          in: query
          description: With format=arrow, adds hidden rows and tombstones
          schema: {type: boolean}
        - name: partition_id
          in: query
          description: With for_backup and table_id, reads only this partition
          schema: {type: integer, format: int64}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: scanWithForm
      tags: [Reads]
      summary: The same, with any of the query parameters in the body
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: *scan
      requestBody: {$ref: '#/components/requestBodies/ReadForm'}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_get:
    get:
      operationId: getRows
      tags: [Reads]
      summary: Read the rows of a key
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: &getRows
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/version'
        - $ref: '#/components/parameters/as_of'
        - $ref: '#/components/parameters/savepoint'
        - $ref: '#/components/parameters/read_txn_id'
        - $ref: '#/components/parameters/read_label'
        - $ref: '#/components/parameters/table_id'
        - $ref: '#/components/parameters/columns'
        - $ref: '#/components/parameters/where'
        - $ref: '#/components/parameters/partitions'
        - $ref: '#/components/parameters/limit'
        - $ref: '#/components/parameters/format'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/include_deleted'
        - $ref: '#/components/parameters/order'
        - $ref: '#/components/parameters/explain'
        - $ref: '#/components/parameters/ignore_indexes'
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: getRowsWithForm
      tags: [Reads]
      summary: The same, with any of the query parameters in the body
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: *getRows
      requestBody: {$ref: '#/components/requestBodies/ReadForm'}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_range:
    get:
      operationId: getRange
      tags: [Reads]
      summary: Read a range of keys in order
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: &getRange
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - name: from
          in: query
          description: The first key
          schema: {type: array, items: {type: string}}
        - name: to
          in: query
          description: The key at which to stop, exclusive
          schema: {type: array, items: {type: string}}
        - $ref: '#/components/parameters/version'
        - $ref: '#/components/parameters/as_of'
        - $ref: '#/components/parameters/savepoint'
        - $ref: '#/components/parameters/read_txn_id'
        - $ref: '#/components/parameters/read_label'
        - $ref: '#/components/parameters/table_id'
        - $ref: '#/components/parameters/columns'
        - $ref: '#/components/parameters/where'
        - $ref: '#/components/parameters/partitions'
        - $ref: '#/components/parameters/limit'
        - $ref: '#/components/parameters/format'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/include_deleted'
        - $ref: '#/components/parameters/order'
        - $ref: '#/components/parameters/explain'
        - $ref: '#/components/parameters/ignore_indexes'
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: getRangeWithForm
      tags: [Reads]
      summary: The same, with any of the query parameters in the body
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: *getRange
      requestBody: {$ref: '#/components/requestBodies/ReadForm'}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_changes:
    get:
      operationId: getChanges
      tags: [Reads]
      summary: Read the changes of a table
      description: >-
        Either after or token is required, except with txn_id or label. Those need mode=net or mode=keys, and
        return what the transaction's commit would change.
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: &getChanges
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: mode, in: query, schema: {type: string, enum: [log, cdc, net, keys]}}
        - {name: narrow, in: query, description: Whether `where` keeps a change as it is if its old or new row matches, schema: {type: boolean}}
        - $ref: '#/components/parameters/after'
        - $ref: '#/components/parameters/until'
        - $ref: '#/components/parameters/token'
        - $ref: '#/components/parameters/before'
        - $ref: '#/components/parameters/wait_for_changes'
        - $ref: '#/components/parameters/version'
        - $ref: '#/components/parameters/as_of'
        - $ref: '#/components/parameters/savepoint'
        - $ref: '#/components/parameters/read_txn_id'
        - $ref: '#/components/parameters/read_label'
        - $ref: '#/components/parameters/table_id'
        - $ref: '#/components/parameters/columns'
        - $ref: '#/components/parameters/where'
        - $ref: '#/components/parameters/partitions'
        - $ref: '#/components/parameters/limit'
        - $ref: '#/components/parameters/format'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/include_deleted'
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: getChangesWithForm
      tags: [Reads]
      summary: The same, with any of the query parameters in the body
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: *getChanges
      requestBody: {$ref: '#/components/requestBodies/ReadForm'}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_changes:
    get:
      operationId: getDatabaseChanges
      tags: [Reads]
      summary: Read the changes of all tables in commit order
      description: >-
        Either after or token is required. Bounds are times. Besides rows, the feed has the events
        rename_table, drop_table and recover_table.
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - {name: mode, in: query, schema: {type: string, enum: [log, cdc]}}
        - {name: format, in: query, schema: {type: string, enum: [json, csv]}}
        - $ref: '#/components/parameters/after'
        - $ref: '#/components/parameters/until'
        - $ref: '#/components/parameters/token'
        - $ref: '#/components/parameters/before'
        - $ref: '#/components/parameters/wait_for_changes'
        - $ref: '#/components/parameters/limit'
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_check:
    get:
      operationId: checkPrecommit
      tags: [Reads]
      summary: Count the keys of a precommitted transaction, or find a value that it would erase
      servers: [*coordinator, *participant]
      x-requires: [LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: txn_id, in: query, schema: {type: integer, format: int64}}
        - {name: label, in: query, description: Instead of txn_id, schema: {type: string}}
        - {name: count_keys, in: query, schema: {type: boolean}}
        - {name: omitted, in: query, description: Instead of count_keys; the columns that the input lacks, schema: {type: string}}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_history:
    get:
      operationId: getHistory
      tags: [Reads]
      summary: Read the versions of a key
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: &getHistory
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/after'
        - $ref: '#/components/parameters/until'
        - $ref: '#/components/parameters/token'
        - $ref: '#/components/parameters/before'
        - $ref: '#/components/parameters/version'
        - $ref: '#/components/parameters/as_of'
        - $ref: '#/components/parameters/savepoint'
        - $ref: '#/components/parameters/table_id'
        - $ref: '#/components/parameters/columns'
        - $ref: '#/components/parameters/where'
        - $ref: '#/components/parameters/partitions'
        - $ref: '#/components/parameters/limit'
        - $ref: '#/components/parameters/format'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/include_deleted'
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: getHistoryWithForm
      tags: [Reads]
      summary: The same, with any of the query parameters in the body
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: *getHistory
      requestBody: {$ref: '#/components/requestBodies/ReadForm'}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_query_plan:
    post:
      operationId: planQuery
      tags: [Reads]
      summary: Plan a parallel read for the Thrift scan service
      servers: [*coordinator, *participant]
      x-requires: [SELECT_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {sql: {type: string}}, required: [sql]}
            example: {sql: SELECT id FROM shop.orders}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/QueryPlan'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/query/{catalog}:
    post:
      operationId: runStatement
      tags: [SQL]
      summary: Run a statement
      x-requires: [LOGIN]
      parameters:
        - $ref: '#/components/parameters/catalog'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/query_format'
        - $ref: '#/components/parameters/read_txn_id'
        - $ref: '#/components/parameters/read_label'
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {stmt: {type: string}}, required: [stmt]}
            example: {stmt: SELECT * FROM shop.orders}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/vnd.apache.arrow.stream: {}
            text/csv: {}
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/query/{catalog}/{db}:
    post:
      operationId: runStatementInDatabase
      tags: [SQL]
      summary: Run a statement with a default database
      x-requires: [LOGIN]
      parameters:
        - $ref: '#/components/parameters/catalog'
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/timezone'
        - $ref: '#/components/parameters/query_format'
        - $ref: '#/components/parameters/read_txn_id'
        - $ref: '#/components/parameters/read_label'
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, properties: {stmt: {type: string}}, required: [stmt]}
            example: {stmt: 'INSERT INTO orders VALUES (3, 4.10)'}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/vnd.apache.arrow.stream: {}
            text/csv: {}
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_tables:
    get:
      operationId: listTables
      tags: [Tables]
      summary: List up to 10,000 tables with their sizes
      x-requires: [LOGIN]
      parameters:
        - $ref: '#/components/parameters/only_db'
        - $ref: '#/components/parameters/only_table'
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Tables'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_describe:
    get:
      operationId: describeTable
      tags: [Tables]
      summary: Get the definition of a table
      x-requires: [ANY]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        type: object
                        required: [id, committed, columns, key_model, key, distribution, indexes, is_reordered, properties]
                        properties:
                          id: {type: integer, format: int64}
                          committed: {type: integer, format: int64, description: The last committed version}
                          columns:
                            type: array
                            items:
                              type: object
                              required: [name, type, attributes, is_key, is_nullable]
                              properties:
                                name: {type: string}
                                type: {type: string, description: As SQL}
                                attributes: {type: string, description: What MODIFY COLUMN must repeat after the type}
                                is_key: {type: boolean}
                                is_nullable: {type: boolean}
                                comment: {type: string}
                          key_model: {type: string, enum: [DUPLICATE, UNIQUE, AGGREGATE]}
                          key: {type: array, items: {type: string}}
                          partitioning:
                            type: object
                            required: [kind, columns, is_automatic]
                            properties:
                              kind: {type: string, enum: [RANGE, LIST]}
                              columns: {type: array, items: {type: string}}
                              is_automatic: {type: boolean}
                              unit: {type: string, description: The period of an automatic range}
                          distribution:
                            type: object
                            required: [columns]
                            properties:
                              columns: {type: array, items: {type: string}, description: None for RANDOM}
                              buckets: {type: integer, description: Absent for AUTO}
                          indexes:
                            type: array
                            items:
                              type: object
                              required: [name, definition]
                              properties:
                                name: {type: string}
                                definition: {type: string, description: As it follows ALTER TABLE ADD}
                          time_zone: {type: string, description: Absent if the table follows the cluster}
                          load_time_zone: {type: string, description: That of a load which names none}
                          comment: {type: string}
                          guessed_from: {type: integer, format: int64, description: Until its first version; identifies the file from whose start a load created it}
                          is_reordered: {type: boolean, description: A load created it with columns in other positions than its fields}
                          properties: {type: object, additionalProperties: {type: string}, description: Those of SHOW CREATE TABLE}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_schema:
    get:
      operationId: getSchema
      tags: [Tables]
      summary: Get the columns
      x-requires: [ANY]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/TableSchema'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{catalog}/{db}/{table}/_schema:
    get:
      operationId: getSchemaInCatalog
      tags: [Tables]
      summary: Get the columns, naming a catalog
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/catalog'
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/TableSchema'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/enable_light_schema_change/{db}/{table}:
    get:
      operationId: checkSchemaChange
      tags: [Tables]
      summary: Get the columns, as Flink does before ALTER TABLE
      x-requires: [ANY]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/TableSchema'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_count:
    get:
      operationId: estimateRows
      tags: [Tables]
      summary: Estimate the number of rows
      x-requires: [SELECT_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/RowCount'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_savepoint:
    post:
      operationId: createSavepoint
      tags: [Timeline]
      summary: Keep a version, by default the latest
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/name'
        - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Savepoint'}}}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: listSavepoints
      tags: [Timeline]
      summary: List savepoints
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/only_name'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Savepoints'
                          - $ref: '#/components/schemas/Savepoint'
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: dropSavepoint
      tags: [Timeline]
      summary: Drop a savepoint
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Dropped'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_hold:
    post:
      operationId: setHold
      tags: [Timeline]
      summary: Keep a version and all later changes for a time
      x-requires: [SELECT_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/name'
        - $ref: '#/components/parameters/version'
        - name: ttl
          in: query
          description: Seconds; 86400 for a new hold
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Hold'}}}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: listHolds
      tags: [Timeline]
      summary: List holds
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/only_name'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Holds'
                          - $ref: '#/components/schemas/Hold'
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: dropHold
      tags: [Timeline]
      summary: Drop a hold
      x-requires: [SELECT_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Dropped'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_files:
    get:
      operationId: listFiles
      tags: [Timeline]
      summary: List the files that a table has loaded, newest first
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: name, in: query, description: Only files of this name, schema: {type: string}}
        - {name: after, in: query, description: Only those with a higher number, schema: {type: integer, format: int64}}
        - $ref: '#/components/parameters/instants_limit'
        - {name: cursor, in: query, description: The next_cursor of the last file of a response, schema: {type: integer, format: int64}}
        - {name: table_id, in: query, description: Lists this table even if it has lost the name, schema: {type: integer, format: int64}}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Files'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_revert:
    post:
      operationId: revert
      tags: [Timeline]
      summary: Commit a version without the effect of one load
      x-requires: [ALTER_PRIV, LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - name: version
          in: query
          description: The version to revert
          schema: {type: integer, format: int64}
          example: 1
        - name: label
          in: query
          description: Instead, the label of the load that made it
          schema: {type: string}
        - {name: file, in: query, description: 'Instead, the name of the file that it loaded', schema: {type: string}}
        - {name: dry_run, in: query, description: Only counts, schema: {type: boolean}}
        - name: list
          in: query
          description: Returns up to so many skipped keys, which needs SELECT_PRIV
          schema: {type: integer, format: int64}
        - name: offset
          in: query
          description: Leaves out so many of them
          schema: {type: integer, format: int64}
        - name: only_inexact
          in: query
          description: Lists only those that loads during the revert have left inexact
          schema: {type: boolean}
        - {name: txn_id, in: query, description: A precommit that replaces the version and commits with the revert, schema: {type: integer, format: int64}}
        - {name: if_files, in: query, description: A condition of that commit, schema: {type: integer, format: int64}}
        - {name: if_unchanged_since, in: query, description: Likewise, schema: {type: integer, format: int64}}
        - $ref: '#/components/parameters/previewed_table'
        - $ref: '#/components/parameters/wait_for_job'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Revert'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_restore:
    post:
      operationId: restore
      tags: [Timeline]
      summary: Commit a version with the rows of an earlier one
      x-requires: [ALTER_PRIV, LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - name: version
          in: query
          description: The target
          schema: {type: integer, format: int64}
          example: 1
        - $ref: '#/components/parameters/as_of'
        - $ref: '#/components/parameters/savepoint'
        - name: if_version
          in: query
          description: Fails unless this is the last committed version, or its X-Tidegate-As-Of
          schema: {type: integer, format: int64}
        - name: force
          in: query
          description: Proceeds even if unfinished transactions or jobs lose rows by it
          schema: {type: boolean}
        - $ref: '#/components/parameters/previewed_table'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Restore'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_undo_ddl:
    get:
      operationId: checkUndoDdl
      tags: [Timeline]
      summary: Ask whether a CREATE TABLE of this name could be taken back unnoticed
      x-requires: [LOAD_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}, {$ref: '#/components/parameters/table'}]
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data: {type: object, properties: {leaves_no_trace: {type: boolean, description: "The user has DROP_PRIV, and neither an export nor RECOVER would notice"}}}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: undoDdl
      tags: [Timeline]
      summary: Take back a CREATE TABLE or ALTER TABLE, unless the table has changed or is in use
      description: Also needs DROP_PRIV for a CREATE TABLE, and ALTER_PRIV for an ALTER TABLE.
      x-requires: [LOAD_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - name: table_id
          in: query
          required: true
          description: The `table_id` in the statement's response
          schema: {type: integer, format: int64}
        - name: version
          in: query
          required: true
          description: The `table_version` in that response
          schema: {type: integer, format: int64}
        - name: label
          in: query
          description: Fails if the newest transaction with this label is not aborted
          schema: {type: string}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data: {type: object, properties: {action: {type: string, enum: [drop, alter, drop_columns, restore]}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_replication:
    post:
      operationId: setReplication
      tags: [Timeline]
      summary: Change the number of replicas, in the background
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: num, in: query, required: true, schema: {type: integer, minimum: 1, maximum: 3}}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Replication'}}}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getReplication
      tags: [Timeline]
      summary: Show the number of replicas and the progress of a change
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Replication'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/_recycle_bin:
    get:
      operationId: listRecycleBin
      tags: [Recycle bin]
      summary: List the entries that the user may recover, newest first
      x-requires: [LOGIN]
      parameters:
        - {name: name, in: query, schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, default: 10000, maximum: 10000}}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/RecycleBin'}}}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: purgeAll
      tags: [Recycle bin]
      summary: Permanently delete all entries
      x-requires: [ADMIN_PRIV]
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Purged'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_recover:
    post:
      operationId: recoverDatabase
      tags: [Recycle bin]
      summary: Bring back a dropped database
      x-requires: [DROP_PRIV]
      parameters:
        - $ref: '#/components/parameters/entry_db'
        - $ref: '#/components/parameters/entry_id'
        - $ref: '#/components/parameters/entry_as'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Recovered'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_recover:
    post:
      operationId: recoverTable
      tags: [Recycle bin]
      summary: Bring back a dropped table
      x-requires: [DROP_PRIV]
      parameters:
        - $ref: '#/components/parameters/entry_db'
        - $ref: '#/components/parameters/entry_table'
        - $ref: '#/components/parameters/entry_id'
        - $ref: '#/components/parameters/entry_as'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Recovered'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_recover_partition:
    post:
      operationId: recoverPartition
      tags: [Recycle bin]
      summary: Bring back a dropped partition
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/entry_db'
        - $ref: '#/components/parameters/entry_table'
        - $ref: '#/components/parameters/entry_partition'
        - $ref: '#/components/parameters/entry_id'
        - $ref: '#/components/parameters/entry_as'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Recovered'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_purge:
    post:
      operationId: purgeDatabase
      tags: [Recycle bin]
      summary: Permanently delete a dropped database
      x-requires: [DROP_PRIV]
      parameters:
        - $ref: '#/components/parameters/entry_db'
        - $ref: '#/components/parameters/entry_id'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Purged'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_purge:
    post:
      operationId: purgeTable
      tags: [Recycle bin]
      summary: Permanently delete a dropped table
      x-requires: [DROP_PRIV]
      parameters:
        - $ref: '#/components/parameters/entry_db'
        - $ref: '#/components/parameters/entry_table'
        - $ref: '#/components/parameters/entry_id'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Purged'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_purge_partition:
    post:
      operationId: purgePartition
      tags: [Recycle bin]
      summary: Permanently delete a dropped partition
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/entry_db'
        - $ref: '#/components/parameters/entry_table'
        - $ref: '#/components/parameters/entry_partition'
        - $ref: '#/components/parameters/entry_id'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Purged'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_compact:
    post:
      operationId: compact
      tags: [Timeline]
      summary: Compact all replicas
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/wait_for_job'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Job'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_cluster:
    post:
      operationId: clusterTable
      tags: [Timeline]
      summary: Sort a table or change its buckets
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: partition, in: query, schema: {type: string}}
        - {name: buckets, in: query, schema: {type: integer, format: int64}}
        - $ref: '#/components/parameters/wait_for_job'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Job'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_clean:
    post:
      operationId: clean
      tags: [Timeline]
      summary: Expire old versions and free their space
      x-requires: [ALTER_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - name: keep
          in: query
          description: The number of versions to keep
          schema: {type: integer, format: int64}
        - {name: dry_run, in: query, schema: {type: boolean}, example: true}
        - $ref: '#/components/parameters/previewed_table'
        - $ref: '#/components/parameters/wait_for_job'
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/CleanReport'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_timeline:
    get:
      operationId: getTimeline
      tags: [Timeline]
      summary: List the instants of a table, newest first
      servers: [*coordinator, *participant]
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - $ref: '#/components/parameters/instants_from'
        - $ref: '#/components/parameters/instants_to'
        - $ref: '#/components/parameters/instants_action'
        - $ref: '#/components/parameters/instants_state'
        - $ref: '#/components/parameters/instants_label'
        - $ref: '#/components/parameters/instants_limit'
        - $ref: '#/components/parameters/instants_version'
        - $ref: '#/components/parameters/cursor'
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Timeline'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_timeline:
    get:
      operationId: getDatabaseTimeline
      tags: [Timeline]
      summary: List the instants of a database, newest first
      servers: [*coordinator, *participant]
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/instants_from'
        - $ref: '#/components/parameters/instants_to'
        - $ref: '#/components/parameters/instants_action'
        - $ref: '#/components/parameters/instants_state'
        - $ref: '#/components/parameters/instants_label'
        - $ref: '#/components/parameters/instants_limit'
        - $ref: '#/components/parameters/instants_version'
        - $ref: '#/components/parameters/cursor'
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Timeline'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_backup:
    get:
      operationId: planBackup
      tags: [Backup]
      summary: Describe all tables at one instant
      x-requires: [SELECT_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - name: hold
          in: query
          description: Gives every table a hold of this name
          schema: {type: string}
        - name: skip_unsettled
          in: query
          description: Gives a table whose last commit is not visible a `problem`, instead of failing
          schema: {type: boolean}
        - name: brief
          in: query
          description: Gives a partitioned table a `partitions_query` instead of its partitions
          schema: {type: boolean}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/BackupPlan'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_backup:
    post:
      operationId: planClusterBackup
      tags: [Backup]
      summary: Describe all databases, users and jobs at one instant
      description: The response has password hashes.
      x-requires: [ADMIN_PRIV]
      parameters:
        - name: credentials
          in: query
          description: Include the credentials of jobs
          schema: {type: boolean}
        - name: users_only
          in: query
          description: Leave out the databases and jobs
          schema: {type: boolean}
        - name: hold
          in: query
          description: Gives every table a hold of this name
          schema: {type: string}
        - name: skip_unsettled
          in: query
          description: Gives a table whose last commit is not visible a `problem`, instead of failing
          schema: {type: boolean}
        - name: brief
          in: query
          description: Gives a partitioned table a `partitions_query` instead of its partitions
          schema: {type: boolean}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/ClusterBackupPlan'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_backup_partitions:
    get:
      operationId: getBackupPartitions
      tags: [Backup]
      summary: Describe the partitions that a brief plan leaves out
      description: Give the table's `partitions_query`. Needs SELECT_PRIV on its database.
      x-requires: [LOGIN]
      parameters:
        - name: table_id
          in: query
          example: 1
          description: From the plan
          schema: {type: integer, format: int64}
        - name: version
          in: query
          description: Of the table
          schema: {type: integer, format: int64}
        - name: below
          in: query
          description: Lists only partitions with lower ids
          schema: {type: integer, format: int64}
        - name: used
          in: query
          description: The length of the table's `record`
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/BackupTable'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_backup_piece:
    get:
      operationId: getBackupPiece
      tags: [Backup]
      summary: Get a piece of the caller's plan that exceeds 8 MiB
      x-requires: [LOGIN]
      parameters:
        - name: time_us
          in: query
          required: true
          description: From the response that has `pieces`
          schema: {type: integer, format: int64}
        - name: piece
          in: query
          description: From 0; the last one ends the transfer
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/BackupPiece'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_backup_hold:
    post:
      operationId: renewBackup
      tags: [Backup]
      summary: Renew the holds of the caller's backup
      x-requires: [LOGIN]
      parameters:
        - name: name
          in: query
          required: true
          example: backup-1
          description: Of the holds
          schema: {type: string}
        - name: first_table
          in: query
          description: Drops the holds of tables with lower ids
          schema: {type: integer, format: int64}
        - name: required
          in: query
          description: Fails with status 410 if no table has the hold
          schema: {type: boolean}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_skip_ids:
    post:
      operationId: skipIds
      tags: [Backup]
      summary: Raise the cluster's ids far above those of a backup
      x-requires: [ADMIN_PRIV]
      parameters:
        - name: cluster
          in: query
          description: From the plan
          schema: {type: integer, format: int64}
        - name: next_txn
          in: query
          required: true
          example: 1
          description: From the plan
          schema: {type: integer, format: int64}
        - name: next_object
          in: query
          description: From the plan
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_table:
    post:
      operationId: importTable
      tags: [Backup]
      summary: Add an empty table from a backup
      x-requires: [ADMIN_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
      requestBody:
        required: true
        description: The replication_num or 0 for the default, a space, and the `record` of a table
        content:
          text/plain:
            schema: {type: string}
            example: 0 DJ+gpGNvcHnClQEBAQKRmwGhawQAAADDwwDAwJAKAMLCwJAAAACUw84ACTqAAcM=
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_job:
    post:
      operationId: importJob
      tags: [Backup]
      summary: Add a load job from a backup, paused
      x-requires: [ADMIN_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}]
      requestBody:
        required: true
        description: The `record` of a job in a backup
        content:
          text/plain:
            schema: {type: string}
            example: 3AAaBgABpGZlZWSkcm9vdKCRkpKxa2Fma2FfYnJva2VyX2xpc3SrbG9jYWxob3N0OjGSq2thZmthX3RvcGljpm9yZGVyc5GUAaZvcmRlcnORkZKodGltZXpvbmWjVVRDkJcACs4BMS0AzkAAAAAAzjuaygAAAAG2cmVzdG9yZWQgZnJvbSBhIGJhY2t1cMKgzwAGY5ZnRdC3zwAGY5ZnRdC3zNGUAAAAAJCTAP3PAAABorXc/3LCAAAAAAA=
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_view:
    post:
      operationId: importView
      tags: [Backup]
      summary: Add a view from a backup, without checking its query
      x-requires: [CREATE_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}]
      requestBody:
        required: true
        description: The `record` of a view in a backup
        content:
          text/plain:
            schema: {type: string}
            example: laNvbmXECFNFTEVDVCAxkZWhMQIAAADApHJvb3Q=
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_finish_restore:
    post:
      operationId: finishRestore
      tags: [Backup]
      summary: Rename several databases, all or none
      x-requires: [ADMIN_PRIV]
      requestBody:
        required: true
        description: The new name of each database, by its current name
        content:
          application/json:
            schema: {type: object, additionalProperties: {type: string}}
            example: {}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/_labels:
    get:
      operationId: listLabels
      tags: [Backup]
      summary: List a page of visible labels
      x-requires: [SELECT_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - name: first_txn
          in: query
          description: The next_txn of the previous page
          schema: {type: integer, format: int64}
        - name: database_id
          in: query
          description: The `id` in the plan, in case the database has lost its name
          schema: {type: integer, format: int64}
        - name: time_us
          in: query
          description: Only those visible at this time
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Labels'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: importLabels
      tags: [Backup]
      summary: Mark up to 1,000 labels as used
      x-requires: [ADMIN_PRIV]
      parameters: [{$ref: '#/components/parameters/db'}]
      requestBody:
        required: true
        description: Lines of LABEL [USER]; a leading TABLE_ID,...= gives the tables of the load, and a leading ! means that one was dropped
        content:
          text/plain:
            schema: {type: string}
            example: |
              sunday root
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StatementResult'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/status:
    get:
      operationId: getStatus
      tags: [Cluster]
      summary: Say whether loads and reads work, what is wrong, and what to do
      description: >-
        Also works without a leader. A user without ADMIN_PRIV gets only the problems of the tables
        that they may see, and outages of the whole cluster.
      x-requires: [LOGIN]
      responses:
        '200':
          description: Success if `code` is 0, whatever the status
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Status'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/cluster:
    get:
      operationId: getCluster
      tags: [Cluster]
      summary: Summarize nodes, tables and transactions
      x-requires: [ADMIN_PRIV]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Cluster'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/nodes:
    get:
      operationId: listParticipants
      tags: [Cluster]
      summary: List participants
      x-requires: [ADMIN_PRIV]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Participants'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/nodes/{id}/{action}:
    post:
      operationId: changeParticipant
      tags: [Cluster]
      summary: Decommission, recommission or drop a participant
      x-requires: [ADMIN_PRIV]
      parameters:
        - $ref: '#/components/parameters/id'
        - name: action
          in: path
          required: true
          schema: {type: string, enum: [decommission, recommission, drop]}
          example: recommission
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/ParticipantState'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/coordinators:
    get:
      operationId: listCoordinators
      tags: [Cluster]
      summary: List coordinators
      x-requires: [ADMIN_PRIV]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Coordinators'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/coordinators/{action}:
    post:
      operationId: changeCoordinator
      tags: [Cluster]
      summary: Change the coordinators or their leader
      x-requires: [ADMIN_PRIV]
      parameters:
        - name: action
          in: path
          required: true
          schema: {type: string, enum: [set-address, drop, transfer]}
        - name: id
          in: query
          description: Required, except for transfer
          schema: {type: integer, format: int64}
        - name: raft
          in: query
          description: host:port, for set-address
          schema: {type: string}
        - name: rpc
          in: query
          description: host:port, for set-address
          schema: {type: string}
        - name: http
          in: query
          description: host:port, for set-address
          schema: {type: string}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Coordinators'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_replicas:
    get:
      operationId: listReplicas
      tags: [Cluster]
      summary: List tablets and their replicas
      x-requires: [ADMIN_PRIV]
      parameters:
        - $ref: '#/components/parameters/only_db'
        - $ref: '#/components/parameters/only_table'
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Tablets'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_declare_lost:
    post:
      operationId: declareLost
      tags: [Cluster]
      summary: Give up data that no replica holds
      description: This cannot be undone. Read "Lost data" in docs/operate/runbook.md first.
      x-requires: [ADMIN_PRIV]
      parameters:
        - $ref: '#/components/parameters/db'
        - $ref: '#/components/parameters/table'
        - {name: tablet, in: query, schema: {type: integer, format: int64, minimum: 1}}
        - {name: force, in: query, schema: {type: boolean}}
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/LostTablets'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/backends:
    get:
      operationId: listBackends
      tags: [Cluster]
      summary: List participants for Doris connectors
      x-requires: [LOGIN]
      parameters: [{name: is_alive, in: query, schema: {type: boolean}}]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Backends'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /rest/v2/manager/node/frontends:
    get:
      operationId: listFrontends
      tags: [Cluster]
      summary: List coordinators for Doris connectors
      x-requires: [LOGIN]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Frontends'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /:
    get:
      operationId: getName
      tags: [Node]
      summary: Get the name of the program
      servers: [*coordinator, *participant]
      security: []
      responses:
        '200': {$ref: '#/components/responses/Text'}
        default: {$ref: '#/components/responses/Error'}

  /metrics:
    get:
      operationId: getMetrics
      tags: [Node]
      summary: Get Prometheus metrics
      servers: [*coordinator, *participant]
      security: []
      responses:
        '200': {$ref: '#/components/responses/Text'}
        default: {$ref: '#/components/responses/Error'}

  /api/health:
    get:
      operationId: getHealth
      tags: [Node]
      summary: Check that the node is serving
      servers: [*coordinator, *participant]
      security: []
      responses:
        '200':
          description: A coordinator counts participants; a participant has the status OK.
          content:
            application/json:
              schema:
                anyOf:
                  - allOf:
                      - $ref: '#/components/schemas/Envelope'
                      - {properties: {data: {$ref: '#/components/schemas/Health'}}}
                  - {type: object, properties: {status: {type: string}, msg: {type: string}}}
        default: {$ref: '#/components/responses/Error'}

  /api/live:
    get:
      operationId: getLive
      tags: [Node]
      summary: Check that the process responds, also while it starts or stops
      servers: [*coordinator, *participant]
      security: []
      responses:
        '200':
          description: It does
          headers:
            X-Tidegate-Supported-Level:
              description: The highest feature level that this node and the participants that it knows support
              schema: {type: integer}
          content: {application/json: {schema: {$ref: '#/components/schemas/Envelope'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/ready:
    get:
      operationId: getReady
      tags: [Node]
      summary: Check that the node can serve, and that the next one may be restarted
      description: Otherwise the status is 503, and `data` is the reason.
      servers: [*coordinator, *participant]
      security: []
      responses:
        '200':
          description: The node is ready
          content: {application/json: {schema: {$ref: '#/components/schemas/Envelope'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/bootstrap:
    get:
      operationId: getBootstrap
      tags: [Node]
      summary: Check that there is a leader
      security: []
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Bootstrap'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/state:
    get:
      operationId: getStateHash
      tags: [Node]
      summary: Hash the replicated state, which is expensive
      x-requires: [ADMIN_PRIV]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/StateHash'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /api/_tablets:
    get:
      operationId: listLocalTablets
      tags: [Node]
      summary: List a page of the stored tablets
      servers: [*participant]
      x-requires: [ADMIN_PRIV]
      parameters:
        - name: after
          in: query
          description: The last tablet of the previous page
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/LocalTablets'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/_rowsets:
    get:
      operationId: listRowsets
      tags: [Node]
      summary: Count rowsets by status, which scans the store
      servers: [*participant]
      x-requires: [ADMIN_PRIV]
      parameters:
        - name: all
          in: query
          description: Lists bound rowsets too
          schema: {type: boolean}
          example: true
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Rowsets'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/_scrub:
    get:
      operationId: getScrub
      tags: [Node]
      summary: Get the progress of the corruption scan
      servers: [*participant]
      x-requires: [ADMIN_PRIV]
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - {properties: {data: {$ref: '#/components/schemas/Scrub'}}}
        default: {$ref: '#/components/responses/Error'}

  /api/{db}/{table}/_export_wait:
    get:
      operationId: waitForExport
      tags: [Iceberg]
      summary: Wait until an export has all earlier commits
      description: Needs a privilege on what is exported. Fails if the export is paused or failing.
      x-requires: [LOGIN]
      parameters:
        - $ref: '#/components/parameters/db'
        - {name: table, in: path, required: true, description: The export, schema: {type: string}}
        - {name: time, in: query, description: 'Wait for the commits up to this time. Default: now', schema: {type: string}}
        - {name: wait_ms, in: query, schema: {type: integer, minimum: 0, maximum: 20000, default: 20000}}
        - {name: poll, in: query, description: 'After a timeout, respond with `lag` instead of an error', schema: {type: boolean, default: false}}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        type: object
                        required: [time]
                        properties:
                          time: {type: string}
                          lag: {type: string}
        default: {$ref: '#/components/responses/Error'}

  /iceberg/v1/config:
    get:
      operationId: getIcebergConfig
      tags: [Iceberg]
      summary: Describe the Iceberg REST catalog
      description: >-
        The routes below /iceberg are the read-only part of Apache Iceberg's REST catalog. They ignore
        unknown parameters.
      x-requires: [LOGIN]
      parameters:
        - name: warehouse
          in: query
          description: '`stale` and `pin:DB` put a `prefix` into `overrides`. Other values are ignored.'
          schema: {type: string}
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                type: object
                properties:
                  defaults: {type: object}
                  overrides: {type: object}
                  endpoints: {type: array, items: {type: string}}
        default: {$ref: '#/components/responses/IcebergError'}

  /iceberg/v1/namespaces:
    get:
      operationId: listIcebergNamespaces
      tags: [Iceberg]
      summary: List the databases with exported tables that the user may read
      x-requires: [LOGIN]
      parameters:
        - name: parent
          in: query
          description: A database. The list is then empty.
          schema: {type: string}
      responses: &iceberg-namespaces
        '200':
          description: Success
          content:
            application/json:
              schema:
                type: object
                properties:
                  namespaces: {type: array, items: {type: array, items: {type: string}}}
        default: {$ref: '#/components/responses/IcebergError'}

  /iceberg/v1/namespaces/{db}:
    get:
      operationId: getIcebergNamespace
      tags: [Iceberg]
      summary: Check that a database exists
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
      responses: &iceberg-namespace
        '200':
          description: Success
          content:
            application/json:
              schema:
                type: object
                properties:
                  namespace: {type: array, items: {type: string}}
                  properties: {type: object}
        default: {$ref: '#/components/responses/IcebergError'}

  /iceberg/v1/namespaces/{db}/tables:
    get:
      operationId: listIcebergTables
      tags: [Iceberg]
      summary: List the exported tables that the user may read
      x-requires: [ANY]
      parameters:
        - $ref: '#/components/parameters/db'
      responses: &iceberg-tables
        '200':
          description: Success
          content:
            application/json:
              schema:
                type: object
                properties:
                  identifiers:
                    type: array
                    items:
                      type: object
                      properties:
                        namespace: {type: array, items: {type: string}}
                        name: {type: string}
        default: {$ref: '#/components/responses/IcebergError'}

  /iceberg/v1/namespaces/{db}/tables/{table}:
    get:
      operationId: getIcebergTable
      tags: [Iceberg]
      summary: Get the Iceberg metadata of an exported table
      description: Needs SELECT_PRIV on the table, also for its history. Waits up to 20 seconds until all earlier commits are exported, and otherwise gets 503.
      x-requires: [LOGIN]
      parameters:
        - $ref: '#/components/parameters/db'
        - {name: table, in: path, required: true, schema: {type: string}}
      responses: &iceberg-table
        '200':
          description: Success
          content:
            application/json:
              schema:
                type: object
                properties:
                  metadata-location: {type: string}
                  config: {type: object}
                  metadata: {type: object}
        default: {$ref: '#/components/responses/IcebergError'}

  /iceberg/v1/{prefix}/namespaces:
    get:
      operationId: listIcebergNamespacesWithPrefix
      tags: [Iceberg]
      summary: List the databases
      x-requires: [LOGIN]
      parameters:
        - &prefix {name: prefix, in: path, required: true, schema: {type: string}, example: stale}
        - {name: parent, in: query, schema: {type: string}}
      responses: *iceberg-namespaces

  /iceberg/v1/{prefix}/namespaces/{db}:
    get:
      operationId: getIcebergNamespaceWithPrefix
      tags: [Iceberg]
      summary: Check that a database exists
      x-requires: [ANY]
      parameters:
        - *prefix
        - $ref: '#/components/parameters/db'
      responses: *iceberg-namespace

  /iceberg/v1/{prefix}/namespaces/{db}/tables:
    get:
      operationId: listIcebergTablesWithPrefix
      tags: [Iceberg]
      summary: List the exported tables
      x-requires: [ANY]
      parameters:
        - *prefix
        - $ref: '#/components/parameters/db'
      responses: *iceberg-tables

  /iceberg/v1/{prefix}/namespaces/{db}/tables/{table}:
    get:
      operationId: getIcebergTableWithPrefix
      tags: [Iceberg]
      summary: Get stale or pinned metadata
      description: Needs SELECT_PRIV on the table.
      x-requires: [LOGIN]
      parameters:
        - *prefix
        - $ref: '#/components/parameters/db'
        - {name: table, in: path, required: true, schema: {type: string}}
      responses: *iceberg-table

  /api/_whoami:
    get:
      operationId: getSession
      tags: [Console]
      summary: Identify the user and the coordinator
      x-requires: [LOGIN]
      responses:
        '200':
          description: Success if `code` is 0
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Envelope'
                  - properties:
                      data:
                        anyOf:
                          - $ref: '#/components/schemas/Session'
                          - $ref: '#/components/schemas/Message'
        default: {$ref: '#/components/responses/Error'}

  /ui:
    get:
      operationId: getConsole
      tags: [Console]
      summary: Open the web console
      x-requires: [LOGIN]
      responses:
        '200': {description: The page, content: {text/html: {}}}
        '304': {description: Not modified}
        default: {$ref: '#/components/responses/Error'}

  /ui/:
    get:
      operationId: redirectToConsole
      tags: [Console]
      summary: Redirect to /ui
      security: []
      responses:
        '302': {description: The redirect}
        default: {$ref: '#/components/responses/Error'}

  /ui/{file}:
    get:
      operationId: getConsoleFile
      tags: [Console]
      summary: Get a file of the console
      x-requires: [LOGIN]
      parameters: [{name: file, in: path, required: true, schema: {type: string}, example: main.js}]
      responses:
        '200':
          description: The file
          content: {text/javascript: {}, text/css: {}, text/html: {}, image/svg+xml: {}}
        '304': {description: Not modified}
        default: {$ref: '#/components/responses/Error'}

components:
  securitySchemes: {basic: {type: http, scheme: basic}}
  parameters:
    db: {name: db, in: path, required: true, schema: {type: string}, example: shop}
    table: {name: table, in: path, required: true, schema: {type: string}, example: orders}
    catalog:
      name: catalog
      in: path
      required: true
      schema: {type: string, enum: [internal, default_cluster]}
      example: internal
    id:
      name: id
      in: path
      required: true
      description: A participant
      schema: {type: integer, format: int64}
      example: 1
    version:
      name: version
      in: query
      description: A retained version
      schema: {type: integer, format: int64}
    as_of:
      name: as_of
      in: query
      description: A time, instead of a version
      schema: {type: string}
    previewed_table:
      name: table_id
      in: query
      description: Fails if the name means another table
      schema: {type: integer, format: int64}
    table_id:
      name: table_id
      in: query
      description: >-
        The read fails if the name means another table. With for_backup and version, it reads this
        table instead, which needs SELECT_PRIV on its database.
      schema: {type: integer, format: int64}
    savepoint:
      name: savepoint
      in: query
      description: A savepoint, instead of a version
      schema: {type: string}
    read_txn_id:
      name: txn_id
      in: query
      description: >-
        Reads the tables of this precommitted transaction as they would be if it committed now. Needs the right
        to commit it. A statement must be a SELECT. It reads other tables as committed, and fails if it
        reads no table of the transaction. In the statement or in `where`, a value that cannot be converted and a
        string in double quotes are errors.
      schema: {type: integer, format: int64}
    read_label:
      name: label
      in: query
      description: Like txn_id, by the transaction's label in the database of the path
      schema: {type: string}
    columns:
      name: columns
      in: query
      description: Column names, separated by commas
      schema: {type: string}
    where: {name: where, in: query, description: An SQL condition, schema: {type: string}}
    timezone:
      name: timezone
      in: query
      description: An offset or tz name; that of the table or the cluster by default
      schema: {type: string}
    limit:
      name: limit
      in: query
      description: The most rows to return
      schema: {type: integer, format: int64}
    format:
      name: format
      in: query
      schema: {type: string, enum: [json, csv, csv_with_names, arrow, parquet]}
    query_format:
      name: format
      in: query
      description: of the rows of a SELECT
      schema: {type: string, enum: [json, csv_with_names, arrow]}
    consistency:
      name: consistency
      in: query
      description: local allows a stale read
      schema: {type: string, enum: [strong, local]}
    include_deleted:
      name: include_deleted
      in: query
      description: Adds deleted keys and the field _deleted
      schema: {type: boolean}
    partitions:
      name: partitions
      in: query
      description: Partition names, separated by commas
      schema: {type: string}
    order: {name: order, in: query, schema: {type: string, enum: [none, key]}}
    ignore_indexes: {name: ignore_indexes, in: query, schema: {type: boolean}}
    explain:
      name: explain
      in: query
      description: Counts the blocks read and skipped
      schema: {type: boolean}
    key:
      name: key
      in: query
      required: true
      description: One value for each key column
      schema: {type: array, items: {type: string}}
      example: ['1']
    after:
      name: after
      in: query
      description: Exclusive lower bound, as a version, a time or earliest
      schema: {type: string}
      example: earliest
    until: {name: until, in: query, description: Inclusive upper bound, schema: {type: string}}
    token:
      name: token
      in: query
      description: The X-Tidegate-Token of the previous page; replaces after
      schema: {type: string}
    before:
      name: before
      in: query
      description: Whether an update includes the old row
      schema: {type: boolean}
    label: {name: label, in: query, required: true, schema: {type: string}, example: monday}
    entry_db: {name: db, in: path, required: true, schema: {type: string}, example: old}
    entry_table: {name: table, in: path, required: true, schema: {type: string}, example: visits}
    entry_partition: {name: name, in: query, required: true, schema: {type: string}, example: p1}
    entry_id:
      name: id
      in: query
      description: The entry in the recycle bin; if several have the name, a purge requires it and a recovery takes the newest
      schema: {type: integer, format: int64}
    entry_as: {name: as, in: query, description: A new name; that of a table may start with its database and a dot, schema: {type: string}}
    name:
      name: name
      in: query
      required: true
      description: 'Up to 64 letters, digits and -_.:'
      schema: {type: string}
      example: audit
    file:
      name: file
      in: query
      required: true
      description: From ErrorURL or /api/_load_errors
      schema: {type: string}
    wait_for_job:
      name: wait_ms
      in: query
      description: How long to wait for completion; 20000 by default and at most
      schema: {type: integer, format: int64}
      example: 0
    wait_for_changes:
      name: wait_ms
      in: query
      description: How long to wait for a new version, up to 60000
      schema: {type: integer, format: int64}
    only_db: {name: db, in: query, description: Only this database, schema: {type: string}}
    only_table:
      name: table
      in: query
      description: Only tables of this name
      schema: {type: string}
    only_name:
      name: name
      in: query
      description: Returns this one instead of a list
      schema: {type: string}
    instants_from: {name: from, in: query, description: The earliest time, schema: {type: string}}
    instants_to: {name: to, in: query, description: The latest time, schema: {type: string}}
    instants_action:
      name: action
      in: query
      schema:
        type: string
        enum:
          - deltacommit
          - commit
          - replacecommit
          - rollback
          - restore
          - revert
          - savepoint
          - compaction
          - logcompaction
          - clustering
          - indexing
          - clean
          - archive
          - export
    instants_state:
      name: state
      in: query
      schema: {type: string, enum: [REQUESTED, INFLIGHT, COMPLETED]}
    instants_label: {name: label, in: query, description: A LIKE pattern, schema: {type: string}}
    instants_limit:
      name: limit
      in: query
      description: 100 by default, up to 10000
      schema: {type: integer, format: int64}
    instants_version:
      name: version
      in: query
      description: The instant that created this version; only for a table
      schema: {type: integer, format: int64}
    cursor:
      name: cursor
      in: query
      description: The next_cursor of the previous response
      schema: {type: string}
    digest:
      name: digest
      in: header
      description: Identifies the input. The transaction stores the last one that a load, its precommit or its commit gives
      schema: {type: string, pattern: '^[-_A-Za-z0-9:+]{1,95}$'}
    preemptible:
      name: preemptible
      in: header
      description: For begin and precommit. The same user may then abort the transaction with the operation preempt
      schema: {type: boolean}
    reason:
      name: reason
      in: header
      description: For abort. The timeline shows its start
      schema: {type: string}
    txn_operation:
      name: txn_operation
      in: header
      required: true
      schema: {type: string, enum: [begin, precommit, commit, abort, preempt]}
      example: begin
    txn_id:
      name: txn_id
      in: header
      description: An existing transaction
      schema: {type: integer, format: int64}
    txn_label:
      name: label
      in: header
      description: >-
        Names the transaction; reuse it for every retry. On a load with txn_id, it names that load
        within the transaction and the table. A begin without a label gets a random one.
      schema: {type: string}
    timeout:
      name: timeout
      in: header
      description: Seconds allowed until precommit or commit
      schema: {type: integer, format: int64}
    if_version:
      name: if_version
      in: header
      description: Commits only if the table is at this version, or at that of this X-Tidegate-As-Of
      schema: {type: integer, format: int64}
    commit_if_version:
      name: if_version
      in: header
      description: >-
        Commits only if each table of the transaction is at the version that it had at this time
        in microseconds, or at the precommit. With one table, it may also be a version.
      schema: {type: string, pattern: '^([0-9]+|precommit)$'}
    if_unchanged_since:
      name: if_unchanged_since
      in: header
      description: Commits only if no later version changed the same partitions; may also be a time
      schema: {type: integer, format: int64}
    if_files:
      name: if_files
      in: header
      description: Commits only if the table's list of files has this length. The list's mark and the table's id may follow, each after a colon
      schema: {type: string, pattern: '^[0-9]+(:[0-9]+){0,2}$'}
  requestBodies:
    ReadForm:
      description: Parameters that are too long for a URL; at most 16 MiB
      content:
        application/x-www-form-urlencoded:
          schema: {type: object, additionalProperties: {type: string}}
          example: where=id+IN+(1,2)

  responses:
    Error:
      description: >-
        400 malformed request, 401 wrong credentials, 403 not allowed, 404 not found, 409 conflict,
        410 expired version; retry after 429, 503 and 504.
      content:
        application/json: {schema: {$ref: '#/components/schemas/Error'}}
        text/plain: {schema: {type: string}}
    IcebergError:
      description: 401 wrong credentials, 403 not allowed, 404 not found or not exported; retry after 429 and 503.
      content:
        application/json:
          schema:
            type: object
            properties:
              error:
                type: object
                properties:
                  message: {type: string}
                  type: {type: string}
                  code: {type: integer}
    Text: {description: Plain text, content: {text/plain: {schema: {type: string}}}}
    Rows:
      description: >-
        A stream of rows. If the read fails midway, so does the transfer. JSON numbers may have 39
        digits.
      headers:
        X-Tidegate-Version:
          description: The version that was read
          schema: {type: integer, format: int64}
        X-Tidegate-As-Of:
          description: Its completion time, or a later one if the name meant another table then
          schema: {type: integer, format: int64}
        X-Tidegate-Txn-Id:
          description: The precommitted transaction that was read; there is then no version, time or token
          schema: {type: integer, format: int64}
        X-Tidegate-Base-Version:
          description: The committed version to which that transaction's rows were added
          schema: {type: integer, format: int64}
        X-Tidegate-Table-Id:
          description: For table_id
          schema: {type: integer, format: int64}
        X-Tidegate-Token: {description: Where a feed continues, schema: {type: string}}
        X-Tidegate-More: {description: The page ended before until, schema: {type: boolean}}
      content:
        application/x-ndjson: {}
        text/csv: {}
        application/vnd.apache.arrow.stream: {}
        application/vnd.apache.parquet: {}
    TransactionResult:
      description: The outcome; check `status`
      content: {application/json: {schema: {$ref: '#/components/schemas/TransactionResult'}}}
  schemas:
    Envelope:
      type: object
      properties:
        msg: {type: string}
        code: {type: integer, format: int64, description: 0 on success}
        data: {}
        count: {type: integer, format: int64, description: Always 0}
      required: [msg, code]
    Message: {type: string, description: 'What went wrong, if `code` is not 0'}
    Error:
      type: object
      properties:
        msg: {type: string}
        code: {type: integer, format: int64}
        data: {$ref: '#/components/schemas/Message'}
        count: {type: integer, format: int64}
        earliest_version: {type: integer, format: int64, description: With HTTP 410}
    TransactionState:
      type: string
      enum: [UNKNOWN, PREPARE, PRECOMMITTED, COMMITTED, VISIBLE, ABORTED]
    LoadResult:
      type: object
      properties:
        TxnId: {type: integer, format: int64}
        Label: {type: string}
        Comment: {type: string}
        TwoPhaseCommit: {type: string, enum: ['true', 'false']}
        GroupCommit: {type: boolean}
        Status:
          type: string
          enum: [Success, Publish Timeout, Label Already Exists, Fail, Unknown]
          description: Publish Timeout means committed, but not yet visible. Only _load has Unknown.
        ExistingJobStatus:
          type: string
          description: >-
            FINISHED if the earlier load committed to this table, and was not undone. For a load with
            txn_id, FINISHED means that the transaction has the rows, and still needs its commit.
        ExistingVersion: {type: integer, format: int64, description: That the earlier load made}
        ExistingTime: {type: string, description: 'When it completed, in RFC 3339'}
        ExistingRows: {type: integer, format: int64}
        ExistingBytes: {type: integer, format: int64}
        Version: {type: integer, format: int64, description: That this load has committed}
        Message: {type: string}
        NumberTotalRows: {type: integer, format: int64}
        NumberLoadedRows: {type: integer, format: int64}
        NumberFilteredRows: {type: integer, format: int64}
        NumberUnselectedRows: {type: integer, format: int64}
        Exact: {type: string, enum: ['true', allow_rounding], description: Only for an exact load}
        EmptyFieldAsNull: {type: string, enum: [values], description: Only for that value of the header}
        NumberMergedRows: {type: integer, format: int64, description: Only with report_shared_keys; a lower bound}
        SharedKey: {type: string, description: The key of one merged row}
        NumberChangedValues: {type: integer, format: int64}
        NumberExpiredRows: {type: integer, format: int64}
        NumberUnknownFields: {type: integer, format: int64}
        UnknownFieldNames: {type: string, description: 'A few, separated by commas'}
        Conversions: {type: array, items: {$ref: '#/components/schemas/Conversion'}}
        LoadBytes: {type: integer, format: int64}
        LoadTimeMs: {type: integer, format: int64}
        BeginTxnTimeMs: {type: integer, format: int64}
        StreamLoadPutTimeMs: {type: integer, format: int64}
        ReadDataTimeMs: {type: integer, format: int64}
        WriteDataTimeMs: {type: integer, format: int64}
        PrecommitTimeMs: {type: integer, format: int64, description: Only with two-phase commit}
        ReplicaWaitTimeMs: {type: integer, format: int64}
        SlowestParticipant: {type: integer, description: "Awaited longest, or 0"}
        Leader: {type: integer, description: "The coordinator that committed the load, or 0"}
        ReceiveDataTimeMs: {type: integer, format: int64}
        CommitAndPublishTimeMs: {type: integer, format: int64}
        ErrorURL: {type: string}
        InputAtFault: {type: boolean, description: "With the header files or guesses: the load failed because of its contents"}
        FirstErrorMsg: {type: string}
        status: {type: string, description: FAILED if a coordinator refused the load}
        msg: {type: string, description: The reason for that}
    Conversion:
      type: object
      properties:
        Column: {type: string}
        Change: {type: string}
        Count: {type: integer, format: int64}
        Example: {type: string}
    TransactionResult:
      type: object
      properties:
        status: {type: string, description: Success or the name of an error}
        msg: {type: string}
        txn_id: {type: string}
        label: {type: string}
        version:
          type: string
          description: That the commit made. With several tables, each has a member version.TABLE.
        ExistingJobStatus: {type: string, description: This and the following are as in LoadResult}
        ExistingVersion: {type: string}
        ExistingTime: {type: string}
        ExistingRows: {type: string}
        ExistingBytes: {type: string}
        other_loads: {type: string, description: Of an aborted transaction; those that were not replayable}
      additionalProperties: {type: string}
    StatementResult:
      type: object
      properties:
        type: {type: string, enum: [result_set, exec_status]}
        meta: {type: array, items: {$ref: '#/components/schemas/ResultColumn'}}
        data: {type: array, items: {type: array, items: {}}}
        status: {type: object}
        affected_rows: {type: integer, format: int64}
        changed_values: {type: integer, format: int64}
        expired_rows: {type: integer, format: int64}
        version: {type: integer, format: int64, description: That a write has committed}
        table_id: {type: integer, format: int64, description: Of the table that was created or altered}
        table_version: {type: integer, format: int64, description: That CREATE TABLE or ALTER TABLE has made}
        txn_id: {type: integer, format: int64}
        state: {$ref: '#/components/schemas/TransactionState'}
        label: {type: string}
        no_effect: {type: array, items: {type: string}}
        time: {type: integer, format: int64, description: Milliseconds}
    ResultColumn: {type: object, properties: {name: {type: string}, type: {type: string}}}
    QueryPlan:
      type: object
      properties:
        status: {type: integer, format: int64, description: 200 on success}
        exception: {type: string}
        opaqued_query_plan: {type: string}
        partitions:
          description: By tablet id
          type: object
          additionalProperties:
            type: object
            properties:
              routings: {type: array, items: {type: string}}
              version: {type: integer, format: int64}
    TableSchema:
      type: object
      properties:
        status: {type: integer, format: int64}
        keysType: {type: string, enum: [DUP_KEYS, UNIQUE_KEYS, AGG_KEYS]}
        properties: {type: array, items: {$ref: '#/components/schemas/Column'}}
    Column:
      type: object
      properties:
        name: {type: string}
        type: {type: string}
        comment: {type: string}
        aggregation_type: {type: string}
        precision: {type: string}
        scale: {type: string}
    RowCount:
      type: object
      properties:
        status: {type: integer, format: int64}
        size: {type: integer, format: int64, description: A key loaded twice counts twice}
    Timeline:
      type: object
      properties:
        version: {type: integer, format: int64}
        committed: {type: integer, format: int64}
        created_us: {type: integer, format: int64}
        created: {type: string}
        table_id: {type: integer, format: int64}
        from_backup: {type: boolean, description: The table was restored from a backup}
        has_unlisted_rows: {type: boolean, description: It may have copied rows of files that it does not list}
        may_have_copied_rows: {type: boolean, description: 'The same, or a named file may have brought such rows'}
        closed_us: {type: integer, format: int64}
        closed: {type: string}
        expired_us: {type: integer, format: int64}
        expired: {type: string}
        instants: {type: array, items: {$ref: '#/components/schemas/Instant'}}
        left_off: {type: boolean}
        next_cursor: {type: string}
    Instant:
      type: object
      properties:
        txn: {type: [integer, 'null'], format: int64}
        action:
          type: string
          enum:
            - deltacommit
            - commit
            - replacecommit
            - rollback
            - restore
            - revert
            - savepoint
            - compaction
            - logcompaction
            - clustering
            - indexing
            - clean
            - archive
            - export
        state: {type: string, enum: [REQUESTED, INFLIGHT, COMPLETED]}
        requested_us: {type: integer, format: int64}
        requested: {type: string}
        completed_us: {type: [integer, 'null'], format: int64}
        completed: {type: [string, 'null']}
        version: {type: [integer, 'null'], format: int64}
        lost: {type: boolean}
        undone: {type: string, enum: [reverted, restored]}
        rows: {type: integer, format: int64}
        bytes: {type: integer, format: int64, description: On one replica}
        input_bytes: {type: integer, format: int64}
        rowsets: {type: integer, format: int64}
        partition_count: {type: integer, format: int64}
        partitions: {type: array, items: {$ref: '#/components/schemas/PartitionChange'}}
        tables:
          type: array
          items: {$ref: '#/components/schemas/TableChange'}
          description: In the timeline of a database
        restored_version: {type: integer, format: int64}
        reverted_version: {type: integer, format: int64}
        label: {type: [string, 'null']}
        user: {type: [string, 'null']}
        transaction_state: {$ref: '#/components/schemas/TransactionState'}
        reason: {type: string}
        comment: {type: string, description: The header of its first load that has one}
        tables_left_off: {type: integer, format: int64, description: Beyond the first 64}
        automatic: {type: boolean}
        statistics: {$ref: '#/components/schemas/Statistics'}
    TableChange:
      type: object
      properties:
        table: {type: string}
        version: {type: [integer, 'null'], format: int64}
        lost: {type: boolean}
        undone: {type: string, enum: [reverted, restored]}
        rows: {type: integer, format: int64}
        bytes: {type: integer, format: int64, description: On one replica}
        input_bytes: {type: integer, format: int64}
        rowsets: {type: integer, format: int64}
        partition_count: {type: integer, format: int64}
        partitions: {type: array, items: {$ref: '#/components/schemas/PartitionChange'}}
    PartitionChange:
      type: object
      properties:
        name: {type: string}
        change: {type: string, enum: [written, replaced, dropped]}
        rows: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        rowsets: {type: integer, format: int64}
    Statistics:
      type: object
      properties:
        jobs: {type: integer, format: int64}
        bytes_written: {type: integer, format: int64}
        bytes_freed: {type: integer, format: int64}
        versions: {type: integer, format: int64}
        instants: {type: integer, format: int64}
    Savepoint:
      type: object
      properties:
        name: {type: string}
        version: {type: integer, format: int64}
        version_time: {type: string}
        created: {type: string}
    Savepoints:
      type: object
      properties: {savepoints: {type: array, items: {$ref: '#/components/schemas/Savepoint'}}}
    Hold:
      type: object
      properties:
        name: {type: string}
        version: {type: integer, format: int64}
        ttl: {type: integer, format: int64, description: Seconds}
        expires_in: {type: integer, format: int64, description: Seconds}
        user: {type: string, description: Who created it; empty if connector reads share it}
    AuditEvents:
      type: object
      properties:
        events:
          type: array
          items:
            type: object
            properties:
              time: {type: string}
              user: {type: string}
              address: {type: string}
              action: {type: string}
              object: {type: string}
              detail: {type: string}
              next_cursor: {type: integer, format: int64}
    Files:
      type: object
      properties:
        files:
          type: array
          items:
            type: object
            properties:
              number: {type: integer, format: int64}
              name: {type: string}
              bytes: {type: integer, format: int64}
              state: {type: string, enum: [loaded, empty, copy, imported, reverted, removed]}
              version: {type: integer, format: int64}
              time: {type: string}
              entry: {type: string}
              next_cursor: {type: integer, format: int64}
    Holds:
      type: object
      properties: {holds: {type: array, items: {$ref: '#/components/schemas/Hold'}}}
    Dropped: {type: object, properties: {dropped: {type: string}}}
    Job:
      type: object
      properties:
        state: {type: string, enum: [REQUESTED, INFLIGHT, COMPLETED]}
        instant: {$ref: '#/components/schemas/Instant'}
    CleanReport:
      type: object
      properties:
        state: {type: string, enum: [REQUESTED, INFLIGHT, COMPLETED]}
        instant: {$ref: '#/components/schemas/Instant'}
        dry_run: {type: boolean}
        earliest_version: {type: integer, format: int64}
        latest_version: {type: integer, format: int64}
        table_id: {type: integer, format: int64}
        expiring_versions: {type: integer, format: int64}
        latest_bytes: {type: integer, format: int64}
        live_bytes: {type: integer, format: int64}
        reclaimable_bytes: {type: integer, format: int64}
        unreported_replicas: {type: integer, format: int64}
        kept: {type: array, items: {$ref: '#/components/schemas/KeptVersions'}}
    KeptVersions:
      type: object
      properties:
        reason: {type: string}
        name: {type: string}
        node: {type: integer, format: int64}
        first_version: {type: integer, format: int64}
        last_version: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
    Restore:
      type: object
      properties:
        state: {type: string, enum: [INFLIGHT, COMPLETED]}
        txn: {type: integer, format: int64}
        version: {type: integer, format: int64}
        restored_version: {type: integer, format: int64}
    RecycleBin:
      type: object
      properties: {entries: {type: array, items: {$ref: '#/components/schemas/RecycleBinEntry'}}}
    RecycleBinEntry:
      type: object
      properties:
        type: {type: string, enum: [Database, Table, Partition]}
        name: {type: string}
        id: {type: integer, format: int64}
        dropped: {type: string}
        stored_bytes: {type: integer, format: int64, description: On all replicas that have reported}
        tablets: {type: integer, format: int64}
        db: {type: string}
        table: {type: string}
        user: {type: string, description: Who dropped it; empty for dynamic partitioning}
        expires_in: {type: integer, format: int64, description: Seconds}
    Recovered: {type: object, properties: {recovered: {type: string}}}
    Purged: {type: object, properties: {purged: {type: string}, id: {type: integer, format: int64}}}
    Revert:
      type: object
      properties:
        state: {type: string, enum: [COUNTING, DRY_RUN, INFLIGHT, COMPLETED]}
        version: {type: integer, format: int64}
        reverted_version: {type: integer, format: int64}
        repeated: {type: boolean}
        reverted_rows: {type: integer, format: int64}
        skipped_rows: {type: integer, format: int64}
        table_id: {type: integer, format: int64}
        inexact_rows: {type: integer, format: int64, description: Skipped rows that must be loaded again}
        skipped_keys: {type: array, items: {type: object, additionalProperties: true}}
    Tables:
      type: object
      properties:
        tables: {type: array, items: {$ref: '#/components/schemas/Table'}}
        tables_left_off: {type: integer, format: int64}
    Table:
      type: object
      properties:
        db: {type: string}
        table: {type: string}
        id: {type: integer, format: int64}
        key_model: {type: string, enum: [DUPLICATE, UNIQUE, AGGREGATE]}
        version: {type: integer, format: int64}
        earliest_version: {type: integer, format: int64}
        changed_us: {type: integer, format: int64}
        rows: {type: integer, format: int64, description: A key loaded twice counts twice}
        tablets: {type: integer, format: int64}
        replication: {type: integer, format: int64}
        stored_bytes: {type: integer, format: int64, description: Over all replicas and versions}
        largest_tablet_bytes: {type: integer, format: int64, description: Of one replica of a current tablet}
        unreported_replicas: {type: integer, format: int64, description: Missing from stored_bytes}
        replicas_behind: {type: integer, format: int64}
        replicas_offline: {type: integer, format: int64}
        tablets_low: {type: integer, format: int64, description: Under-replicated}
        tablets_without_quorum: {type: integer, format: int64, description: Their loads fail}
        tablets_degraded: {type: integer, format: int64, description: 'With a quorum, but a replica is down, full or lagging'}
        tablets_unreadable: {type: integer, format: int64}
        tablets_changing: {type: integer, format: int64, description: Yet to follow a change of replication_num}
    Freshness:
      type: object
      properties:
        due_in_s: {type: integer, format: int64, description: Absent without a deadline; 0 once it has passed}
        incomplete: {type: integer, description: The number of listed tables}
    Replication:
      type: object
      properties:
        replication_num: {type: integer, format: int64}
        mode: {type: string, enum: [default, fixed], description: The default grows with the cluster}
        tablets: {type: integer, format: int64}
        tablets_changing: {type: integer, format: int64}
        waits_for_txn: {type: integer, format: int64}
        wait_reason: {type: string, description: Names that transaction and the command that aborts it}
    Transactions:
      type: object
      properties:
        transactions: {type: array, items: {$ref: '#/components/schemas/Transaction'}}
        transactions_left_off: {type: integer, format: int64}
    Transaction:
      type: object
      properties:
        txn: {type: integer, format: int64}
        db: {type: string}
        tables: {type: array, items: {type: string}}
        label: {type: string}
        user: {type: string}
        begin_us: {type: integer, format: int64}
        state: {$ref: '#/components/schemas/TransactionState'}
        state_ms: {type: integer, format: int64, description: Time in this state}
        overwrites:
          type: array
          description: The tables that it overwrites, as a whole or in some partitions
          items: {type: object, properties: {table: {type: string}, whole: {type: boolean}}}
        running_loads: {type: integer, format: int64}
        rows: {type: integer, format: int64}
        failed: {type: boolean, description: A load failed; it can only be aborted}
    LoadStats:
      type: object
      properties:
        interval_s: {type: integer, format: int64}
        intervals:
          type: array
          items: {$ref: '#/components/schemas/LoadInterval'}
          description: Oldest first; the last is in progress
        missing_participants: {type: array, items: {type: integer, format: int64}}
    LoadInterval:
      description: The loads and reads that ended in an interval. Sizes and latency are of successful ones.
      type: object
      properties:
        start_us: {type: integer, format: int64}
        succeeded: {type: integer, format: int64}
        failed: {type: integer, format: int64}
        rows: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        p50_ms: {type: [integer, 'null'], format: int64}
        p99_ms: {type: [integer, 'null'], format: int64}
        begin_ms: {type: integer, format: int64, description: This and the next four are sums over the successful loads}
        read_ms: {type: integer, format: int64}
        write_ms: {type: integer, format: int64, description: Without replica_ms}
        replica_ms: {type: integer, format: int64}
        commit_ms: {type: integer, format: int64}
        slowest_ms: {type: integer, format: int64, description: The longest wait of one load for replicas}
        slowest_participant: {type: integer, description: 'What that load waited for, or 0'}
        reads_succeeded: {type: integer, format: int64, description: 'HTTP reads and SELECTs, without feeds and connectors'}
        reads_failed: {type: integer, format: int64}
        read_p50_us: {type: [integer, 'null'], format: int64}
        read_p99_us: {type: [integer, 'null'], format: int64}
    LoadErrors:
      type: object
      properties:
        loads: {type: array, items: {$ref: '#/components/schemas/LoadError'}}
        missing_participants: {type: array, items: {type: integer, format: int64}}
    LoadError:
      type: object
      properties:
        participant: {type: integer, format: int64, description: 0 for an aborted transaction}
        time_us: {type: integer, format: int64}
        txn: {type: integer, format: int64, description: 0 if none began}
        db: {type: string}
        table: {type: string}
        label: {type: string}
        user: {type: string}
        status: {type: string, enum: [success, publish_timeout, fail, unknown, aborted]}
        message: {type: string}
        total_rows: {type: integer, format: int64}
        filtered_rows: {type: integer, format: int64}
        stopped_early: {type: boolean, description: The counts lack the rest of the input}
        first_error: {type: string, description: The position and reason of the first bad row}
        file: {type: string, description: Of that row or of the load}
        error_file: {type: string, description: For _load_error_log}
        changed_values: {type: integer, format: int64, description: 0 unless the load succeeded}
        unknown_fields: {type: integer, format: int64, description: Ignored values; 0 unless the load succeeded}
    Session:
      type: object
      properties:
        user: {type: string}
        admin: {type: boolean}
        coordinator: {type: integer, format: int64}
    Health:
      type: object
      properties:
        online_backend_num: {type: integer, format: int64}
        total_backend_num: {type: integer, format: int64}
    Bootstrap:
      description: Placeholders for Doris clients
      type: object
      properties:
        replayedJournalId: {type: integer, format: int64}
        queryPort: {type: integer, format: int64}
        rpcPort: {type: integer, format: int64}
        arrowFlightSqlPort: {type: integer, format: int64}
        version: {type: string}
    Backends:
      type: object
      properties: {backends: {type: array, items: {$ref: '#/components/schemas/Backend'}}}
    Backend:
      type: object
      properties:
        ip: {type: string}
        http_port: {type: integer, format: int64}
        is_alive: {type: boolean}
    Frontends:
      type: object
      properties:
        columnNames: {type: array, items: {type: string}}
        rows: {type: array, items: {type: array, items: {type: string}}}
    Status:
      type: object
      properties:
        status: {type: string, enum: [ok, warning, critical]}
        loads: {$ref: '#/components/schemas/Verdict'}
        reads: {$ref: '#/components/schemas/Verdict'}
        answered_by: {type: integer, format: int64}
        leader: {type: integer, format: int64, description: 0 if there is none}
        problems: {type: array, items: {$ref: '#/components/schemas/Problem'}}
        repair:
          type: object
          description: Present while replicas are to be repaired or copied.
          required: [replicas_left]
          properties:
            replicas_left: {type: integer}
            seconds_left: {type: integer, description: An estimate from the pace so far. Absent until their number falls.}
        coordinators: {type: array, items: {$ref: '#/components/schemas/NodeCondition'}}
        participants:
          description: Empty unless the leader answered
          type: array
          items: {$ref: '#/components/schemas/NodeCondition'}
    Verdict:
      description: '`partial` means failing for some tables, or that many recent loads have failed'
      type: string
      enum: [working, partial, failing, unknown]
    NodeCondition:
      type: object
      properties:
        id: {type: integer, format: int64}
        http: {type: string}
        alive: {type: boolean}
        disk_full: {type: boolean, description: Below its reserve}
        disk_free_bytes: {type: integer, format: int64}
    Problem:
      type: object
      properties:
        name: {type: string, description: 'Stable, such as `no_leader`'}
        severity: {type: string, enum: [warning, critical]}
        reason: {type: string}
        caused_by: {type: string, description: 'The name of the problem that explains this one, if any'}
        action: {type: string, description: Commands are in backquotes}
        documentation: {type: string, description: A page in docs/operate}
        alert: {type: string, description: Its counterpart in monitoring/alerts.yml}
        nodes:
          type: array
          items:
            type: object
            properties:
              role: {type: string, enum: [coordinator, participant]}
              id: {type: integer, format: int64}
              http: {type: string}
              condition: {type: string, enum: [running, down, unreachable, full, lagging, verifying, incomplete, no_zone, critical_zone]}
        tables:
          description: At most 20
          type: array
          items:
            type: object
            properties:
              db: {type: string}
              table: {type: string}
              name: {type: string, description: Of the transaction or job that has the problem}
              label: {type: string, description: Of the transaction}
              detail: {type: string, description: 'For people, such as when the transaction expires'}
        tables_left_off: {type: integer, format: int64}
    Cluster:
      type: object
      properties:
        answered_by: {type: integer, format: int64}
        coordinators: {type: array, items: {$ref: '#/components/schemas/CoordinatorStatus'}}
        cluster: {$ref: '#/components/schemas/LeaderStatus'}
    CoordinatorStatus:
      type: object
      properties:
        id: {type: integer, format: int64}
        http: {type: string}
        rpc: {type: string}
        alive: {type: boolean}
        leads: {type: boolean}
        leader: {type: integer, format: int64}
        term: {type: integer, format: int64}
        applied_index: {type: integer, format: int64}
        cluster_uuid: {type: string}
        disk_full: {type: boolean, description: Below its reserve}
        disk_free_bytes: {type: integer, format: int64}
        version: {type: string, description: Of the program; empty if unknown}
        zone: {type: string, description: Empty if it has none}
        verdict: {type: string, enum: [ok, node_slow, link_down, disk_stalled]}
        sync_us: {type: integer, format: int64, description: 0 if unknown}
        round_trip_us: {type: integer, format: int64, description: 0 if unknown}
    LeaderStatus:
      description: Null without a leader
      type: [object, 'null']
      properties:
        cluster_uuid: {type: string}
        leader: {type: integer, format: int64}
        term: {type: integer, format: int64}
        applied_index: {type: integer, format: int64}
        closed_us: {type: integer, format: int64}
        participants: {type: array, items: {$ref: '#/components/schemas/ParticipantStatus'}}
        replicas_behind: {type: integer, format: int64}
        transactions: {$ref: '#/components/schemas/TransactionCounts'}
        tables: {type: array, items: {$ref: '#/components/schemas/TableStatus'}}
        tables_left_off: {type: integer, format: int64}
    ParticipantStatus:
      type: object
      properties:
        id: {type: integer, format: int64}
        http: {type: string}
        rpc: {type: string}
        alive: {type: boolean}
        epoch: {type: integer, format: int64}
        heard_ms_ago: {type: [integer, 'null'], format: int64}
        live_loads: {type: integer, format: int64}
        disk_free_bytes: {type: integer, format: int64}
        disk_total_bytes: {type: integer, format: int64}
    TransactionCounts:
      type: object
      properties:
        open: {type: integer, format: int64}
        publishing: {type: integer, format: int64}
        finished: {type: integer, format: int64}
    TableStatus:
      type: object
      properties:
        db: {type: string}
        table: {type: string}
        id: {type: integer, format: int64}
        buckets: {type: integer, format: int64}
        replication: {type: integer, format: int64}
        version: {type: integer, format: int64}
        published: {type: integer, format: int64, description: The last version that a quorum has bound}
        committed: {type: integer, format: int64}
        rows: {type: integer, format: int64}
        replicas_behind: {type: integer, format: int64}
        replicas_catching: {type: integer, format: int64}
    Participants:
      type: object
      properties:
        nodes: {type: array, items: {$ref: '#/components/schemas/Participant'}}
        tablets_moving: {type: integer, format: int64}
        moves_wait_for_txn: {type: [integer, 'null'], format: int64}
        moves_wait_reason: {type: string, description: Names that transaction and the command that aborts it}
        tablets_low: {type: integer, format: int64, description: Under-replicated}
        replicas_behind: {type: integer, format: int64}
    Participant:
      type: object
      properties:
        id: {type: integer, format: int64}
        http: {type: string}
        rpc: {type: string}
        zone: {type: string}
        version: {type: string, description: Of the program; empty if unknown}
        feature_level: {type: integer, format: int64}
        alive: {type: boolean}
        silent_ms: {type: integer, format: int64}
        state: {type: string, enum: [active, draining, decommissioned]}
        tablets: {type: integer, format: int64}
        behind: {type: integer, format: int64}
        joining: {type: integer, format: int64}
        waits_for_txn: {type: [integer, 'null'], format: int64}
        live_loads: {type: integer, format: int64}
        disk_free_bytes: {type: integer, format: int64}
        disk_total_bytes: {type: integer, format: int64}
        disk_full: {type: boolean, description: It has no space for loads}
        placement_error: {type: [string, 'null']}
        verdict: {type: string, enum: [ok, disk_stalled, link_down, slow_disk, slow_link, pauses, disk_pauses, late_writes]}
        sync_us: {type: integer, format: int64, description: A recent sync or one that hangs; 0 if there was none.}
        round_trip_us: {type: integer, format: int64, description: The median to the other participants; 0 if unknown.}
    ParticipantState:
      type: object
      properties:
        id: {type: integer, format: int64}
        state: {type: string, enum: [active, draining, decommissioned, dropped]}
    Coordinators:
      type: object
      properties:
        leader: {type: integer, format: int64}
        log_index: {type: integer, format: int64}
        next_id: {type: integer, format: int64}
        coordinators: {type: array, items: {$ref: '#/components/schemas/Coordinator'}}
    Coordinator:
      type: object
      properties:
        id: {type: integer, format: int64}
        http: {type: string}
        rpc: {type: string}
        raft: {type: string}
        zone: {type: string, description: 'Empty if it has none, or has not responded yet'}
        standing: {type: string, enum: [joins, votes, leaves]}
        role: {type: string, enum: [none, spare, standby, voter]}
        alive: {type: boolean}
        leads: {type: boolean}
        log_index: {type: integer, format: int64}
        clock_ahead_us: {type: integer, format: int64}
        disk: {type: string, enum: [free, reserve, full]}
        sync_us: {type: integer, format: int64, description: A recent write to its Raft log; 0 if there were too few.}
        round_trip_us: {type: integer, format: int64, description: The median to the other nodes; 0 if unknown.}
    StateHash:
      type: object
      properties: {applied_index: {type: integer, format: int64}, state_hash: {type: string}}
    Tablets:
      type: object
      properties:
        tablets: {type: array, items: {$ref: '#/components/schemas/Tablet'}}
        tablets_left_off: {type: integer, format: int64}
    Tablet:
      type: object
      properties:
        tablet: {type: integer, format: int64}
        db: {type: string}
        table: {type: string}
        in_recycle_bin: {type: boolean}
        partition: {type: string}
        bucket: {type: integer, format: int64}
        version: {type: integer, format: int64}
        digest: {type: [string, 'null']}
        disputed: {type: boolean}
        replicas: {type: array, items: {$ref: '#/components/schemas/Replica'}}
    Replica:
      type: object
      properties:
        participant: {type: integer, format: int64}
        standing: {type: string, enum: [good, behind, catching]}
        lacks_from: {type: integer, format: int64}
    LostTablets:
      type: object
      properties: {tablets: {type: array, items: {$ref: '#/components/schemas/LostTablet'}}}
    LostTablet:
      type: object
      properties:
        tablet: {type: integer, format: int64}
        kept_version: {type: integer, format: int64}
        last_version: {type: integer, format: int64}
        lost: {type: boolean}
        changes_through: {type: integer, format: int64}
        first_bulk_version: {type: integer, format: int64}
        last_bulk_version: {type: integer, format: int64}
        keys: {$ref: '#/components/schemas/KeyRange'}
    KeyRange: {type: object, properties: {first: {type: string}, last: {type: string}}}
    LocalTablets:
      type: object
      properties:
        tablets: {type: array, items: {$ref: '#/components/schemas/LocalTablet'}}
        more: {type: boolean}
    LocalTablet:
      type: object
      properties:
        tablet: {type: integer, format: int64}
        version: {type: integer, format: int64}
        digest: {type: string}
    Rowsets:
      type: object
      properties:
        bound: {type: integer, format: int64}
        sealed: {type: integer, format: int64}
        open: {type: integer, format: int64}
        dropping: {type: integer, format: int64}
        missing: {type: integer, format: int64}
        leaked: {type: integer, format: int64}
        rowsets: {type: array, items: {$ref: '#/components/schemas/Rowset'}}
        more: {type: boolean}
    Rowset:
      type: object
      properties:
        tablet: {type: integer, format: int64}
        rowset: {type: integer, format: int64}
        txn: {type: integer, format: int64}
        standing: {type: string, enum: [bound, sealed, open, dropping, missing, leaked]}
    Scrub:
      type: object
      properties:
        under_way: {type: boolean}
        tablet: {type: integer, format: int64}
        passes: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        rowsets: {type: integer, format: int64}
        damaged: {type: integer, format: int64}
        last_pass_ms: {type: integer, format: int64}
        last_pass_bytes: {type: integer, format: int64}
    BackupPiece:
      type: object
      properties:
        base64: {type: string, description: Part of the plan's JSON text}
    BackupPlan:
      type: object
      properties:
        pieces: {type: integer, description: 'If present, get the plan from `_backup_piece`'}
        cluster: {type: integer, format: int64}
        next_object: {type: integer, format: int64}
        id: {type: integer, format: int64}
        database: {type: string}
        time_us: {type: integer, format: int64}
        first_txn: {type: integer, format: int64}
        next_txn: {type: integer, format: int64}
        unfinished: {type: array, items: {type: string}, description: Labels}
        views:
          type: array
          description: Absent if there are none
          items:
            type: object
            properties:
              name: {type: string}
              record: {type: string, description: For `_view`}
        routine_loads:
          type: array
          description: The properties with which each job continues from this instant
          items:
            type: object
            properties:
              name: {type: string}
              kafka_topic: {type: string}
              kafka_partitions: {type: string}
              kafka_offsets: {type: string}
        tables: {type: array, items: {$ref: '#/components/schemas/BackupTable'}}
    ClusterBackupPlan:
      type: object
      properties:
        pieces: {type: integer, description: 'If present, get the plan from `_backup_piece`'}
        cluster: {type: integer, format: int64}
        next_object: {type: integer, format: int64}
        next_txn: {type: integer, format: int64}
        time_us: {type: integer, format: int64}
        time_zone: {type: string}
        requested_by: {type: string}
        users: {type: array, items: {$ref: '#/components/schemas/BackupUser'}}
        databases: {type: array, items: {$ref: '#/components/schemas/BackupPlan'}}
        jobs:
          type: array
          items:
            type: object
            properties:
              database: {type: string}
              name: {type: string}
              kind: {type: string, enum: [Routine Load, Broker Load]}
              lacks: {type: string, description: Which credentials the restored job needs}
              record: {type: string, description: Its definition and offsets; opaque}
        without_credentials: {type: boolean}
    BackupUser:
      type: object
      properties:
        name: {type: string}
        password_hash: {type: string}
        grants:
          type: array
          items:
            type: object
            properties:
              database: {type: string, description: Empty for all}
              table: {type: string, description: Empty for all}
              privileges: {type: array, items: {type: string}}
    BackupTable:
      type: object
      properties:
        name: {type: string}
        id: {type: integer, format: int64}
        row_estimate: {type: integer, format: int64}
        version: {type: integer, format: int64}
        version_us: {type: integer, format: int64}
        replication_num: {type: integer, format: int64}
        replication_grows: {type: boolean, description: Present if the table has the default}
        has_tombstones: {type: boolean}
        feature_level: {type: integer, description: The lowest that can store the definition}
        timestamp_zone: {type: string, description: The cluster's zone if TIMESTAMP values depend on it}
        freshness: {type: object, description: For `_freshness`; present if a writer has declared on the table}
        definition: {type: string}
        properties: {type: string}
        dynamic_properties: {type: string}
        record: {type: string, description: For `_table`}
        problem: {type: string, description: Present if the table cannot be backed up}
        partitions: {type: array, items: {$ref: '#/components/schemas/BackupPartition'}}
        partitions_query: {type: string, description: For `_backup_partitions`}
        partition_record: {type: string, description: Follows `record` and a space in `_table`}
    BackupPartition:
      type: object
      properties:
        fingerprint: {type: string, description: Equal ones mean equal rows; absent if unknown}
        id: {type: integer, format: int64}
        name: {type: string}
        written_version: {type: integer, format: int64}
        definition: {type: string}
    Labels:
      type: object
      properties:
        next_txn: {type: integer, format: int64}
        labels: {type: array, items: {type: string}}
        tables:
          type: array
          description: For each label, the ids of the tables that it wrote
          items: {type: array, items: {type: integer, format: int64}}
