/* SPDX-License-Identifier: Apache-2.0 */
/* Applies publish requests: first to the store, then to the in-memory version maps. */
#include "participant/storage/tablet/publish.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"

enum { REFUSED_LOG_MS = 1000 };

struct publish_call {
    struct tablet_set *set;
    struct clock *clock;
    struct msg_publish message;
    struct msg_publish_reply reply;
    uint64_t pending; /* the number of its pending binds, or 0 */
    publish_done done;
    void *data;
};

enum publish_status publish_decide(const struct publish_bind *bind, const struct bind_facts *facts)
{
    /* Either a retry, or this replica has diverged from the Raft log and needs a repair. */
    if (facts->bound)
        return facts->bound_same ? PUBLISH_BOUND : PUBLISH_LAGGING;
    if ((bind->prev != facts->last && !facts->corrupt) || bind->version <= bind->prev)
        return PUBLISH_LAGGING;
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        if (!facts->staged[i].sealed)
            return PUBLISH_MISSING;
        if (!digest_equal(&facts->staged[i].digest, &bind->rowsets[i].digest))
            return PUBLISH_DIGEST;
    }
    return PUBLISH_BOUND;
}

static void end_call(struct publish_call *call, int err)
{
    call->done(call->data, err, &call->reply);
    msg_publish_close(&call->message);
    free(call);
}

/* Rate-limited, because the leader retries many times per second. */
static void log_refused(const struct publish_call *call, uint32_t first, uint32_t count)
{
    static _Atomic uint64_t quiet_until_ms;
    const struct publish_bind *bind = &call->message.binds[first];
    uint64_t now = clock_monotonic_ms(call->clock);
    if (now < atomic_load(&quiet_until_ms))
        return;
    atomic_store(&quiet_until_ms, now + REFUSED_LOG_MS);
    log_warn("tablet",
             "bind_rejected tablet=%lu version=%lu prev=%lu txn=%lu status=%u rejected=%u",
             bind->tablet, bind->version, bind->prev, bind->txn, call->reply.status[first], count);
}

static void on_bound(void *data, int err)
{
    struct publish_call *call = data;
    uint32_t refused = 0;
    uint32_t first = 0;
    FAILPOINT("part.bind_after_commit_before_reply");
    for (uint32_t i = 0; i < call->reply.count && err == 0; i++) {
        if (call->reply.status[i] != PUBLISH_BOUND && refused++ == 0)
            first = i;
    }
    if (err == 0) {
        tablet_set_expose(call->set, call->message.binds, call->reply.count, call->reply.status);
        if (call->pending != 0)
            pending_binds_clear(tablet_set_pending(call->set), call->pending);
    }
    if (refused > 0)
        log_refused(call, first, refused);
    end_call(call, err);
}

void publish_apply(struct store *store, struct tablet_set *set, struct clock *clock,
                   struct msg_publish *message, uint64_t pending, publish_done done, void *data)
{
    struct publish_call *call = tg_must_calloc(1, sizeof *call);
    call->set = set;
    call->clock = clock;
    call->message = *message;
    memset(message, 0, sizeof *message);
    call->done = done;
    call->data = data;
    uint32_t count = call->message.bind_count;
    if (count == 0) {
        end_call(call, 0);
        return;
    }
    call->reply.status = malloc(count);
    if (call->reply.status == NULL) {
        end_call(call, TG_NOMEM);
        return;
    }
    memset(call->reply.status, PUBLISH_FAILED, count);
    call->reply.count = count;
    call->pending = pending;
    int err = version_store_bind(store, call->message.binds, count, clock_wall_us(clock),
                                 publish_decide, call->reply.status, on_bound, call);
    if (err != 0)
        end_call(call, err);
}
