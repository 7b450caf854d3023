/* SPDX-License-Identifier: Apache-2.0 */
/* Pins what feature level 5 added for the loads of explicit transactions. See test_golden.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/golden.h"
#include "tests/lib/state_builder.h"

static const struct load_identity IDENTITY = {.label_hash = UINT64_C(0x8000000000000001),
                                              .input.bytes = {2, [15] = 3}};

static struct state_builder b;

/* Applies a command that the previous level must not have. */
static void apply(const struct command *command)
{
    assert_int_equal(command_level(command), 5);
    if (state_builder_apply(&b, command) != 0)
        fail_msg("%s: %s", command_type_name(command->type), b.last.msg.text);
}

static struct txn *begin(const char *label)
{
    struct command command = {.type = COMMAND_TXN_BEGIN,
                              .begin = {.db = "d", .user = "root", .acknowledges_loads = true}};

    snprintf(command.begin.label, sizeof command.begin.label, "%s", label);
    apply(&command);
    return txn_table_find(&b.state.txns, b.last.txn);
}

/* Adds a load of ten rows with IDENTITY. A repeated report changes nothing. */
static void load(const struct txn *txn)
{
    assert_int_equal(state_builder_load_start(&b, 1, txn->id, "d", "t"), 0);
    const struct txn_load *started = txn_find_load(txn, b.last.rowset);
    struct load_report_tablet tablet = {
        .tablet = state_builder_find(&b, "d", "t")->tablets[0]->id, .sealed = 1, .rows = 10};
    const struct command command = {
        .type = COMMAND_LOAD_DONE,
        .load_done = {.message = {.node = started->key.node,
                                  .epoch = started->key.epoch,
                                  .request_id = started->key.request,
                                  .txn = txn->id,
                                  .rowset = started->rowset,
                                  .placement_epoch = started->placement_epoch,
                                  .rows = 10,
                                  .tablet_count = 1,
                                  .tablets = &tablet},
                      .identity = IDENTITY}};

    apply(&command);
    apply(&command);
    assert_true(b.last.repeated);
}

static void check_state(const struct state *state, txn_id open_id, txn_id expired_id)
{
    const struct txn *open = txn_table_find(&state->txns, open_id);
    const struct txn *expired = txn_table_find(&state->txns, expired_id);

    assert_true(open->acknowledges_loads && !open->has_expired_loads);
    assert_int_equal(open->loads[0].identity.label_hash, IDENTITY.label_hash);
    assert_true(digest_equal(&open->loads[0].identity.input, &IDENTITY.input));
    assert_int_equal(open->loads[1].original_load_no, 1);
    assert_int_equal(open->loads[1].rows + open->loads[1].tablet_count, 0);
    assert_true(expired->has_expired_loads);
    assert_int_equal(expired->loads[0].identity.label_hash, 0);
    assert_int_equal(catalog_database(&state->catalog, "d")->expired_precommits.list[0].rows, 10);
}

/* Returns the stored bytes, which today's encoder must also write. */
static struct slice sample(const char *name, const struct buf *fresh)
{
    static uint8_t bytes[GOLDEN_BYTES_MAX];
    const struct slice stored = golden_read(name, fresh, bytes);

    if (!slice_equal(stored, buf_slice(fresh)))
        fail_msg("the encoding differs from %s", name);
    return stored;
}

static void test_log_and_snapshot(void **unused)
{
    (void)unused;
    const struct state_builder_table table = {
        .db = "d", .table = "t", .buckets = 1, .replication = 1};
    struct state states[2];
    struct buf snapshot = BUF_INIT;
    struct tg_errmsg msg;

    state_builder_init_at(&b, 5);
    state_builder_participants(&b, 1, 1);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &table), 0);
    const struct txn *open = begin("open"), *expired = begin("expired");
    load(open);
    load(open);
    load(expired);
    apply(
        &(struct command){.type = COMMAND_TXN_ABORT,
                          .finish = {.txn = expired->id, .reason = "timeout", .is_timeout = true}});

    state_encode(&b.state, &snapshot);
    state_init(&states[0]);
    state_init(&states[1]);
    state_builder_replay(sample("commands-v1-level5-loads.bin", &b.log), &states[0]);
    assert_int_equal(
        state_decode(&states[1], sample("snapshot-v9-level5-loads.bin", &snapshot), &msg), 0);
    for (unsigned i = 0; i < 2; i++) {
        check_state(&states[i], open->id, expired->id);
        assert_int_equal(state_hash(&states[i]), state_hash(&b.state));
        state_close(&states[i]);
    }
    buf_close(&snapshot);
    state_builder_close(&b);
}

static void check_attempts(const struct state *state, txn_id first)
{
    const struct txn *preempted = txn_table_find(&state->txns, first);

    assert_true(preempted->is_preemptible && preempted->was_preempted);
    assert_string_equal(preempted->input_digest, "of:precommit");
    assert_string_equal(txn_table_find(&state->txns, first + 1)->input_digest, "of:begin");
}

static void test_attempts(void **unused)
{
    (void)unused;
    struct command attempt = {
        .type = COMMAND_TXN_BEGIN,
        .begin = {.db = "d", .label = "job", .user = "root", .is_preemptible = true}};
    struct state states[2];
    struct buf snapshot = BUF_INIT;
    struct tg_errmsg msg;

    state_builder_init_at(&b, 5);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    apply(&attempt);
    const txn_id first = b.last.txn;
    apply(&(struct command){.type = COMMAND_TXN_PRECOMMIT,
                            .finish = {.txn = first, .input_digest = "of:precommit"}});
    apply(&(struct command){
        .type = COMMAND_TXN_ABORT, .user = "root", .finish = {.txn = first, .preempts = true}});
    strcpy(attempt.begin.input_digest, "of:begin");
    apply(&attempt);

    state_encode(&b.state, &snapshot);
    state_init(&states[0]);
    state_init(&states[1]);
    state_builder_replay(sample("commands-v1-level5-attempts.bin", &b.log), &states[0]);
    assert_int_equal(
        state_decode(&states[1], sample("snapshot-v9-level5-attempts.bin", &snapshot), &msg), 0);
    for (unsigned i = 0; i < 2; i++) {
        check_attempts(&states[i], first);
        assert_int_equal(state_hash(&states[i]), state_hash(&b.state));
        state_close(&states[i]);
    }
    buf_close(&snapshot);
    state_builder_close(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_log_and_snapshot),
                                       cmocka_unit_test(test_attempts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
