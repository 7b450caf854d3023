/* SPDX-License-Identifier: Apache-2.0 */
/* Admin commands for coordinator membership. */
#include "client/coordinator_admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/address.h"
#include "common/base/clock.h"
#include "common/operation/operation.h"

uint64_t coordinator_admin_id(const char *id)
{
    return id != NULL ? strtoull(id, NULL, 10) : 0;
}

static int bind_entry(const char *entry, struct op_args *args, struct tg_errmsg *msg)
{
    static const char *const names[] = {"raft", "rpc", "http"};
    char host[ADDRESS_BYTES], text[ADDRESS_BYTES + 16], end;
    unsigned long id;
    unsigned ports[3];

    bool ipv6 = strchr(entry, '[') != NULL;
    if (sscanf(entry, ipv6 ? "%lu=%254[^]]]:%5u:%5u:%5u%c" : "%lu=%254[^:]:%5u:%5u:%5u%c", &id,
               host, &ports[0], &ports[1], &ports[2], &end) != 5 ||
        ports[0] > 65535 || ports[1] > 65535 || ports[2] > 65535)
        return tg_fail(msg, TG_INVALID, "'%s' is not ID=HOST:RAFT_PORT:RPC_PORT:HTTP_PORT", entry);
    snprintf(text, sizeof text, "%lu", id);
    int err = op_args_put(args, "id", text, msg);
    for (size_t i = 0; i < 3 && err == 0; i++) {
        snprintf(text, sizeof text, "%s%s:%u", host, ipv6 ? "]" : "", ports[i]);
        err = op_args_put(args, names[i], text, msg);
    }
    return err;
}

static int bind_change(const char *verb, const char *id, struct op_args *args,
                       struct tg_errmsg *msg)
{
    const int err = op_args_put(args, "action", verb, msg);

    if (err != 0 || id == NULL)
        return err;
    if (strcmp(verb, "set-address") == 0)
        return bind_entry(id, args, msg);
    if (coordinator_admin_id(id) == 0 || op_args_put(args, "id", id, msg) != 0)
        return tg_fail(msg, TG_INVALID,
                       "'%s' is not a coordinator ID; see tidegate coordinator list", id);
    return 0;
}

int coordinator_admin(struct client *client, const char *verb, const char *id,
                      const struct json_value **data, struct tg_errmsg *msg)
{
    const bool list = strcmp(verb, "list") == 0;
    struct buf target = BUF_INIT;
    struct op_args args;

    op_args_init(&args, operation_of_kind(list ? QUERY_COORDINATOR_LIST : QUERY_COORDINATOR_CHANGE),
                 OP_FLAGS);
    int err = list ? 0 : bind_change(verb, id, &args, msg);
    if (err != 0)
        return err;
    op_args_url(&args, "", "", &target);
    err = client_call(client, args.op->method, buf_cstr(&target), data, msg);
    buf_close(&target);
    return err;
}

static bool is_done(const struct json_value *data, const char *verb, uint64_t id, const char *rpc,
                    uint64_t first_leader)
{
    uint64_t leader = client_json_uint(data, "leader");

    if (strcmp(verb, "transfer") == 0)
        return id != 0 ? leader == id : leader != first_leader;
    JSON_FOR_EACH (coordinator, json_value_get(data, "coordinators")) {
        if (rpc == NULL && client_json_uint(coordinator, "id") == id)
            return false;
        if (rpc != NULL &&
            slice_equal_str(json_value_text(json_value_get(coordinator, "rpc")), rpc))
            return json_value_bool(json_value_get(coordinator, "alive")) &&
                   slice_equal_str(json_value_text(json_value_get(coordinator, "role")), "voter");
    }
    return strcmp(verb, "drop") == 0;
}

/* Polling errors are expected during leader changes and are retried. */
int coordinator_admin_wait(struct client *client, const char *verb, const char *id, uint64_t leader,
                           uint64_t timeout_ms, struct tg_errmsg *msg)
{
    uint64_t until = clock_monotonic_ms(clock_system()) + timeout_ms;
    const bool adds = strcmp(verb, "add") == 0;
    struct op_args entry;

    if (strcmp(verb, "set-address") == 0)
        return 0;
    op_args_init(&entry, operation_of_kind(QUERY_COORDINATOR_CHANGE), OP_FLAGS);
    if (adds && bind_entry(id, &entry, msg) != 0)
        return TG_INVALID;
    do {
        const struct json_value *data = NULL;

        if (coordinator_admin(client, "list", NULL, &data, msg) == 0 &&
            is_done(data, verb, coordinator_admin_id(id), adds ? op_arg(&entry, "rpc")->text : NULL,
                    leader))
            return 0;
        usleep(COORDINATOR_ADMIN_STEP_MS * 1000);
    } while (clock_monotonic_ms(clock_system()) < until);
    return tg_fail(msg, TG_TIMEOUT,
                   "the change did not complete within %" PRIu64
                   " s; see tidegate coordinator list",
                   timeout_ms / 1000);
}
