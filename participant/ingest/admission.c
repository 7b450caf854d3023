/* SPDX-License-Identifier: Apache-2.0 */
/* Waiting times are sums over ticks, so the time for which a process was suspended hardly counts. */
#include "participant/ingest/admission.h"

#include <stddef.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    SMALL_BYTES = 16 * 1024,
    MEDIUM_BYTES = 256 * 1024,
    STEP_BYTES = 4 * 1024 * 1024, /* a larger load has the target time for each such part */
    WEIGHT_UNKNOWN = 512 * 1024,
    /* A limit exceeds what was finished by the lower of these, which lets it grow. The excess of
     * all participants waits in the stores, so a high one would delay the recovery from overload. */
    SPARE_BYTES = 512 * 1024,
    SPARE_LOADS = 4,
    COMMITS_PER_LOAD = 10, /* three in sequence, each after the one in progress, and a margin */
    COMMITS_PER_SMALL = 4, /* likewise, for a load that needs only one */
    TICK_MS_MAX = 400,
    LAG_FACTOR = 8,         /* a commit, or the arrival of a chunk, needs the CPU several times */
    IDLE_MS = 250,          /* after which an idle load makes room */
    CLIENT_PROBE_MS = 1000, /* to learn that a client has gone, also through a relay */
    PROBE_MS = 250,         /* between loads beyond the limit, while none waits long */
    OVERLOADED_MS = 5000,
    /* In multiples of the target time. */
    AVERAGE_TARGETS = 2,
    COUNTED_TARGETS = 5 /* after which a load makes room, since it may run for hours */
};

static unsigned class_of(uint64_t size)
{
    return (unsigned)((size > 0) + (size > SMALL_BYTES) + (size > MEDIUM_BYTES) +
                      (size > STEP_BYTES));
}

static uint64_t weight_of(const struct admission_ticket *ticket)
{
    return ticket->size == 0 ? WEIGHT_UNKNOWN : MIN(MAX(ticket->size, SMALL_BYTES), STEP_BYTES);
}

static void set_counted(struct admission_class *class, struct admission_ticket *ticket, bool counts)
{
    class->running_bytes -= ticket->is_counted ? weight_of(ticket) : 0;
    class->running_bytes += counts ? weight_of(ticket) : 0;
    ticket->is_counted = counts;
}

/* The limit is rounded to whole loads. Long ones finish too seldom to raise it, so they show room by
 * not waiting. */
static bool has_room(const struct admission_class *class)
{
    return !class->is_limited || class->calm_ms >= ADMISSION_TARGET_MS + PROBE_MS ||
           class->running_bytes == 0 ||
           class->running_bytes + weight_of(class->running) / 2 <
               (uint64_t) class->finished_bytes +
                   MIN(SPARE_BYTES, SPARE_LOADS * weight_of(class->running));
}

bool admission_is_full(const struct admission *admission, const struct admission_ticket *ticket)
{
    return !has_room(&admission->classes[class_of(ticket->size)]) || ticket->lacks_memory;
}

void admission_enqueue(struct admission *admission, struct admission_ticket *ticket,
                       uint64_t now_ms)
{
    ticket->state = TICKET_QUEUED;
    ticket->arrived_ms = now_ms;
    DL_APPEND(admission->classes[class_of(ticket->size)].queued, ticket);
    admission->queued++;
}

static void dequeue(struct admission *admission, struct admission_ticket *ticket)
{
    if (ticket->state != TICKET_QUEUED)
        return;
    DL_DELETE(admission->classes[class_of(ticket->size)].queued, ticket);
    admission->queued--;
}

void admission_run(struct admission *admission, struct admission_ticket *ticket)
{
    struct admission_class *class = &admission->classes[class_of(ticket->size)];

    if (ticket->state == TICKET_QUEUED)
        class->calm_ms = MIN(class->calm_ms, ADMISSION_TARGET_MS);
    dequeue(admission, ticket);
    ticket->state = TICKET_RUNNING;
    DL_APPEND(class->running, ticket);
    set_counted(class, ticket, true);
    class->user_bytes[ticket->user % ADMISSION_USERS] += (double)weight_of(ticket);
}

static uint64_t client_timeout_of(const struct admission_class *class)
{
    return MAX(class->client_timeout_ms, ADMISSION_CLIENT_TIMEOUT_MS);
}

/* The intervals grow, because a client can be probed only a few times. */
bool admission_take_probe(const struct admission *admission, struct admission_ticket *ticket,
                          uint64_t age_ms)
{
    if (age_ms < client_timeout_of(&admission->classes[class_of(ticket->size)]) ||
        age_ms < ticket->probed_age_ms * 3 / 2)
        return false;
    ticket->probed_age_ms = age_ms;
    return true;
}

/* Among the loads that have memory, the oldest or the newest of the user who has recently had the
 * least. NULL if there are none. */
static struct admission_ticket *choose(const struct admission_class *class, uint64_t now_ms)
{
    struct admission_ticket *oldest = NULL, *newest = NULL;
    size_t best = 0;

    for (struct admission_ticket *t = class->queued; t != NULL; t = t->next) {
        const size_t user = t->user % ADMISSION_USERS;

        if (t->lacks_memory)
            continue;
        if (oldest == NULL || class->user_bytes[user] < class->user_bytes[best]) {
            oldest = t;
            best = user;
        }
        if (user == best)
            newest = t;
    }
    if (oldest == NULL)
        return NULL;
    const uint64_t age_ms = now_ms - oldest->arrived_ms;
    const bool is_starving = age_ms > client_timeout_of(class) + CLIENT_PROBE_MS;
    return age_ms < ADMISSION_TARGET_MS || is_starving ? oldest : newest;
}

struct admission_ticket *admission_next(const struct admission *admission, uint64_t now_ms)
{
    for (unsigned i = 0; i < ADMISSION_CLASSES; i++) {
        const struct admission_class *class = &admission->classes[i];
        struct admission_ticket *ticket = has_room(class) ? choose(class, now_ms) : NULL;

        if (ticket != NULL)
            return ticket;
    }
    return NULL;
}

void admission_leave(struct admission *admission, struct admission_ticket *ticket, bool is_stored,
                     bool is_abandoned, uint64_t now_ms)
{
    struct admission_class *class = &admission->classes[class_of(ticket->size)];

    dequeue(admission, ticket);
    if (ticket->state == TICKET_RUNNING) {
        const uint64_t age_ms = now_ms - ticket->arrived_ms + ADMISSION_TARGET_MS;

        if (is_stored)
            class->finished_bytes += (double)weight_of(ticket) / AVERAGE_TARGETS;
        /* The client of a load that ends at once may have left long ago. */
        if (is_abandoned && ticket->arrived_ms != 0 && ticket->is_counted &&
            (is_stored || ticket->run_ms >= ADMISSION_TARGET_MS))
            class->client_timeout_ms =
                MAX(class->client_timeout_ms, MIN(age_ms, ADMISSION_QUEUE_MS_MAX / 2));
        set_counted(class, ticket, false);
        DL_DELETE(class->running, ticket);
    }
    ticket->state = TICKET_OUTSIDE;
}

static uint64_t lateness_of(uint64_t tick_ms)
{
    return tick_ms - MIN(tick_ms, ADMISSION_TICK_MS);
}

/* Returns the longest wait of a busy load. One that is alone waits for no other. */
static uint64_t measure(const struct admission *admission, struct admission_class *class,
                        uint64_t tick_ms, uint64_t target_ms)
{
    const uint64_t idle_ms = IDLE_MS + LAG_FACTOR * admission->lag_ms;
    uint64_t longest_ms = 0;
    unsigned busy = 0;

    for (struct admission_ticket *t = class->running; t != NULL; t = t->next) {
        if (t->progress - t->step_start > 2 * STEP_BYTES) { /* read, and then written */
            t->step_start = t->progress;
            t->step_ms = 0;
        }
        t->run_ms += tick_ms;
        const bool is_idle = t->activity == ADMISSION_IDLE;
        const bool is_young = t->run_ms < COUNTED_TARGETS * target_ms;

        t->idle_ms = is_idle ? t->idle_ms + tick_ms : 0;
        set_counted(class, t, t->idle_ms <= idle_ms && is_young);
        /* What an idle load waits for may have arrived while the event loop had no CPU. */
        if (t->activity == ADMISSION_BUSY || (is_idle && t->is_counted)) {
            t->step_ms += t->activity == ADMISSION_BUSY ? tick_ms : lateness_of(tick_ms);
            longest_ms = MAX(longest_ms, t->step_ms);
            busy++;
        }
    }
    return busy > 1 || class->queued != NULL ? longest_ms : 0;
}

void admission_tick(struct admission *admission, uint64_t commit_ms, uint64_t now_ms)
{
    const uint64_t sync_ms = commit_ms - MIN(commit_ms, LAG_FACTOR * admission->lag_ms);
    const uint64_t elapsed_ms = now_ms - admission->ticked_ms;
    const uint64_t tick_ms = MIN(elapsed_ms, TICK_MS_MAX);
    bool has_loads = false; /* otherwise no tick may have been due */

    for (unsigned i = 0; i < ADMISSION_CLASSES; i++)
        has_loads |= admission->classes[i].running != NULL;
    admission->lag_ms = (7 * admission->lag_ms + (has_loads ? lateness_of(tick_ms) : 0)) / 8;
    admission->ticked_ms = now_ms;
    for (unsigned i = 0; i < ADMISSION_CLASSES; i++) {
        struct admission_class *class = &admission->classes[i];
        const uint64_t commits = i == class_of(SMALL_BYTES) ? COMMITS_PER_SMALL : COMMITS_PER_LOAD;
        const uint64_t target_ms = MAX(ADMISSION_TARGET_MS, commits * sync_ms);
        const double decay = 1 / (1 + (double)elapsed_ms / (double)(AVERAGE_TARGETS * target_ms));
        const uint64_t wait_ms = measure(admission, class, tick_ms, target_ms);

        /* Adding 1 avoids subnormal numbers, which are slow. */
        class->finished_bytes = class->finished_bytes * decay + 1;
        for (unsigned user = 0; user < ADMISSION_USERS; user++)
            class->user_bytes[user] = class->user_bytes[user] * decay + 1;
        class->calm_ms = wait_ms > target_ms / 2 ? 0 : class->calm_ms + elapsed_ms;
        class->peak_ms = class->is_limited ? MAX(class->peak_ms, wait_ms) : wait_ms;
        /* A limit ends early if the store finds that the waits were only those for slow syncs. */
        class->is_limited = class->peak_ms > (class->is_limited ? target_ms * 3 / 4 : target_ms);
        if (class->queued != NULL) {
            class->queued_ms += tick_ms;
        } else if (class->calm_ms > ADMISSION_TARGET_MS) {
            class->is_limited = false;
            class->queued_ms = class->client_timeout_ms = 0;
        } else {
            class->queued_ms -= MIN(class->queued_ms, tick_ms);
        }
        class->queued_ms = MIN(class->queued_ms, 2 * OVERLOADED_MS);
    }
}

bool admission_is_overloaded(const struct admission *admission, uint64_t now_ms)
{
    uint64_t waited_ms = 0;

    for (unsigned i = 0; i < ADMISSION_CLASSES; i++)
        waited_ms = MAX(waited_ms, admission->classes[i].queued_ms);
    return waited_ms >= OVERLOADED_MS && now_ms - admission->ticked_ms < ADMISSION_TARGET_MS;
}
