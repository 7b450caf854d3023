/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a coordinator's id and its list of members in the data directory.
 *
 * A directory that gets an id writes, in this order:
 *
 *     initial_members   if it is one
 *     lock              the id
 *     raft              the first configuration, if it is an initial member
 *     members
 *     join              deleted, with the nonce in it
 *
 * Only then does Raft start. Until the directory has a log, a restart ignores the id and asks
 * again: with the same nonce if Raft has never run, otherwise with a new one, which gets a new id
 * (rule 30: an empty node neither votes nor forms a second cluster). */
#include <string.h>

#include "common/base/log.h"
#include "coordinator/process/coordinator_parts.h"
#include "coordinator/process/members_file.h"

int coordinator_id_load(struct coordinator *c, bool has_log, struct tg_errmsg *msg)
{
    const char *dir = c->options->data_dir;
    int err = 0;

    if (has_log)
        err = members_file_read(dir, INITIAL_MEMBERS_FILE, &c->handlers.initial_members, msg);
    else
        err = data_dir_remove(dir, INITIAL_MEMBERS_FILE, msg);
    if (err == 0)
        err = members_file_read(dir, MEMBERS_FILE, &c->members, msg);
    if (c->members.members.count == 0)
        c->members = c->handlers.initial_members;
    return err == 0 && has_log ? data_dir_owner(c->lock, &c->id, msg) : err;
}

int coordinator_id_claim(struct coordinator *c, uint64_t id, const struct member_list *members,
                         struct tg_errmsg *msg)
{
    int err = members->count > 0
                  ? members_file_write(c->options->data_dir, INITIAL_MEMBERS_FILE, members, msg)
                  : 0;

    if (err == 0)
        err = data_dir_claim(c->lock, id, msg);
    c->id = id;
    c->members = *members;
    return err;
}

int coordinator_id_finish(struct coordinator *c, struct tg_errmsg *msg)
{
    int err = 0;

    if (c->joins || c->bootstraps)
        err = members_file_write(c->options->data_dir, MEMBERS_FILE, &c->members, msg);
    if (c->bootstraps)
        c->handlers.initial_members = c->members;
    return err == 0 ? data_dir_remove(c->options->data_dir, NONCE_FILE, msg) : err;
}

static bool is_same_list(const struct coordinator_infos *a, const struct coordinator_infos *b)
{
    bool same = a->count == b->count;

    for (uint32_t i = 0; same && i < a->count; i++)
        same = a->list[i].id == b->list[i].id && strcmp(a->list[i].raft, b->list[i].raft) == 0 &&
               strcmp(a->list[i].rpc, b->list[i].rpc) == 0;
    return same;
}

void coordinator_id_save_members(struct coordinator *c, const struct coordinator_infos *members)
{
    const struct coordinator_infos *stored = &c->members.members;
    struct tg_errmsg msg;

    /* While the log is replayed, the list is older than the stored one. */
    if (is_same_list(stored, members) ||
        members->next_id <= (stored->count > 0 ? stored->list[stored->count - 1].id : 0))
        return;
    c->members = (struct member_list){.bootstrap_id = c->members.bootstrap_id, .members = *members};
    if (members_file_write(c->options->data_dir, MEMBERS_FILE, &c->members, &msg) != 0)
        log_warn("coordinator", "members_not_saved reason=%s", log_quote(msg.text));
}
