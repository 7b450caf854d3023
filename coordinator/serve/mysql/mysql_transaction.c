/* SPDX-License-Identifier: Apache-2.0 */
/* A transaction must commit all statements that the client saw succeed, and nothing of the others.
 *
 * If it is not known whether a participant has taken a statement, or earlier ones are lost, all writes are
 * discarded. The client may overlook that error, so later writes and the commit fail too, until it ends the
 * transaction. Nothing here survives a crash; the participant then aborts, because it hears nothing. */
#include "coordinator/serve/mysql/mysql_transaction.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/serve/mysql/mysql_packet.h"
#include "sql/expr/sql_lexer.h"
#include "sql/parser/variables.h"

enum { DBT_LINE_BYTES_MAX = 128 * 1024 }; /* to search; a line may name every column */

struct mysql_savepoint {
    char name[LABEL_BYTES];
    uint64_t statements; /* that had written before it */
};

__attribute__((format(printf, 2, 3))) static struct mysql_verdict say(enum mysql_error error,
                                                                      const char *format, ...)
{
    struct mysql_verdict verdict = {.error = error};
    va_list args;

    va_start(args, format);
    tg_vfail(&verdict.msg, 0, format, args);
    va_end(args);
    return verdict;
}

static struct mysql_verdict proceed(enum sql_txn_step step)
{
    return (struct mysql_verdict){.step = step};
}

/* ---- State ---- */

static bool has_autocommit(const struct mysql_transaction *t)
{
    return variables_number(t->sql, "autocommit") != 0;
}

static bool spans_statements(const struct mysql_transaction *t)
{
    return t->is_explicit || !has_autocommit(t);
}

static bool has_writes(const struct mysql_transaction *t)
{
    return t->sql->transaction.id[0] != '\0';
}

static bool is_lost(const struct mysql_transaction *t)
{
    return t->loss.text[0] != '\0';
}

static bool is_serializable(const char *isolation)
{
    return strcasecmp(isolation, "SERIALIZABLE") == 0;
}

static bool is_repeatable(const char *isolation)
{
    return strcasecmp(isolation, "REPEATABLE-READ") == 0 || is_serializable(isolation);
}

static struct transaction_mode mode_of(const struct mysql_transaction *t)
{
    struct transaction_mode mode = t->mode;

    if (mode.read_only == NULL)
        mode.read_only = variables_number(t->sql, "transaction_read_only") != 0 ? "1" : "0";
    if (mode.isolation == NULL) {
        const char *level = variables_text(t->sql, "transaction_isolation");

        mode.isolation = is_serializable(level) ? "SERIALIZABLE"
                         : is_repeatable(level) ? "REPEATABLE-READ"
                                                : "READ-COMMITTED";
    }
    return mode;
}

static bool is_read_only(const struct mysql_transaction *t)
{
    return mode_of(t).read_only[0] == '1';
}

static void override_mode(struct transaction_mode *mode, struct transaction_mode with)
{
    if (with.isolation != NULL)
        mode->isolation = with.isolation;
    if (with.read_only != NULL)
        mode->read_only = with.read_only;
}

static void mark_started(struct mysql_transaction *t)
{
    t->mode = mode_of(t);
    t->is_started = true;
}

static void forget_writes(struct mysql_transaction *t)
{
    const uint64_t snapshot_us = t->sql->transaction.snapshot_us;

    t->sql->transaction = (struct sql_transaction){.snapshot_us = snapshot_us};
}

static void discard_writes(struct mysql_transaction *t)
{
    if (has_writes(t))
        t->host.discard(t->host.data, t->sql);
    forget_writes(t);
}

static void forget_reads(struct mysql_transaction *t)
{
    struct read_set *reads = &t->sql->reads;

    if (reads->reservation != 0)
        t->host.release(t->host.data, reads->reservation);
    (reads->is_carried ? read_set_carry : read_set_close)(reads);
}

/* As in MySQL, locks outlast a transaction. */
static void end(struct mysql_transaction *t)
{
    const uint64_t snapshot_us = t->lock == MYSQL_LOCKED_READ ? t->sql->transaction.snapshot_us : 0;
    /* After DDL, SELECTs stay checked even if SERIALIZABLE was chosen only for this transaction. */
    const bool stays_serializable =
        t->sql->reads.is_carried && is_serializable(mode_of(t).isolation) &&
        !is_serializable(variables_text(t->sql, "transaction_isolation"));

    TG_CHECK(!has_writes(t));
    if (t->lock != MYSQL_LOCKED_WRITE)
        forget_reads(t);
    free(t->savepoints);
    t->sql->transaction = (struct sql_transaction){.snapshot_us = snapshot_us};
    *t = (struct mysql_transaction){.sql = t->sql,
                                    .host = t->host,
                                    .is_dbt = t->is_dbt,
                                    .mode.isolation = stays_serializable ? "SERIALIZABLE" : NULL,
                                    .lock = t->lock,
                                    .has_lock_failed = t->has_lock_failed,
                                    .rename = t->rename};
}

static void unlock_and_end(struct mysql_transaction *t)
{
    t->lock = MYSQL_UNLOCKED;
    t->sql->reads.is_carried = false;
    end(t);
}

void mysql_transaction_reset(struct mysql_transaction *t)
{
    discard_writes(t);
    unlock_and_end(t);
    t->is_dbt = false;
}

/* Returns whether `part` is at the start of `text`, and if so removes it. */
static bool take(struct slice *text, const char *part)
{
    const size_t len = strlen(part);

    if (text->len < len || memcmp(text->data, part, len) != 0)
        return false;
    *text = slice_of(text->data + len, text->len - len);
    return true;
}

/* The default comment is the first or the last line. A last line with a quote may start within a string. */
static bool has_dbt_comment(struct slice text)
{
    static const char COMMENT[] = "/* {\"app\": \"dbt\"";
    const size_t len = MIN(text.len, (size_t)DBT_LINE_BYTES_MAX);
    const uint8_t *end = text.data + text.len;
    const uint8_t *newline = memrchr(end - len, '\n', len);

    if (take(&text, COMMENT))
        return true;
    if (newline == NULL)
        return false;
    struct slice line = slice_of(newline + 1, (size_t)(end - newline - 1));
    return take(&line, COMMENT) && memchr(line.data, '\'', line.len) == NULL;
}

/* A seed's INSERT has no comment, but the exact layout of dbt's template, whatever `query-comment` is. */
static bool is_dbt_seed(struct slice text)
{
    static const char VALUES[] = ") values\n          (";

    if (!take(&text, "\n          insert into `"))
        return false;
    const uint8_t *values =
        memmem(text.data, MIN(text.len, (size_t)DBT_LINE_BYTES_MAX), VALUES, strlen(VALUES));
    return values != NULL && memmem(text.data, (size_t)(values - text.data), "`.`", 3) != NULL;
}

static bool is_truncate(struct slice text)
{
    struct sql_lexer lexer;

    sql_lexer_open(&lexer, (const char *)text.data, MIN(text.len, (size_t)DBT_LINE_BYTES_MAX),
                   NULL);
    const bool found = sql_lexer_is(&lexer, "TRUNCATE");
    sql_lexer_close(&lexer);
    return found;
}

/* Doris ignores autocommit, and dbt's adapter relies on that: its driver turns autocommit off, and
 * it never sends COMMIT. The rollback at the disconnect would lose rows that dbt has reported as
 * loaded. Only the text identifies dbt, so a match may refuse a statement but never commits one.
 * A seed starts with TRUNCATE, which is refused too, so that the table keeps its rows. */
struct mysql_verdict mysql_transaction_check_dbt(struct mysql_transaction *t,
                                                 const struct session_statement *statement,
                                                 struct slice text)
{
    t->is_dbt |= text.len > 0 && has_dbt_comment(text);
    if (t->is_explicit || has_autocommit(t) ||
        !(t->is_dbt || (t->follows_ddl && is_dbt_seed(text))) ||
        !(statement->commits_first ? is_truncate(text)
                                   : statement->effect == STATEMENT_WRITES_ROWS))
        return proceed(SQL_TXN_NONE);
    return say(ER_NOT_SUPPORTED_YET,
               "could not write: autocommit is off, and the statement seems to come from dbt, "
               "which never commits; in dbt_project.yml, give seeds, models and snapshots "
               "+pre-hook: \"SET autocommit = 1\"; elsewhere, run that statement or BEGIN first");
}

/* A view has no rows to lose. NULL matches any name. */
static const char *find_read(const struct read_set *reads, const char *db, const char *table)
{
    for (uint32_t i = 0; i < reads->count; i++) {
        const struct read_set_entry *read = &reads->tables[i];

        if (read->table != 0 && read->version != VERSION_NOT_READ &&
            (db == NULL || strcmp(read->db, db) == 0) &&
            (table == NULL || strcmp(read->name, table) == 0))
            return read->name;
    }
    return NULL;
}

struct ddl_scan {
    bool is_too_long;
    bool removes_rows;
    bool removes_anything;  /* also a name, a column or a view */
    const char *read_table; /* one in the session's reads that the statement may name, or NULL */
};

/* Only the leader parses DDL, so any word may be a name. A statement that is too long to scan on the
 * loop may do anything. */
static struct ddl_scan scan_ddl(const struct sql_session *sql, struct slice text)
{
    struct sql_lexer lexer;
    struct ddl_scan scan = {0};
    char word[NAME_BYTES] = "", db[NAME_BYTES] = ""; /* the previous token; the last qualifier */

    sql_lexer_open(&lexer, (const char *)text.data, text.len, NULL);
    const bool creates = sql_lexer_is(&lexer, "CREATE"), renames = sql_lexer_is(&lexer, "RENAME");
    const bool replaces_all = statement_word_matches(&lexer, "TRUNCATE|RESTORE|REVERT");
    const bool is_long = !creates && text.len > SESSION_SET_BYTES_MAX;
    bool is_about_db = false;

    if (is_long)
        scan = (struct ddl_scan){true, true, true, find_read(&sql->reads, NULL, NULL)};
    for (; !creates && !is_long && lexer.err == 0 && lexer.token.kind != SQL_END;
         sql_lexer_step(&lexer)) {
        const char *token = lexer.token.text;
        const bool drops = strcasecmp(word, "DROP") == 0;

        is_about_db |= (drops || strcasecmp(word, "ALTER") == 0) &&
                       statement_word_matches(&lexer, "DATABASE|SCHEMA");
        scan.removes_rows |=
            replaces_all || (renames && sql_lexer_is(&lexer, ",")) ||
            (is_about_db && (drops || sql_lexer_is(&lexer, "RENAME"))) ||
            (strcasecmp(word, "TRUNCATE") == 0 && sql_lexer_is(&lexer, "PARTITION")) ||
            (drops && statement_word_matches(&lexer, "TABLE|TABLES|PARTITION")) ||
            (strcasecmp(word, "REPLACE") == 0 && sql_lexer_is(&lexer, "WITH"));
        scan.removes_anything |= scan.removes_rows || sql_lexer_is(&lexer, "RENAME") ||
                                 (drops && !statement_word_matches(&lexer, "INDEX|KEY|DEFAULT"));
        if (sql_lexer_is(&lexer, "."))
            memcpy(db, word, sizeof db);
        if (scan.read_table == NULL)
            scan.read_table = is_about_db ? find_read(&sql->reads, token, NULL)
                                          : find_read(&sql->reads, db, token);
        if (scan.read_table == NULL && strcmp(word, ".") != 0)
            scan.read_table = find_read(&sql->reads, sql->db, token);
        snprintf(word, sizeof word, "%s", token);
    }
    sql_lexer_close(&lexer);
    return scan;
}

static void take_name(struct sql_lexer *lexer, const char *db, struct mysql_table_name *table)
{
    snprintf(table->db, sizeof table->db, "%s", db);
    for (;;) {
        snprintf(table->name, sizeof table->name, "%s", lexer->token.text);
        sql_lexer_step(lexer);
        if (!sql_lexer_take(lexer, "."))
            return;
        memcpy(table->db, table->name, sizeof table->db);
    }
}

/* The grammar has two forms: RENAME TABLE a TO b, and ALTER TABLE a RENAME TO b. */
static struct mysql_rename scan_rename(const struct sql_session *sql, struct slice text)
{
    struct mysql_rename rename = {0};
    struct sql_lexer lexer;

    sql_lexer_open(&lexer, (const char *)text.data, MIN(text.len, (size_t)SESSION_SET_BYTES_MAX),
                   NULL);
    const bool renames = sql_lexer_take(&lexer, "RENAME");
    if ((renames || sql_lexer_take(&lexer, "ALTER")) &&
        (sql_lexer_take(&lexer, "TABLE") || sql_lexer_take(&lexer, "TABLES"))) {
        take_name(&lexer, sql->db, &rename.from);
        if (renames || (sql_lexer_take(&lexer, "RENAME") &&
                        !statement_word_matches(&lexer, "COLUMN|INDEX|KEY|PARTITION"))) {
            (void)(sql_lexer_take(&lexer, "TO") || sql_lexer_take(&lexer, "AS"));
            take_name(&lexer, rename.from.db, &rename.to);
        }
    }
    sql_lexer_close(&lexer);
    return rename;
}

static void follow_rename(struct read_set *reads, const struct mysql_rename *rename)
{
    for (uint32_t i = 0; rename->to.name[0] != '\0' && i < reads->count; i++) {
        struct read_set_entry *read = &reads->tables[i];

        if (strcmp(read->db, rename->from.db) == 0 && strcmp(read->name, rename->from.name) == 0) {
            memcpy(read->db, rename->to.db, sizeof read->db);
            memcpy(read->name, rename->to.name, sizeof read->name);
        }
    }
}

/* DDL is a log entry of its own, without a read set. If the implicit commit checked the reads instead,
 * a load could still commit between the two. */
struct mysql_verdict mysql_transaction_check_ddl(struct mysql_transaction *t,
                                                 const struct session_statement *statement,
                                                 struct slice text)
{
    const struct read_set *reads = &t->sql->reads;

    t->rename.to.name[0] = '\0';
    if (!statement->commits_first || reads->count == 0 || is_lost(t))
        return proceed(SQL_TXN_NONE);
    const struct ddl_scan scan = scan_ddl(t->sql, text);

    if (t->lock == MYSQL_LOCKED_WRITE && scan.removes_anything && read_set_needs_check(reads))
        return say(ER_NOT_SUPPORTED_YET,
                   "could not run the statement after reads under LOCK TABLES: the lock does not "
                   "block other writers, and only INSERT, UPDATE and DELETE detect their changes; "
                   "use one of those, or UNLOCK TABLES first");
    if (scan.is_too_long && scan.read_table != NULL)
        return say(ER_NOT_SUPPORTED_YET,
                   "could not run DDL of over %d bytes after the transaction has read table '%s', "
                   "because it might remove rows that others have written since; use DELETE, or "
                   "COMMIT first",
                   SESSION_SET_BYTES_MAX, scan.read_table);
    if (scan.removes_rows && scan.read_table != NULL)
        return say(ER_NOT_SUPPORTED_YET,
                   "could not remove the rows of table '%s': the transaction has read the table, "
                   "and this statement cannot detect rows that others have written since; use "
                   "DELETE, or COMMIT first",
                   scan.read_table);
    if (scan.removes_rows && reads->is_incomplete)
        return say(ER_NOT_SUPPORTED_YET,
                   "could not remove rows: the transaction has read more than %d tables, which is "
                   "too many to check; end it first",
                   READ_SET_TABLES_MAX);
    t->rename = scan_rename(t->sql, text);
    return proceed(SQL_TXN_NONE);
}

uint16_t mysql_transaction_flags(const struct mysql_transaction *t)
{
    uint16_t flags = 0;

    if (has_autocommit(t))
        flags |= MYSQL_STATUS_AUTOCOMMIT;
    /* Some drivers send COMMIT only with this flag, and the next user's writes would be checked otherwise. */
    if (t->is_started || (t->sql->reads.is_carried && t->sql->reads.count > 0))
        flags |= MYSQL_STATUS_IN_TRANSACTION;
    if (t->is_started && is_read_only(t))
        flags |= MYSQL_STATUS_READ_ONLY;
    return flags;
}

static struct mysql_verdict refuse_lost(const struct mysql_transaction *t)
{
    return say(ER_ROLLBACK_ONLY,
               "the transaction was rolled back; use ROLLBACK and repeat it. The cause was: %.400s",
               t->loss.text);
}

/* ---- Savepoints ---- */

static struct mysql_savepoint *find_savepoint(const struct mysql_transaction *t, const char *name)
{
    for (uint32_t i = 0; i < t->savepoint_count; i++)
        if (strcasecmp(t->savepoints[i].name, name) == 0)
            return &t->savepoints[i];
    return NULL;
}

static struct mysql_verdict add_savepoint(struct mysql_transaction *t, const char *name)
{
    struct mysql_savepoint *old = find_savepoint(t, name);

    if (!spans_statements(t))
        return proceed(SQL_TXN_NONE);
    if (old != NULL)
        memmove(old, old + 1, (size_t)(t->savepoints + --t->savepoint_count - old) * sizeof *old);
    if (t->savepoint_count == MYSQL_SAVEPOINTS_MAX)
        return say(ER_OUT_OF_RESOURCES, "the transaction has %d savepoints; release some",
                   MYSQL_SAVEPOINTS_MAX);
    t->savepoints = tg_must_reallocarray(t->savepoints, t->savepoint_count + 1u, sizeof *old);
    struct mysql_savepoint *added = &t->savepoints[t->savepoint_count++];
    snprintf(added->name, sizeof added->name, "%s", name);
    added->statements = t->sql->transaction.statements;
    return proceed(SQL_TXN_NONE);
}

static struct mysql_verdict return_to_savepoint(struct mysql_transaction *t,
                                                const struct transaction_statement *statement)
{
    const struct mysql_savepoint *found = find_savepoint(t, statement->name);
    const bool rolls_back = statement->verb == TRANSACTION_ROLLBACK_TO;

    if (found == NULL)
        return say(ER_SP_DOES_NOT_EXIST, "SAVEPOINT %s does not exist", statement->name);
    if (rolls_back && found->statements == 0 && has_writes(t)) {
        t->must_take_label = t->label[0] != '\0';
        return proceed(SQL_TXN_ROLLBACK);
    }
    if (rolls_back && found->statements != t->sql->transaction.statements) {
        tg_fail(&t->loss, TG_UNSUPPORTED,
                "could not roll back to savepoint %s, which has writes before and after it",
                statement->name);
        discard_writes(t);
        return say(ER_NOT_SUPPORTED_YET, "the transaction was rolled back: %.400s; use ROLLBACK",
                   t->loss.text);
    }
    t->savepoint_count = (uint32_t)(found - t->savepoints) + rolls_back;
    return proceed(SQL_TXN_NONE);
}

/* ---- Statements that control the transaction ---- */

/* As in MySQL, this releases the locks, so UNLOCK TABLES may never come. The read set of a WRITE lock
 * therefore passes to the new transaction, and ends with it. */
static void begin(struct mysql_transaction *t, struct transaction_mode mode)
{
    if (t->lock == MYSQL_LOCKED_READ)
        t->lock = MYSQL_UNLOCKED;
    t->sql->reads.is_carried = false;
    end(t);
    t->lock = MYSQL_UNLOCKED;
    t->mode = mode;
    t->is_explicit = true;
    mark_started(t);
}

/* BEGIN may end a lost transaction: if it failed, each later statement would commit by itself. */
static struct mysql_verdict admit_begin(struct mysql_transaction *t,
                                        const struct transaction_statement *statement)
{
    struct transaction_mode mode = {0};
    struct mysql_verdict verdict = {0};

    if (has_writes(t))
        return proceed(SQL_TXN_COMMIT);
    if (is_lost(t))
        verdict = say(0, "the previous transaction was rolled back: %.400s", t->loss.text);
    if (!t->is_started)
        mode = t->mode;
    override_mode(&mode, statement->mode);
    begin(t, mode);
    memcpy(t->label, statement->name, sizeof t->label);
    t->must_take_label = t->label[0] != '\0' && !is_read_only(t);
    if (statement->with_snapshot)
        verdict.step = SQL_TXN_SNAPSHOT;
    return verdict;
}

static struct mysql_verdict admit_write(struct mysql_transaction *t);

static struct mysql_verdict admit_end(struct mysql_transaction *t,
                                      const struct transaction_statement *statement)
{
    const bool commits = statement->verb == TRANSACTION_COMMIT;
    const struct transaction_mode mode = t->mode;
    struct mysql_verdict verdict = {0};

    t->sql->reads.is_carried = false;
    if (commits && t->must_take_label)
        verdict = admit_write(t);
    if (has_writes(t))
        return proceed(commits ? SQL_TXN_COMMIT : SQL_TXN_ROLLBACK);
    if (commits && is_lost(t))
        verdict =
            say(ER_ROLLBACK_ONLY,
                "could not commit, because the transaction was rolled back: %.400s", t->loss.text);
    if (statement->chain)
        begin(t, mode);
    else
        end(t);
    return verdict;
}

/* Unless it has an error or a step, the transaction has ended. */
static struct mysql_verdict commit_implicitly(struct mysql_transaction *t)
{
    if (is_lost(t))
        return refuse_lost(t);
    if (has_writes(t))
        return proceed(SQL_TXN_COMMIT);
    end(t);
    return proceed(SQL_TXN_NONE);
}

static struct mysql_verdict change_lock(struct mysql_transaction *t, enum transaction_verb verb)
{
    if (verb == TRANSACTION_UNLOCK && t->lock == MYSQL_UNLOCKED)
        return proceed(SQL_TXN_NONE);
    /* As after DDL, the client may take the writes under the lock for the same transaction. */
    const bool relocks = t->lock == MYSQL_LOCKED_WRITE && !t->has_lock_failed;
    const bool carries = verb == TRANSACTION_LOCK_WRITE && (t->lock == MYSQL_UNLOCKED || relocks);

    t->sql->reads.is_carried |= carries && !relocks && spans_statements(t);
    const struct mysql_verdict verdict = commit_implicitly(t);
    if (verdict.error != 0 || verdict.step != SQL_TXN_NONE)
        return verdict;
    if (carries && relocks) {
        t->sql->reads.is_carried = true;
        forget_reads(t);
    }
    t->sql->reads.is_carried = t->has_lock_failed = false;
    if (!carries)
        unlock_and_end(t);
    if (verb == TRANSACTION_UNLOCK)
        return verdict;
    if (spans_statements(t))
        mark_started(t);
    t->lock = verb == TRANSACTION_LOCK_READ ? MYSQL_LOCKED_READ : MYSQL_LOCKED_WRITE;
    t->sql->reads.is_locked = t->lock == MYSQL_LOCKED_WRITE;
    return proceed(t->lock == MYSQL_LOCKED_READ ? SQL_TXN_SNAPSHOT : SQL_TXN_NONE);
}

static struct mysql_verdict control(struct mysql_transaction *t,
                                    const struct transaction_statement *statement)
{
    switch (statement->verb) {
    case TRANSACTION_BEGIN:
        return admit_begin(t, statement);
    case TRANSACTION_COMMIT:
    case TRANSACTION_ROLLBACK:
        return admit_end(t, statement);
    case TRANSACTION_SET_NEXT:
        if (t->is_started)
            return say(ER_CANT_CHANGE_TX_CHARACTERISTICS,
                       "Transaction characteristics can't be changed while a transaction is in "
                       "progress");
        override_mode(&t->mode, statement->mode);
        break;
    case TRANSACTION_SAVEPOINT:
        return is_lost(t) ? refuse_lost(t) : add_savepoint(t, statement->name);
    case TRANSACTION_ROLLBACK_TO:
    case TRANSACTION_RELEASE:
        return is_lost(t) ? refuse_lost(t) : return_to_savepoint(t, statement);
    case TRANSACTION_LOCK_READ:
    case TRANSACTION_LOCK_WRITE:
    case TRANSACTION_UNLOCK:
        return change_lock(t, statement->verb);
    }
    return proceed(SQL_TXN_NONE);
}

/* ---- Other statements ---- */

static struct mysql_verdict admit_write(struct mysql_transaction *t)
{
    struct tg_errmsg msg;

    if (is_lost(t))
        return refuse_lost(t);
    if (!spans_statements(t))
        return proceed(SQL_TXN_NONE);
    if (!has_writes(t) && t->host.open(t->host.data, t->sql->transaction.id, &msg) != 0)
        return say(ER_TOO_MANY_CONCURRENT_TRXS, "%s", msg.text);
    if (t->sql->transaction.statements == 0)
        memcpy(t->sql->transaction.label, t->label, sizeof t->label);
    t->must_take_label = false;
    mark_started(t);
    return proceed(SQL_TXN_WRITE);
}

struct mysql_verdict mysql_transaction_admit(struct mysql_transaction *t,
                                             const struct session_statement *statement)
{
    const char *isolation = mode_of(t).isolation;

    t->sql->transaction.wants_snapshot = spans_statements(t) && is_repeatable(isolation);
    t->sql->is_serializable = is_serializable(isolation) && !is_read_only(t);
    t->sql->checks_snapshot =
        is_serializable(isolation) && statement->effect == STATEMENT_READS && !has_writes(t);
    if (statement->kind == STATEMENT_TRANSACTION)
        return control(t, &statement->transaction);
    if (statement->effect == STATEMENT_READS)
        return proceed(SQL_TXN_NONE);
    /* DDL runs after the transaction, so only the session's mode counts. */
    if (statement->commits_first ? variables_number(t->sql, "transaction_read_only") != 0
                                 : is_read_only(t))
        return say(ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION,
                   "the transaction or the session is read-only; end the transaction, or use SET "
                   "SESSION TRANSACTION READ WRITE");
    if (t->lock == MYSQL_LOCKED_READ)
        return say(ER_TABLE_NOT_LOCKED_FOR_WRITE,
                   "the tables are locked for reading and cannot be changed; use UNLOCK TABLES");
    if (statement->commits_first) {
        /* The client may take what follows for the same transaction, as in CREATE TABLE … SELECT and
         * then DELETE. So the reads stay in the set until the client ends the transaction. */
        t->sql->reads.is_carried =
            t->sql->reads.is_carried || (spans_statements(t) && t->lock == MYSQL_UNLOCKED);
        return commit_implicitly(t);
    }
    return statement->effect == STATEMENT_WRITES_ROWS ? admit_write(t) : proceed(SQL_TXN_NONE);
}

/* ---- Outcomes ---- */

static struct mysql_verdict finish_write(struct mysql_transaction *t,
                                         const struct sql_outcome *outcome)
{
    const int err = outcome->err;
    const enum mysql_error error = err != 0 ? mysql_error_of(err, outcome->cause) : 0;

    if (err == 0) {
        t->sql->transaction = *outcome->transaction;
    } else if (t->sql->transaction.statements == 0) {
        discard_writes(t); /* there are no others, so it can start again */
        return say(error, "%s", outcome->message);
    } else if (sql_txn_is_lost_after(err)) {
        tg_fail(&t->loss, err, "%s", outcome->message);
        discard_writes(t);
        return say(error == ER_UNKNOWN_ERROR ? ER_ROLLBACK_ONLY : error,
                   "the transaction was rolled back: %.450s", outcome->message);
    }
    return proceed(SQL_TXN_NONE);
}

/* After a failure that a COMMIT reports, the client knows that the transaction has ended. After that of
 * an implicit commit it may go on, and must not be able to commit only what follows. */
static struct mysql_verdict finish_commit(struct mysql_transaction *t,
                                          const struct session_statement *statement,
                                          const struct sql_outcome *outcome)
{
    const struct sql_transaction *shared = &t->sql->transaction;
    const char *label = shared->label[0] != '\0' ? shared->label : shared->id;
    const int err = outcome->err;
    struct mysql_verdict verdict = {0};

    if (tg_err_may_have_applied(err))
        verdict = say(ER_ERROR_DURING_COMMIT,
                      "the transaction may have committed; check the state of label %s in database "
                      "%s before repeating it: %.200s",
                      label, shared->db, outcome->message);
    else if (err != 0)
        verdict =
            say(err == TG_CONFLICT ? ER_LOCK_DEADLOCK : ER_ROLLBACK_ONLY,
                "could not commit, and the transaction was rolled back: %.400s", outcome->message);
    else if (!outcome->write->visible)
        verdict = say(0, "%s is committed but not visible yet; do not repeat it", label);
    if (err != 0)
        discard_writes(t);
    else
        forget_writes(t);
    if (err != 0 && statement->kind == STATEMENT_TRANSACTION &&
        statement->transaction.verb == TRANSACTION_COMMIT)
        end(t);
    else if (err != 0)
        t->loss = verdict.msg;
    return verdict;
}

static struct mysql_verdict finish_other(struct mysql_transaction *t,
                                         const struct session_statement *statement,
                                         const struct sql_outcome *outcome)
{
    const bool wrote = statement->effect == STATEMENT_WRITES_ROWS && !statement->commits_first &&
                       (outcome->err == 0 || tg_err_may_have_applied(outcome->err));

    t->follows_ddl |= statement->commits_first;
    if (outcome->transaction != NULL) /* a SELECT may have taken one */
        t->sql->transaction.snapshot_us = outcome->transaction->snapshot_us;
    if (outcome->err == TG_CONFLICT && t->sql->checks_snapshot && spans_statements(t))
        tg_fail(&t->loss, outcome->err, "%s", outcome->message);
    if (outcome->err == TG_CONFLICT && t->sql->reads.is_carried && !spans_statements(t))
        unlock_and_end(t); /* a conflict ends a transaction, even if no ROLLBACK follows */
    if (statement->commits_first && outcome->err == 0)
        follow_rename(&t->sql->reads, &t->rename);
    if (statement->commits_first && t->sql->reads.is_carried)
        forget_reads(t); /* CREATE TABLE … SELECT has committed */
    if (!wrote && !outcome->reads_tables)
        return proceed(SQL_TXN_NONE);
    if (!spans_statements(t)) {
        end(t);
        return proceed(SQL_TXN_NONE);
    }
    mark_started(t);
    return proceed(SQL_TXN_NONE);
}

struct mysql_verdict mysql_transaction_finish(struct mysql_transaction *t,
                                              const struct session_statement *statement,
                                              enum sql_txn_step step,
                                              const struct sql_outcome *outcome)
{
    t->has_lock_failed |= outcome->err == TG_CONFLICT || outcome->err == TG_LIMIT;
    switch (step) {
    case SQL_TXN_NONE:
        return finish_other(t, statement, outcome);
    case SQL_TXN_WRITE:
        return finish_write(t, outcome);
    case SQL_TXN_COMMIT:
        return finish_commit(t, statement, outcome);
    case SQL_TXN_ROLLBACK:
        if (outcome->err != 0)
            discard_writes(t);
        forget_writes(t);
        break;
    case SQL_TXN_SNAPSHOT:
        if (outcome->err != 0)
            unlock_and_end(t);
        else
            t->sql->transaction.snapshot_us = outcome->transaction->snapshot_us;
        break;
    }
    return proceed(SQL_TXN_NONE);
}
