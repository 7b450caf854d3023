/* SPDX-License-Identifier: Apache-2.0 */
/* The target of an INSERT or a relative: which columns it writes, and with what kind of load. The
 * functions block, and report errors in work->ctx. */
#ifndef TG_PARTICIPANT_SQL_INSERTION_H
#define TG_PARTICIPANT_SQL_INSERTION_H

#include "participant/sql/row_sink.h"

/* It must not move. */
struct insertion {
    struct sql_work *work;
    struct sql_context *ctx;
    const struct sql_statement *statement;
    const struct sql_insert_statement *insert;
    struct sql_table table;
    const struct schema *schema; /* once the table is open */
    uint32_t count;
    uint32_t indexes[COLUMNS_MAX];   /* of the columns that are written */
    struct row_sink_options options; /* may be changed until insertion_start() */
    struct row_sink *sink;
    char notes[SQL_NOTES_BYTES]; /* as in msg_sql_reply */
};

/* Takes the options from the statement and the session. */
void insertion_init(struct insertion *in, struct sql_work *work,
                    const struct sql_statement *statement, const char *label);
bool insertion_open_table(struct insertion *in);
bool insertion_add_column(struct insertion *in, const char *name);
/* Adds the statement's columns, or all if it lists none. */
bool insertion_add_columns(struct insertion *in);
/* Opens the sink, unless the statement asks for something that a load cannot do to this table. */
bool insertion_start(struct insertion *in);
/* Commits unless there is an error, and frees everything but `table`. */
bool insertion_finish(struct insertion *in, struct msg_sql_reply *reply);

/* Opens table.times, once the zone of the statement is final. */
void insertion_open_times(struct insertion *in);
/* After that: fails unless the nth written column can take a value with these expr_zones. */
void insertion_check_zones(struct insertion *in, uint32_t n, uint8_t zones);

#endif
