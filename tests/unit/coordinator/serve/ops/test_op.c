/* SPDX-License-Identifier: Apache-2.0 */
/* SQL statements and metadata queries on a fake consensus. */
#include "coordinator/serve/ops/op.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/coordinator_scene.h"

struct fixture {
    struct coordinator_scene scene;
    struct health health;
    struct op_waits waits;
    const char *user; /* root if NULL */
    struct users_poll poll;
    struct memory_budget *memory;
};

struct response {
    unsigned count;
    int err;
    char error[600];
    char *data;
};

static void on_done(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct response *response = data;
    struct msg_query_reply reply = {0};

    response->count++;
    response->err = err;
    snprintf(response->error, sizeof response->error, "%s", error->text);
    free(response->data);
    response->data = NULL;
    if (err == 0) {
        assert_int_equal(msg_query_reply_decode(header, &reply), 0);
        response->data = strdup(buf_cstr(&reply.data));
        msg_query_reply_close(&reply);
    }
}

static void on_applied(void *data)
{
    struct fixture *f = data;

    op_waits_run(&f->waits, clock_monotonic_ms(&f->scene.clock.clock));
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    coordinator_scene_open(&f->scene);
    health_init(&f->health, 5000, clock_monotonic_ms(&f->scene.clock.clock));
    fake_consensus_set_observer(f->scene.fake,
                                &(struct consensus_observer){.applied = on_applied, .data = f});
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    op_waits_end(&f->waits);
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

static void start(struct fixture *f, enum query_kind kind, const char *table, const char *label,
                  const char *text, struct response *response)
{
    struct op_context context = {.consensus = f->scene.consensus,
                                 .health = &f->health,
                                 .clock = &f->scene.clock.clock,
                                 .waits = &f->waits,
                                 .memory = f->memory,
                                 .self = FAKE_CONSENSUS_ID};
    struct msg_query message = {.kind = kind, .user = "root", .db = "d"};

    if (f->user != NULL)
        strcpy(message.user, f->user);
    message.poll = f->poll;
    strcpy(message.table, table);
    strcpy(message.label, label);
    buf_append_str(&message.text, text);
    memset(response, 0, sizeof *response);
    op_run(&context, &message, on_done, response);
    msg_query_close(&message);
    fake_consensus_run(f->scene.fake);
}

/* Returns the response JSON; the caller frees it. */
static char *run_query(struct fixture *f, enum query_kind kind, const char *table,
                       const char *label, const char *text)
{
    struct response response;

    start(f, kind, table, label, text, &response);
    assert_int_equal(response.count, 1);
    if (response.err != 0)
        fail_msg("%s", response.error);
    return response.data;
}

static void expect(struct fixture *f, enum query_kind kind, const char *table, const char *label,
                   const char *text, const char *json)
{
    char *data = run_query(f, kind, table, label, text);

    assert_string_equal(data, json);
    free(data);
}

static void expect_part(struct fixture *f, enum query_kind kind, const char *table,
                        const char *text, const char *part)
{
    char *data = run_query(f, kind, table, "", text);

    if (strstr(data, part) == NULL)
        fail_msg("%s\nis not in\n%s", part, data);
    free(data);
}

static void expect_error(struct fixture *f, enum query_kind kind, const char *table,
                         const char *label, const char *text, int err, const char *error)
{
    struct response response;

    start(f, kind, table, label, text, &response);
    assert_int_equal(response.count, 1);
    assert_int_equal(response.err, err);
    assert_string_equal(response.error, error);
}

static void statement(struct fixture *f, const char *text)
{
    expect_part(f, QUERY_STATEMENT, "", text, "\"exec_status\"");
}

static void make_visible(struct fixture *f, txn_id txn)
{
    struct command command = {.type = COMMAND_TXN_VISIBLE};
    uint8_t confirmed[] = {7, 7};
    struct visible_txn visible = {.txn = txn, .tablet_count = 2, .confirmed = confirmed};

    command.visible.count = 1;
    command.visible.txns = &visible;
    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
}

/* ---- statements ---- */

static void test_create_and_drop(void **state)
{
    struct fixture *f = *state;

    statement(f, "CREATE DATABASE a");
    statement(f, "CREATE DATABASE IF NOT EXISTS a");
    expect_error(f, QUERY_STATEMENT, "", "", "CREATE DATABASE a", TG_EXISTS,
                 "Can't create database 'a'; database exists");
    expect_part(f, QUERY_STATEMENT, "", "SHOW DATABASES",
                "\"data\":[[\"a\"],[\"d\"],[\"information_schema\"]]");
    expect_part(f, QUERY_STATEMENT, "", "SHOW DATABASES LIKE 'd%'", "\"data\":[[\"d\"]]");
    statement(f, "CREATE TABLE a.x (k INT, v STRING) DISTRIBUTED BY HASH(k) BUCKETS 2");
    expect_part(f, QUERY_STATEMENT, "", "SHOW TABLES FROM a",
                "\"name\":\"Tables_in_a\",\"type\":\"CHAR\"}],\"data\":[[\"x\"]]");
    expect_error(f, QUERY_STATEMENT, "", "", "DROP TABLE y", TG_NOT_FOUND, "Unknown table 'y'");
    statement(f, "DROP DATABASE a FORCE");
    expect_error(f, QUERY_STATEMENT, "", "", "SHOW TABLES FROM a", TG_NOT_FOUND,
                 "Unknown database 'a'");
}

static void test_syntax_error_position(void **state)
{
    expect_error(*state, QUERY_STATEMENT, "", "", "CREATE TABEL x", TG_SYNTAX,
                 "line 1, column 8: expected one of DATABASE, TABLE, INDEX, UNIQUE, VIEW, OR, "
                 "USER, ROUTINE, EXPORT, SAVEPOINT, HOLD, found 'TABEL'");
}

static void test_default_replication(void **state)
{
    struct fixture *f = *state;

    statement(f, "CREATE TABLE x (k INT) DISTRIBUTED BY HASH(k) BUCKETS 1");
    assert_int_equal(coordinator_scene_table(&f->scene, "x")->replication, 3);
    fake_clock_advance_ms(&f->scene.clock, 6000); /* every lease expires */
    expect_error(f, QUERY_STATEMENT, "", "",
                 "CREATE TABLE y (k INT) DISTRIBUTED BY HASH(k) BUCKETS 1", TG_REFUSED,
                 "Failed to find enough backend, please check the replication num, replication "
                 "num: 3, available backends: 0; start or add a participant, or set a lower "
                 "replication_num");
}

static void test_placement_on_live_nodes(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat message = {.node = 2};

    fake_clock_advance_ms(&f->scene.clock, 6000);
    health_record_heartbeat(&f->health, &message, clock_monotonic_ms(&f->scene.clock.clock));
    statement(f, "CREATE TABLE x (k INT) DISTRIBUTED BY HASH(k) BUCKETS 4 "
                 "PROPERTIES(\"replication_num\" = \"1\")");
    const struct table *table = coordinator_scene_table(&f->scene, "x");
    for (uint32_t i = 0; i < 4; i++)
        assert_int_equal(table->tablets[i]->replicas[0].node, 2);
}

static void test_show_create_table_round_trip(void **state)
{
    struct fixture *f = *state;
    const char *sql =
        "CREATE TABLE `x` (\\n  `k` int NOT NULL COMMENT \\\"the \\\\\\\"key\\\\\\\"\\\""
        ",\\n  `v` varchar(20) NULL DEFAULT \\\"a\\\",\\n  `at` datetime NULL DEFAULT "
        "CURRENT_TIMESTAMP\\n) ENGINE=OLAP\\nUNIQUE KEY(`k`)\\nCOMMENT \\\"t\\\"\\n"
        "DISTRIBUTED BY HASH(`k`) BUCKETS 3\\nPROPERTIES (\\n"
        "\\\"replication_num\\\" = \\\"2\\\",\\n\\\"write_quorum\\\" = \\\"all\\\",\\n"
        "\\\"concurrency\\\" = \\\"occ\\\",\\n"
        "\\\"retention_seconds\\\" = \\\"604800\\\",\\n\\\"retention_versions\\\" = \\\"1\\\"\\n);";
    char plain[2048];
    size_t n = 0;

    for (const char *c = sql; *c != '\0'; c++) { /* undo JSON's escapes */
        if (*c == '\\')
            c++;
        plain[n++] = *c == 'n' && c[-1] == '\\' ? '\n' : *c;
    }
    plain[n] = '\0';
    statement(f, plain);
    expect_part(f, QUERY_STATEMENT, "", "SHOW CREATE TABLE x", sql);
    statement(f, "DROP TABLE x");
    statement(f, plain);
    expect_part(f, QUERY_STATEMENT, "", "SHOW CREATE TABLE x", sql);
}

static void test_describe(void **state)
{
    expect_part(*state, QUERY_STATEMENT, "", "DESC t",
                "\"data\":[[\"k\",\"int\",\"Yes\",\"true\",null,\"\"],[\"v\",\"varchar(20)\","
                "\"Yes\",\"false\",null,\"NONE\"]]");
}

static void test_operands(void **state)
{
    expect_part(*state, QUERY_STATEMENT, "", "describe internal.d.t;", "[[\"k\",\"int\"");
    expect_part(*state, QUERY_STATEMENT, "", "SHOW CREATE SCHEMA `d`", "CREATE DATABASE `d`");
    expect_error(*state, QUERY_STATEMENT, "", "", "SHOW CREATE DATABASE e", TG_NOT_FOUND,
                 "Unknown database 'e'");
    expect_part(*state, QUERY_STATEMENT, "", "CREATE HOLD as ON t VERSION AS OF 0", "[[\"as\",0,");
}

static void test_truncate_waits_for_visibility(void **state)
{
    struct fixture *f = *state;
    struct response response;

    start(f, QUERY_STATEMENT, "", "", "TRUNCATE TABLE t", &response);
    assert_int_equal(response.count, 0);
    make_visible(f, coordinator_scene_state(&f->scene)->txns.publishing.first->id);
    assert_int_equal(response.count, 1);
    assert_int_equal(response.err, 0);
    free(response.data);

    start(f, QUERY_STATEMENT, "", "", "TRUNCATE TABLE t", &response);
    fake_clock_advance_ms(&f->scene.clock, OP_VISIBLE_WAIT_MS);
    on_applied(f);
    assert_int_equal(response.count, 1); /* committed, so it will become visible */
    free(response.data);

    start(f, QUERY_STATEMENT, "", "", "TRUNCATE TABLE t", &response);
    op_waits_end(&f->waits);
    assert_int_equal(response.count, 1);
    free(response.data);
}

static void test_unknown_outcome(void **state)
{
    struct fixture *f = *state;
    struct op_context context = {
        .consensus = f->scene.consensus, .health = &f->health, .clock = &f->scene.clock.clock};
    struct msg_query message = {.kind = QUERY_STATEMENT, .user = "root", .db = "d"};
    struct response response = {0};

    buf_append_str(&message.text, "DROP TABLE t");
    op_run(&context, &message, on_done, &response);
    msg_query_close(&message);
    fake_consensus_lose(f->scene.fake, true);
    assert_int_equal(response.err, TG_UNKNOWN_OUTCOME);
}

/* ---- transactions ---- */

static void test_show_transaction(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l_1", LOAD_FINISH_COMMIT);

    coordinator_scene_load(&f->scene, 2, "m_1", LOAD_FINISH_PRECOMMIT);
    make_visible(f, txn);
    expect_part(f, QUERY_STATEMENT, "", "SHOW TRANSACTION WHERE label = 'l_1'",
                "\"data\":[[1,\"l_1\",\"BE: 127.0.0.1\",\"VISIBLE\",\"BACKEND_STREAMING\","
                "\"2026-01-31 12:00:00\",null,\"2026-01-31 12:00:00\",\"2026-01-31 12:00:00\","
                "\"2026-01-31 12:00:00\",\"\",0,-1,600000,\"\",\"\"]]");
    expect_part(f, QUERY_STATEMENT, "", "SHOW TRANSACTION WHERE label LIKE 'm%'",
                "\"data\":[[2,\"m_1\",\"BE: 127.0.0.1\",\"PRECOMMITTED\"");
    expect_part(f, QUERY_STATEMENT, "", "SHOW TRANSACTION WHERE status = 'precommitted'",
                "\"data\":[[2,");
    expect_part(f, QUERY_STATEMENT, "", "SHOW TRANSACTION WHERE id = 1", "\"data\":[[1,");
    expect_error(f, QUERY_STATEMENT, "", "", "SHOW TRANSACTION WHERE id = 77", TG_TXN_NOT_FOUND,
                 "transaction with id 77 does not exist");
}

static void test_load_state(void **state)
{
    struct fixture *f = *state;

    expect(f, QUERY_LOAD_STATE, "", "l", "", "\"UNKNOWN\"");
    coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);
    expect(f, QUERY_LOAD_STATE, "", "l", "", "\"PRECOMMITTED\"");
}

static void test_cancel_requires_prepare(void **state)
{
    struct fixture *f = *state;
    struct command command = {.type = COMMAND_TXN_BEGIN};

    expect_error(f, QUERY_CANCEL, "", "l", "", TG_TXN_NOT_FOUND, "transaction not found, label=l");
    command.begin.key = (struct request_key){0, 1, 1};
    strcpy(command.begin.db, "d");
    strcpy(command.begin.label, "l");
    command.begin.timeout_ms = 1000;
    txn_id txn = fake_consensus_do(f->scene.fake, &command).txn;
    expect(f, QUERY_CANCEL, "", "l", "", "null");
    assert_int_equal(coordinator_scene_txn(&f->scene, txn)->state, TXN_ABORTED);
    assert_string_equal(coordinator_scene_txn(&f->scene, txn)->reason, "user cancel");
    expect_error(f, QUERY_CANCEL, "", "l", "", TG_TXN_NOT_FOUND,
                 "running transaction not found, label=l");
}

/* ---- backups and connectors ---- */

static void test_labels_of_an_instant(void **state)
{
    struct fixture *f = *state;
    char until[48];

    coordinator_scene_load(&f->scene, 1, "open", LOAD_FINISH_PRECOMMIT);
    coordinator_scene_load(&f->scene, 2, "publishing", LOAD_FINISH_COMMIT);
    expect_error(f, QUERY_LABELS_IMPORT, "", "", "x\nopen", TG_CONFLICT,
                 "label 'open' belongs to a running transaction");
    expect_error(f, QUERY_LABELS_IMPORT, "", "", "x\n\n", TG_INVALID, "invalid label ''");
    free(run_query(f, QUERY_LABELS_IMPORT, "", "", "a\nb\na\n"));
    snprintf(until, sizeof until, "time_us=%lu", coordinator_scene_state(&f->scene)->timestamp_us);
    free(run_query(f, QUERY_LABELS_IMPORT, "", "", "later"));
    expect_part(f, QUERY_LABELS_LIST, "", until, "\"labels\":[\"b\",\"a\"]");
    expect_part(f, QUERY_BACKUP, "", "", "\"unfinished\":[\"open\",\"publishing\"]");
    state_builder_check(coordinator_scene_state(&f->scene));
}

static void test_backup_waits_for_statements(void **state)
{
    struct fixture *f = *state;

    fake_consensus_do(f->scene.fake, &(struct command){.type = COMMAND_TRUNCATE_TABLE,
                                                       .name = {.db = "d", .table = "t"}});
    expect_error(f, QUERY_BACKUP, "", "", "", TG_BUSY,
                 "truncate_1 is not visible yet; retry later");
    expect_part(f, QUERY_BACKUP, "", "skip_unsettled=true", "\"problem\":");
}

/* The job has ended, so a backup would have neither it nor its rows. */
static void test_backup_waits_for_broker_loads(void **state)
{
    struct fixture *f = *state;
    struct jobs *jobs = &fake_consensus_state(f->scene.fake)->jobs;

    coordinator_scene_load(&f->scene, 1, "files", LOAD_FINISH_COMMIT);
    expect_part(f, QUERY_CLUSTER_BACKUP, "", "", "\"unfinished\":[\"files\"]");
    jobs->ended = calloc(1, sizeof *jobs->ended);
    jobs->ended->kind = BROKER_LOAD;
    jobs->ended->txn = coordinator_scene_state(&f->scene)->txns.publishing.first->id;
    jobs->ended_count = 1;
    expect_error(f, QUERY_CLUSTER_BACKUP, "", "", "", TG_BUSY,
                 "files is not visible yet; retry later");
}

static void test_large_snapshot_comes_in_pieces(void **state)
{
    enum { PATHS = 30, JOBS = 60 };
    static char url[JOB_URL_BYTES_MAX - 1];
    struct fixture *f = *state;
    struct state *cluster = fake_consensus_state(f->scene.fake);
    const struct database *db = catalog_database(&cluster->catalog, "d");
    struct job_path paths[PATHS];
    struct job_target target = {.table = db->tables->id, .path_count = PATHS, .paths = paths};
    const struct job job = {
        .kind = BROKER_LOAD, .db = db->id, .target_count = 1, .targets = &target};
    struct response response;

    memset(url, 'x', sizeof url - 1);
    for (size_t i = 0; i < PATHS; i++)
        paths[i].url = url;
    for (size_t i = 0; i < JOBS; i++)
        jobs_add(&cluster->jobs, &job);
    static struct memory_budget memory = {.limit = 4 << 20, .holders = "calls", .advice = "wait"};
    f->memory = &memory;
    start(f, QUERY_CLUSTER_BACKUP, "", "", "", &response);
    assert_int_equal(response.err, TG_NOMEM);
    memory.limit = 64 << 20;
    expect_part(f, QUERY_CLUSTER_BACKUP, "", "", "\"pieces\":");
    assert_true(atomic_load(&memory.used) > QUERY_DATA_MAX);
    start(f, QUERY_CLUSTER_BACKUP, "", "", "", &response);
    assert_int_equal(response.err, TG_BUSY);
    op_waits_run(&f->waits, UINT64_MAX); /* its client has gone */
    assert_int_equal(atomic_load(&memory.used), 0);
    expect_part(f, QUERY_CLUSTER_BACKUP, "", "", "\"pieces\":");
}

static void test_restore_renames_all_or_nothing(void **state)
{
    static const char *const refused[] = {"[]",
                                          "{\"d\":\"a\",\"x\":\"y\"}",
                                          "{\"d\":\"\"}",
                                          "{\"d\":\"Information_Schema\"}",
                                          "{\"d\":\"a\",\"e\":\"a\"}",
                                          "{\"d\":\"a\",\"e\":\"d\"}",
                                          "{\"d\":\"a\",\"e\":\"" SYSTEM_DB "\"}"};
    struct fixture *f = *state;
    const struct catalog *catalog = &coordinator_scene_state(&f->scene)->catalog;

    fake_consensus_do(f->scene.fake, &(struct command){.type = COMMAND_CREATE_DB, .name.db = "e"});
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        struct response response;

        start(f, QUERY_CLUSTER_RESTORE, "", "", refused[i], &response);
        assert_int_not_equal(response.err, 0);
        assert_non_null(catalog_database(catalog, "d"));
    }
    free(run_query(f, QUERY_CLUSTER_RESTORE, "", "", "{\"d\":\"b\",\"e\":\"a\"}"));
    assert_non_null(catalog_table(catalog_database(catalog, "b"), "t"));
    assert_non_null(catalog_database(catalog, "a"));
    state_builder_check(coordinator_scene_state(&f->scene));
}

static void test_rename_database(void **state)
{
    struct command rename = {.type = COMMAND_RENAME_DB,
                             .alter_schema = {.db = "d", .new_name = "e"}};
    struct command import = {
        .type = COMMAND_LABELS_IMPORT,
        .labels = {.db = "d", .count = 1, .list = &(struct imported_label){"l", ""}}};
    struct state_builder b;

    (void)state;
    state_builder_init(&b);
    state_builder_db(&b, "d");
    state_builder_db(&b, "e");
    assert_int_equal(state_builder_apply(&b, &import), 0);
    assert_int_equal(state_builder_apply(&b, &rename), TG_EXISTS);
    strcpy(rename.alter_schema.new_name, SYSTEM_DB);
    assert_int_equal(state_builder_apply(&b, &rename), TG_REFUSED);
    strcpy(rename.alter_schema.new_name, "f");
    assert_int_equal(state_builder_apply(&b, &rename), 0);
    state_builder_verify(&b);
    assert_int_equal(state_builder_begin(&b, 0, "d", "", "l", false), TG_NOT_FOUND);
    assert_int_equal(state_builder_begin(&b, 0, "f", "", "l", false), TG_LABEL_EXISTS);
    state_builder_close(&b);
}

static void test_scan_hold_never_advances(void **state)
{
    static const version_t asked[] = {1, 0, 1}, held[] = {1, 0, 0};
    struct command hold = {.type = COMMAND_HOLD_SET,
                           .keep = {.name = "scan:1", .has_version = true}};
    struct state_builder b;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    state_builder_table(
        &b, &(struct state_builder_table){.db = "d", .table = "t", .buckets = 1, .replication = 3});
    state_builder_load(&b, "d", "t", "l");
    const struct table *table = state_builder_find(&b, "d", "t");
    hold.keep.table = table->id;
    for (size_t i = 0; i < 3; i++) {
        hold.keep.version = asked[i];
        assert_int_equal(state_builder_apply(&b, &hold), 0);
        assert_int_equal(table->retention.holds[0].version, held[i]);
    }
    state_builder_close(&b);
}

/* ---- metadata ---- */

static void test_schema_and_count(void **state)
{
    struct fixture *f = *state;

    statement(f, "CREATE TABLE u (k INT, p DECIMAL(9,3)) UNIQUE KEY(k) DISTRIBUTED BY HASH(k)");
    expect(f, QUERY_SCHEMA, "u", "", "",
           "{\"status\":200,\"keysType\":\"UNIQUE_KEYS\",\"properties\":[{\"name\":\"k\",\"type\":"
           "\"INT\",\"comment\":\"\",\"aggregation_type\":\"\"},{\"name\":\"p\",\"type\":"
           "\"DECIMAL32\",\"comment\":\"\",\"aggregation_type\":\"REPLACE\",\"precision\":\"9\","
           "\"scale\":\"3\"}]}");
    expect(f, QUERY_COUNT, "t", "", "", "{\"status\":200,\"size\":0}");
    make_visible(f, coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_COMMIT));
    expect(f, QUERY_COUNT, "t", "", "", "{\"status\":200,\"size\":20}");
    expect_error(f, QUERY_SCHEMA, "no", "", "", TG_NOT_FOUND, "Unknown table 'no'");
}

static void test_health_and_cluster(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat message = {.node = 3};

    fake_clock_advance_ms(&f->scene.clock, 5001);
    health_record_heartbeat(&f->health, &message, clock_monotonic_ms(&f->scene.clock.clock));
    expect(f, QUERY_HEALTH, "", "", "", "{\"online_backend_num\":1,\"total_backend_num\":3}");
    expect_part(f, QUERY_CLUSTER, "", "", "\"db\":\"d\",\"table\":\"t\"");
    expect_part(f, QUERY_CLUSTER, "", "", "\"leader\":1");
}

/* ---- timeline ---- */

static void test_timeline_order(void **state)
{
    struct fixture *f = *state;
    struct response response;

    make_visible(f, coordinator_scene_load(&f->scene, 1, "first", LOAD_FINISH_COMMIT));
    fake_clock_advance_ms(&f->scene.clock, 1000);
    make_visible(f, coordinator_scene_load(&f->scene, 2, "second", LOAD_FINISH_COMMIT));
    coordinator_scene_load(&f->scene, 3, "open", LOAD_FINISH_PRECOMMIT);
    start(f, QUERY_STATEMENT, "", "", "TRUNCATE TABLE t", &response);
    char *data = run_query(f, QUERY_TIMELINE, "t", "", "");
    char *open = strstr(data, "\"label\":\"open\"");
    char *second = strstr(data, "\"label\":\"second\"");
    char *first = strstr(data, "\"label\":\"first\"");
    assert_true(open != NULL && second > open && first > second);
    assert_non_null(strstr(data, "{\"txn\":4,\"action\":\"replacecommit\",\"state\":\"INFLIGHT\""));
    assert_non_null(strstr(data, "{\"txn\":2,\"action\":\"deltacommit\",\"state\":\"COMPLETED\""));
    assert_non_null(strstr(data, "\"version\":2,\"rows\":20,\"bytes\":"));
    assert_non_null(strstr(data, "\"left_off\":false"));
    free(data);
    op_waits_end(&f->waits);
    free(response.data);
}

static void test_timeline_filters(void **state)
{
    struct fixture *f = *state;

    make_visible(f, coordinator_scene_load(&f->scene, 1, "first", LOAD_FINISH_COMMIT));
    uint64_t middle = fake_consensus_state(f->scene.fake)->timestamp_us;
    fake_clock_advance_ms(&f->scene.clock, 1000);
    make_visible(f, coordinator_scene_load(&f->scene, 2, "second", LOAD_FINISH_COMMIT));
    char text[128];
    snprintf(text, sizeof text, "to=%lu", (unsigned long)middle);
    char *data = run_query(f, QUERY_TIMELINE, "t", "", text);
    assert_non_null(strstr(data, "\"first\""));
    assert_null(strstr(data, "\"second\""));
    free(data);
    expect_part(f, QUERY_TIMELINE, "t", "from=2026-01-31T14:00:00.5+02:00&label=sec%25",
                "\"label\":\"second\"");
    expect_part(f, QUERY_TIMELINE, "t", "state=inflight", "\"instants\":[]");
    expect_part(f, QUERY_TIMELINE, "t", "limit=1", "\"left_off\":true");
    expect_part(f, QUERY_TIMELINE, "", "action=deltacommit&label=first",
                "\"tables\":[{\"table\":\"t\",\"version\":1,\"rows\":20,\"bytes\":");
    expect_error(f, QUERY_TIMELINE, "t", "", "limit=0", TG_INVALID,
                 "invalid limit '0'; expected an integer in 1..10000");
    expect_error(f, QUERY_TIMELINE, "t", "", "limt=1", TG_INVALID,
                 "unknown parameter 'limt'; expected one of from, to, action, state, label, limit, "
                 "version, cursor");
    expect_error(f, QUERY_TIMELINE, "t", "", "state=done", TG_INVALID,
                 "invalid state 'done'; expected one of REQUESTED, INFLIGHT, COMPLETED");
    expect_error(
        f, QUERY_TIMELINE, "", "", "action=delta", TG_INVALID,
        "invalid action 'delta'; expected one of commit, deltacommit, rollback, clean, "
        "savepoint, restore, "
        "compaction, logcompaction, clustering, replacecommit, indexing, archive, revert, export");
    expect_error(
        f, QUERY_TIMELINE, "t", "", "from=yesterday", TG_INVALID,
        "parameter from: time 'yesterday' is neither RFC 3339 (2026-01-31T12:00:00.123456Z) "
        "nor a number of microseconds");
}

/* A deposed leader must not serve stale state. */
static void test_load_state_waits_for_barrier(void **state)
{
    struct fixture *f = *state;
    struct response response;

    coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);
    fake_consensus_set_leader(f->scene.fake, false);
    start(f, QUERY_LOAD_STATE, "", "l", "", &response);
    assert_int_equal(response.count, 1);
    assert_int_equal(response.err, TG_NOT_LEADER);
    assert_null(response.data);
}

static void poll_users(struct fixture *f, bool is_coordinator, uint64_t id, uint64_t version)
{
    f->poll = (struct users_poll){is_coordinator, id, version, .wait = false};
    free(run_query(f, QUERY_USERS, "", "", ""));
    on_applied(f);
}

static void test_user_change_waits_for_every_lease(void **state)
{
    struct fixture *f = *state;
    struct response response;

    poll_users(f, false, 3, 0);
    fake_clock_advance_ms(&f->scene.clock, USERS_LEASE_MS - 1);
    start(f, QUERY_STATEMENT, "", "", "CREATE USER ann IDENTIFIED BY ''", &response);
    const uint64_t version = coordinator_scene_state(&f->scene)->users.version;
    poll_users(f, true, FAKE_CONSENSUS_ID, version);
    poll_users(f, false, 1, version);
    poll_users(f, false, 2, version);
    const unsigned early = response.count;
    fake_clock_advance_ms(&f->scene.clock, 1);
    on_applied(f);
    assert_int_equal(early, 0);
    assert_int_equal(response.count, 1);
    assert_int_equal(response.err, 0);
    free(response.data);
}

static int run_as(struct fixture *f, const char *user, const char *statement)
{
    struct response response;

    f->user = user;
    start(f, QUERY_STATEMENT, "", "", statement, &response);
    op_waits_end(&f->waits);
    assert_int_equal(response.count, 1);
    free(response.data);
    return response.err;
}

static void test_rename_gains_no_access(void **state)
{
    assert_int_equal(run_as(*state, "root", "CREATE USER ann IDENTIFIED BY ''"), 0);
    assert_int_equal(run_as(*state, "root", "GRANT ALTER_PRIV, CREATE_PRIV ON d.* TO ann"), 0);
    assert_int_equal(run_as(*state, "root", "GRANT SELECT_PRIV ON d.mine TO ann"), 0);
    assert_int_equal(run_as(*state, "ann", "ALTER TABLE t RENAME mine"), TG_REFUSED);
    assert_int_equal(run_as(*state, "ann", "ALTER TABLE t RENAME other"), 0);
}

static void test_replace_gains_no_access(void **state)
{
    assert_int_equal(run_as(*state, "root", "CREATE USER ann IDENTIFIED BY ''"), 0);
    assert_int_equal(run_as(*state, "root", "GRANT ALTER_PRIV, CREATE_PRIV ON d.* TO ann"), 0);
    assert_int_equal(run_as(*state, "ann", "CREATE TABLE mine LIKE t"), 0);
    assert_int_equal(run_as(*state, "ann", "ALTER TABLE mine REPLACE WITH TABLE t"), 0);
    assert_int_equal(run_as(*state, "root", "GRANT SELECT_PRIV ON d.mine TO ann"), 0);
    assert_int_equal(run_as(*state, "ann", "ALTER TABLE mine REPLACE WITH TABLE t"), TG_REFUSED);
    assert_int_equal(run_as(*state, "ann", "ALTER TABLE t REPLACE WITH TABLE mine"), TG_REFUSED);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_create_and_drop),
        TEST(test_syntax_error_position),
        TEST(test_default_replication),
        TEST(test_placement_on_live_nodes),
        TEST(test_show_create_table_round_trip),
        TEST(test_describe),
        TEST(test_operands),
        TEST(test_user_change_waits_for_every_lease),
        TEST(test_rename_gains_no_access),
        TEST(test_replace_gains_no_access),
        TEST(test_truncate_waits_for_visibility),
        TEST(test_unknown_outcome),
        TEST(test_show_transaction),
        TEST(test_load_state),
        TEST(test_cancel_requires_prepare),
        TEST(test_labels_of_an_instant),
        TEST(test_backup_waits_for_statements),
        TEST(test_backup_waits_for_broker_loads),
        TEST(test_large_snapshot_comes_in_pieces),
        TEST(test_restore_renames_all_or_nothing),
        TEST(test_rename_database),
        TEST(test_scan_hold_never_advances),
        TEST(test_schema_and_count),
        TEST(test_health_and_cluster),
        TEST(test_timeline_order),
        TEST(test_timeline_filters),
        TEST(test_load_state_waits_for_barrier),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
