/* SPDX-License-Identifier: Apache-2.0 */
/* The corrupt versions found on this node. */
#include "participant/storage/repair/corruption_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"

void corruption_list_init(struct corruption_list *self)
{
    memset(self, 0, sizeof *self);
    self->seq = 1;
    pthread_mutex_init(&self->lock, NULL);
}

void corruption_list_close(struct corruption_list *self)
{
    pthread_mutex_destroy(&self->lock);
}

static struct corrupt_version *find(struct corruption_list *self, tablet_id tablet)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (self->list[i].tablet == tablet)
            return &self->list[i];
    return NULL;
}

uint32_t corruption_list_generation(struct corruption_list *self, tablet_id tablet)
{
    pthread_mutex_lock(&self->lock);
    uint32_t generation = self->generations[tablet % CORRUPTION_GENERATIONS];
    pthread_mutex_unlock(&self->lock);
    return generation;
}

int corruption_list_add(struct corruption_list *self, tablet_id tablet, version_t version,
                        uint32_t generation)
{
    int err = 0;

    pthread_mutex_lock(&self->lock);
    struct corrupt_version *found = find(self, tablet);
    if (generation != self->generations[tablet % CORRUPTION_GENERATIONS])
        err = TG_STALE;
    else if (found != NULL)
        found->version = version < found->version ? version : found->version;
    else if (self->count < HEARTBEAT_CORRUPT_MAX)
        self->list[self->count++] = (struct corrupt_version){.tablet = tablet, .version = version};
    else
        err = TG_BUSY;
    pthread_mutex_unlock(&self->lock);
    return err;
}

version_t corruption_list_find(struct corruption_list *self, tablet_id tablet)
{
    pthread_mutex_lock(&self->lock);
    const struct corrupt_version *found = find(self, tablet);
    version_t version = found != NULL ? found->version : 0;
    pthread_mutex_unlock(&self->lock);
    return version;
}

version_t corruption_list_remove(struct corruption_list *self, tablet_id tablet, version_t from)
{
    if (from == 0)
        return 0;
    pthread_mutex_lock(&self->lock);
    struct corrupt_version *found = find(self, tablet);
    version_t version = found != NULL && found->version >= from ? found->version : 0;
    self->seq += version != 0;
    if (version != 0)
        *found = self->list[--self->count];
    self->generations[tablet % CORRUPTION_GENERATIONS]++;
    pthread_mutex_unlock(&self->lock);
    return version;
}

void corruption_list_prune(struct corruption_list *self, struct tablet_set *tablets)
{
    pthread_mutex_lock(&self->lock);
    for (uint32_t i = self->count; i-- > 0;) {
        tablet_id tablet = self->list[i].tablet;
        tablet_id found;

        if (tablet_set_list(tablets, tablet - 1, &found, 1) == 0 || found != tablet)
            self->list[i] = self->list[--self->count];
    }
    pthread_mutex_unlock(&self->lock);
}

int corruption_list_copy(struct corruption_list *self, struct corrupt_version **list,
                         uint32_t *count)
{
    int err = 0;

    *list = NULL;
    pthread_mutex_lock(&self->lock);
    *count = self->count;
    for (uint32_t i = 0; i < self->count; i++)
        self->list[i].seq = self->seq;
    if (self->count > 0) {
        *list = malloc(self->count * sizeof **list);
        if (*list == NULL)
            err = TG_NOMEM;
        else
            memcpy(*list, self->list, self->count * sizeof **list);
    }
    pthread_mutex_unlock(&self->lock);
    return err;
}
