/* SPDX-License-Identifier: Apache-2.0 */
/* The audit trail, on a fake consensus and an archive in memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/log.h"
#include "coordinator/leader/archive/timeline_daemon.h"
#include "coordinator/machine/apply/instants.h"
#include "coordinator/machine/snapshot/snapshot.h"
#include "coordinator/serve/ops/op_call.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/memory_archive.h"

#define SECRET "hunter2"

static struct {
    struct coordinator_scene scene;
    struct state *state;
    struct memory_archive archive;
    struct health health;
    struct op_waits waits;
    struct op_context context;
    struct daemon *daemon;
    const char *user;
    uint64_t key;
    int err;                  /* of the last query; 1 until it completes */
    struct buf response, log; /* its JSON or error message; the audit lines since it began */
} f;

static void on_line(void *data, enum log_level level, const char *line)
{
    (void)data, (void)level;
    if (strstr(line, " audit ") != NULL)
        buf_printf(&f.log, "%s\n", strstr(line, " audit ") + strlen(" audit "));
}

static int setup(void **unused)
{
    struct state_builder b;

    (void)unused;
    memset(&f, 0, sizeof f);
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    state_builder_table(
        &b, &(struct state_builder_table){.db = "d", .table = "t", .buckets = 2, .replication = 3});
    coordinator_scene_open_with(&f.scene, &b);
    f.state = fake_consensus_state(f.scene.fake);
    f.user = "root";
    memory_archive_init(&f.archive);
    health_init(&f.health, 60000, clock_monotonic_ms(&f.scene.clock.clock));
    f.context = (struct op_context){.consensus = f.scene.consensus,
                                    .health = &f.health,
                                    .clock = &f.scene.clock.clock,
                                    .archive = &f.archive.store,
                                    .recycle_bin_keep_s = 3600};
    f.scene.context.archive = &f.archive.store;
    f.scene.context.health = &f.health;
    f.scene.context.options.timeline_sealed_bytes = 1;
    f.daemon = daemon_open(&timeline_daemon, &f.scene.context);
    log_set_level(LOG_INFO);
    log_set_sink(on_line, NULL);
    return 0;
}

static int teardown(void **unused)
{
    (void)unused;
    log_set_sink(NULL, NULL);
    daemon_close(f.daemon);
    memory_archive_close(&f.archive);
    health_close(&f.health);
    coordinator_scene_close(&f.scene);
    buf_close(&f.response);
    buf_close(&f.log);
    return 0;
}

static void on_done(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct msg_query_reply reply = {0};

    (void)data;
    f.err = err;
    if (err == 0)
        assert_int_equal(msg_query_reply_decode(header, &reply), 0);
    buf_clear(&f.response);
    buf_append_str(&f.response, err == 0 ? buf_cstr(&reply.data) : error->text);
    msg_query_reply_close(&reply);
}

static int run(enum query_kind kind, const char *text)
{
    struct msg_query message = {
        .kind = kind, .db = "d", .client = "10.0.0.7", .request_lo = ++f.key};

    strcpy(message.user, f.user);
    buf_append_str(&message.text, text);
    buf_clear(&f.log);
    f.err = 1;
    op_run(&f.context, &message, on_done, NULL);
    msg_query_close(&message);
    fake_consensus_run(f.scene.fake);
    memory_archive_run(&f.archive, 0);
    assert_null(strstr(buf_cstr(&f.log), SECRET));
    return f.err;
}

static void sql(const char *text)
{
    if (run(QUERY_STATEMENT, text) != 0)
        fail_msg("%s: %s", text, buf_cstr(&f.response));
}

static const char *events(const char *parameters)
{
    assert_int_equal(run(QUERY_AUDIT, parameters), 0);
    return buf_cstr(&f.response);
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned count = 0;

    for (; (text = strstr(text, part)) != NULL; text++)
        count++;
    return count;
}

static unsigned count_events(const char *parameters)
{
    return count_of(events(parameters), "{\"time\"");
}

#define EVENT(action, object, detail) \
    "\"action\":\"" action "\",\"object\":\"" object "\",\"detail\":\"" detail "\""

static void test_each_change_is_one_event_without_secrets(void **unused)
{
    static const struct {
        const char *statement, *event; /* NULL for none */
    } cases[] = {
        {"CREATE DATABASE e", EVENT("create_db", "e", "CREATE DATABASE e")},
        {"CREATE DATABASE IF NOT EXISTS e", NULL},
        {"ALTER TABLE t /* " SECRET " */\n  SET ('retention_versions'='5')",
         EVENT("alter_table", "d.t", "ALTER TABLE t SET ('retention_versions'='5')")},
        {"ALTER TABLE t ADD COLUMN w INT COMMENT 'a\nb\033\xC2\x9B\xC3\xA4'",
         EVENT("alter_columns", "d.t", "ALTER TABLE t ADD COLUMN w INT COMMENT 'a?b??\xC3\xA4'")},
        {"CREATE USER ann IDENTIFIED BY '" SECRET "'", EVENT("create_user", "user:ann", "")},
        {"CREATE USER IF NOT EXISTS ann IDENTIFIED BY 'x'", NULL},
        {"DROP USER IF EXISTS bob", NULL},
        {"SET PASSWORD FOR ann = PASSWORD('" SECRET "')", EVENT("set_password", "user:ann", "")},
        {"GRANT LOAD_PRIV ON d.* TO ann", EVENT("grant", "user:ann", "LOAD_PRIV ON d.*")},
        {"CREATE ROUTINE LOAD j ON t FROM KAFKA ('kafka_broker_list' = 'h:1', 'kafka_topic' = 'x', "
         "'property.security.protocol' = 'SASL_PLAINTEXT', 'property.sasl.mechanism' = 'PLAIN', "
         "'property.sasl.username' = 'u', 'property.sasl.password' = \"" SECRET "\")",
         "'property.sasl.username' = '***', 'property.sasl.password' = '***') -- h:1 x"},
        {"STOP ROUTINE LOAD FOR j", EVENT("load_job_control", "d.t", "STOP ROUTINE LOAD FOR j")},
        {"CREATE SAVEPOINT s ON t", EVENT("savepoint_create", "d.t", "name=s")},
        {"CREATE HOLD h ON t", NULL},
        {"DROP HOLD h ON t", NULL},
        {"CLEAN TABLE t DRY_RUN", NULL},
        {"ALTER TABLE t SET ('replication_num'='2')", "\"detail\":\"ALTER TABLE t SET ('repl"},
        {"SHOW TABLES", NULL},
        {"SET GLOBAL time_zone = 'UTC'",
         EVENT("set_time_zone", "", "SET GLOBAL time_zone = 'UTC'")},
        {"DROP TABLE d.t FORCE", EVENT("drop_table", "d.t", "DROP TABLE d.t FORCE")},
        {"DROP TABLE IF EXISTS t", NULL},
        {"RECOVER TABLE t AS u", EVENT("recover_table", "d.u", "as=u")},
        {"DROP TABLE u", EVENT("drop_table", "d.u", "DROP TABLE u")},
        {"PURGE TABLE u", "\"object\":\"d.u\",\"detail\":\"id="},
        {"DROP DATABASE e", EVENT("drop_db", "e", "DROP DATABASE e")},
        {"RECOVER DATABASE e", EVENT("recover_database", "e", "")},
        {"PURGE CATALOG RECYCLE BIN", EVENT("purge_all", "", "")}};
    struct buf snapshot = BUF_INIT;
    unsigned expected = 0;

    (void)unused;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        sql(cases[i].statement);
        assert_int_equal(count_of(buf_cstr(&f.log), "\n"), cases[i].event != NULL);
        if (cases[i].event != NULL) {
            f.key--; /* a retry */
            run(QUERY_STATEMENT, cases[i].statement);
            expected += 1 + count_of(cases[i].statement, " AS "); /* one for each name */
        }
        if (count_events("") != expected ||
            (cases[i].event != NULL && strstr(events("limit=1"), cases[i].event) == NULL))
            fail_msg("%s: %s", cases[i].statement, events("limit=2"));
    }
    assert_int_equal(count_of(events(""), "\"user\":\"root\",\"address\":\"10.0.0.7\""), expected);
    assert_null(strstr(events(""), SECRET));

    struct state copy;
    state_init(&copy);
    state_encode(f.state, &snapshot);
    assert_int_equal(state_decode(&copy, buf_slice(&snapshot), NULL), 0);
    assert_int_equal(timeline_log(&copy.timeline, TIMELINE_AUDIT)->open.count, expected);
    state_close(&copy);
    buf_close(&snapshot);
}

static void test_a_refusal_is_only_logged(void **unused)
{
    static const char *const cases[][2] = {
        {"DROP TABLE t", "object=\"d.t\" detail=\"DROP TABLE t\" error="},
        {"RESTORE TABLE t TO VERSION 1", "refused action=restore user=\"ann\" address=10.0.0.7"},
        {"CREATE USER bob IDENTIFIED BY '" SECRET "'", "refused action=create_user"},
        {"CREATE ROUTINE LOAD j ON t FROM KAFKA (" SECRET, "detail=\"CREATE ROUTINE\""}};

    (void)unused;
    sql("CREATE USER ann IDENTIFIED BY 'x'");
    f.user = "ann";
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(run(QUERY_STATEMENT, cases[i][0]), TG_REFUSED);
        if (strstr(buf_cstr(&f.log), cases[i][1]) == NULL)
            fail_msg("%s: %s", cases[i][0], buf_cstr(&f.log));
    }
    f.user = "root";
    assert_int_equal(run(QUERY_STATEMENT,
                         "CREATE EXPORT e ON t TO 's3://b/t' PROPERTIES ('s3.endpoint' = 'u:" SECRET
                         "@h')"),
                     TG_INVALID);
    assert_int_equal(run(QUERY_STATEMENT, "CREATE DATABASE d"), TG_EXISTS); /* by state_apply */
    assert_non_null(strstr(buf_cstr(&f.log), "refused action=create_db"));
    assert_int_equal(count_events(""), 1);
}

static struct {
    rpc_done *done;
    void *data;
} participant;

static void call_participant(struct network *network, struct network_node to, uint16_t type,
                             struct buf *header, uint64_t timeout_ms, rpc_done *done, void *data)
{
    (void)network, (void)to, (void)type, (void)timeout_ms;
    buf_close(header);
    participant.done = done;
    participant.data = data;
}

/* The participant may commit it although the leader never hears from it again. */
static void test_a_revert_is_recorded_before_it_can_commit(void **unused)
{
    static const char *const statements[] = {"REVERT TABLE t VERSION 1 DRY_RUN",
                                             "REVERT TABLE t VERSION 1"};
    struct network network = {.call = call_participant};

    (void)unused;
    f.context.network = &network;
    coordinator_scene_commit_visibly(&f.scene);
    coordinator_scene_load(&f.scene, 1, "bad", LOAD_FINISH_COMMIT);
    assert_int_equal(run(QUERY_STATEMENT, "REVERT TABLE t VERSION 9"), TG_NOT_YET);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(run(QUERY_STATEMENT, statements[i]), 1);
        const unsigned recorded = count_events("");
        participant.done(participant.data, &(struct rpc_reply){.err = TG_TIMEOUT, .message = ""});
        assert_int_equal(recorded, i);
    }
    assert_non_null(strstr(events(""), EVENT("revert", "d.t", "version=1")));
}

/* A short TTL ends a hold as surely as a drop. Any reader could fill the trail with holds of its own. */
static void test_only_holds_of_others_are_recorded(void **unused)
{
    static const char *const own[] = {"CREATE HOLD h ON t", "DROP HOLD h ON t",
                                      "CREATE HOLD h ON t", "CREATE HOLD `scan:0` ON t"};

    (void)unused;
    sql("CREATE USER ann IDENTIFIED BY 'x'");
    sql("GRANT SELECT_PRIV ON d.t TO ann");
    f.user = "ann";
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        sql(own[i]);
    f.user = "root";
    sql("CREATE HOLD `scan:0` ON t");
    assert_int_equal(count_events("object=d.t"), 1); /* the grant */
    sql("CREATE HOLD h ON t TTL 1");
    assert_non_null(strstr(events("limit=1"), EVENT("hold_set", "d.t", "name=h ttl=1")));
    sql("DROP HOLD h ON t");
    sql("DROP HOLD `scan:0` ON t");
    assert_int_equal(count_events("object=d.t"), 4);
}

static int set_password(const char *user, const char *statement)
{
    f.user = user;
    f.context.waits = &f.waits;
    run(QUERY_STATEMENT, statement);
    op_waits_run(&f.waits, UINT64_MAX);
    return f.err;
}

static void test_a_user_without_privileges_cannot_flood(void **unused)
{
    const char *own = "SET PASSWORD = PASSWORD('y')";

    (void)unused;
    sql("CREATE USER ann IDENTIFIED BY 'x'");
    sql("CREATE USER bob IDENTIFIED BY 'x'");
    for (int i = 0; i < 12; i++)
        assert_int_equal(set_password("ann", own), i < 10 ? 0 : TG_LIMIT);
    assert_int_equal(set_password("bob", own), 0);
    assert_int_equal(set_password("root", "SET PASSWORD FOR ann = PASSWORD('z')"), 0);
    assert_int_equal(count_events("by=ann"), 10);
    fake_clock_advance_ms(&f.scene.clock, 60000);
    assert_int_equal(set_password("ann", own), 0);
    assert_int_equal(set_password("ann", own), TG_LIMIT);
}

static void flood(unsigned count, const char *detail)
{
    struct audit_note note;

    audit_note_init(&note, "set_password", "::1", "user:ann", detail);
    strcpy(f.state->acting_user, "ann");
    while (count-- > 0)
        instant_add_event(f.state, &note);
    fake_clock_advance_ms(&f.scene.clock, 1000); /* past the times of the events */
}

static void test_events_outlive_their_table_and_a_flood(void **unused)
{
    char parameters[64] = "by=ann&limit=300";
    unsigned total = 0;

    (void)unused;
    sql("RENAME TABLE t TO u, u TO v");
    sql("DROP DATABASE d FORCE");
    sql("CREATE DATABASE dd");
    flood(1000, "");
    daemon_run(f.daemon);
    memory_archive_run(&f.archive, 0);
    fake_consensus_run(f.scene.fake);
    assert_true(f.state->timeline.bytes <= TIMELINE_PAGE_BYTES);

    assert_int_equal(count_events("by=root"), 5);
    assert_int_equal(count_events("object=d"), 4);
    assert_int_equal(count_events("object=d.v"), 2);
    assert_int_equal(count_events("object=user:an"), 0);
    assert_int_equal(count_events("to=1"), 0);
    for (const char *cursor = ""; cursor != NULL;) {
        total += count_events(parameters);
        cursor = strstr(buf_cstr(&f.response), "\"next_cursor\":");
        if (cursor != NULL)
            snprintf(parameters, sizeof parameters, "by=ann&limit=300&cursor=%llu",
                     strtoull(strchr(cursor, ':') + 1, NULL, 10));
    }
    assert_int_equal(total, 1000);
}

static void test_a_backlog_stops_all_but_administrators(void **unused)
{
    char detail[AUDIT_DETAIL_BYTES] = "";

    (void)unused;
    sql("CREATE USER ann IDENTIFIED BY 'x'");
    sql("GRANT ALL ON *.* TO ann");
    memset(detail, 'x', sizeof detail - 1);
    while (f.state->timeline.sealed_bytes < AUDIT_BACKLOG_BYTES_MAX)
        flood(1, detail);
    f.user = "ann";
    assert_int_equal(run(QUERY_STATEMENT, "SET PASSWORD = PASSWORD('y')"), TG_BUSY);
    assert_int_equal(run(QUERY_STATEMENT, "CREATE SAVEPOINT s ON t"), TG_BUSY);
    sql("SHOW TABLES");
    sql("CREATE HOLD h ON t");
    f.user = "root";
    sql("DROP USER ann");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_each_change_is_one_event_without_secrets, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_refusal_is_only_logged, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_revert_is_recorded_before_it_can_commit, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_only_holds_of_others_are_recorded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_user_without_privileges_cannot_flood, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_events_outlive_their_table_and_a_flood, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_backlog_stops_all_but_administrators, setup,
                                        teardown)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
