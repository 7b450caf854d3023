/* SPDX-License-Identifier: Apache-2.0 */
/* The corrupt versions found on this node. */
#include "participant/maintain/corruption_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"

void damage_list_init(struct damage_list *self)
{
    memset(self, 0, sizeof *self);
    pthread_mutex_init(&self->lock, NULL);
}

void damage_list_close(struct damage_list *self)
{
    pthread_mutex_destroy(&self->lock);
}

static struct damaged_version *find(struct damage_list *self, tablet_id tablet)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (self->list[i].tablet == tablet)
            return &self->list[i];
    return NULL;
}

bool damage_list_add(struct damage_list *self, tablet_id tablet, version_t version)
{
    pthread_mutex_lock(&self->lock);
    struct damaged_version *found = find(self, tablet);
    bool added = found != NULL || self->count < HEARTBEAT_DAMAGED_MAX;
    if (found != NULL && version < found->version)
        found->version = version;
    else if (found == NULL && added)
        self->list[self->count++] = (struct damaged_version){tablet, version};
    pthread_mutex_unlock(&self->lock);
    return added;
}

bool damage_list_has(struct damage_list *self, tablet_id tablet)
{
    pthread_mutex_lock(&self->lock);
    bool has = find(self, tablet) != NULL;
    pthread_mutex_unlock(&self->lock);
    return has;
}

void damage_list_remove(struct damage_list *self, tablet_id tablet)
{
    pthread_mutex_lock(&self->lock);
    struct damaged_version *found = find(self, tablet);
    if (found != NULL)
        *found = self->list[--self->count];
    pthread_mutex_unlock(&self->lock);
}

int damage_list_copy(struct damage_list *self, struct damaged_version **list, uint32_t *count)
{
    int err = 0;

    *list = NULL;
    pthread_mutex_lock(&self->lock);
    *count = self->count;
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
