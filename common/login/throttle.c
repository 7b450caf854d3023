/* SPDX-License-Identifier: Apache-2.0 */
/* The table is searched linearly, because it is empty unless logins fail. */
#include "common/login/throttle.h"

#include <string.h>

/* Also removes expired entries. */
static struct throttle_entry *find(struct throttle *throttle, uint64_t key, uint64_t now_ms)
{
    for (uint32_t i = throttle->count; i-- > 0;) {
        struct throttle_entry *entry = &throttle->entries[i];

        if (entry->expires_ms <= now_ms)
            *entry = throttle->entries[--throttle->count];
        else if (entry->key == key)
            return entry;
    }
    return NULL;
}

static bool is_evicted_before(const struct throttle_entry *a, const struct throttle_entry *b)
{
    return a->user_exists != b->user_exists ? b->user_exists : a->expires_ms < b->expires_ms;
}

static struct throttle_entry *allocate(struct throttle *throttle)
{
    struct throttle_entry *victim = throttle->entries;

    if (throttle->count < THROTTLE_KEYS_MAX)
        return &throttle->entries[throttle->count++];
    for (uint32_t i = 1; i < THROTTLE_KEYS_MAX; i++)
        if (is_evicted_before(&throttle->entries[i], victim))
            victim = &throttle->entries[i];
    return victim;
}

uint64_t throttle_wait_ms(struct throttle *throttle, uint64_t key, bool is_opaque, uint64_t now_ms)
{
    const struct throttle_entry *entry = find(throttle, key, now_ms);
    const uint64_t burst = is_opaque ? THROTTLE_OPAQUE_BURST : THROTTLE_BURST;
    const uint64_t limit_ms = now_ms + (burst - 1) * THROTTLE_INTERVAL_MS;

    return entry != NULL && entry->expires_ms > limit_ms ? entry->expires_ms - limit_ms : 0;
}

void throttle_fail(struct throttle *throttle, uint64_t key, bool user_exists, uint64_t guess,
                   uint64_t now_ms)
{
    struct throttle_entry *entry = find(throttle, key, now_ms);

    if (entry == NULL) {
        entry = allocate(throttle);
        *entry = (struct throttle_entry){key, {0}, now_ms, user_exists};
    }
    if (guess != 0) {
        for (size_t i = 0; i < THROTTLE_GUESSES; i++)
            if (entry->guesses[i] == guess)
                return;
        memmove(entry->guesses + 1, entry->guesses, sizeof entry->guesses - sizeof guess);
        entry->guesses[0] = guess;
    }
    entry->expires_ms += THROTTLE_INTERVAL_MS;
}
