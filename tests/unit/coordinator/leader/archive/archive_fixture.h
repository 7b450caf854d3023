/* SPDX-License-Identifier: Apache-2.0 */
/* A transaction manager and an archiver on a fake consensus and store, and requests to them. */
#ifndef TG_TESTS_UNIT_COORDINATOR_LEADER_ARCHIVE_ARCHIVE_FIXTURE_H
#define TG_TESTS_UNIT_COORDINATOR_LEADER_ARCHIVE_ARCHIVE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/leader/archive/txn_archiver.h"
#include "coordinator/leader/txn/txn_manager.h"
#include "coordinator/serve/ops/op.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/memory_archive.h"

struct fixture {
    struct coordinator_scene scene;
    struct state *state;
    struct health health;
    struct memory_archive archive;
    struct txn_manager *txns;
    struct daemon *archiver;
    int archive_err; /* of every archive operation */
    uint64_t next_key;
    unsigned responses;
    int err;         /* of the last response */
    struct buf last; /* its error message and header */
    struct buf all;  /* every response */
};

static inline int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct clock *clock = &f->scene.clock.clock;

    coordinator_scene_open(&f->scene);
    f->state = fake_consensus_state(f->scene.fake);
    f->next_key = 1000;
    health_init(&f->health, 60000, clock_monotonic_ms(clock));
    memory_archive_init(&f->archive);
    f->txns = txn_manager_open(f->scene.consensus, &f->health, &f->archive.store, clock);
    f->scene.context.archive = &f->archive.store;
    f->archiver = daemon_open(&txn_archiver, &f->scene.context);
    *state = f;
    return 0;
}

static inline int setup_level_1(void **state)
{
    setup(state);
    ((struct fixture *)*state)->archive.stores_level_1 = true;
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *f = *state;

    txn_manager_close(f->txns);
    daemon_close(f->archiver);
    memory_archive_close(&f->archive);
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
    buf_close(&f->last);
    buf_close(&f->all);
    free(f);
    return 0;
}

/* Some responses hold the current log point, which every entry changes. */
static inline void append_without_log_point(struct fixture *f, struct slice response)
{
    const struct log_point point = state_log_point(f->state);
    struct buf bytes = BUF_INIT;

    record_encode(log_point_record, &point, &bytes);
    const uint8_t *at = memmem(response.data, response.len, bytes.data, bytes.len);
    const size_t before = at != NULL ? (size_t)(at - response.data) : response.len;
    buf_append(&f->all, response.data, before);
    if (at != NULL)
        buf_append(&f->all, at + bytes.len, response.len - before - bytes.len);
    buf_close(&bytes);
}

static inline void on_done(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    struct fixture *f = data;

    f->responses++;
    f->err = err;
    buf_clear(&f->last);
    buf_printf(&f->last, "%s %s ", tg_err_name(err), error->text);
    buf_append(&f->last, header.data, header.len);
    append_without_log_point(f, buf_slice(&f->last));
}

static inline bool responded(const struct fixture *f, const char *text)
{
    return memmem(f->last.data, f->last.len, text, strlen(text)) != NULL;
}

static inline void settle(struct fixture *f)
{
    do
        fake_consensus_run(f->scene.fake);
    while (memory_archive_run(&f->archive, f->archive_err));
}

/* Waits for the response to the one request in flight. */
static inline int await(struct fixture *f)
{
    f->responses = 0;
    settle(f);
    assert_int_equal(f->responses, 1);
    return f->err;
}

static inline void archive_all(struct fixture *f)
{
    while (f->state->txns.finished.count > 0) {
        daemon_run(f->archiver);
        assert_non_null(f->archive.pending);
        settle(f);
    }
}

static inline void start_begin(struct fixture *f, uint64_t key, const char *label, txn_id join)
{
    struct msg_txn_begin message;

    coordinator_scene_begin(&f->scene, 1, key, label, true, &message);
    message.join = join;
    txn_manager_begin(f->txns, &message, on_done, f);
}

static inline int begin(struct fixture *f, const char *label)
{
    start_begin(f, f->next_key++, label, 0);
    return await(f);
}

static inline int two_phase(struct fixture *f, const char *operation, txn_id txn, const char *label,
                            uint64_t key)
{
    struct msg_txn_2pc message = {.request_hi = 1, .request_lo = key, .db = "d"};

    strcpy(message.operation, operation);
    strcpy(message.label, label);
    if (txn != 0)
        snprintf(message.txn_text, sizeof message.txn_text, "%lu", txn);
    txn_manager_2pc(f->txns, &message, on_done, f);
    return await(f);
}

static inline void start_query(struct fixture *f, enum query_kind kind, const char *text)
{
    struct op_context context = {.consensus = f->scene.consensus,
                                 .archive = &f->archive.store,
                                 .clock = &f->scene.clock.clock};
    struct msg_query message = {.kind = kind, .user = "root", .db = "d"};

    strcpy(message.label, text);
    buf_printf(&message.text, "SHOW TRANSACTION %s", text);
    op_run(&context, &message, on_done, f);
    msg_query_close(&message);
}

/* text is a label, or the condition of SHOW TRANSACTION. */
static inline int query(struct fixture *f, enum query_kind kind, const char *text)
{
    start_query(f, kind, text);
    return await(f);
}

/* The request keys of transaction n, and its rowset, are also n. */
static inline txn_id load(struct fixture *f, const char *label, const char *operation)
{
    txn_id id = coordinator_scene_load(&f->scene, f->state->next_txn, label, LOAD_FINISH_PRECOMMIT);
    uint8_t confirmed[] = {7, 7};
    struct visible_txn visible = {.txn = id, .tablet_count = 2, .confirmed = confirmed};
    struct command command = {.type = COMMAND_TXN_VISIBLE,
                              .visible = {.count = 1, .txns = &visible}};

    assert_int_equal(two_phase(f, operation, id, "", id), 0);
    fake_consensus_do(f->scene.fake, &command);
    return id;
}

static inline void start_report(struct fixture *f, txn_id id)
{
    struct msg_load_done done;

    coordinator_scene_done(&f->scene, 1, id, id, id, LOAD_FINISH_PRECOMMIT, 7, &done);
    txn_manager_load_done(f->txns, &done, on_done, f);
    msg_load_done_close(&done);
}

static inline int report_failure(struct fixture *f, txn_id id)
{
    struct msg_load_failed failed = {.node = 1,
                                     .epoch = participants_find(&f->state->participants, 1)->epoch,
                                     .request_id = id,
                                     .txn = id,
                                     .rowset = id};

    txn_manager_load_failed(f->txns, &failed, on_done, f);
    return await(f);
}

#endif
