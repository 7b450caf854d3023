/* SPDX-License-Identifier: Apache-2.0 */
/* The routes of a coordinator over real connections, on a fake consensus. */
#include "common/base/completion.h"
#include "coordinator/serve/api/api.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <pthread.h>

#include "client/client.h"
#include "common/base/base64.h"
#include "tests/lib/coordinator_scene.h"

#define PASSWORD "p@s:s/w%rd#1"

struct fixture {
    struct coordinator_scene scene;
    struct loop *loop;
    pthread_t thread;
    struct loop_timer *step;
    struct loop_call stop;
    struct completion called;
    struct health health;
    struct txn_manager *txns;
    struct op_waits waits;
    struct dispatch dispatch;
    struct leader_link link;
    struct frontend_options options;
    struct frontend *frontend;
    struct http_server *http;
    struct client *client;
    char auth[256];
    struct http_reply reply;
};

static void step(void *data)
{
    struct fixture *f = data;

    fake_consensus_run(f->scene.fake);
}

static void *run_loop(void *data)
{
    loop_run(((struct fixture *)data)->loop);
    return NULL;
}

static void applied(void *data)
{
    txn_manager_run(((struct fixture *)data)->txns);
}

static void make_auth(struct fixture *f, const char *credentials)
{
    struct buf text = BUF_INIT;

    base64_encode(slice_str(credentials), &text);
    snprintf(f->auth, sizeof f->auth, "Authorization: Basic %s\r\n", buf_cstr(&text));
    buf_close(&text);
}

static int open_fixture(void **state, bool strict)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct http_server_options options = {.host = "127.0.0.1",
                                          .connections_max = 16,
                                          .head_timeout_ms = 5000,
                                          .idle_timeout_ms = 5000,
                                          .drain_timeout_ms = 1000};
    struct tg_errmsg msg;
    char address[64];

    coordinator_scene_open(&f->scene);
    health_init(&f->health, 5000, clock_monotonic_ms(&f->scene.clock.clock));
    assert_int_equal(loop_open(&f->loop, &msg), 0);
    f->txns = txn_manager_open(f->scene.consensus, &f->health, NULL, &f->scene.clock.clock);
    fake_consensus_set_observer(f->scene.fake,
                                &(struct consensus_observer){.applied = applied, .data = f});
    f->dispatch = (struct dispatch){.consensus = f->scene.consensus,
                                    .txns = f->txns,
                                    .health = &f->health,
                                    .clock = &f->scene.clock.clock,
                                    .waits = &f->waits,
                                    .self = FAKE_CONSENSUS_ID,
                                    .peer_count = 1};
    f->dispatch.peers[0].id = FAKE_CONSENSUS_ID;
    assert_int_equal(leader_link_open(&f->link, f->loop, &f->dispatch, "s", &msg), 0);
    const struct guard_options logins = {.root_password = PASSWORD, .secret = "secret"};
    f->options = (struct frontend_options){.login.guard = guard_open(&logins, clock_system()),
                                           .strict_expect = strict,
                                           .call_timeout_ms = 300,
                                           .txn_timeout_ms = 300};
    f->frontend = frontend_open(&f->link, &f->options, random_system());
    assert_int_equal(http_server_open(f->loop, &options,
                                      &(struct http_server_handlers){.on_request = api_handle,
                                                                     .ctx = f->frontend},
                                      &f->http, &msg),
                     0);
    f->step = loop_timer_open(f->loop, step, f);
    loop_timer_start(f->step, 1, 1);
    snprintf(address, sizeof address, "127.0.0.1:%u", http_server_port(f->http));
    struct client_options client_options = {
        .url = address, .timeout_ms = 5000, .no_redirects = true};
    assert_int_equal(client_open(&client_options, &f->client, &msg), 0);
    make_auth(f, "root:" PASSWORD);
    assert_int_equal(pthread_create(&f->thread, NULL, run_loop, f), 0);
    *state = f;
    return 0;
}

static int setup(void **state)
{
    return open_fixture(state, false);
}

static int setup_strict(void **state)
{
    return open_fixture(state, true);
}

static void http_closed(void *data)
{
    struct fixture *f = data;

    loop_timer_close(f->step);
    txn_manager_close(f->txns);
    fake_consensus_set_observer(f->scene.fake, &(struct consensus_observer){0});
    coordinator_scene_close(&f->scene);
    leader_link_close(&f->link);
    frontend_close(f->frontend);
    loop_stop(f->loop);
}

static void stop(struct loop_call *call)
{
    struct fixture *f = call->data;

    http_server_close(f->http, 100, http_closed, f);
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    client_close(f->client);
    http_reply_close(&f->reply);
    f->stop = (struct loop_call){.run = stop, .data = f};
    loop_post(f->loop, &f->stop);
    pthread_join(f->thread, NULL);
    loop_close(f->loop);
    health_close(&f->health);
    guard_close(f->options.login.guard);
    free(f);
    return 0;
}

static const char *send_request(struct fixture *f, const char *method, const char *target,
                                const char *headers, const char *body)
{
    char all[1024];
    struct tg_errmsg msg = {0};

    http_reply_close(&f->reply);
    memset(&f->reply, 0, sizeof f->reply);
    snprintf(all, sizeof all, "%s%s", f->auth, headers);
    if (client_request(f->client, method, target, all, body, body != NULL ? strlen(body) : 0,
                       &f->reply, &msg) != 0)
        return NULL;
    return buf_cstr(&f->reply.body);
}

static void expect(struct fixture *f, const char *method, const char *target, const char *body,
                   const char *expected)
{
    assert_string_equal(send_request(f, method, target, "", body), expected);
    assert_int_equal(f->reply.status, 200);
}

#define ENVELOPE(data) "{\"msg\":\"success\",\"code\":0,\"data\":" data ",\"count\":0}"

static void test_response_envelope(void **state)
{
    struct fixture *f = *state;

    expect(f, "GET", "/api/d/t/_count", NULL, ENVELOPE("{\"status\":200,\"size\":0}"));
    expect(f, "GET", "/api/d/get_load_state?label=x", NULL, ENVELOPE("\"UNKNOWN\""));
    expect(f, "GET", "/api/d/get_load_state", NULL,
           "{\"msg\":\"Bad Request\",\"code\":403,\"data\":\"No label selected\",\"count\":0}");
    expect(f, "POST", "/api/d/_cancel?label=x", NULL,
           "{\"msg\":\"Error\",\"code\":1,\"data\":\"errCode = 2, detailMessage = transaction not "
           "found, label=x\",\"count\":0}");
    expect(f, "GET", "/api/d/no/_schema", NULL,
           "{\"msg\":\"Error\",\"code\":1,\"data\":\"errCode = 2, detailMessage = Unknown table "
           "'no'\",\"count\":0}");
    assert_non_null(
        strstr(send_request(f, "GET", "/api/internal/d/t/_schema", "", NULL), "DUP_KEYS"));
    assert_non_null(strstr(send_request(f, "GET", "/api/backends?is_alive=true", "", NULL),
                           "{\"ip\":\"127.0.0.1\",\"http_port\":8040,\"is_alive\":true}"));
    assert_non_null(
        strstr(send_request(f, "GET", "/api/d/t/_timeline", "", NULL), "\"instants\":[]"));
    assert_non_null(strstr(send_request(f, "GET", "/api/cluster", "", NULL), "\"answered_by\":1"));
}

static void test_statement_body(void **state)
{
    struct fixture *f = *state;

    assert_non_null(strstr(send_request(f, "POST", "/api/query/default_cluster/information_schema",
                                        "", "{\"stmt\":\"SHOW DATABASES\"}"),
                           "\"data\":[[\"d\"],[\"information_schema\"]]"));
    assert_non_null(strstr(
        send_request(f, "POST", "/api/query/default_cluster/d", "", "{\"stmt\": \"DESC t\"}"),
        "\"k\""));
    assert_non_null(
        strstr(send_request(f, "POST", "/api/query/default_cluster/d", "", "{}"), "\"code\":403"));
    assert_non_null(
        strstr(send_request(f, "POST", "/api/query/default_cluster/d", "", "no"), "\"code\":403"));
}

static void test_authentication(void **state)
{
    struct fixture *f = *state;

    make_auth(f, "root:wrong");
    expect(f, "GET", "/api/d/t/_count", NULL,
           "{\"msg\":\"Unauthorized\",\"code\":401,\"data\":\"Access denied for user "
           "'root@127.0.0.1' (using password: YES)\",\"count\":0}");
    expect(f, "PUT", "/api/d/t/_stream_load", NULL,
           "{\"status\":\"FAILED\",\"msg\":\"Access denied for user 'root@127.0.0.1' (using "
           "password: YES)\"}");
    send_request(f, "GET", "/api/d/t/_scan", "", NULL); /* a 200 would be taken for rows */
    assert_int_equal(f->reply.status, 401);
    f->auth[0] = '\0';
    expect(
        f, "GET", "/api/d/t/_count", NULL,
        "{\"msg\":\"Unauthorized\",\"code\":401,\"data\":\"Need auth information.\",\"count\":0}");
    assert_non_null(
        strstr(send_request(f, "GET", "/api/bootstrap", "", NULL), "\"msg\":\"success\""));
    expect(f, "GET", "/api/health", NULL,
           ENVELOPE("{\"online_backend_num\":3,\"total_backend_num\":3}"));
    assert_non_null(strstr(send_request(f, "GET", "/", "", NULL), "coordinator"));
    assert_int_equal(f->reply.status, 200);
}

static void test_load_redirect(void **state)
{
    struct fixture *f = *state;
    char location[512];

    send_request(f, "PUT", "/api/d/t%C3%A4/_stream_load", "Expect: 100-continue\r\n", NULL);
    assert_int_equal(f->reply.status, 307);
    assert_int_equal(http_reply_header(&f->reply, "Location", location, sizeof location), 0);
    assert_memory_equal(location, "http://root:token.", strlen("http://root:token."));
    assert_string_equal(strchr(location, '@'), "@127.0.0.1:8040/api/d/t%C3%A4/_stream_load?");
    assert_int_equal(f->reply.body.len, 0);
    send_request(f, "PUT", "/api/d/t/_stream_load?x=1", "Expect: 100-continue\r\n", NULL);
    assert_int_equal(f->reply.status, 307);
    assert_int_equal(http_reply_header(&f->reply, "Location", location, sizeof location), 0);
    assert_non_null(strstr(location, "@127.0.0.1:8041/api/d/t/_stream_load?x=1")); /* round-robin */
}

static unsigned long redirect_port(struct fixture *f, const char *query, const char *header)
{
    char path[64], headers[64], location[512];

    snprintf(path, sizeof path, "/api/d/t/_stream_load?%s", query);
    snprintf(headers, sizeof headers, "Expect: 100-continue\r\n%s", header);
    send_request(f, "PUT", path, headers, "1\n");
    assert_int_equal(http_reply_header(&f->reply, "Location", location, sizeof location), 0);
    return strtoul(strrchr(location, ':') + 1, NULL, 10);
}

/* The first participant gets fewer than BACKEND_SURPLUS_MAX loads, so none spills over. */
static void test_small_loads_stay_on_a_participant_unless_retried(void **state)
{
    struct fixture *f = *state;
    const unsigned long first = redirect_port(f, "", "label: a\r\n");

    assert_int_equal(redirect_port(f, "", ""), first);
    assert_int_equal(redirect_port(f, "label=b", ""), first);
    assert_int_not_equal(redirect_port(f, "label=b", ""), first);
    const unsigned long second = redirect_port(f, "", "label: a\r\n");
    const unsigned long third = redirect_port(f, "", "label: a\r\n");
    assert_int_not_equal(second, first);
    assert_int_not_equal(third, second);
}

static void register_second(struct loop_call *call)
{
    struct fixture *f = call->data;
    const uint64_t now_ms = clock_monotonic_ms(&f->scene.clock.clock);

    health_record_heartbeat(&f->health, &(struct msg_heartbeat){.node = 1, .epoch = 1}, now_ms);
    health_record_registration(&f->health, 2, 1, now_ms);
    completion_signal(&f->called, 0);
}

/* Participant 2 has only registered, and participant 3 has not been heard from. */
static void test_load_avoids_starting_participants(void **state)
{
    struct fixture *f = *state;
    static struct loop_call call;
    char location[512];

    f->called = (struct completion)COMPLETION_INIT;
    call = (struct loop_call){.run = register_second, .data = f};
    loop_post(f->loop, &call);
    assert_int_equal(completion_wait(&f->called), 0);
    for (int i = 0; i < 3; i++) {
        send_request(f, "PUT", "/api/d/t/_stream_load", "Expect: 100-continue\r\n", NULL);
        assert_int_equal(http_reply_header(&f->reply, "Location", location, sizeof location), 0);
        assert_non_null(strstr(location, "@127.0.0.1:8040/"));
    }
}

static void test_strict_expect(void **state)
{
    struct fixture *f = *state;

    expect(f, "PUT", "/api/d/t/_stream_load", NULL,
           "{\"status\":\"FAILED\",\"msg\":\"There is no 100-continue header\"}");
    send_request(f, "PUT", "/api/d/t/_stream_load", "Expect: anything\r\n", NULL);
    assert_int_equal(f->reply.status, 307);
}

static void test_redirect_skips_dead_nodes(void **state)
{
    struct fixture *f = *state;
    char location[512];

    struct msg_heartbeat message = {.node = 3};
    fake_clock_advance_ms(&f->scene.clock, 5001);
    health_record_heartbeat(&f->health, &message, clock_monotonic_ms(&f->scene.clock.clock));
    expect(
        f, "GET", "/api/backends?is_alive=TRUE", NULL,
        ENVELOPE("{\"backends\":[{\"ip\":\"127.0.0.1\",\"http_port\":8042,\"is_alive\":true}]}"));
    assert_non_null(
        strstr(send_request(f, "GET", "/api/backends", "", NULL), "8041,\"is_alive\":false"));
    for (int i = 0; i < 4; i++) {
        send_request(f, "PUT", "/api/d/t/_stream_load", "Expect: 100-continue\r\n", NULL);
        assert_int_equal(http_reply_header(&f->reply, "Location", location, sizeof location), 0);
        assert_non_null(strstr(location, ":8042/"));
    }
    fake_clock_advance_ms(&f->scene.clock, 5001);
    assert_non_null(strstr(send_request(f, "PUT", "/api/d/t/_stream_load", "", NULL),
                           "No backend load available., policy:"));
    assert_non_null(
        strstr(send_request(f, "GET", "/api/d/t/_scan", "", NULL), "no participant is alive"));
    assert_int_equal(f->reply.status, 503);
}

static void test_two_phase_commit(void **state)
{
    struct fixture *f = *state;
    const char *text = send_request(f, "PUT", "/api/d/_stream_load_2pc",
                                    "txn_operation: begin\r\nlabel: l\r\n", NULL);

    assert_string_equal(text, "{\n    \"status\": \"Success\",\n    \"msg\": \"transaction [1] "
                              "begin successfully.\",\n    \"txn_id\": \"1\",\n    \"label\": "
                              "\"l\"\n}\n");
    text = send_request(f, "PUT", "/api/d/t/_stream_load_2pc",
                        "txn_operation: abort\r\ntxn_id: 1\r\nExpect: 100-continue\r\n", NULL);
    assert_non_null(strstr(text, "transaction [1] abort successfully."));
    text = send_request(f, "PUT", "/api/d/_stream_load_2pc",
                        "txn_operation: commit\r\ntxn_id: 1\r\n", NULL);
    assert_non_null(strstr(text, "transaction [1] is already aborted. abort reason: User Abort"));
    make_auth(f, "root:wrong");
    text = send_request(f, "PUT", "/api/d/_stream_load_2pc",
                        "txn_operation: commit\r\ntxn_id: 1\r\n", NULL);
    assert_non_null(strstr(text, "\"FAILED\""));
}

static void test_invalid_parameters(void **state)
{
    static const struct {
        const char *method, *target, *error;
    } cases[] = {
        {"POST", "/api/nodes/4294967298/drop", "invalid id"},
        {"POST", "/api/nodes/-4294967294/drop", "invalid id"},
        {"POST", "/api/nodes/2x/drop", "invalid id"},
        {"POST", "/api/nodes/2/paint", "invalid action 'paint'"},
        {"POST", "/api/nodes/2/drop?dry_run=true", "unknown parameter 'dry_run'"},
        {"POST", "/api/d/t/_declare_lost?tablet=abc", "invalid tablet"},
        {"POST", "/api/d/t/_declare_lost?tablet=", "invalid tablet"},
        {"POST", "/api/d/t/_declare_lost?tablet=18446744073709551616", "invalid tablet"},
        {"POST", "/api/d/t/_declare_lost?tablet=1&tablet=2", "more than once"},
        {"POST", "/api/d/t/_declare_lost?tablet_id=1", "expected one of tablet, force"},
        {"POST", "/api/d/t/_declare_lost?noforce=true", "unknown parameter"},
        {"POST", "/api/d/t/_declare_lost?force=trueish", "invalid force"},
        {"POST", "/api/coordinators/drop?id=2x", "invalid id"},
        {"POST", "/api/coordinators/drop", "id is required"},
        {"POST", "/api/coordinators/drop?id=2&rpc=h:2", "unknown parameter 'rpc'"},
        {"POST", "/api/nodes/2/drop?id=3", "unknown parameter 'id'"},
        {"POST", "/api/coordinators/transfer?id=two", "invalid id"},
        {"POST", "/api/coordinators/transfer?to=2", "unknown parameter"},
        {"POST", "/api/coordinators/set-address?id=4&raft=h:1&rpc=h&http=h:3",
         "rpc must be host:port"},
        {"POST", "/api/d/_cancel?label=job%zz", "invalid percent escape"},
        {"POST", "/api/query/_cancel", "No label selected"},
        {"POST", "/api/query/hive/d", "unknown catalog"},
        {"GET", "/api/d/get_load_state?label=job%001", "invalid percent escape"},
        {"GET", "/api/d/t/_count?version=1", "unknown parameter"},
        {"GET", "/api/hive/d/t/_schema", "unknown catalog"},
        {"GET", "/api/backends?is_alive=yes", "invalid is_alive"},
        {"GET",
         "/api/_replicas?db=ddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddd",
         "longer than 64 bytes"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *body = strstr(cases[i].target, "/query/") ? "{\"stmt\":\"DESC t\"}" : NULL;
        const char *text = send_request(*state, cases[i].method, cases[i].target, "", body);
        if (strstr(text, "\"code\":403") == NULL || strstr(text, cases[i].error) == NULL)
            fail_msg("%s: %s", cases[i].target, text);
    }
    expect(*state, "POST", "/api/nodes/2/recommission", NULL,
           ENVELOPE("{\"id\":2,\"state\":\"active\"}"));
}

static void lose(struct loop_call *call)
{
    struct fixture *f = call->data;

    fake_consensus_set_leader(f->scene.fake, false);
}

static void test_no_leader(void **state)
{
    struct fixture *f = *state;
    struct loop_call call = {.run = lose, .data = f};

    loop_post(f->loop, &call);
    assert_non_null(strstr(send_request(f, "GET", "/api/d/t/_count", "", NULL), "\"code\":500"));
    assert_int_equal(f->reply.status, 503);
    assert_non_null(strstr(send_request(f, "PUT", "/api/d/_stream_load_2pc",
                                        "txn_operation: commit\r\ntxn_id: 1\r\n", NULL),
                           "coordinator leader"));
    assert_int_equal(f->reply.status, 503);
    assert_non_null(strstr(send_request(f, "GET", "/api/bootstrap", "", NULL), "not ready"));
    assert_non_null(strstr(send_request(f, "GET", "/api/cluster", "", NULL), "\"cluster\":null"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_response_envelope),
        TEST(test_statement_body),
        TEST(test_authentication),
        TEST(test_load_redirect),
        TEST(test_small_loads_stay_on_a_participant_unless_retried),
        TEST(test_load_avoids_starting_participants),
        cmocka_unit_test_setup_teardown(test_strict_expect, setup_strict, teardown),
        TEST(test_redirect_skips_dead_nodes),
        TEST(test_two_phase_commit),
        TEST(test_invalid_parameters),
        TEST(test_no_leader),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
