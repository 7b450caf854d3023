/* SPDX-License-Identifier: Apache-2.0 */
/* Admin commands for coordinator membership. */
#include "client/coordinator_admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/address.h"
#include "common/base/clock.h"

static void sleep_step(void)
{
    struct timespec pause = {.tv_nsec = COORDINATOR_ADMIN_STEP_MS * 1000000L};

    nanosleep(&pause, NULL);
}

uint64_t coordinator_admin_id(const char *id)
{
    return id != NULL ? strtoull(id, NULL, 10) : 0;
}

static int add_target(const char *text, struct buf *target, struct tg_errmsg *msg)
{
    char host[ADDRESS_BYTES];
    unsigned long id;
    unsigned raft;
    unsigned rpc;
    unsigned http;
    char end;

    bool ipv6 = strchr(text, '[') != NULL;
    if (sscanf(text, ipv6 ? "%lu=%254[^]]]:%5u:%5u:%5u%c" : "%lu=%254[^:]:%5u:%5u:%5u%c", &id, host,
               &raft, &rpc, &http, &end) != 5 ||
        raft > 65535 || rpc > 65535 || http > 65535)
        return tg_fail(msg, TG_INVALID, "'%s' is not ID=HOST:RAFT_PORT:RPC_PORT:HTTP_PORT", text);
    if (ipv6)
        memcpy(host + strlen(host), "]", 2);
    buf_printf(target, "?id=%lu&raft=", id);
    client_url_encode(host, target);
    buf_printf(target, "%%3A%u&rpc=", raft);
    client_url_encode(host, target);
    buf_printf(target, "%%3A%u&http=", rpc);
    client_url_encode(host, target);
    buf_printf(target, "%%3A%u", http);
    return 0;
}

int coordinator_admin(struct client *client, const char *verb, const char *id,
                      struct json_doc **doc, const struct json_value **data, struct tg_errmsg *msg)
{
    struct buf target = BUF_INIT;
    bool list = strcmp(verb, "list") == 0;
    int err = 0;

    *doc = NULL;
    buf_append_str(&target, "/api/coordinators");
    if (!list)
        buf_printf(&target, "/%s", verb);
    if (strcmp(verb, "add") == 0 || strcmp(verb, "set-address") == 0)
        err = add_target(id, &target, msg);
    else if (!list && id != NULL &&
             (coordinator_admin_id(id) == 0 || id[strspn(id, "0123456789")] != '\0'))
        err = tg_fail(msg, TG_INVALID,
                      "'%s' is not a coordinator ID; see tidegate coordinator list", id);
    else if (!list && id != NULL)
        buf_printf(&target, "?id=%" PRIu64, coordinator_admin_id(id));
    if (err == 0)
        err = client_call(client, list ? "GET" : "POST", buf_cstr(&target), doc, data, msg);
    buf_close(&target);
    return err;
}

static bool is_done(const struct json_value *data, const char *verb, uint64_t id,
                    uint64_t first_leader)
{
    uint64_t leader = client_json_uint(data, "leader");
    struct json_iter iter;
    const struct json_value *coordinator;

    if (strcmp(verb, "transfer") == 0)
        return id != 0 ? leader == id : leader != first_leader;
    json_iter_init(&iter, json_value_get(data, "coordinators"));
    while (json_iter_element(&iter, &coordinator)) {
        if (client_json_uint(coordinator, "id") == id)
            return strcmp(verb, "add") == 0 &&
                   slice_equal_str(json_value_text(json_value_get(coordinator, "role")), "voter");
    }
    return strcmp(verb, "drop") == 0;
}

/* Polling errors are expected during leader changes and are retried. */
int coordinator_admin_wait(struct client *client, const char *verb, const char *id, uint64_t leader,
                           uint64_t timeout_ms, struct tg_errmsg *msg)
{
    uint64_t until = clock_monotonic_ms(clock_system()) + timeout_ms;

    if (strcmp(verb, "list") == 0 || strcmp(verb, "set-address") == 0)
        return 0;
    do {
        struct json_doc *doc = NULL;
        const struct json_value *data = NULL;
        bool done = false;

        if (coordinator_admin(client, "list", NULL, &doc, &data, msg) == 0)
            done = is_done(data, verb, coordinator_admin_id(id), leader);
        json_doc_close(doc);
        if (done)
            return 0;
        sleep_step();
    } while (clock_monotonic_ms(clock_system()) < until);
    return tg_fail(msg, TG_TIMEOUT,
                   "the command was accepted but did not complete within %" PRIu64
                   " s; see tidegate coordinator list",
                   timeout_ms / 1000);
}
