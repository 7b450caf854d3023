/* SPDX-License-Identifier: Apache-2.0 */
/* Builds MSG_PUBLISH requests. */
#include "coordinator/leader/txn/publish_message.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

/* Returns NULL if the table was purged or the rows were declared lost. */
static const struct tablet *live_tablet(const struct state *state, const struct txn *txn,
                                        const struct txn_publish_tablet *publish)
{
    if (txn->tables[publish->table_index].purged || publish->lost)
        return NULL;
    return catalog_tablet(&state->catalog, publish->tablet);
}

/* Lists the rowsets of a tablet, in order of their ids. `next` has a position in each load's tablets,
 * which saves the search when tablets are visited in order. */
static uint32_t list_rowsets(const struct txn *txn, tablet_id tablet, uint32_t *next,
                             struct publish_rowset *rowsets)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < txn->load_count; i++) {
        const struct txn_load *load = &txn->loads[i];
        const struct txn_load_tablet *part =
            next[i] < load->tablet_count && load->tablets[next[i]].tablet == tablet
                ? &load->tablets[next[i]]
                : txn_load_part(load, tablet);

        if (part == NULL)
            continue;
        next[i] = (uint32_t)(part - load->tablets) + 1;
        rowsets[count++] = (struct publish_rowset){load->rowset, part->digest};
    }
    return count;
}

/* Copies the rowsets, unless the previous bind has the same. */
static void add_bind(struct msg_publish *message, const struct txn *txn,
                     const struct txn_publish_tablet *publish, const struct publish_rowset *rowsets,
                     uint32_t count, version_t published)
{
    const struct txn_table_ref *table = &txn->tables[publish->table_index];
    size_t bytes = count * sizeof *rowsets;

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
        .rowset_count = count,
    };
    if (count == 0)
        return;
    bind->rowsets = message->bind_count > 1 && bind[-1].rowset_count == count &&
                            memcmp(bind[-1].rowsets, rowsets, bytes) == 0
                        ? bind[-1].rowsets
                        : memcpy(tg_must_malloc(bytes), rowsets, bytes);
}

enum publish_added publish_message_add(const struct state *state, const struct txn *txn,
                                       const uint8_t *bound, uint32_t *capacity,
                                       struct msg_publish *message)
{
    struct publish_rowset rowsets[LOADS_PER_TXN_MAX];
    uint32_t next[LOADS_PER_TXN_MAX];
    enum publish_added added = PUBLISH_ADDED_ALL;

    memset(next, 0, txn->load_count * sizeof *next);
    for (uint32_t i = 0; i < txn->publish_count; i++) {
        const struct tablet *tablet = live_tablet(state, txn, &txn->publish[i]);
        int slot = tablet != NULL ? tablet_slot(tablet, message->node) : -1;
        version_t version = txn->tables[txn->publish[i].table_index].version;

        if (slot < 0 || (bound[i] >> slot & 1) != 0)
            continue;
        if (tablet->replicas[slot].lagging &&
            (tablet_publish_targets(tablet, version) >> slot & 1) == 0) {
            added = PUBLISH_ADDED_TARGETS;
            continue;
        }
        uint32_t count = list_rowsets(txn, tablet->id, next, rowsets);
        if (message->bind_count == PUBLISH_BINDS_MAX || count > *capacity)
            return PUBLISH_MESSAGE_FULL;
        add_bind(message, txn, &txn->publish[i], rowsets, count, table_published(tablet->table));
        *capacity -= count;
    }
    return added;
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
