/* SPDX-License-Identifier: Apache-2.0 */
/* Splits messages at configuration entries and corrects the committed configuration. */
#include "coordinator/consensus/libraft_compat/raft_changes.h"

#include <stdio.h>
#include <string.h>

#include "common/base/address.h"
#include "common/base/check.h"
#include "common/base/log.h"

static void changes_drop(struct raft_append_entries *args)
{
    if (args->n_entries > 0) {
        raft_free(args->entries[0].batch);
        raft_free(args->entries);
    }
    args->entries = NULL;
    args->n_entries = 0;
}

static int changes_copy(const struct raft_configuration *from, struct raft_configuration *to)
{
    struct raft_buffer encoded;
    int rc = raft_configuration_encode(from, &encoded);
    raft_configuration_init(to);
    if (rc != 0)
        return rc;
    rc = raft_configuration_decode(&encoded, to);
    raft_free(encoded.base);
    return rc;
}

/* Takes ownership of configuration. */
static void changes_commit(struct raft *raft, raft_index index,
                           struct raft_configuration *configuration)
{
    raft_configuration_close(&raft->configuration_committed);
    raft->configuration_committed = *configuration;
    raft->configuration_committed_index = index;
    raft_configuration_init(configuration);
}

/* ---- splitting ---- */

static int changes_copy_entries(struct raft_append_entries *to, const struct raft_entry *from,
                                unsigned count)
{
    size_t total = 0, at = 0;
    for (unsigned i = 0; i < count; i++)
        total += from[i].buf.len;
    struct raft_entry *entries = raft_malloc(count * sizeof *entries);
    char *batch = raft_malloc(total > 0 ? total : 1);
    if (entries == NULL || batch == NULL) {
        raft_free(entries);
        raft_free(batch);
        return RAFT_NOMEM;
    }
    for (unsigned i = 0; i < count; i++) {
        entries[i] = from[i];
        entries[i].batch = batch;
        entries[i].buf.base = batch + at;
        if (from[i].buf.len > 0)
            memcpy(batch + at, from[i].buf.base, from[i].buf.len);
        at += from[i].buf.len;
    }
    to->entries = entries;
    to->n_entries = count;
    return 0;
}

/* Moves the entries starting at `at` into rest. On failure they are discarded, and the leader
 * resends them. */
static int changes_split(struct raft_message *message, unsigned at, struct raft_message *rest)
{
    struct raft_append_entries *args = &message->append_entries;
    struct raft_append_entries *tail = &rest->append_entries;
    int rc = 0;
    *rest = *message;
    tail->prev_log_index += at;
    if (at == 0) {
        args->entries = NULL;
    } else {
        tail->prev_log_term = args->entries[at - 1].term;
        rc = changes_copy_entries(tail, args->entries + at, args->n_entries - at);
    }
    args->n_entries = at;
    if (args->leader_commit > tail->prev_log_index)
        args->leader_commit = tail->prev_log_index;
    return rc;
}

static unsigned changes_first(const struct raft_append_entries *args, unsigned from)
{
    unsigned at = from;
    while (at < args->n_entries && args->entries[at].type != RAFT_CHANGE)
        at++;
    return at;
}

/* True if the message starts with a change that follows one not yet known to be committed. */
static bool changes_follows_uncommitted(const struct raft *raft,
                                        const struct raft_append_entries *args)
{
    return args->n_entries > 0 && args->entries[0].type == RAFT_CHANGE &&
           raft->configuration_uncommitted_index != 0 &&
           raft->configuration_uncommitted_index <= args->prev_log_index;
}

/* Delivers a message in which only the first entry may be a change. A leader starts a change only
 * after the previous one is committed, so accepting it commits its predecessor. */
static void changes_deliver(struct raft_io *io, struct raft_message *message, raft_io_recv_cb recv)
{
    struct raft *raft = io->data;
    raft_index uncommitted = raft->configuration_uncommitted_index;
    raft_index index = message->append_entries.prev_log_index + 1;
    struct raft_configuration before;
    if (!changes_follows_uncommitted(raft, &message->append_entries)) {
        recv(io, message);
        return;
    }
    if (changes_copy(&raft->configuration, &before) != 0) {
        changes_drop(&message->append_entries);
        return;
    }
    recv(io, message);
    if (!raft->legacy.closing && raft->configuration_uncommitted_index == index &&
        raft->configuration_committed_index < uncommitted)
        changes_commit(raft, uncommitted, &before);
    raft_configuration_close(&before);
}

void raft_changes_recv(struct raft_io *io, struct raft_message *message, raft_io_recv_cb recv)
{
    struct raft *raft = io->data;
    struct raft_append_entries *args = &message->append_entries;
    struct raft_message rest;
    TG_CHECK(args->leader_commit <= args->prev_log_index + args->n_entries);
    for (bool begun = false;; begun = true) {
        bool ignored = args->term < raft->current_term || raft->snapshot.installing;
        /* The commit index may cover the pending change, so first deliver an empty message. */
        unsigned at =
            changes_first(args, !begun && changes_follows_uncommitted(raft, args) ? 0 : 1);
        if (ignored || at >= args->n_entries) {
            changes_deliver(io, message, recv);
            return;
        }
        raft_index before = args->prev_log_index + at;
        int rc = changes_split(message, at, &rest);
        changes_deliver(io, message, recv);
        if (rc != 0)
            return;
        *message = rest;
        if (raft->legacy.closing || raft_last_index(raft) < before) {
            changes_drop(args);
            return;
        }
    }
}

void raft_changes_start(struct raft *raft)
{
    struct raft_configuration configuration;
    raft_index index = raft->configuration_uncommitted_index;
    if (index == 0 || index > raft->last_applied ||
        changes_copy(&raft->configuration, &configuration) != 0)
        return;
    log_info("raft", "committed configuration covered by snapshot index=%lu", (unsigned long)index);
    changes_commit(raft, index, &configuration);
    raft->configuration_uncommitted_index = 0;
}

bool raft_changes_up_to_date(const struct raft *raft)
{
    return raft->configuration_committed_index <= raft->last_applied &&
           (raft->configuration_uncommitted_index == 0 ||
            raft->configuration_uncommitted_index > raft->last_applied);
}

/* ---- starting changes ---- */

const struct raft_configuration *raft_changes_configuration(const struct raft *raft)
{
    return &raft->configuration;
}

bool raft_changes_pending(const struct raft *raft)
{
    return raft->legacy.change != NULL || raft->configuration_uncommitted_index != 0 ||
           (raft->state == RAFT_LEADER && raft->leader_state.promotee_id != 0);
}

/* C5: if a server that has since moved had this address, add a suffix. The transport ignores it. */
int raft_changes_add(struct raft *raft, struct raft_change *request, raft_id id,
                     const char *address, raft_change_cb cb)
{
    char unique[ADDRESS_BYTES + 24];
    TG_CHECK(!raft_changes_pending(raft));
    snprintf(unique, sizeof unique, "%s#%lu", address, (unsigned long)id);
    for (unsigned i = 0; i < raft->configuration.n; i++)
        if (strcmp(raft->configuration.servers[i].address, address) == 0)
            address = unique;
    return raft_add(raft, request, id, address, cb);
}

int raft_changes_assign(struct raft *raft, struct raft_change *request, raft_id id, int role,
                        raft_change_cb cb)
{
    TG_CHECK(!raft_changes_pending(raft));
    int rc = raft_assign(raft, request, id, role, cb);
    if (rc != 0)
        raft->legacy.change = NULL; /* C4 */
    return rc;
}
