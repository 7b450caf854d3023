/* SPDX-License-Identifier: Apache-2.0 */
/* Lock-free memory accounting, and the limit that the machine sets. */
#include "common/base/memory_budget.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"

enum { CGROUP_LIST_BYTES = 8192, CGROUP_PATH_BYTES = 1024, MIB = 1024 * 1024 };
enum { SMALL_CHARGE_BYTES = 16 * 1024, ROOT_BYTES_MIN = 64 * MIB };

void memory_budget_init_root(struct memory_budget *root, uint64_t memory_bytes, uint64_t fallback)
{
    const uint64_t limit = memory_bytes > 0 ? memory_bytes : fallback;

    memory_budget_init(root, NULL, limit > ROOT_BYTES_MIN ? limit : ROOT_BYTES_MIN, "requests",
                       "retry later or raise memory_bytes");
}

void memory_budget_init(struct memory_budget *budget, struct memory_budget *parent, uint64_t limit,
                        const char *holders, const char *advice)
{
    *budget = (struct memory_budget){.parent = parent,
                                     .limit = limit,
                                     .holders = holders,
                                     .advice = advice != NULL ? advice : parent->advice};
}

static uint64_t free_bytes(const struct memory_budget *budget, uint64_t used)
{
    return used < budget->limit ? budget->limit - used : 0;
}

bool memory_budget_charge(struct memory_budget *budget, uint64_t bytes)
{
    return memory_budget_charge_leaving(budget, bytes, 0);
}

bool memory_budget_charge_leaving(struct memory_budget *budget, uint64_t bytes, unsigned spare)
{
    if (budget == NULL)
        return true;
    /* Adding first and undoing it would let one huge request make small ones fail meanwhile. */
    uint_fast64_t used = atomic_load(&budget->used);
    do {
        if (bytes >
            free_bytes(budget, used + budget->limit - memory_budget_limit_leaving(budget, spare)))
            return false;
    } while (!atomic_compare_exchange_weak(&budget->used, &used, used + bytes));
    if (used + bytes > atomic_load(&budget->peak))
        atomic_store(&budget->peak, used + bytes);
    if (memory_budget_charge_leaving(budget->parent, bytes, spare))
        return true;
    atomic_fetch_sub(&budget->used, bytes);
    return false;
}

void memory_budget_force(struct memory_budget *budget, uint64_t bytes)
{
    for (; budget != NULL; budget = budget->parent)
        atomic_fetch_add(&budget->used, bytes);
}

void memory_budget_release(struct memory_budget *budget, uint64_t bytes)
{
    for (; budget != NULL; budget = budget->parent) {
        const uint64_t before = atomic_fetch_sub(&budget->used, bytes);
        TG_CHECK(before >= bytes);
    }
}

bool memory_budget_resize(struct memory_budget *budget, uint64_t user, size_t *held, size_t bytes)
{
    struct memory_user *entry = memory_budget_user(budget, user);
    const unsigned spare = entry != NULL && bytes > SMALL_CHARGE_BYTES;

    if (bytes < *held) {
        memory_budget_release(budget, *held - bytes);
    } else if (bytes > *held && !memory_budget_charge_leaving(budget, bytes - *held, spare)) {
        if (entry == NULL || bytes - *held > memory_budget_share(budget, entry, spare))
            return false;
        memory_budget_force(budget, bytes - *held);
    }
    if (entry != NULL)
        atomic_fetch_add(&entry->used, (uint64_t)bytes - *held); /* wraps for a decrease */
    *held = bytes;
    return true;
}

struct memory_user *memory_budget_user(struct memory_budget *budget, uint64_t user)
{
    if (budget == NULL || user == 0)
        return NULL;
    while (budget->parent != NULL)
        budget = budget->parent;
    for (uint64_t i = 0; i < MEMORY_USERS_MAX; i++) {
        struct memory_user *entry = &budget->users[(user + i) % MEMORY_USERS_MAX];
        uint_fast64_t id = atomic_load(&entry->id);

        if ((id == 0 && atomic_compare_exchange_strong(&entry->id, &id, user)) || id == user)
            return entry;
    }
    return &budget->users[user % MEMORY_USERS_MAX];
}

uint64_t memory_budget_share(const struct memory_budget *budget, const struct memory_user *user,
                             unsigned spare)
{
    uint64_t share = UINT64_MAX;

    for (; budget != NULL; budget = budget->parent) {
        const uint64_t used = atomic_load(&budget->used);
        const uint64_t own = fair_share_available(memory_budget_limit_leaving(budget, spare), used,
                                                  user != NULL ? atomic_load(&user->used) : used);
        share = own < share ? own : share;
    }
    return share;
}

static const struct memory_budget *fullest(const struct memory_budget *budget)
{
    for (const struct memory_budget *b = budget->parent; b != NULL; b = b->parent)
        if (free_bytes(b, atomic_load(&b->used)) < free_bytes(budget, atomic_load(&budget->used)))
            budget = b;
    return budget;
}

uint64_t memory_budget_available(const struct memory_budget *budget)
{
    if (budget == NULL)
        return UINT64_MAX;
    budget = fullest(budget);
    return free_bytes(budget, atomic_load(&budget->used));
}

bool memory_budget_is_contended(const struct memory_budget *budget)
{
    for (; budget != NULL; budget = budget->parent)
        if (atomic_load(&budget->waiters) > 0 && atomic_load(&budget->used) > budget->limit / 2)
            return true;
    return false;
}

int memory_budget_fail(const struct memory_budget *budget, uint64_t bytes, struct tg_errmsg *msg)
{
    budget = fullest(budget);
    return tg_fail(msg, TG_NOMEM,
                   "memory limit exceeded: %s on this node use %" PRIu64 " of %" PRIu64
                   " MiB, and this one needs %" PRIu64 " MiB more; %s",
                   budget->holders, (uint64_t)atomic_load(&budget->used) / MIB, budget->limit / MIB,
                   bytes / MIB + (bytes % MIB != 0), budget->advice);
}

/* ---- The machine's limit ---- */

/* In a container without its own cgroup namespace, the group is mounted as the root and its path does not
 * exist. Walking up to the root covers that too. */
static uint64_t lowest_limit(memory_read_file *read_file, void *data, const char *mount,
                             const char *group, const char *file)
{
    uint64_t lowest = UINT64_MAX;

    for (size_t len = strnlen(group, CGROUP_PATH_BYTES);; len--) {
        char path[CGROUP_PATH_BYTES + 64], text[32];

        if ((group[len] == 0 || group[len] == '/') &&
            snprintf(path, sizeof path, "%s%.*s/%s", mount, (int)len, group, file) > 0 &&
            read_file(data, path, text, sizeof text)) {
            const uint64_t limit = strtoull(text, NULL, 10); /* 0 for "max" */
            if (limit > 0 && limit < lowest)
                lowest = limit;
        }
        if (len == 0)
            return lowest;
    }
}

static bool lists_memory(char *controllers)
{
    char *rest;

    for (char *name = strtok_r(controllers, ",", &rest); name != NULL;
         name = strtok_r(NULL, ",", &rest))
        if (strcmp(name, "memory") == 0)
            return true;
    return false;
}

uint64_t memory_cgroup_limit(memory_read_file *read_file, void *data)
{
    char list[CGROUP_LIST_BYTES], *rest;
    uint64_t lowest = UINT64_MAX;

    if (!read_file(data, "/proc/self/cgroup", list, sizeof list))
        return lowest;
    /* Each line is "id:controllers:path". That of version 2 lists no controllers. */
    for (char *line = strtok_r(list, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        char *controllers = strchr(line, ':');
        char *group = controllers != NULL ? strchr(++controllers, ':') : NULL;
        uint64_t limit = UINT64_MAX;

        if (group == NULL)
            continue;
        *group++ = 0;
        if (controllers[0] == 0)
            limit = lowest_limit(read_file, data, "/sys/fs/cgroup", group, "memory.max");
        else if (lists_memory(controllers))
            limit = lowest_limit(read_file, data, "/sys/fs/cgroup/memory", group,
                                 "memory.limit_in_bytes");
        if (limit < lowest)
            lowest = limit;
    }
    return lowest;
}

static bool read_system_file(void *data, const char *path, char *text, size_t size)
{
    FILE *file = fopen(path, "re");

    (void)data;
    if (file == NULL)
        return false;
    text[fread(text, 1, size - 1, file)] = 0;
    fclose(file);
    return true;
}

uint64_t memory_budget_default(void)
{
    const long pages = sysconf(_SC_PHYS_PAGES), page_bytes = sysconf(_SC_PAGESIZE);
    const uint64_t cgroup = memory_cgroup_limit(read_system_file, NULL);

    TG_CHECK(pages > 0 && page_bytes > 0);
    const uint64_t physical = (uint64_t)pages * (uint64_t)page_bytes;
    return (cgroup < physical ? cgroup : physical) / 2;
}
