/* SPDX-License-Identifier: Apache-2.0 */
/* tidegate declare-lost: accepts the loss of data that has no remaining replica. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/cli/cli.h"
#include "client/cli/cli_connect.h"

static void print_key(const struct json_value *keys, const char *name)
{
    const struct json_value *key = json_value_get(keys, name);

    if (key != NULL)
        printf("\"%.*s\"", (int)json_value_text(key).len, (const char *)json_value_text(key).data);
    else
        printf("the %s", name);
}

static void print_loss(const struct json_value *tablet)
{
    const struct json_value *keys = json_value_get(tablet, "keys");
    uint64_t id = client_json_uint(tablet, "tablet");
    uint64_t kept = client_json_uint(tablet, "kept_version");
    uint64_t bulk = client_json_uint(tablet, "first_bulk_version");
    uint64_t changes = client_json_uint(tablet, "changes_through");

    if (kept < client_json_uint(tablet, "last_version"))
        printf("tablet %lu: data after version %lu is lost\n", id, kept);
    if (keys != NULL) {
        printf("tablet %lu: rows with keys from ", id);
        print_key(keys, "first");
        printf(" to ");
        print_key(keys, "last");
        printf(" are lost\n");
    }
    if (bulk != 0)
        printf("tablet %lu: rows of corrupt bulk loads in versions %lu to %lu are lost\n", id, bulk,
               client_json_uint(tablet, "last_bulk_version"));
    if (changes != 0)
        printf("tablet %lu: the change feed up to version %lu is lost\n", id, changes);
    printf("tablet %lu: loads can resume once it is repaired\n", id);
}

static void print(const struct json_value *data)
{
    struct json_iter iter;
    const struct json_value *tablet;

    json_iter_init(&iter, json_value_get(data, "tablets"));
    while (json_iter_element(&iter, &tablet)) {
        if (json_value_bool(json_value_get(tablet, "lost")))
            print_loss(tablet);
        else
            printf("tablet %lu: nothing is lost; it will be repaired\n",
                   client_json_uint(tablet, "tablet"));
    }
}

int cli_declare_lost(int argc, char **argv)
{
    struct cli_connect connect = CLI_CONNECT_INIT;
    const char *tablet = NULL;
    bool force = false;
    const struct cli_flag flags[] = {
        {"tablet", 0, CLI_TEXT, &tablet, 0, "N", "this tablet only (default: all)"},
        {"force", 0, CLI_BOOL, &force, 0, NULL,
         "proceed even if unreachable participants may have the data"},
        CLI_CONNECT_TABLE(connect)};
    const struct cli_usage usage = {
        "tidegate declare-lost DB TABLE [--tablet N] [--force]",
        "Last resort for a tablet without a healthy replica. Permanently discards the rows that\n"
        "no replica has, so that blocked and future transactions can complete, and prints\n"
        "what was lost. Fails while a replica is healthy, is being repaired, or is on a\n"
        "participant that is merely unreachable.",
        flags, sizeof flags / sizeof flags[0]};
    struct buf target = BUF_INIT;
    struct cli_args args;
    int rc = cli_flags_parse(&usage, argc, argv, &args);

    if (rc != CLI_OK)
        return rc;
    if (args.count != 2)
        return cli_usage_error(&usage, "DB and TABLE are required");
    client_target(&target, args.items[0], args.items[1], "_declare_lost");
    cli_parameter(&target, "tablet", tablet);
    cli_parameter(&target, "force", force ? "true" : NULL);
    return cli_call(&connect, "POST", &target, print);
}
