/* SPDX-License-Identifier: Apache-2.0 */
/* The production implementation of struct load_calls. */
#include "participant/ingest/load_calls.h"

#include "common/base/memory_account.h"

#include "common/leader/leader_client.h"
#include "participant/storage/store/rowset_store.h"

static void call_leader(void *ctx, uint16_t type, struct buf *header, uint64_t timeout_ms,
                        rpc_done *done, void *data)
{
    struct load_services *services = ctx;
    leader_client_call(services->coordinators, type, header, timeout_ms, timeout_ms, done, data);
}

static bool is_cut_off(void *ctx)
{
    const struct load_services *services = ctx;
    return leader_client_is_cut_off(services->coordinators);
}

static void call_store(void *ctx, const struct msg_replicate *message, struct slice payload,
                       void (*done)(void *data, int err), void *data)
{
    struct load_services *services = ctx;
    /* The store charges its own memory, as for the load of a peer. */
    struct memory_account *account = memory_account_enter(NULL);

    rowset_store_replicate_load(services->store, message, payload, done, data);
    memory_account_enter(account);
}

static void call_peer(void *ctx, struct peer_call *call)
{
    struct load_services *services = ctx;
    peer_call_start(services->peers, call);
}

static struct log_point note_point(void *ctx, const struct log_point *point)
{
    struct load_services *services = ctx;
    return store_note_log_point(services->store, point);
}

static struct write_pace get_pace(void *ctx)
{
    struct load_services *services = ctx;
    return rowset_store_pace(services->store);
}

void load_calls_init(struct load_calls *calls, struct load_services *services)
{
    *calls = (struct load_calls){.ctx = services,
                                 .leader = call_leader,
                                 .is_cut_off = is_cut_off,
                                 .store = call_store,
                                 .pace = get_pace,
                                 .peer = call_peer,
                                 .note_point = note_point};
}
