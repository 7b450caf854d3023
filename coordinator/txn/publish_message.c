/* SPDX-License-Identifier: Apache-2.0 */
/* Builds MSG_PUBLISH requests. */
#include "coordinator/txn/publish_message.h"

#include <stdlib.h>

#include "common/base/check.h"

/* Returns NULL if the table was dropped or the rows were declared lost. */
static const struct tablet *live_tablet(const struct state *state, const struct txn *txn,
                                        const struct txn_publish_tablet *publish)
{
    if (txn->tables[publish->table_index].dropped || publish->lost)
        return NULL;
    return catalog_tablet(&state->catalog, publish->tablet);
}

static uint32_t count_rowsets(const struct txn *txn, tablet_id tablet)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < txn->load_count; i++)
        count += txn_load_part(&txn->loads[i], tablet) != NULL;
    return count;
}

static void add_rowsets(const struct txn *txn, uint32_t count, struct publish_bind *bind)
{
    bind->rowsets = tg_must_calloc(count + (size_t)1, sizeof *bind->rowsets);
    for (uint32_t i = 0; bind->rowset_count < count; i++) { /* in order of their rowset ids */
        const struct txn_load_tablet *part = txn_load_part(&txn->loads[i], bind->tablet);

        if (part != NULL)
            bind->rowsets[bind->rowset_count++] = (struct publish_rowset){
                .rowset = txn->loads[i].rowset,
                .digest = part->digest,
            };
    }
}

static void add_bind(struct msg_publish *message, const struct txn *txn,
                     const struct txn_publish_tablet *publish, uint32_t rowsets,
                     version_t published)
{
    const struct txn_table_ref *table = &txn->tables[publish->table_index];

    /* A replica exposes whatever it is told to bind. */
    TG_CHECK(txn->state == TXN_COMMITTED || txn->state == TXN_VISIBLE);
    TG_CHECK(publish->prev < table->version);
    if ((message->bind_count & (message->bind_count - 1)) == 0) { /* grow at powers of two */
        size_t capacity = message->bind_count == 0 ? 1 : message->bind_count * 2u;
        message->binds = tg_must_realloc(message->binds, capacity * sizeof *message->binds);
    }
    struct publish_bind *bind = &message->binds[message->bind_count++];
    *bind = (struct publish_bind){
        .tablet = publish->tablet,
        .table = table->table,
        .version = table->version,
        .prev = publish->prev,
        .txn = txn->id,
        .replace = publish->replace,
        .parent = table->parent,
        .visible = published,
    };
    add_rowsets(txn, rowsets, bind);
}

bool publish_message_add(const struct state *state, const struct txn *txn, const uint8_t *bound,
                         uint32_t *capacity, struct msg_publish *message)
{
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        const struct tablet *tablet = live_tablet(state, txn, &txn->publish[i]);
        int slot = tablet != NULL ? tablet_slot(tablet, message->node) : -1;
        version_t version = txn->tables[txn->publish[i].table_index].version;

        if (slot < 0 || ((tablet_publish_targets(tablet, version) & ~bound[i]) >> slot & 1) == 0)
            continue;
        uint32_t rowsets = count_rowsets(txn, tablet->id);
        if (message->bind_count == PUBLISH_BINDS_MAX || rowsets > *capacity)
            return false;
        add_bind(message, txn, &txn->publish[i], rowsets, table_published(tablet->table));
        *capacity -= rowsets;
    }
    return true;
}

static int by_version(const void *a, const void *b)
{
    const struct publish_bind *x = a;
    const struct publish_bind *y = b;

    if (x->version != y->version)
        return x->version < y->version ? -1 : 1;
    return x->tablet < y->tablet ? -1 : x->tablet > y->tablet;
}

void publish_message_sort(struct msg_publish *message)
{
    qsort(message->binds, message->bind_count, sizeof *message->binds, by_version);
}

bool publish_message_is_complete(const struct state *state, const struct txn *txn,
                                 const uint8_t *bound)
{
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        const struct tablet *tablet = live_tablet(state, txn, &txn->publish[i]);

        if (tablet == NULL)
            continue;
        uint8_t awaited = tablet_awaited(tablet, txn->tables[txn->publish[i].table_index].version);
        if ((bound[i] & awaited) != awaited)
            return false;
    }
    return true;
}
