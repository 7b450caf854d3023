/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the data directory of a stopped coordinator, and talks to the operator. */
#include "coordinator/process/recover.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "coordinator/consensus/libraft_compat/raft_dir.h"
#include "coordinator/consensus/raft_reject.h"
#include "coordinator/process/data_dir.h"

static void explain(const struct raft_recover *recover)
{
    printf("coordinator %" PRIu64 ": term %" PRIu64 ", the log ends at index %" PRIu64
           " of term %" PRIu64 "\n",
           recover->id, recover->term, recover->last_index, recover->last_term);
    if (recover->write) {
        printf("coordinator %" PRIu64
               " is the only member now. Start it, then start new coordinators with empty\n"
               "directories. Never restart another coordinator of the old cluster.\n",
               recover->id);
        return;
    }
    puts("Nothing was changed. With " RECOVER_ACCEPT
         " this coordinator becomes the only member of its\n"
         "cluster. Do this only if a majority of the coordinators is permanently lost. Use the\n"
         "survivor with the most recent log: the highest term, then the highest index.\n"
         "But if tidegate status reported log_is_old, do not choose by term; see \"A coordinator\n"
         "has an old directory\" in docs/operate/runbook.md.\n"
         "Entries held only by the lost coordinators are lost, even if they were acknowledged.\n"
         "Never restart any other coordinator on its old directory: the cluster would split.");
}

static int fail(int err, const struct tg_errmsg *msg)
{
    fprintf(stderr, "tidegate-coordinator: %s\n",
            msg->text[0] != '\0' ? msg->text : tg_strerror(err));
    return 1;
}

/* Completes `recover` and runs it with the data directory locked. Returns the exit status. */
static int run(const struct coordinator_options *options, struct raft_recover *recover)
{
    static struct coordinator_info own;
    static char raft_dir[DATA_DIR_RAFT_BYTES];
    struct tg_errmsg msg = {0};
    struct raft_dir dir;
    int lock = -1;
    int err = coordinator_options_own(options, &own, &msg);

    recover->address = own.raft;
    recover->dir = raft_dir;
    if (err == 0)
        err = data_dir_open(options->data_dir, &lock, raft_dir, &msg);
    if (err == 0)
        err = raft_dir_inspect(raft_dir, &dir, &msg);
    if (err == 0 &&
        dir.kind == RAFT_DIR_COMPLETE) /* otherwise the missing log is the better error */
        err = data_dir_owner(lock, &recover->id, &msg);
    if (err == 0)
        err = raft_recover_alone(recover, &msg);
    if (lock >= 0)
        close(lock);
    return err != 0 ? fail(err, &msg) : 0;
}

int recover_run(const struct coordinator_options *options, bool accepted)
{
    struct raft_recover recover = {.write = accepted};

    if (run(options, &recover) != 0)
        return 1;
    explain(&recover);
    return accepted ? 0 : 1;
}

/* ---- Log entries that cannot be applied ---- */

struct entry_command {
    struct raft_recover recover; /* a dry run */
    struct rejected_entry mark;
};

static int show_entry(void *data, const struct raft_stored_log *log, struct tg_errmsg *msg)
{
    struct entry_command *command = data;
    struct rejected_entry *mark = &command->mark;
    char text[REJECTED_ENTRY_TEXT_BYTES];
    struct buf out = BUF_INIT;
    struct rejected_entries marks;
    int err = rejected_entries_load(command->recover.dir, &marks, msg);

    if (err == 0)
        err = raft_reject_show(log, mark->index, mark, &out, msg);
    if (err != 0)
        return err;
    if (raft_reject_check(log, &marks, *mark, msg) != 0)
        buf_printf(&out, "It cannot be rejected: %s\n", msg->text);
    else
        buf_printf(&out,
                   "It can be rejected: %s\n"
                   "To discard all of its commands, stop every coordinator and run this on each:\n"
                   "  tidegate-coordinator --config FILE " RECOVER_REJECT " %s\n"
                   "If a command names no user, the next leader may propose it again. So also set\n"
                   "quarantine = command:NAME on every coordinator, with that command's name.\n",
                   msg->text, rejected_entry_print(*mark, text));
    err = buf_cstr(&out) != NULL ? 0 : tg_fail(msg, TG_NOMEM, "out of memory");
    if (err == 0)
        fputs(buf_cstr(&out), stdout);
    buf_close(&out);
    return err;
}

int recover_show_entry(const struct coordinator_options *options, const char *index)
{
    struct entry_command command = {.recover = {.inspect = show_entry, .data = &command}};
    struct tg_errmsg msg;
    char *end;

    command.mark.index = strtoull(index, &end, 10);
    if (end == index || *end != '\0')
        return fail(tg_fail(&msg, TG_INVALID, RECOVER_SHOW " needs a log index"), &msg);
    return run(options, &command.recover);
}

static int reject_entry(void *data, const struct raft_stored_log *log, struct tg_errmsg *msg)
{
    const struct entry_command *command = data;
    struct rejected_entries marks;
    int err = rejected_entries_load(command->recover.dir, &marks, msg);

    if (err == 0)
        err = raft_reject_check(log, &marks, command->mark, msg);
    if (err == 0)
        err = rejected_entries_add(&marks, command->mark, log->first_index, msg);
    if (err == 0)
        err = rejected_entries_store(command->recover.dir, &marks, msg);
    if (err != 0)
        return tg_wrap(msg, err, "could not reject entry %" PRIu64, command->mark.index);
    printf("coordinator %" PRIu64 " rejects entry %" PRIu64 ": %s\n"
           "Start the coordinators once all have this mark.\n",
           command->recover.id, command->mark.index, msg->text);
    return 0;
}

int recover_reject_entry(const struct coordinator_options *options, const char *mark)
{
    struct entry_command command = {.recover = {.inspect = reject_entry, .data = &command}};
    struct tg_errmsg msg;
    int err = rejected_entry_parse(mark, &command.mark, &msg);

    return err != 0 ? fail(err, &msg) : run(options, &command.recover);
}
