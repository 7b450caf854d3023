/* SPDX-License-Identifier: Apache-2.0 */
/* A flat list, because every publish request writes it and few reads search it. */
#include "participant/storage/tablet/pending_binds.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "participant/storage/store/rowset_reader.h"

/* One rowset of a bind. Those of the same bind are adjacent. */
struct pending_rowset {
    tablet_id tablet;
    version_t version, prev;
    txn_id txn;
    uint32_t count; /* of the bind's rowsets */
    struct publish_rowset rowset;
};

struct pending_binds {
    pthread_mutex_t lock;
    uint64_t number, recoveries;
    struct pending_rowset *rowsets;
    size_t count;
};

struct pending_binds *pending_binds_open(void)
{
    struct pending_binds *pending = tg_must_calloc(1, sizeof *pending);

    pthread_mutex_init(&pending->lock, NULL);
    return pending;
}

void pending_binds_close(struct pending_binds *pending)
{
    pthread_mutex_destroy(&pending->lock);
    free(pending->rowsets);
    free(pending);
}

uint64_t pending_binds_set(struct pending_binds *pending, const struct publish_bind *binds,
                           uint32_t count, uint64_t recoveries)
{
    size_t total = 0, used = 0;

    for (uint32_t i = 0; i < count; i++)
        total += binds[i].rowset_count;
    /* Without memory, reads wait for the next request. */
    struct pending_rowset *rowsets = calloc(total + 1, sizeof *rowsets);
    for (const struct publish_bind *b = binds; rowsets != NULL && b < binds + count; b++)
        for (uint32_t i = 0; !b->replace && i < b->rowset_count; i++)
            rowsets[used++] = (struct pending_rowset){b->tablet, b->version,      b->prev,
                                                      b->txn,    b->rowset_count, b->rowsets[i]};
    pthread_mutex_lock(&pending->lock);
    free(pending->rowsets);
    pending->rowsets = rowsets;
    pending->count = used;
    pending->recoveries = recoveries;
    uint64_t number = ++pending->number;
    pthread_mutex_unlock(&pending->lock);
    return number;
}

void pending_binds_clear(struct pending_binds *pending, uint64_t number)
{
    pthread_mutex_lock(&pending->lock);
    if (number == 0 || number == pending->number) {
        free(pending->rowsets);
        pending->rowsets = NULL;
        pending->count = 0;
    }
    pthread_mutex_unlock(&pending->lock);
}

/* Appends the bind whose first rowset is `first`. Returns TG_BEHIND if a durable bind would be refused. */
static int append_bind(struct store *store, const struct pending_rowset *first,
                       struct version_map *map)
{
    struct publish_bind bind = {.version = first->version,
                                .prev = first->prev,
                                .txn = first->txn,
                                .rowset_count = first->count,
                                .rowsets = tg_must_calloc(first->count, sizeof *bind.rowsets)};
    int err = 0;

    for (uint32_t i = 0; i < bind.rowset_count && err == 0; i++) {
        struct rowset_reader reader;

        bind.rowsets[i] = first[i].rowset;
        err = rowset_reader_open_version(store, first->tablet, 0, bind.rowsets[i].rowset, &reader);
        if (err != 0)
            break;
        /* Rule 6: seals are atomic. */
        if (!digest_equal(&reader.meta->digest, &bind.rowsets[i].digest))
            err = TG_BEHIND;
        rowset_reader_close(&reader);
    }
    if (err == 0)
        err = version_map_append(map, &bind);
    free(bind.rowsets);
    return err == TG_INVALID || rowset_error_is_corruption(err) ? TG_BEHIND : err;
}

int pending_binds_extend(struct pending_binds *pending, struct store *store, tablet_id tablet,
                         version_t version, struct version_map *map, struct memory_charge *charge)
{
    const version_t last = version_map_last(map);
    const struct log_points seen = store_log_points(store);
    const uint64_t recoveries = seen.count > 0 ? seen.list[seen.count - 1].recoveries : 0;
    struct buf found = BUF_INIT;

    pthread_mutex_lock(&pending->lock);
    for (size_t i = 0; i < pending->count && pending->recoveries >= recoveries; i++) {
        const struct pending_rowset *r = &pending->rowsets[i];

        if (r->tablet == tablet && r->version > last && r->prev < version)
            buf_append(&found, r, sizeof *r);
    }
    pthread_mutex_unlock(&pending->lock);
    const struct pending_rowset *rowsets = (const void *)found.data;
    const uint32_t count = (uint32_t)(found.len / sizeof *rowsets);
    int err = found.err;
    if (count > 0 && store_has_read_deadline() &&
        MAX(map->version_count, map->rowset_count) > PENDING_LOOP_VERSIONS_MAX)
        err = TG_BUSY;
    if (err == 0 && count > 0)
        err = version_map_detach(map, count, charge);
    for (uint32_t i = 0; err == 0 && i < count; i += rowsets[i].count)
        err = append_bind(store, &rowsets[i], map);
    buf_close(&found);
    return err == TG_BEHIND ? 0 : err;
}
