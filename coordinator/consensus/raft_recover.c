/* SPDX-License-Identifier: Apache-2.0 */
/* Appends COMMAND_RECOVER and a single-server configuration to an offline log. */
#include "coordinator/consensus/raft_recover.h"

#include <raft.h>
#include <raft/uv.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/net/loop.h"
#include "coordinator/consensus/libraft_compat/raft_dir.h"
#include "coordinator/consensus/libraft_compat/raft_err.h"
#include "coordinator/consensus/raft_node.h"
#include "coordinator/machine/apply/batch.h"

/* ---- no-op transport and state machine, required by raft_init ---- */

static int noop_init(struct raft_uv_transport *transport, raft_id id, const char *address)
{
    (void)transport;
    (void)id;
    (void)address;
    return 0;
}

static int noop_listen(struct raft_uv_transport *transport, raft_uv_accept_cb cb)
{
    (void)transport;
    (void)cb;
    return 0;
}

static int noop_connect(struct raft_uv_transport *transport, struct raft_uv_connect *request,
                        raft_id id, const char *address, raft_uv_connect_cb cb)
{
    (void)transport;
    (void)request;
    (void)id;
    (void)address;
    (void)cb;
    return RAFT_NOCONNECTION;
}

static void noop_close(struct raft_uv_transport *transport, raft_uv_transport_close_cb cb)
{
    cb(transport);
}

static int noop_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    (void)fsm;
    (void)buf;
    *result = NULL;
    return 0;
}

static int noop_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    (void)fsm;
    (void)bufs;
    (void)n_bufs;
    return RAFT_BUSY;
}

static int noop_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    (void)fsm;
    (void)buf;
    return RAFT_CORRUPT;
}

/* ---- recovery ---- */

static void free_loaded(struct raft_snapshot *snapshot, struct raft_entry *entries, size_t count)
{
    const void *batch = NULL;
    for (size_t i = 0; i < count; i++)
        if (entries[i].batch != batch) {
            batch = entries[i].batch;
            raft_free(entries[i].batch);
        }
    raft_free(entries);
    if (snapshot == NULL)
        return;
    for (unsigned i = 0; i < snapshot->n_bufs; i++)
        raft_free(snapshot->bufs[i].base);
    raft_free(snapshot->bufs);
    raft_configuration_close(&snapshot->configuration);
    raft_free(snapshot);
}

static int read_log_end(struct raft_recover *recover, struct raft_io *io, struct tg_errmsg *msg)
{
    struct raft_snapshot *snapshot = NULL;
    struct raft_entry *entries = NULL;
    raft_term term = 0;
    raft_id voted_for = 0;
    raft_index start = 0;
    size_t count = 0;
    int rc = io->load(io, &term, &voted_for, &snapshot, &start, &entries, &count);
    if (rc != 0)
        return tg_fail(msg, raft_err(rc), "could not read Raft log in \"%s\": %s (%s)",
                       recover->dir, io->errmsg, raft_err_name(rc));
    recover->term = term;
    recover->last_index = start + count - 1;
    if (count > 0)
        recover->last_term = entries[count - 1].term;
    else if (snapshot != NULL)
        recover->last_term = snapshot->term;
    struct raft_stored_log log = {
        .first_index = start, .entries = entries, .count = count, .window = RAFT_NODE_WINDOW};
    if (snapshot != NULL) {
        TG_CHECK(snapshot->n_bufs == 1);
        log.snapshot_index = snapshot->index;
        log.snapshot = slice_of(snapshot->bufs[0].base, snapshot->bufs[0].len);
    }
    int err = recover->last_term > 0
                  ? 0
                  : tg_fail(msg, TG_REFUSED, "Raft log in \"%s\" is empty", recover->dir);
    if (err == 0 && recover->inspect != NULL)
        err = recover->inspect(recover->data, &log, msg);
    free_loaded(snapshot, entries, count);
    return err;
}

static void on_appended(struct raft_io_append *request, int status)
{
    *(int *)request->data = status;
}

static int append_command(struct raft_recover *recover, struct raft *raft, struct loop *loop,
                          struct tg_errmsg *msg)
{
    const struct command command = {.type = COMMAND_RECOVER,
                                    .recover.skipped_ids = RECOVER_SKIPPED_IDS};
    struct buf batch = BUF_INIT;
    int status = -1;
    struct raft_io_append request = {.data = &status};
    int err = read_log_end(recover, raft->io, msg);

    if (err != 0 || !recover->write)
        return err;
    batch_begin(&(struct batch_header){.timestamp_us = BATCH_TIMESTAMP_NEXT, .count = 1}, &batch);
    command_encode(&command, &batch);
    batch_end(&batch);
    TG_CHECK_MEMORY(batch.err == 0);
    const struct raft_entry entry = {.term = recover->last_term,
                                     .type = RAFT_COMMAND,
                                     .buf = {.base = batch.data, .len = batch.len}};
    int rc = raft->io->append(raft->io, &request, &entry, 1, on_appended);
    while (rc == 0 && status == -1)
        uv_run(loop_uv(loop), UV_RUN_ONCE);
    buf_close(&batch);
    rc = rc != 0 ? rc : status;
    if (rc != 0)
        return tg_fail(msg, raft_err(rc), "could not append to the Raft log in \"%s\": %s (%s)",
                       recover->dir, raft->io->errmsg, raft_err_name(rc));
    return 0;
}

static int append_configuration(struct raft_recover *recover, struct raft *raft, struct loop *loop,
                                struct tg_errmsg *msg)
{
    (void)loop;
    struct raft_configuration configuration;
    raft_configuration_init(&configuration);
    int rc = raft_configuration_add(&configuration, recover->id, recover->address, RAFT_VOTER);
    if (rc == 0)
        rc = raft_recover(raft, &configuration);
    raft_configuration_close(&configuration);
    if (rc != 0)
        return tg_fail(msg, raft_err(rc), "could not write Raft configuration to \"%s\": %s (%s)",
                       recover->dir, raft->io->errmsg, raft_err_name(rc));
    log_info("raft", "recovered as the only member id=%lu dir=%s index=%lu",
             (unsigned long)recover->id, recover->dir, (unsigned long)recover->last_index + 2);
    return 0;
}

static void on_closed(struct raft *raft)
{
    raft_uv_close(raft->io);
    *(bool *)raft->data = true;
}

typedef int recover_step(struct raft_recover *recover, struct raft *raft, struct loop *loop,
                         struct tg_errmsg *msg);

static int with_open_log(struct raft_recover *recover, recover_step *step, struct tg_errmsg *msg)
{
    struct raft_uv_transport transport = {.version = 1,
                                          .init = noop_init,
                                          .listen = noop_listen,
                                          .connect = noop_connect,
                                          .close = noop_close};
    struct raft_fsm fsm = {
        .version = 1, .apply = noop_apply, .snapshot = noop_snapshot, .restore = noop_restore};
    static struct raft raft; /* too large for the stack */
    struct raft_io io = {0};
    struct raft_dir dir;
    struct loop *loop = NULL;
    bool closed = false;
    int err = raft_dir_inspect(recover->dir, &dir, msg);

    if (err == 0 && dir.kind != RAFT_DIR_COMPLETE)
        err = tg_fail(msg, TG_REFUSED, "\"%s\" holds no log to recover from", recover->dir);
    if (err == 0)
        err = loop_open(&loop, msg);
    if (err != 0)
        return err;
    int rc = raft_uv_init(&io, loop_uv(loop), recover->dir, &transport);
    if (rc == 0) {
        raft_uv_set_auto_recovery(&io, false);
        memset(&raft, 0, sizeof raft);
        rc = raft_init(&raft, &io, &fsm, recover->id, recover->address);
        if (rc != 0)
            raft_uv_close(&io);
    }
    if (rc != 0) {
        loop_close(loop);
        return tg_fail(msg, raft_err(rc), "could not open Raft directory \"%s\": %s (%s)",
                       recover->dir, io.errmsg, raft_err_name(rc));
    }
    raft.data = &closed;
    err = step(recover, &raft, loop, msg);
    raft_close(&raft, on_closed);
    while (!closed)
        uv_run(loop_uv(loop), UV_RUN_ONCE);
    loop_close(loop);
    return err;
}

/* The command comes first, so that the coordinator can never lead without it. The log is closed in
 * between, because raft_recover loads it again. */
int raft_recover_alone(struct raft_recover *recover, struct tg_errmsg *msg)
{
    int err = with_open_log(recover, append_command, msg);

    return err == 0 && recover->write ? with_open_log(recover, append_configuration, msg) : err;
}
