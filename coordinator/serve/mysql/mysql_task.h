/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that take several steps: those that prepare or execute a statement, a query that may have several
 * statements, and those that stand for a statement. A task tells its session what to run next, and writes the
 * responses that are not a statement's own. No I/O. One thread uses it at a time. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_TASK_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_TASK_H

#include "coordinator/serve/mysql/mysql_prepared.h"
#include "coordinator/serve/statement/sql_call.h"

enum mysql_step {
    MYSQL_STEP_NONE,
    MYSQL_STEP_WORK,    /* call mysql_task_work on another thread than the loop's */
    MYSQL_STEP_RUN,     /* run the text as a query */
    MYSQL_STEP_DESCRIBE /* start the text, and pass its result to mysql_task_columns and _described */
};

/* All zero is idle. */
struct mysql_task {
    struct mysql_prepared prepared; /* outlives commands */
    struct mysql_request request;
    bool is_active;
    /* Private. */
    enum mysql_command command;
    bool has_several, has_worked, has_started, has_responded, is_interrupted;
    bool has_other_db;
    char db[NAME_BYTES]; /* the session's, while a statement runs in that of its PREPARE */
    char table[NAME_BYTES], wildcard[NAME_BYTES];
};

/* Copies the argument. Returns false if the command needs no task. `has_several` is
 * CLIENT_MULTI_STATEMENTS. */
bool mysql_task_begin(struct mysql_task *task, enum mysql_command command, struct slice argument,
                      bool has_several, const struct sql_session *session);
/* Call while the task is active, whenever the previous step has ended. The text is valid until the next
 * call. */
enum mysql_step mysql_task_next(struct mysql_task *task, struct sql_session *session,
                                struct mysql_status status, struct mysql_writer *out,
                                struct slice *text);
void mysql_task_work(struct mysql_task *task);
/* Starts no further statement. Unlike the other functions, this may be called during mysql_task_work. */
void mysql_task_interrupt(struct mysql_task *task);
void mysql_task_close(struct mysql_task *task);

void mysql_task_columns(struct mysql_task *task, const struct sql_column *columns, uint32_t count,
                        struct mysql_status status, struct mysql_writer *out);
void mysql_task_described(struct mysql_task *task, const struct sql_outcome *outcome,
                          struct mysql_status status, struct mysql_writer *out);
/* The name under which the client expects a column of the running statement. */
const char *mysql_task_column_name(const struct mysql_task *task, uint32_t index, uint32_t count,
                                   const char *name);

#endif
