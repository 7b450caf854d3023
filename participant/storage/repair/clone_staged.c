/* SPDX-License-Identifier: Apache-2.0 */
/* Copies and verifies the rowsets of precommitted transactions. */
#include "participant/storage/repair/clone_staged.h"

#include <string.h>

#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "participant/storage/repair/clone_rowset.h"
#include "participant/storage/store/rowset_store.h"

/* The rowsets of a round that have one source, in the form that clone_rowset.h takes. */
struct group {
    uint32_t count;
    struct publish_bind entries[CLONE_STAGED_MAX];
    struct publish_rowset rowsets[CLONE_STAGED_MAX];
    uint32_t indexes[CLONE_STAGED_MAX]; /* in the message */
    uint32_t held_count;
    tablet_id held[CLONE_STAGED_MAX];
};

/* A hold keeps a clone from writing the same rowset, which it would after a commit. */
static bool hold(struct store *store, struct group *group, tablet_id tablet)
{
    for (uint32_t i = 0; i < group->held_count; i++)
        if (group->held[i] == tablet)
            return true;
    if (rowset_store_hold(store, tablet) != 0)
        return false;
    group->held[group->held_count++] = tablet;
    return true;
}

static void add_rowset(struct group *group, const struct staged_rowset *rowset, uint32_t index)
{
    const uint32_t at = group->count++;

    group->indexes[at] = index;
    group->rowsets[at] = (struct publish_rowset){rowset->rowset, rowset->digest};
    group->entries[at] = (struct publish_bind){.tablet = rowset->tablet,
                                               .table = rowset->table,
                                               .txn = rowset->txn,
                                               .rowset_count = 1,
                                               .rowsets = &group->rowsets[at]};
}

/* Without a source, only looks for the local copy. */
static int stage(struct clone_tablet *clone, const struct publish_bind *entry,
                 struct tg_errmsg *msg)
{
    enum rowset_presence presence;
    struct digest digest;

    if (clone_peer_count(clone) > 0)
        return clone_rowset_stage(clone, entry, 0, msg);
    const int err = rowset_store_find(clone->store, entry->txn, entry->tablet,
                                      entry->rowsets->rowset, &presence, &digest);
    return err == 0 && presence != ROWSET_SEALED ? TG_NOT_FOUND : err;
}

static enum staged_result copy_rowset(struct clone_tablet *clone, const struct publish_bind *entry)
{
    struct tg_errmsg msg = {0};

    clone->request.tablet = entry->tablet;
    clone->request.table = entry->table;
    int err = stage(clone, entry, &msg);
    if (err == 0) /* the copy may be an old one, which the log has stopped trusting */
        err = clone_rowset_repair(clone, entry, 0, &msg);
    if (err == 0)
        return STAGED_COPY_SEALED;
    if (clone_peer_count(clone) == 0)
        return STAGED_COPY_FAILED;
    log_warn("clone", "precommit_copy_failed txn=%lu tablet=%lu source=%u error=%s reason=%s",
             entry->txn, entry->tablet, clone->request.source, tg_err_name(err),
             log_quote(msg.text));
    /* The leader then disowns what may be the last copy, so rule out that this node is at fault. */
    const bool source_lacks = clone_peer_lacks(err) &&
                              clone_peer_lacks(clone_rowset_verify_source(clone, entry, 0, &msg));
    return source_lacks ? STAGED_COPY_SOURCE_LACKS : STAGED_COPY_FAILED;
}

static void copy_group(struct clone_tablet *clone, const struct group *group, uint8_t *results)
{
    struct tg_errmsg msg = {0};
    bool all_new;

    FAILPOINT("clone.staged_before_copy");
    /* This shares requests and commits. Whatever it leaves out is fetched again below. */
    if (clone_peer_count(clone) > 0)
        (void)clone_rowsets_fetch(clone, group->entries, group->count, NULL, NULL, &all_new, &msg);
    for (uint32_t i = 0; i < group->count && !clone_source_is_silent(clone->source_err) &&
                         !atomic_load(clone->stop);
         i++)
        results[group->indexes[i]] = (uint8_t)copy_rowset(clone, &group->entries[i]);
    if (clone_source_is_silent(clone->source_err))
        log_warn("clone", "precommit_copy_failed source=%u error=%s", clone->request.source,
                 tg_err_name(clone->source_err));
    FAILPOINT("clone.staged_after_copy");
}

void clone_staged_run(struct clone_tablet *clone, const struct msg_clone_staged *message,
                      const bool *skipped, uint8_t *results)
{
    bool is_done[CLONE_STAGED_MAX];

    memcpy(is_done, skipped, message->count * sizeof *is_done);
    memset(results, STAGED_COPY_FAILED, message->count);
    for (uint32_t first = 0; first < message->count; first++) {
        const struct clone_peer *source = &message->rowsets[first].source;

        if (is_done[first])
            continue;
        struct group group = {0};
        for (uint32_t i = first; i < message->count; i++) {
            if (is_done[i] || message->rowsets[i].source.node != source->node)
                continue;
            is_done[i] = true;
            if (hold(clone->store, &group, message->rowsets[i].tablet))
                add_rowset(&group, &message->rowsets[i], i);
        }
        clone->source_err = 0;
        clone->request =
            (struct msg_clone){.node = message->node,
                               .source = source->node != 0 ? source->node : message->node,
                               .batched = true};
        memcpy(clone->request.address, source->address, sizeof clone->request.address);
        copy_group(clone, &group, results);
        for (uint32_t i = 0; i < group.held_count; i++)
            rowset_store_unhold(clone->store, group.held[i]);
    }
}
