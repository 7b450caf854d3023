/* SPDX-License-Identifier: Apache-2.0 */
/* The pins of running reads. */
#include "participant/read/read_pins.h"

#include <stdlib.h>
#include <utlist.h>

#include "common/base/check.h"

void read_pins_set_epoch(struct read_pins *pins, uint64_t epoch)
{
    pthread_mutex_lock(&pins->lock);
    pins->epoch = epoch;
    pthread_mutex_unlock(&pins->lock);
}

uint64_t read_pins_epoch(struct read_pins *pins)
{
    pthread_mutex_lock(&pins->lock);
    uint64_t epoch = pins->epoch;
    pthread_mutex_unlock(&pins->lock);
    return epoch;
}

uint32_t read_pins_count(struct read_pins *pins)
{
    pthread_mutex_lock(&pins->lock);
    uint32_t count = pins->count;
    pthread_mutex_unlock(&pins->lock);
    return count;
}

bool read_pins_acquire(struct read_pins *pins, const struct msg_read_point_reply *point,
                       bool with_history, struct read_pins_entry *entry)
{
    bool onward = with_history && point->after < point->version;

    TG_CHECK(entry->pins == NULL);
    entry->pin = (struct read_pin){.table = point->table,
                                   .version = onward ? point->after : point->version,
                                   .onward = onward,
                                   .read_epoch = point->read_epoch};
    pthread_mutex_lock(&pins->lock);
    if (point->read_epoch >= pins->epoch) {
        entry->pins = pins;
        DL_APPEND(pins->entries, entry);
        pins->count++;
    }
    pthread_mutex_unlock(&pins->lock);
    return entry->pins != NULL;
}

void read_pins_release(struct read_pins_entry *entry)
{
    struct read_pins *pins = entry->pins;

    if (pins == NULL)
        return;
    pthread_mutex_lock(&pins->lock);
    DL_DELETE(pins->entries, entry);
    pins->count--;
    pthread_mutex_unlock(&pins->lock);
    entry->pins = NULL;
}

static int compare_pins(const void *left, const void *right)
{
    const struct read_pin *a = left;
    const struct read_pin *b = right;

    if (a->table != b->table)
        return a->table < b->table ? -1 : 1;
    if (a->version != b->version)
        return a->version < b->version ? -1 : 1;
    return (int)a->onward - (int)b->onward;
}

int read_pins_report(struct read_pins *pins, struct msg_heartbeat *message)
{
    uint32_t count = 0;
    uint32_t distinct = 0;

    pthread_mutex_lock(&pins->lock);
    uint64_t epoch = pins->epoch;
    struct read_pin *list = calloc(pins->count + 1, sizeof *list);
    for (const struct read_pins_entry *e = pins->entries; e != NULL && list != NULL; e = e->next)
        list[count++] = e->pin;
    pthread_mutex_unlock(&pins->lock);
    if (list == NULL)
        return TG_NOMEM;

    qsort(list, count, sizeof *list, compare_pins);
    for (uint32_t i = 0; i < count; i++)
        if (distinct == 0 || compare_pins(&list[distinct - 1], &list[i]) != 0)
            list[distinct++] = list[i];
        else if (list[i].read_epoch < list[distinct - 1].read_epoch)
            list[distinct - 1].read_epoch = list[i].read_epoch;
    bool fits = distinct <= HEARTBEAT_PINS_MAX;
    message->read_epoch = fits ? epoch : 0;
    message->pin_count = fits ? distinct : HEARTBEAT_PINS_MAX;
    message->pins = list;
    return 0;
}
