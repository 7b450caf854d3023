/* SPDX-License-Identifier: Apache-2.0 */
/* Parses arbitrary text as a coordinator list, an address and a UUID. It must either be rejected
 * with an error message or yield values that parse again. */
#include <stdint.h>
#include <string.h>

#include "common/base/address.h"
#include "common/base/check.h"
#include "common/base/uuid.h"
#include "coordinator/options.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_list(const char *text, size_t len)
{
    static struct coordinator_options options; /* large */
    struct coordinator_info list[COORDINATORS_MAX];
    struct tg_errmsg msg = {0};
    char host[HOST_BYTES];
    uint32_t count = 0;
    uint16_t port;

    if (len >= sizeof options.coordinators)
        return;
    options.coordinator_id = 1;
    options.raft_port = options.rpc_port = options.http_port = 9000;
    memcpy(options.host, "127.0.0.1", sizeof "127.0.0.1");
    memcpy(options.coordinators, text, len + 1);
    char peers[COORDINATORS_MAX][ADDRESS_BYTES];
    if (coordinator_options_peers(&options, peers, &count, NULL) == 0)
        for (uint32_t i = 0; i < count; i++)
            TG_CHECK(address_split(peers[i], host, &port, &msg) == 0 && port != 0);
    if (coordinator_options_addresses(&options, list, &count, &msg) != 0) {
        TG_CHECK(msg.text[0] != '\0');
        return;
    }
    TG_CHECK(count >= 1 && count <= COORDINATORS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        TG_CHECK(list[i].id != 0);
        TG_CHECK(address_split(list[i].raft, host, &port, &msg) == 0 && port != 0);
        TG_CHECK(address_split(list[i].rpc, host, &port, &msg) == 0 && port != 0);
        TG_CHECK(address_split(list[i].http, host, &port, &msg) == 0 && port != 0);
    }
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
