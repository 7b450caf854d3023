/* SPDX-License-Identifier: Apache-2.0 */
/* Parses arbitrary text as a coordinator list, an address and a UUID. It must either be rejected
 * with an error message or yield values that parse again. */
#include <stdint.h>
#include <string.h>

#include "common/base/address.h"
#include "common/base/check.h"
#include "common/base/uuid.h"
#include "coordinator/process/options.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_list(const char *text, size_t len)
{
    static struct coordinator_options options; /* large */
    struct coordinator_info own;
    struct tg_errmsg msg = {0};
    char host[HOST_BYTES];
    uint32_t count = 0;
    uint16_t port;

    if (len >= sizeof options.coordinators)
        return;
    TG_CHECK(config_defaults(coordinator_option_table, coordinator_option_count, &options, &msg) ==
             0);
    strcpy(options.data_dir, "d");
    memcpy(options.coordinators, text, len + 1);
    if (coordinator_options_check(&options, &msg) != 0) {
        TG_CHECK(msg.text[0] != '\0');
        return;
    }
    char peers[COORDINATORS_MAX][ADDRESS_BYTES];
    TG_CHECK(coordinator_options_peers(&options, peers, &count, &msg) == 0);
    TG_CHECK(count >= 1 && count <= COORDINATORS_MAX);
    for (uint32_t i = 0; i < count; i++)
        TG_CHECK(address_split(peers[i], host, &port, &msg) == 0 && port != 0);
    TG_CHECK(coordinator_options_own(&options, &own, &msg) == 0);
    TG_CHECK(address_split(own.raft, host, &port, &msg) == 0 && port != 0);
    TG_CHECK(address_split(own.rpc, host, &port, &msg) == 0 && port != 0);
    TG_CHECK(address_split(own.http, host, &port, &msg) == 0 && port != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[OPTION_LIST_BYTES];
    char host[HOST_BYTES];
    struct tg_errmsg msg = {0};
    struct uuid uuid;
    uint16_t port = 0;
    if (size >= sizeof text)
        return 0;
    if (size > 0)
        memcpy(text, data, size);
    text[size] = '\0';
    check_list(text, strlen(text));
    msg.text[0] = '\0';
    if (address_split(text, host, &port, &msg) == 0)
        TG_CHECK(port != 0 && strlen(host) < strlen(text));
    else
        TG_CHECK(msg.text[0] != '\0');
    if (uuid_parse(text, &uuid) == 0) {
        char again[UUID_TEXT_SIZE];
        uuid_print(&uuid, again);
        TG_CHECK(strlen(again) == strlen(text));
    }
    return 0;
}
