/* SPDX-License-Identifier: Apache-2.0 */
/* The first wait of the list is running, and stays there even if it is canceled. The others are sorted by
 * their round, which is one after the last of the same address. */
#include "common/login/hash_queue.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/address.h"
#include "common/base/check.h"

struct hash_wait {
    struct guard *guard;
    struct loop *loop;
    char user[NAME_BYTES], password[PASSWORD_LENGTH_MAX + 1], peer[HOST_BYTES];
    uint64_t round;
    void (*done)(void *data); /* NULL once canceled */
    void *data;
    struct loop_work work;
    struct hash_wait *prev, *next;
};

static void free_wait(struct hash_wait *wait)
{
    explicit_bzero(wait->password, sizeof wait->password);
    free(wait);
}

/* Pool thread. */
static void hash(struct loop_work *work)
{
    const struct hash_wait *wait = work->data;

    guard_hash(wait->guard, wait->user, wait->password);
}

static void on_hashed(struct loop_work *work)
{
    struct hash_wait *wait = work->data;
    struct hash_wait **list = guard_hash_waits(wait->guard);

    DL_DELETE(*list, wait);
    if (*list != NULL)
        loop_work_start((*list)->loop, &(*list)->work);
    if (wait->done != NULL)
        wait->done(wait->data);
    free_wait(wait);
}

struct hash_wait *hash_queue_add(struct guard *guard, struct loop *loop, const char *user,
                                 const char *password, const char *peer, void (*done)(void *data),
                                 void *data)
{
    struct hash_wait **list = guard_hash_waits(guard);
    struct hash_wait *wait = tg_must_malloc(sizeof *wait), *before = *list;

    *wait = (struct hash_wait){.guard = guard,
                               .loop = loop,
                               .round = *list != NULL ? (*list)->round : 0,
                               .done = done,
                               .data = data,
                               .work = {.work = hash, .done = on_hashed, .data = wait}};
    snprintf(wait->user, sizeof wait->user, "%s", user);
    snprintf(wait->password, sizeof wait->password, "%s", password);
    snprintf(wait->peer, sizeof wait->peer, "%s", peer);
    for (struct hash_wait *at = *list; at != NULL; at = at->next) {
        if (strcmp(at->peer, wait->peer) == 0)
            wait->round = at->round + 1;
        if (at->round <= wait->round)
            before = at;
    }
    DL_APPEND_ELEM(*list, before, wait);
    if (*list == wait)
        loop_work_start(loop, &wait->work);
    return wait;
}

void hash_queue_cancel(struct hash_wait *wait)
{
    if (wait == NULL)
        return;
    struct hash_wait **list = guard_hash_waits(wait->guard);
    wait->done = NULL;
    if (wait != *list) {
        DL_DELETE(*list, wait);
        free_wait(wait);
    }
}
