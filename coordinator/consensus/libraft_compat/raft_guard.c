/* SPDX-License-Identifier: Apache-2.0 */
/* Wrappers for raft_io methods. Labels such as S1 refer to README.md. */
#include "coordinator/consensus/libraft_compat/raft_guard.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/consensus/libraft_compat/raft_changes.h"
#include "coordinator/consensus/libraft_compat/raft_err.h"

_Static_assert(RAFT_VERSION_NUMBER == 2201, "the libraft workarounds require exactly raft 0.22.1");

static struct raft_guard *guard_of(const struct raft_io *io)
{
    return ((struct raft *)io->data)->data;
}

/* ---- receiving ---- */

static void guard_drop(struct raft_message *message)
{
    raft_configuration_close(&message->install_snapshot.conf);
    raft_free(message->install_snapshot.data.base);
}

static void guard_hold(struct raft_guard *guard, const struct raft_message *message)
{
    if (guard->holding)
        guard_drop(&guard->held);
    guard->held = *message;
    snprintf(guard->held_address, sizeof guard->held_address, "%s", message->server_address);
    guard->held.server_address = guard->held_address;
    guard->holding = true;
}

/* R1: if the message starts in the compacted part of the log, skip what the snapshot covers. Those
 * entries are committed, so they match the leader's. */
static void guard_skip_compacted(const struct raft *raft, struct raft_append_entries *args)
{
    raft_index snapshot = raft->trail.snapshot.index;
    if (args->prev_log_index >= snapshot || args->prev_log_index > raft->trail.offset ||
        args->term < raft->current_term)
        return;
    unsigned known = args->n_entries;
    if (snapshot - args->prev_log_index < known)
        known = (unsigned)(snapshot - args->prev_log_index);
    args->prev_log_index = snapshot;
    args->prev_log_term = raft->trail.snapshot.term;
    args->n_entries -= known;
    if (args->n_entries > 0) {
        memmove(args->entries, args->entries + known, args->n_entries * sizeof *args->entries);
    } else if (known > 0) {
        raft_free(args->entries[0].batch);
        raft_free(args->entries);
        args->entries = NULL;
    }
}

static bool guard_is_truncating(const struct raft_guard *guard)
{
    return guard->conflict || guard->truncations > 0;
}

static void guard_recv_entries(struct raft_guard *guard, struct raft_message *message)
{
    struct raft *raft = guard->raft;
    struct raft_append_entries *args = &message->append_entries;
    if (raft->trail.snapshot.index > 0 && !raft->snapshot.installing)
        guard_skip_compacted(raft, args);
    if (args->leader_commit > args->prev_log_index + args->n_entries) /* R2 */
        args->leader_commit = args->prev_log_index + args->n_entries;

    /* A log that ends with an entry of the sender's term is a prefix of the sender's log. */
    guard->conflict = args->n_entries > 0 && args->prev_log_index < raft_last_index(raft) &&
                      args->term > guard->appended_term;
    if (guard->conflict && (raft->legacy.snapshot_taking || guard->disk_is_full)) {
        /* T1, T3: drop the message. The leader resends the entries. */
        raft_free(args->entries[0].batch);
        raft_free(args->entries);
    } else {
        raft_changes_recv(raft->io, message, guard->recv);
    }
    guard->conflict = false;
}

/* B3 */
static void guard_refuse_leader(struct raft_guard *guard, struct raft_append_entries *args)
{
    if (args->n_entries > 0) {
        raft_free(args->entries[0].batch);
        raft_free(args->entries);
    }
    guard->fatal(guard->fatal_data,
                 "the leader's log lacks entries that are committed in this coordinator's; keep "
                 "this data directory, and see \"A coordinator has an old directory\" in "
                 "docs/operate/runbook.md");
}

/* S1, T2 */
static bool guard_may_install(const struct raft_guard *guard)
{
    return !guard->raft->legacy.snapshot_taking && !guard_is_truncating(guard);
}

static void guard_recv(struct raft_io *io, struct raft_message *message)
{
    struct raft *raft = io->data;
    struct raft_guard *guard = raft->data;
    bool snapshot = message->type == RAFT_INSTALL_SNAPSHOT && !raft->legacy.closing;
    const bool is_late_pre_vote = message->type == RAFT_REQUEST_VOTE_RESULT &&
                                  message->request_vote_result.pre_vote &&
                                  raft_state(raft) != RAFT_CANDIDATE;
    if (is_late_pre_vote) /* R5; the message owns no memory */
        return;
    if (!raft->legacy.closing && !raft_old_log_recv(&guard->old_log, raft, message))
        guard_refuse_leader(guard, &message->append_entries);
    else if (message->type == RAFT_APPEND_ENTRIES && !raft->legacy.closing)
        guard_recv_entries(guard, message);
    else if (snapshot && (raft->snapshot.installing || raft->legacy.snapshot_install))
        guard_drop(message); /* S2 */
    else if (snapshot && !guard_may_install(guard))
        guard_hold(guard, message);
    else
        guard->recv(io, message);
}

/* R4: libraft skips a heartbeat if it sent anything less than an interval ago, and then takes the
 * missing response for an unreachable follower. */
static void guard_tick(struct raft_io *io)
{
    struct raft *raft = io->data;
    unsigned heartbeat_ms = raft->heartbeat_timeout;
    raft_set_heartbeat_timeout(raft, 0);
    guard_of(io)->tick(io);
    raft_set_heartbeat_timeout(raft, heartbeat_ms);
}

static int guard_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
                       raft_io_recv_cb recv)
{
    struct raft_guard *guard = guard_of(io);
    guard->tick = tick;
    guard->recv = recv;
    raft_changes_start(guard->raft);
    return guard->backend.start(io, msecs, guard_tick, guard_recv);
}

/* ---- sending snapshots ---- */

struct guard_get {
    struct raft_guard *guard;
    struct raft_io_snapshot_get inner;
    struct raft_io_snapshot_get *outer; /* libraft's request */
};

static void guard_on_snapshot(struct raft_io_snapshot_get *inner, struct raft_snapshot *snapshot,
                              int status)
{
    struct guard_get *get = inner->data;
    struct raft_io_snapshot_get *outer = get->outer;
    struct raft_guard *guard = get->guard;
    raft_free(get);
    if (status == 0) {
        guard->sending_term = snapshot->term;
        outer->cb(outer, snapshot, status);
        guard->sending_term = 0;
        return;
    }
    /* S3: free libraft's private request instead of completing it. It owns no other memory yet. */
    log_warn("raft", "could not read snapshot for follower error=%d", status);
    raft_free(outer->data);
    raft_free(snapshot); /* the backend passes an uninitialized one, or NULL */
}

static int guard_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *outer,
                              raft_io_snapshot_get_cb cb)
{
    struct raft_guard *guard = guard_of(io);
    struct guard_get *get = raft_malloc(sizeof *get);
    if (get == NULL)
        return RAFT_NOMEM;
    outer->cb = cb;
    get->guard = guard;
    get->outer = outer;
    get->inner.data = get;
    int rc = guard->backend.snapshot_get(io, &get->inner, guard_on_snapshot);
    if (rc != 0)
        raft_free(get);
    return rc;
}

static const char *guard_address_of(const struct raft *raft, raft_id id)
{
    for (unsigned i = 0; i < raft->configuration.n; i++)
        if (raft->configuration.servers[i].id == id)
            return raft->configuration.servers[i].address;
    return NULL;
}

static int guard_send(struct raft_io *io, struct raft_io_send *request,
                      const struct raft_message *message, raft_io_send_cb cb)
{
    struct raft_guard *guard = guard_of(io);
    struct raft_message copy = *message; /* the backend keeps only the payload */
    guard->messages_sent++;
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        /* libraft built this message before reading the snapshot, so it may be out of date. */
        TG_CHECK(guard->sending_term != 0);
        copy.install_snapshot.last_term = guard->sending_term;                   /* S4 */
        copy.server_address = guard_address_of(guard->raft, message->server_id); /* S7 */
        if (guard->raft->legacy.closing || copy.server_address == NULL)          /* S6, S7 */
            return RAFT_CANCELED;
    }
    raft_old_log_send(&guard->old_log, &copy);
    return guard->backend.send(io, request, &copy, cb);
}

/* ---- disk errors (D1) and stalls (D2) ---- */

static int guard_fatal(struct raft_guard *guard, const char *what, int rc)
{
    char reason[96];
    snprintf(reason, sizeof reason, "Raft disk failure: could not %s: %s", what, raft_err_name(rc));
    guard->fatal(guard->fatal_data, reason);
    return 0;
}

static int guard_set_term(struct raft_io *io, raft_term term)
{
    int rc = guard_of(io)->backend.set_term(io, term);
    return rc == 0 ? 0 : guard_fatal(guard_of(io), "write term", rc);
}

static int guard_set_vote(struct raft_io *io, raft_id vote)
{
    int rc = guard_of(io)->backend.set_vote(io, vote);
    return rc == 0 ? 0 : guard_fatal(guard_of(io), "write vote", rc);
}

static int guard_truncate(struct raft_io *io, raft_index index)
{
    int rc = guard_of(io)->backend.truncate(io, index);
    return rc == 0 ? 0 : guard_fatal(guard_of(io), "truncate log", rc);
}

struct guard_append {
    struct guard_append *prev, *next;
    struct raft_guard *guard;
    struct raft_io_append inner;
    struct raft_io_append *outer; /* libraft's request */
    raft_time since;
    bool truncates;
};

static void guard_track(struct guard_append *append)
{
    struct raft_guard *guard = append->guard;
    append->prev = guard->last_append;
    *(append->prev != NULL ? &append->prev->next : &guard->appends) = append;
    guard->last_append = append;
    append->truncates = guard->conflict;
    guard->truncations += append->truncates;
}

static void guard_time(struct guard_append *append, const struct raft_entry entries[], unsigned n)
{
    struct raft_guard *guard = append->guard;
    uint64_t bytes = 0;
    if (guard->on_timed == NULL || guard->timed != NULL)
        return;
    for (unsigned i = 0; i < n; i++)
        bytes += entries[i].buf.len;
    guard->timed = append;
    guard->on_timed(guard->raft, true, bytes);
}

static void guard_untrack(struct guard_append *append)
{
    struct raft_guard *guard = append->guard;
    *(append->prev != NULL ? &append->prev->next : &guard->appends) = append->next;
    *(append->next != NULL ? &append->next->prev : &guard->last_append) = append->prev;
    guard->truncations -= append->truncates;
    if (append == guard->timed) {
        guard->timed = NULL;
        guard->on_timed(guard->raft, false, 0);
    }
    raft_free(append);
}

static bool guard_is_failure(int status)
{
    return status != 0 && status != RAFT_CANCELED;
}

static void guard_on_append(struct raft_io_append *inner, int status)
{
    struct guard_append *append = inner->data;
    if (guard_is_failure(status)) {
        guard_fatal(append->guard, "append entries", status);
        return;
    }
    struct raft_io_append *outer = append->outer;
    guard_untrack(append);
    outer->cb(outer, status);
}

static int guard_append(struct raft_io *io, struct raft_io_append *outer,
                        const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
    struct raft_guard *guard = guard_of(io);
    struct guard_append *append = raft_malloc(sizeof *append);
    int rc = append == NULL ? RAFT_NOMEM : 0;
    outer->cb = cb;
    if (rc == 0) {
        *append = (struct guard_append){
            .guard = guard, .inner = {.data = append}, .outer = outer, .since = io->time(io)};
        guard_track(append);
        guard_time(append, entries, n);
        TG_CHECK(n > 0);
        guard->appended_term = entries[n - 1].term;
        rc = guard->backend.append(io, &append->inner, entries, n, guard_on_append);
    }
    return rc == 0 ? 0 : guard_fatal(guard, "append entries", rc);
}

uint64_t raft_guard_append_ms(const struct raft_guard *guard)
{
    struct raft_io *io = guard->raft->io;
    return guard->appends == NULL ? 0 : io->time(io) - guard->appends->since;
}

struct guard_put {
    struct raft_guard *guard;
    struct raft_io_snapshot_put inner;
    struct raft_io_snapshot_put *outer; /* libraft's request */
};

static void guard_on_put(struct raft_io_snapshot_put *inner, int status)
{
    struct guard_put *put = inner->data;
    if (status == RAFT_IOERR) {
        guard_fatal(put->guard, "write snapshot", status);
        return;
    }
    struct raft_io_snapshot_put *outer = put->outer;
    struct raft *raft = put->guard->raft;
    const bool abandons = status != 0 && raft->legacy.snapshot_taking && !raft->legacy.closing;
    put->guard->puts--;
    raft_free(put);
    raft->legacy.closing |= abandons; /* S8 */
    outer->cb(outer, status);
    raft->legacy.closing &= !abandons;
}

static int guard_snapshot_put(struct raft_io *io, unsigned trailing,
                              struct raft_io_snapshot_put *outer,
                              const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct raft_guard *guard = guard_of(io);
    struct guard_put *put = raft_malloc(sizeof *put);
    if (put == NULL)
        return RAFT_NOMEM;
    outer->cb = cb;
    *put = (struct guard_put){.guard = guard, .inner = {.data = put}, .outer = outer};
    guard->puts++;
    int rc = guard->backend.snapshot_put(io, trailing, &put->inner, snapshot, guard_on_put);
    /* Not fatal: the snapshot is retried later. */
    if (rc != 0) {
        guard->puts--;
        raft_free(put);
    }
    return rc;
}

/* ---- lifecycle ---- */

/* S9: forgets the first entry of the log if a snapshot covers it, so that a new server is sent the
 * snapshot. The log may begin at a feature level that the new server cannot replay. */
static int guard_load(struct raft_io *io, raft_term *term, raft_id *vote,
                      struct raft_snapshot **snapshot, raft_index *first_index,
                      struct raft_entry **entries, size_t *count)
{
    const int rc =
        guard_of(io)->backend.load(io, term, vote, snapshot, first_index, entries, count);
    if (rc != 0 || *snapshot == NULL || *first_index != 1 || *count < 2)
        return rc;
    struct raft_entry *list = *entries;

    if (list[0].batch != list[1].batch) /* neighbours can share one allocation */
        raft_free(list[0].batch);
    ++*first_index;
    --*count;
    memmove(list, list + 1, *count * sizeof *list);
    return 0;
}

void raft_guard_attach(struct raft_guard *guard, struct raft *raft)
{
    struct raft_io *io = raft->io;
    TG_CHECK(raft->data == guard);
    *guard = (struct raft_guard){.fatal = guard->fatal,
                                 .fatal_data = guard->fatal_data,
                                 .on_step = guard->on_step,
                                 .raft = raft,
                                 .backend = *io};
    raft->legacy.step_cb = guard->on_step;
    /* R3: the multiplier is odd, so different ids turn equal seeds into different ones. */
    raft_seed(raft, raft->random + (unsigned)raft->id * 0x9e3779b9u);
    io->load = guard_load;
    io->start = guard_start;
    io->send = guard_send;
    io->set_term = guard_set_term;
    io->set_vote = guard_set_vote;
    io->append = guard_append;
    io->truncate = guard_truncate;
    io->snapshot_put = guard_snapshot_put;
    io->snapshot_get = guard_snapshot_get;
}

/* S5, C3, T2 */
bool raft_guard_may_snapshot(const struct raft *raft)
{
    return raft->last_stored >= raft->last_applied && raft->commit_index == raft->last_applied &&
           raft_changes_up_to_date(raft) && !guard_is_truncating(raft->data);
}

void raft_guard_turn(struct raft_guard *guard)
{
    if (!guard->holding || !guard_may_install(guard))
        return;
    guard->holding = false;
    guard_recv(guard->raft->io, &guard->held);
}

void raft_guard_detach(struct raft_guard *guard)
{
    if (guard->holding)
        guard_drop(&guard->held);
    guard->holding = false;
}
