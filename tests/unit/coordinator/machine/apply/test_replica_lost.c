/* SPDX-License-Identifier: Apache-2.0 */
/* Rejoining with a lost or outdated directory, and DECLARE_LOST (rule 3: lagging replicas do not
 * count; rule 4: a commit always finishes; rule 13: stale participants are fenced). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/machine/state/replica.h"
#include "tests/lib/state_builder.h"

static struct tablet *tablet_of(struct state_builder *b)
{
    return state_builder_find(b, "d", "t")->tablets[0];
}

static int setup_with(void **state, uint8_t replication)
{
    struct state_builder *b = malloc(sizeof *b);
    struct state_builder_table table = {
        .db = "d", .table = "t", .buckets = 1, .replication = replication};
    state_builder_init(b);
    state_builder_participants(b, 1, 3);
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(state_builder_table(b, &table), 0);
    *state = b;
    return 0;
}

static int setup(void **state)
{
    return setup_with(state, 3);
}

static int setup_single(void **state)
{
    return setup_with(state, 1);
}

static int teardown(void **state)
{
    struct state_builder *b = *state;
    state_builder_verify(b);
    state_builder_close(b);
    free(b);
    return 0;
}

static int rejoin(struct state_builder *b, node_id node, const char *uuid, uint64_t nonce)
{
    struct command command = {.type = COMMAND_PARTICIPANT_REJOIN};
    struct msg_register *message = &command.participant.message;
    message->requested_id = node;
    message->new_nonce = nonce;
    snprintf(message->node_uuid, sizeof message->node_uuid, "%s", uuid);
    snprintf(message->http, sizeof message->http, "127.0.0.1:1");
    snprintf(message->rpc, sizeof message->rpc, "127.0.0.1:2");
    return state_builder_apply(b, &command);
}

static int on_replica(struct state_builder *b, enum command_type type, unsigned slot,
                      version_t version)
{
    struct command command = {.type = type};
    const struct tablet *tablet = tablet_of(b);
    command.replica = (struct command_replica){tablet->id, tablet->replicas[slot].node, version};
    return state_builder_apply(b, &command);
}

static int verify(struct state_builder *b, unsigned slot, version_t bound, version_t version,
                  const struct digest *chain)
{
    struct command command = {.type = COMMAND_REPLICA_VERIFY};
    const struct tablet *tablet = tablet_of(b);
    command.verify = (struct command_verify){.tablet = tablet->id,
                                             .node = tablet->replicas[slot].node,
                                             .bound = bound,
                                             .version = version,
                                             .chain = *chain};
    return state_builder_apply(b, &command);
}

static int declare_lost(struct state_builder *b, version_t kept)
{
    struct command command = {.type = COMMAND_DECLARE_LOST};
    command.lost = (struct command_lost){.tablet = tablet_of(b)->id, .kept = kept};
    return state_builder_apply(b, &command);
}

/* Precommits or commits a load that these slots have sealed. */
static txn_id loaded(struct state_builder *b, const char *label, bool two_phase, uint8_t sealed)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, two_phase), 0);
    txn_id txn = b->last.txn;
    assert_int_equal(state_builder_done(b, txn, b->last.rowset, 1, sealed), 0);
    return txn;
}

static txn_id visible(struct state_builder *b, const char *label, uint8_t sealed)
{
    txn_id txn = loaded(b, label, false, sealed);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, sealed), 0);
    return txn;
}

static node_id node_of(struct state_builder *b, unsigned slot)
{
    return tablet_of(b)->replicas[slot].node;
}

/* ---- Rejoin ---- */

static void test_rejoin_marks_replicas_lagging(void **state)
{
    struct state_builder *b = *state;
    struct state_builder_table untouched = {
        .db = "d", .table = "u", .buckets = 1, .replication = 3};
    assert_int_equal(state_builder_table(b, &untouched), 0);
    visible(b, "a", 7);
    visible(b, "b", 7);
    node_id node = node_of(b, 1);
    uint64_t epoch = state_builder_epoch(b, node);
    assert_int_equal(rejoin(b, node, "new", 900), 0);
    assert_int_equal(b->last.node, node);
    assert_true(b->last.epoch > epoch);
    assert_int_equal(b->state.participants.count, 3);
    assert_int_equal(tablet_lagging(tablet_of(b)), 2);
    assert_int_equal(tablet_of(b)->replicas[1].first_missing, 1);
    /* A replica of an empty tablet stays healthy. */
    assert_int_equal(tablet_lagging(state_builder_find(b, "d", "u")->tablets[0]), 0);
    /* Repeating the registration changes nothing. */
    epoch = b->last.epoch;
    assert_int_equal(rejoin(b, node, "new", 900), 0);
    assert_true(b->last.repeated);
    assert_int_equal(b->last.epoch, epoch);
    /* The replaced directory is refused from now on. */
    struct command old = {.type = COMMAND_PARTICIPANT_REGISTER};
    snprintf(old.participant.message.node_uuid, UUID_BYTES, "00000000-0000-4000-8000-%012u", node);
    old.participant.message.requested_id = node;
    old.participant.message.previous_nonce = 1;
    old.participant.message.new_nonce = 901;
    assert_int_equal(state_builder_apply(b, &old), TG_REFUSED);
    /* The new directory can restart without --rejoin. */
    struct command next = {.type = COMMAND_PARTICIPANT_REGISTER};
    snprintf(next.participant.message.node_uuid, UUID_BYTES, "new");
    next.participant.message.previous_nonce = 900;
    next.participant.message.new_nonce = 902;
    assert_int_equal(state_builder_apply(b, &next), 0);
}

static void test_rejoin_needs_participant_id(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(rejoin(b, 0, "new", 900), TG_REFUSED);
    assert_int_equal(b->state.participants.count, 3);
}

static void test_rejoin_from_old_copy(void **state)
{
    struct state_builder *b = *state;
    char uuid[UUID_BYTES];
    visible(b, "a", 7);
    snprintf(uuid, sizeof uuid, "00000000-0000-4000-8000-%012u", 2);
    assert_int_equal(rejoin(b, 2, uuid, 950), 0);
    assert_int_equal(b->last.node, 2);
    int slot = tablet_slot(tablet_of(b), 2);
    assert_int_equal(tablet_lagging(tablet_of(b)), 1 << slot);
    assert_int_equal(rejoin(b, 3, uuid, 951), TG_REFUSED); /* belongs to node 2 */
}

/* After a rejoin, the node's seals count for no quorum, whether reported before or after it. */
static void test_rejoin_voids_seals(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "running", false), 0);
    txn_id running = b->last.txn;
    rowset_id rowset = b->last.rowset;
    txn_id pending = loaded(b, "pending", true, 3);
    unsigned lost = node_of(b, 1) == 1 ? 0 : 1; /* not the ingest node of either load */
    assert_int_equal(rejoin(b, node_of(b, lost), "new", 900), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 0); /* nothing is committed yet */
    const struct txn *txn = txn_table_find(&b->state.txns, pending);
    assert_int_equal(txn->loads[0].tablets[0].sealed, 3 & ~(1 << lost));
    assert_int_equal(state_builder_done(b, running, rowset, 1, 3), TG_QUORUM);
    assert_int_equal(state_builder_done(b, running, rowset, 1, 7), 0);
    /* A precommitted transaction can commit as long as one copy exists. */
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, pending), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)) & (1 << lost), 1 << lost);
}

static void test_commit_without_any_copy_fails(void **state)
{
    struct state_builder *b = *state;
    txn_id pending = loaded(b, "pending", true, 3);
    assert_int_equal(rejoin(b, node_of(b, 0), "new-0", 900), 0);
    assert_int_equal(rejoin(b, node_of(b, 1), "new-1", 901), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, pending), TG_QUORUM);
    assert_non_null(strstr(b->last.msg.text, "is lost"));
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, pending), 0);
}

/* ---- Verification ---- */

static void test_verify_needs_matching_chain(void **state)
{
    struct state_builder *b = *state;
    static const struct digest other = {{1}};
    visible(b, "a", 7);
    visible(b, "b", 7);
    struct digest chain = tablet_of(b)->chain;
    assert_int_equal(rejoin(b, node_of(b, 2), "new", 900), 0);
    assert_int_equal(verify(b, 2, 2, 2, &chain), TG_STALE); /* not catching up yet */
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_int_equal(verify(b, 2, 1, 2, &chain), TG_STALE);
    assert_int_equal(verify(b, 2, 2, 1, &chain), TG_STALE);
    assert_int_equal(verify(b, 2, 2, 2, &other), TG_DIGEST);
    assert_int_equal(verify(b, 2, 3, 2, &chain), TG_DIGEST); /* there is no third version */
    assert_int_equal(tablet_lagging(tablet_of(b)), 4);
    assert_int_equal(verify(b, 2, 2, 2, &chain), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 0);
    assert_int_equal(verify(b, 2, 2, 2, &other), 0);
    assert_true(b->last.repeated);
}

/* The chain covers only the missed versions; the replica wrote the later ones itself. */
static void test_verify_ignores_versions_in_flight(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    struct digest chain = tablet_of(b)->chain;
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    visible(b, "b", 7);
    assert_int_equal(verify(b, 2, 1, 1, &chain), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 0);
}

/* ---- DECLARE_LOST ---- */

static void test_declare_lost_with_healthy_replica_fails(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 7);
    assert_int_equal(declare_lost(b, 0), TG_REFUSED);
    assert_int_equal(rejoin(b, node_of(b, 0), "new-0", 900), 0);
    assert_int_equal(rejoin(b, node_of(b, 1), "new-1", 901), 0);
    assert_int_equal(declare_lost(b, 0), TG_REFUSED);
    assert_int_equal(tablet_of(b)->touched_count, 1);
}

static void test_declare_lost_unblocks_later_transactions(void **state)
{
    struct state_builder *b = *state;
    static const struct digest empty;
    visible(b, "a", 1);
    txn_id stuck = loaded(b, "b", false, 1);
    assert_int_equal(rejoin(b, node_of(b, 0), "new", 900), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, stuck, 1), TG_QUORUM);
    assert_int_equal(declare_lost(b, 7), TG_NOT_FOUND);
    assert_int_equal(declare_lost(b, 0), 0);
    const struct table *table = tablet_of(b)->table;
    assert_true(table_version_is_lost(table, 1) && table_version_is_lost(table, 2));
    assert_int_equal(tablet_of(b)->touched_count, 0);
    assert_int_equal(table->committed, 2);
    /* The transaction becomes visible without the lost rows. */
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, stuck, 0), 0);
    assert_int_equal(table->visible, 2);
    /* The empty replica passes verification. */
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 0, 0), 0);
    assert_int_equal(verify(b, 0, 0, 2, &empty), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 0);
    visible(b, "c", 1);
    assert_int_equal(table->visible, 3);
    assert_int_equal(txn_table_find_label(&b->state.txns, table->db, "c")->state, TXN_VISIBLE);
}

static void test_declare_lost_keeps_sealed_versions(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 7);
    txn_id lost = loaded(b, "b", false, 3); /* the third replica misses it */
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    txn_id kept = loaded(b, "c", false, 7);
    assert_int_equal(rejoin(b, node_of(b, 0), "new-0", 900), 0);
    assert_int_equal(rejoin(b, node_of(b, 1), "new-1", 901), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 7);
    assert_int_equal(declare_lost(b, 1), 0);
    const struct tablet *tablet = tablet_of(b);
    assert_int_equal(tablet->touched_count, 2);
    assert_int_equal(tablet->touched[1], 3);
    assert_false(table_version_is_lost(tablet->table, 1));
    assert_true(table_version_is_lost(tablet->table, 2));
    assert_false(table_version_is_lost(tablet->table, 3));
    assert_false(tablet->chain_known); /* the chain at version 1 is not stored */
    const struct txn *txn = txn_table_find(&b->state.txns, kept);
    assert_int_equal(txn->publish[0].prev, 1);
    assert_int_equal(tablet_publish_targets(tablet, UINT64_MAX), 7);
    /* The first verified replica defines the chain. */
    static const struct digest chain = {{9}};
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_int_equal(verify(b, 2, 3, 3, &chain), 0);
    assert_true(tablet->chain_known);
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 1, 0), 0);
    static const struct digest other = {{8}};
    assert_int_equal(verify(b, 1, 3, 3, &other), TG_DIGEST);
    assert_int_equal(verify(b, 1, 3, 3, &chain), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, lost, 0), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, kept, 6), 0);
}

static void test_force_ignores_seals_of_replicas_that_are_down(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 7);
    loaded(b, "b", false, 7);
    assert_int_equal(rejoin(b, node_of(b, 0), "new-0", 900), 0);
    assert_int_equal(rejoin(b, node_of(b, 1), "new-1", 901), 0);
    assert_int_equal(on_replica(b, COMMAND_REPLICA_LAGGING, 2, 1), 0);
    struct command command = {.type = COMMAND_DECLARE_LOST,
                              .lost = {.tablet = tablet_of(b)->id, .down = 4}};
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_true(table_version_is_lost(tablet_of(b)->table, 1));
    assert_true(table_version_is_lost(tablet_of(b)->table, 2));
    assert_int_equal(tablet_of(b)->touched_count, 0);
}

/* ---- Forgotten versions and the horizon ---- */

static void load_many(struct state_builder *b, unsigned count, uint8_t sealed)
{
    while (count-- > 0) {
        char label[32];
        snprintf(label, sizeof label, "v%lu", tablet_of(b)->table->committed + 1);
        visible(b, label, sealed);
    }
}

static void test_old_touches_are_forgotten(void **state)
{
    struct state_builder *b = *state;
    const struct tablet *tablet = tablet_of(b);
    load_many(b, 20, 3);
    assert_int_equal(tablet->touched_count, 1);
    for (version_t v = 0; v <= 20; v++)
        assert_int_equal(tablet_required_version(tablet, v), v);
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    struct digest chain = tablet->chain;
    load_many(b, 5, 7);
    assert_int_equal(tablet_next_touched(tablet, 20), 21);
    assert_int_equal(verify(b, 2, 25, 20, &chain), 0);
    load_many(b, 1, 7);
    assert_int_equal(tablet->touched_count, 1);
}

static void test_losses_of_forgotten_versions(void **state)
{
    struct state_builder *b = *state;
    const struct tablet *tablet = tablet_of(b);
    const version_t kept[] = {4, 15, 2};
    const char *const lost[] = {"....xxxxxx", "....xxxxxx.....xxxxx",
                                "..xxxxxxxxxxxxxxxxxxxxxxxxxxxx"};
    for (unsigned i = 0; i < 3; i++) {
        load_many(b, 10, 1);
        assert_int_equal(rejoin(b, node_of(b, 0), "new", 900 + i), 0);
        if (i > 0) /* a stale replica cannot bring a lost version back */
            assert_int_equal(declare_lost(b, 7), TG_NOT_FOUND);
        assert_int_equal(declare_lost(b, kept[i]), 0);
        for (version_t v = 1, required = 0; v <= tablet->table->visible; v++) {
            required = lost[i][v - 1] == 'x' ? required : v;
            assert_int_equal(table_version_is_lost(tablet->table, v), required != v);
            assert_int_equal(tablet_required_version(tablet, v), required);
        }
        assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 0, 0), 0);
        assert_int_equal(verify(b, 0, kept[i], kept[i], &(struct digest){{1}}), 0);
    }
}

static void test_repair_limits_horizon(void **state)
{
    struct state_builder *b = *state;
    const struct table *table = tablet_of(b)->table;
    load_many(b, 3, 3);
    assert_int_equal(table_horizon_limit(&b->state, table), 3); /* despite a lagging replica */
    assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    struct digest chain = tablet_of(b)->chain;
    load_many(b, 2, 7);
    assert_int_equal(table_horizon_limit(&b->state, table), 3);
    assert_int_equal(verify(b, 2, 5, 3, &chain), 0);
    txn_id unconfirmed = loaded(b, "unconfirmed", false, 7);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, unconfirmed, 3), 0);
    assert_int_equal(table_horizon_limit(&b->state, table), 5);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, unconfirmed, 7), 0);
    assert_int_equal(table_horizon_limit(&b->state, table), 6);
    for (unsigned slot = 0; slot < 3; slot++)
        assert_int_equal(on_replica(b, COMMAND_REPLICA_LACKS, slot, 6), 0);
    assert_int_equal(table_horizon_limit(&b->state, table), 0);
}

static void test_expired_truncate_is_remembered(void **state)
{
    struct state_builder *b = *state;
    for (int i = 0; i < 2; i++) {
        load_many(b, 1, 1);
        assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
        assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, b->last.txn, 1), 0);
    }
    load_many(b, 2, 1);
    assert_int_equal(rejoin(b, node_of(b, 0), "new", 900), 0);
    assert_int_equal(declare_lost(b, 3), TG_REFUSED);
    assert_int_equal(declare_lost(b, 4), 0);

    struct table table = {.visible = 6, .truncations = (version_t[]){2, 4}, .truncation_count = 2};
    table_forget_before(&table, 6);
    assert_int_equal(table.truncation_count, 1);
    assert_int_equal(table_last_truncation(&table, 6), 4);
}

/* Each replica would discard other rows, and the chain cannot tell. */
static void test_lost_overwrite_discards_older_versions(void **state)
{
    struct state_builder *b = *state;
    visible(b, "visible", 7);
    loaded(b, "has_a_copy", false, 7);
    b->commit_options.overwrite = true;
    loaded(b, "overwrite", false, 3);
    assert_int_equal(rejoin(b, node_of(b, 0), "new0", 900), 0);
    assert_int_equal(rejoin(b, node_of(b, 1), "new1", 901), 0);
    assert_int_equal(declare_lost(b, 1), TG_REFUSED);
    assert_int_equal(declare_lost(b, 0), 0);
    assert_int_equal(tablet_required_version(tablet_of(b), 3), 0);
}

static void test_salvaged_replica_replaces_others(void **state)
{
    struct state_builder *b = *state;
    const struct tablet *tablet = tablet_of(b);
    struct command command = {
        .type = COMMAND_DECLARE_LOST,
        .lost = {.tablet = tablet->id,
                 .kept = 3,
                 .salvage = {node_of(b, 1), {.changes = 2, .has_keys = true}}}};
    load_many(b, 3, 7);
    for (unsigned slot = 0; slot < 3; slot++)
        assert_int_equal(on_replica(b, COMMAND_REPLICA_LACKS, slot, 2), 0);
    uint64_t epoch = b->state.read_epoch;
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_true(b->state.read_epoch > epoch && tablet->chain_known);
    assert_int_equal(table_horizon_limit(&b->state, tablet->table), 2);
    state_builder_verify(b);
    tablet = tablet_of(b); /* restored from a snapshot */
    for (unsigned slot = 0; slot < 3; slot++)
        assert_int_equal(on_replica(b, COMMAND_REPLICA_CATCH_UP, slot, 0), 0);
    assert_int_equal(verify(b, 1, 3, 3, &tablet->chain), 0);
    assert_int_equal(verify(b, 0, 3, 3, &tablet->chain), TG_STALE);
    assert_true(tablet->replicas[0].diverged && tablet->replicas[2].diverged);
    assert_null(tablet->salvage);
}

int main(void)
{
#define TEST(name)        cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_SINGLE(name) cmocka_unit_test_setup_teardown(name, setup_single, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_rejoin_marks_replicas_lagging),
        TEST(test_rejoin_needs_participant_id),
        TEST(test_rejoin_from_old_copy),
        TEST(test_rejoin_voids_seals),
        TEST(test_commit_without_any_copy_fails),
        TEST(test_verify_needs_matching_chain),
        TEST(test_verify_ignores_versions_in_flight),
        TEST(test_declare_lost_with_healthy_replica_fails),
        TEST_SINGLE(test_declare_lost_unblocks_later_transactions),
        TEST(test_declare_lost_keeps_sealed_versions),
        TEST(test_force_ignores_seals_of_replicas_that_are_down),
        TEST(test_old_touches_are_forgotten),
        TEST_SINGLE(test_losses_of_forgotten_versions),
        TEST(test_repair_limits_horizon),
        TEST_SINGLE(test_expired_truncate_is_remembered),
        TEST(test_lost_overwrite_discards_older_versions),
        TEST(test_salvaged_replica_replaces_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
