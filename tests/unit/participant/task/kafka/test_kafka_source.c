/* SPDX-License-Identifier: Apache-2.0 */
/* Tasks on librdkafka's mock broker. The messages are null, so that no load starts. */
#include "participant/task/kafka/kafka_source.h"

#include <arpa/inet.h>
#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/s3/credentials_cache.h"
#include "participant/task/kafka/kafka_batch.h"

enum { FETCH_REQUEST = 1, MESSAGES = 3 };

static rd_kafka_t *producer;
static rd_kafka_mock_cluster_t *mock;
static struct host_policy hosts;
static struct object_options node_access = {.hosts = &hosts};
static struct task_source source;
static struct task task;
static struct memory_budget memory;
static char key[2]; /* of new messages; empty for none */

static void produce(const char *topic, int64_t time_ms)
{
    for (int i = 0; i < MESSAGES; i++) {
        const rd_kafka_vu_t fields[] = {{.vtype = RD_KAFKA_VTYPE_TOPIC, .u.cstr = topic},
                                        {.vtype = RD_KAFKA_VTYPE_TIMESTAMP, .u.i64 = time_ms},
                                        {.vtype = RD_KAFKA_VTYPE_KEY, .u.mem = {key, strlen(key)}}};

        assert_null(rd_kafka_produceva(producer, fields, key[0] != '\0' ? 3 : 2));
        assert_int_equal(rd_kafka_flush(producer, -1), 0);
    }
}

static void create_topic(const char *topic, int64_t time_ms)
{
    assert_int_equal(rd_kafka_mock_topic_create(mock, topic, 1, 1), 0);
    produce(topic, time_ms);
    properties_set(&task.order.source, "kafka_topic", topic);
    task.order.generation++;
}

static int setup(void **state)
{
    (void)state;
    static struct load_context loads;
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char error[256];

    assert_int_equal(rd_kafka_conf_set(conf, "test.mock.num.brokers", "1", error, sizeof error), 0);
    producer = rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof error);
    mock = rd_kafka_handle_mock_cluster(producer);
    hosts.allowed[0] = key[0] = '\0';
    memset(&task, 0, sizeof task);
    task.loads = &loads;
    task.order.takes_fingerprints = true;
    task.order.limits = (struct job_limits){.batch_seconds = 1, .batch_rows = 1, .batch_bytes = 1};
    properties_set(&task.order.source, "kafka_broker_list", rd_kafka_mock_cluster_bootstraps(mock));
    create_topic("t", 1000);
    memory_budget_init_root(&memory, 1, 0);
    kafka_source_open(&node_access, &memory, &source);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kafka_source_close(&source);
    rd_kafka_destroy(producer);
    msg_task_close(&task.order);
    assert_int_equal(atomic_load(&memory.used), 0);
    return 0;
}

/* Runs a task that must fail for good with `error`, or succeed if that is NULL. Returns its end. */
static struct job_cursor run(enum task_action action, struct job_cursor cursor, const char *error)
{
    task.order.action = action;
    task.order.cursors = &cursor;
    task.order.cursor_count = 1;
    task.reply = (struct msg_task_reply){0};
    task_run(&task, &source);
    task.order.cursors = NULL;
    task.order.cursor_count = 0;
    if (error != NULL) {
        assert_int_equal(task.reply.outcome, TASK_FAILED);
        assert_non_null(strstr(task.reply.error, error));
    } else {
        assert_string_equal(task.reply.error, "");
        cursor.offset = task.reply.batch.ranges[0].to;
        cursor.last = task.reply.batch.ranges[0].last;
        cursor.spare = task.reply.batch.ranges[0].spare;
        cursor.sequence = task.reply.batch.ranges[0].sequence;
    }
    msg_task_reply_close(&task.reply);
    return cursor;
}

static struct job_cursor at(int64_t offset)
{
    return (struct job_cursor){.offset = offset};
}

static void test_reused_client_starts_at_the_given_offset(void **state)
{
    (void)state;
    assert_int_equal(run(TASK_PROBE, at(0), NULL).offset, MESSAGES);
    for (int i = 0; i < 2 * MESSAGES; i++)
        assert_int_equal(run(TASK_LOAD, at(i / 2), NULL).offset, i / 2 + 1);
}

static void test_errors_skip_nothing(void **state)
{
    (void)state;
    rd_kafka_mock_push_request_errors(mock, FETCH_REQUEST, 1, RD_KAFKA_RESP_ERR_INVALID_MSG);
    run(TASK_LOAD, at(0), "Invalid message");
    run(TASK_LOAD, at(99), "offset 99 of partition 0 is out of range");
}

static void test_another_log_is_detected(void **state)
{
    (void)state;
    const struct job_cursor cursor = run(TASK_LOAD, at(0), NULL);

    run(TASK_LOAD, cursor, NULL);
    create_topic("other", 2000);
    run(TASK_LOAD, cursor, "offset 0 of partition 0 has changed");
}

static void test_another_log_is_detected_before_the_first_message(void **state)
{
    (void)state;
    const struct job_cursor end = run(TASK_PROBE, at(JOB_OFFSET_END), NULL);
    const struct job_cursor number = run(TASK_PROBE, at(MESSAGES), NULL);

    produce("t", 1000);
    run(TASK_LOAD, end, NULL);
    run(TASK_LOAD, number, NULL);
    create_topic("older", 500);
    produce("older", 500);
    run(TASK_LOAD, end, "has changed");
    run(TASK_LOAD, number, "has changed");
}

/* The mock does not compact, so this points the cursor at a message that does not exist. */
static struct job_cursor without_last(struct job_cursor cursor)
{
    cursor.last.offset = 99;
    return cursor;
}

static void test_a_spare_replaces_a_message_that_is_gone(void **state)
{
    (void)state;
    key[0] = 'k';
    create_topic("keyed", 1000);
    produce("keyed", 1000);
    struct job_cursor cursor = without_last(run(TASK_LOAD, at(0), NULL));

    assert_true(cursor.spare.offset > cursor.offset); /* because of the backlog */
    run(TASK_LOAD, cursor, NULL);
    create_topic("older", 500);
    run(TASK_LOAD, cursor, "has changed");
    cursor.spare.offset = 99;
    run(TASK_LOAD, cursor, "no message before offset 1 of partition 0: either compaction");

    cursor = run(TASK_PROBE, at(JOB_OFFSET_END), NULL);
    assert_true(cursor.spare.hash != 0 && cursor.spare.offset == 0);
}

static void test_an_unreadable_message_does_not_prevent_a_fingerprint(void **state)
{
    (void)state;
    rd_kafka_mock_push_request_errors(mock, FETCH_REQUEST, 1, RD_KAFKA_RESP_ERR_INVALID_MSG);
    const struct job_cursor cursor = run(TASK_PROBE, at(MESSAGES), NULL);

    create_topic("older", 500);
    produce("older", 500);
    run(TASK_LOAD, cursor, "offset 0 of partition 0 has changed");
}

static void test_only_a_probe_that_fetches_is_charged(void **state)
{
    (void)state;
    const struct job_cursor cursor = run(TASK_LOAD, at(0), NULL);

    atomic_store(&memory.peak, 0);
    run(TASK_PROBE, cursor, NULL);
    assert_int_equal(atomic_load(&memory.peak), 0);
    run(TASK_PROBE, at(JOB_OFFSET_END), NULL);
    assert_int_equal(atomic_load(&memory.peak), KAFKA_PREFETCH_BYTES);
}

static void test_advertised_brokers_are_restricted(void **state)
{
    (void)state;
    char address[32];

    snprintf(hosts.allowed, sizeof hosts.allowed, "localhost");
    snprintf(address, sizeof address, "localhost%s",
             strchr(rd_kafka_mock_cluster_bootstraps(mock), ':'));
    properties_set(&task.order.source, "kafka_broker_list", address);
    run(TASK_LOAD, at(0), "may not connect to 127.0.0.1");
}

/* The delay makes a response arrive after its fetch has ended. */
static void test_client_of_a_deleted_topic_closes(void **state)
{
    (void)state;
    rd_kafka_mock_broker_set_rtt(mock, 1, 50);
    run(TASK_LOAD, at(0), NULL);
    rd_kafka_mock_topic_set_error(mock, "t", RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
    run(TASK_PROBE, at(0), "the topic does not exist");
}

static atomic_bool has_ended;

static void *run_until_the_interval_ends(void *offset)
{
    *(int64_t *)offset = run(TASK_LOAD, at(0), NULL).offset;
    atomic_store(&has_ended, true);
    return NULL;
}

static void test_only_a_backlog_is_charged(void **state)
{
    (void)state;
    pthread_t thread;
    int64_t offset = 0;

    task.order.limits =
        (struct job_limits){.batch_seconds = 2, .batch_rows = 99, .batch_bytes = 99};
    rd_kafka_mock_broker_set_rtt(mock, 1, 50);
    assert_int_equal(pthread_create(&thread, NULL, run_until_the_interval_ends, &offset), 0);
    while (atomic_load(&memory.used) != KAFKA_PREFETCH_BYTES)
        assert_false(atomic_load(&has_ended) || usleep(1000) != 0);
    while (atomic_load(&memory.used) != 0)
        usleep(1000);
    usleep(1000);
    assert_false(atomic_load(&has_ended));
    pthread_join(thread, NULL);
    assert_int_equal(offset, MESSAGES);
}

static void test_sequence_never_falls(void **state)
{
    (void)state;
    task.order.fills_sequence = true;
    task.order.limits.batch_rows = MESSAGES;
    produce("t", 500);
    produce("t", 2000);
    struct job_cursor cursor = run(TASK_LOAD, at(0), NULL);

    assert_int_equal(cursor.sequence, 1000);
    assert_int_equal((cursor = run(TASK_LOAD, cursor, NULL)).sequence, 1000);
    assert_int_equal(run(TASK_LOAD, cursor, NULL).sequence, 2000);

    cursor = (struct job_cursor){.offset = MESSAGES, .floor = {2 * MESSAGES, 3000}};
    assert_int_equal((cursor = run(TASK_LOAD, cursor, NULL)).sequence, 500);
    assert_int_equal(run(TASK_LOAD, cursor, NULL).sequence, 3000);
}

/* Makes the mock delete the first messages of the topic, of which it keeps 5 MiB. Returns the end offset. */
static int64_t overfill(const char *topic)
{
    static char value[900 * 1000];
    const rd_kafka_vu_t fields[] = {
        {.vtype = RD_KAFKA_VTYPE_TOPIC, .u.cstr = topic},
        {.vtype = RD_KAFKA_VTYPE_VALUE, .u.mem = {value, sizeof value}}};

    for (int i = 0; i < 7; i++) {
        assert_null(rd_kafka_produceva(producer, fields, 2));
        assert_int_equal(rd_kafka_flush(producer, -1), 0);
    }
    return run(TASK_PROBE, at(0), NULL).offset;
}

static void test_earlier_rows_need_the_timestamps_of_deleted_messages(void **state)
{
    (void)state;
    task.order.fills_sequence = task.order.has_earlier_rows = true;
    run(TASK_LOAD, at(1), "cannot read cleanup.policy"); /* the mock has no DescribeConfigs */
    struct job_cursor cursor = at(overfill("t"));

    produce("t", 500);
    run(TASK_LOAD, cursor, "partition 0 has no messages before offset");
    task.order.has_earlier_rows = false;
    run(TASK_LOAD, cursor, NULL);
    task.order.has_earlier_rows = true;
    cursor.floor = (struct job_floor){cursor.offset - 1, 1000};
    assert_true(run(TASK_LOAD, cursor, NULL).sequence >= 1000);
}

static void test_job_pauses_at_a_time_that_cannot_be_ordered(void **state)
{
    (void)state;
    const int64_t now_ms = (int64_t)(clock_wall_us(clock_system()) / 1000);

    task.order.limits.batch_rows = 99;
    produce("t", now_ms + 2 * 3600 * 1000);
    produce("t", -1);
    task.order.fills_sequence = true;
    const struct job_cursor cursor = run(TASK_LOAD, at(0), NULL);

    assert_int_equal(cursor.offset, MESSAGES);
    run(TASK_LOAD, cursor, "offset 3 of partition 0 cannot be ordered");
    run(TASK_LOAD, at(2 * MESSAGES), "offset 6 of partition 0 cannot be ordered");
    task.order.fills_sequence = false;
    task.order.limits.batch_rows = 2 * MESSAGES;
    assert_int_equal(run(TASK_LOAD, cursor, NULL).offset, 3 * MESSAGES);
}

static void test_longest_topic_name_leaves_room_for_the_remedy(void **state)
{
    (void)state;
    char topic[250] = {0};

    memset(topic, 't', sizeof topic - 1);
    create_topic(topic, INT64_C(9000000000000));
    task.order.fills_sequence = true;
    run(TASK_LOAD, at(0), "ALTER ROUTINE LOAD; see docs/guide/debezium.md");
}

static void test_batch_fails_if_the_topic_has_grown(void **state)
{
    (void)state;
    const rd_kafka_vu_t fields[] = {{.vtype = RD_KAFKA_VTYPE_TOPIC, .u.cstr = "grown"},
                                    {.vtype = RD_KAFKA_VTYPE_PARTITION, .u.i32 = 0}};
    struct job_cursor cursor = at(0);

    assert_int_equal(rd_kafka_mock_topic_create(mock, "grown", 2, 1), 0);
    assert_null(rd_kafka_produceva(producer, fields, 2));
    assert_int_equal(rd_kafka_flush(producer, -1), 0);
    properties_set(&task.order.source, "kafka_topic", "grown");
    task.order.partition_limit = 2;
    assert_int_equal(run(TASK_LOAD, cursor, NULL).offset, 1);

    task.order.partition_limit = task.order.cursor_count = 1;
    task.order.cursors = &cursor;
    task.reply = (struct msg_task_reply){0};
    task_run(&task, &source);
    task.order.cursors = NULL;
    task.order.cursor_count = 0;
    assert_int_equal(task.reply.outcome, TASK_RETRY);
    assert_non_null(strstr(task.reply.error, "it has 2 partitions, and the job expected 1"));
    msg_task_reply_close(&task.reply);
}

static void test_merge_is_charged_for_each_partition(void **state)
{
    (void)state;
    struct job_cursor cursors[48];

    task.order.merges = true;
    run(TASK_LOAD, at(0), NULL);
    assert_int_equal(atomic_load(&memory.peak), KAFKA_PREFETCH_BYTES + 1024 * 1024);

    for (int32_t i = 0; i < 48; i++)
        cursors[i] = (struct job_cursor){.partition = i};
    task.order.cursors = cursors;
    task.order.cursor_count = 48;
    task.reply = (struct msg_task_reply){0};
    task_run(&task, &source);
    task.order.cursors = NULL;
    task.order.cursor_count = 0;
    assert_int_equal(task.reply.outcome, TASK_FAILED);
    assert_non_null(strstr(task.reply.error, "memory_bytes of the participants to at least 320m"));
    msg_task_reply_close(&task.reply);
}

/* Accepts a connection, never responds, and stops the task. */
static void *stop_on_connection(void *socket)
{
    *(int *)socket = accept(*(int *)socket, NULL, NULL);
    atomic_store(&task.stop, true);
    return NULL;
}

static void test_stop_ends_the_wait_for_a_token(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    int connection = listener;
    char url[64];
    pthread_t thread;

    (void)state;
    assert_int_equal(bind(listener, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(
        getsockname(listener, (struct sockaddr *)&address, &(socklen_t){sizeof address}), 0);
    assert_int_equal(listen(listener, 1), 0);
    snprintf(url, sizeof url, "http://127.0.0.1:%u/", ntohs(address.sin_port));
    properties_set(&task.order.source, "property.security.protocol", "SASL_PLAINTEXT");
    properties_set(&task.order.source, "property.sasl.mechanism", "OAUTHBEARER");
    properties_set(&task.order.source, "property.sasl.oauthbearer.token.endpoint.url", url);
    properties_set(&task.order.source, "property.sasl.oauthbearer.client.id", "a");
    properties_set(&task.order.source, "property.sasl.oauthbearer.client.secret", "b");
    node_access.keys = credentials_cache_open(NULL);
    task.order.action = TASK_PROBE;

    assert_int_equal(pthread_create(&thread, NULL, stop_on_connection, &connection), 0);
    task_run(&task, &source);
    pthread_join(thread, NULL);
    assert_int_equal(task.reply.outcome, TASK_RETRY);
    assert_non_null(strstr(task.reply.error, "was stopped"));
    msg_task_reply_close(&task.reply);
    credentials_cache_close(node_access.keys);
    close(connection);
    close(listener);
}

/* Setting builtin.features fails for a feature that librdkafka was built without. */
static void test_library_has_logins_and_compressions(void **state)
{
    const char *features = "ssl,sasl_plain,sasl_scram,sasl_oauthbearer,gzip,snappy,lz4,zstd";
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char reason[TG_ERRMSG_MAX] = "";

    (void)state;
    rd_kafka_conf_set(conf, "builtin.features", features, reason, sizeof reason);
    rd_kafka_conf_destroy(conf);
    assert_string_equal(reason, "");
    assert_true(rd_kafka_version() >= 0x020601ff); /* for SCRAM with Kafka 4 */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_library_has_logins_and_compressions),
        cmocka_unit_test_setup_teardown(test_reused_client_starts_at_the_given_offset, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_only_a_backlog_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(test_errors_skip_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_merge_is_charged_for_each_partition, setup, teardown),
        cmocka_unit_test_setup_teardown(test_longest_topic_name_leaves_room_for_the_remedy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_sequence_never_falls, setup, teardown),
        cmocka_unit_test_setup_teardown(test_earlier_rows_need_the_timestamps_of_deleted_messages,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_job_pauses_at_a_time_that_cannot_be_ordered, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_batch_fails_if_the_topic_has_grown, setup, teardown),
        cmocka_unit_test_setup_teardown(test_another_log_is_detected, setup, teardown),
        cmocka_unit_test_setup_teardown(test_another_log_is_detected_before_the_first_message,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_spare_replaces_a_message_that_is_gone, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_unreadable_message_does_not_prevent_a_fingerprint,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_a_probe_that_fetches_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(test_advertised_brokers_are_restricted, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stop_ends_the_wait_for_a_token, setup, teardown),
        cmocka_unit_test_setup_teardown(test_client_of_a_deleted_topic_closes, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
