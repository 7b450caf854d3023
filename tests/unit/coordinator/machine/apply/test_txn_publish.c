/* SPDX-License-Identifier: Apache-2.0 */
/* From COMMITTED to VISIBLE and to confirmed: versions, prev, quorums, stragglers, TRUNCATE and
 * DROP. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/state_builder.h"

static int setup(void **state)
{
    static struct state_builder builder;
    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 3);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 4, .replication = 3};
    assert_int_equal(state_builder_table(&builder, &table), 0);
    table.table = "u";
    assert_int_equal(state_builder_table(&builder, &table), 0);
    *state = &builder;
    return 0;
}

/* The leader logs with each commit that all participants are reachable. */
static int setup_reachable(void **state)
{
    setup(state);
    ((struct state_builder *)*state)->reachability.known = true;
    return 0;
}

static int teardown(void **state)
{
    struct state_builder *builder = *state;
    state_builder_check(&builder->state);
    state_builder_close(builder);
    return 0;
}

/* Commits a single load into these buckets. */
static struct txn *committed(struct state_builder *b, const char *table, const char *label,
                             uint64_t buckets, uint8_t sealed)
{
    assert_int_equal(state_builder_begin(b, 1, "d", table, label, false), 0);
    txn_id id = b->last.txn;
    assert_int_equal(state_builder_done(b, id, b->last.rowset, buckets, sealed), 0);
    return txn_table_find(&b->state.txns, id);
}

/* Rule 1: a version touches only some tablets, and records its predecessor in each. */
static void test_prev_links_tablet_versions(void **state)
{
    struct state_builder *b = *state;
    struct txn *one = committed(b, "t", "a", 3, 7);   /* buckets 0, 1 */
    struct txn *two = committed(b, "t", "b", 2, 7);   /* bucket 1 */
    struct txn *three = committed(b, "t", "c", 9, 7); /* buckets 0, 3 */
    const struct table *table = state_builder_find(b, "d", "t");
    assert_int_equal(one->publish_count, 2);
    assert_int_equal(one->publish[0].tablet, table->tablets[0]->id);
    assert_int_equal(one->publish[0].prev, 0);
    assert_int_equal(two->publish_count, 1);
    assert_int_equal(two->publish[0].prev, 1);
    assert_int_equal(three->publish_count, 2);
    assert_int_equal(three->publish[0].prev, 1);
    assert_int_equal(three->publish[1].tablet, table->tablets[3]->id);
    assert_int_equal(three->publish[1].prev, 0);
    assert_int_equal(table->committed, 3);
    assert_int_equal(table->visible, 0);
    assert_int_equal(tablet_required_version(table->tablets[0], 2), 1);
    assert_int_equal(tablet_required_version(table->tablets[0], 3), 3);
    assert_int_equal(tablet_required_version(table->tablets[2], 3), 0);
}

static void test_one_version_per_table(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
    struct txn *txn = txn_table_find(&b->state.txns, b->last.txn);
    const char *const tables[] = {"u", "t", "u"};
    const uint64_t buckets[] = {1, 15, 6};
    for (int i = 0; i < 3; i++) {
        assert_int_equal(state_builder_load_start(b, 1u + (unsigned)i, txn->id, "d", tables[i]), 0);
        assert_int_equal(state_builder_done(b, txn->id, b->last.rowset, buckets[i], 7), 0);
    }
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn->id), 0);
    const struct table *t = state_builder_find(b, "d", "t");
    const struct table *u = state_builder_find(b, "d", "u");
    assert_int_equal(txn->table_count, 2);
    assert_int_equal(txn->tables[0].table, u->id); /* the order of the first loads */
    assert_int_equal(txn->tables[0].version, 1);
    assert_int_equal(txn->tables[1].version, 1);
    assert_int_equal(txn->publish_count, 3 + 4);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 7), 0);
    assert_int_equal(u->row_estimate, 30);
    /* Both tables at the same instant. */
    assert_int_equal(table_version_time(t, 1), table_version_time(u, 1));
    assert_int_equal(t->visible, 1);
    assert_int_equal(u->visible, 1);
    assert_int_equal(u->row_estimate, 30);
}

static void test_visible_needs_quorum(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = committed(b, "t", "a", 3, 7);
    uint8_t bits[2] = {7, 1};
    struct visible_txn named = {.txn = txn->id, .tablet_count = 2, .confirmed = bits};
    struct command command = {.type = COMMAND_TXN_VISIBLE, .visible = {1, &named}};
    assert_false(txn_has_publish_quorum(&b->state, txn, bits, false));
    assert_int_equal(state_builder_apply(b, &command), TG_QUORUM);
    assert_int_equal(txn->state, TXN_COMMITTED);
    assert_int_equal(txn->publish[0].confirmed, 0);
    /* After publish_wait one healthy replica suffices, but zero does not. */
    named.one_is_enough = true;
    bits[1] = 0;
    assert_int_equal(state_builder_apply(b, &command), TG_QUORUM);
    bits[1] = 1;
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(txn->state, TXN_VISIBLE);
    /* The number of tablets must match. */
    txn = committed(b, "t", "b", 1, 7);
    named.txn = txn->id;
    assert_int_equal(state_builder_apply(b, &command), TG_INVALID);
}

static void test_visible_in_version_order(void **state)
{
    struct state_builder *b = *state;
    struct txn *one = committed(b, "t", "a", 1, 7);
    struct txn *two = committed(b, "t", "b", 2, 7);
    uint8_t bits[1] = {7};
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, two->id, 7), TG_STALE);
    struct visible_txn named[2] = {{.txn = two->id, .tablet_count = 1, .confirmed = bits},
                                   {.txn = one->id, .tablet_count = 1, .confirmed = bits}};
    struct command command = {.type = COMMAND_TXN_VISIBLE, .visible = {2, named}};
    /* Out of order, the first entry is skipped and the second applies. */
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(one->state, TXN_VISIBLE);
    assert_int_equal(two->state, TXN_COMMITTED);
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(two->state, TXN_VISIBLE);
}

static void test_completion_times_are_consecutive(void **state)
{
    struct state_builder *b = *state;
    struct visible_txn named[3];
    uint8_t bits[1] = {7};
    const char *const labels[] = {"a", "b", "c"};
    for (int i = 0; i < 3; i++)
        named[i] = (struct visible_txn){
            .txn = committed(b, "t", labels[i], 1, 7)->id, .tablet_count = 1, .confirmed = bits};
    struct command command = {.type = COMMAND_TXN_VISIBLE, .visible = {3, named}};
    assert_int_equal(state_builder_apply(b, &command), 0);
    const struct table *table = state_builder_find(b, "d", "t");
    for (int i = 0; i < 3; i++)
        assert_int_equal(table_version_time(table, i + 1), b->now_us + (uint64_t)i);
    assert_int_equal(b->state.timestamp_us, b->now_us + 2);
    assert_int_equal(table->row_estimate, 30);
}

static void test_finished_when_all_confirm(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = committed(b, "t", "a", 15, 7);
    txn_id low = b->state.txn_low_water;
    assert_int_equal(low, txn->id);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 3), 0);
    assert_false(txn->confirmed);
    assert_int_equal(b->state.txn_low_water, low);
    assert_int_equal(txn->publish[0].confirmed, 3);
    assert_non_null(txn->loads[0].tablets);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, txn->id, 4), 0);
    assert_true(txn->confirmed);
    assert_null(txn->publish);
    assert_null(txn->loads[0].tablets);
    assert_int_equal(b->state.txn_low_water, txn->id + 1);
    assert_int_equal(b->state.txns.finished.count, 1);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, txn->id, 4), 0);
    /* Only a VISIBLE transaction can be confirmed. */
    txn = committed(b, "t", "b", 1, 7);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, txn->id, 4), TG_TXN_STATE);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, 99, 4), TG_TXN_NOT_FOUND);
}

static void test_missed_write_marks_lagging(void **state)
{
    struct state_builder *b = *state;
    struct txn *txn = committed(b, "t", "a", 3, 6);
    const struct table *table = state_builder_find(b, "d", "t");
    assert_int_equal(tablet_lagging(table->tablets[0]), 1);
    assert_int_equal(tablet_lagging(table->tablets[1]), 1);
    assert_int_equal(tablet_lagging(table->tablets[2]), 0);
    /* The lagging replica does not count. */
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 3), TG_QUORUM);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 6), 0);
    assert_true(txn->confirmed);
}

static void test_one_missed_load_marks_lagging(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
    txn_id txn = b->last.txn;
    const uint8_t sealed[] = {7, 5, 7};
    for (int i = 0; i < 3; i++) {
        assert_int_equal(state_builder_load_start(b, 1, txn, "d", "t"), 0);
        assert_int_equal(state_builder_done(b, txn, b->last.rowset, 1, sealed[i]), 0);
    }
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn), 0);
    assert_int_equal(tablet_lagging(state_builder_find(b, "d", "t")->tablets[0]), 2);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 3), TG_QUORUM);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 5), 0);
}

static void test_failed_publish_marks_lagging(void **state)
{
    struct state_builder *b = *state;
    struct txn *one = committed(b, "t", "a", 1, 7);
    struct txn *two = committed(b, "t", "b", 1, 7);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, one->id, 3), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, two->id, 3), 0);
    assert_false(one->confirmed);
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[0];
    struct command command = {.type = COMMAND_REPLICA_LAGGING};
    command.lagging = (struct command_lagging){tablet->id, tablet->replicas[2].node, two->id};
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(tablet->replicas[2].first_missing, 2);
    /* The transaction is finished, so its leftovers can be collected. */
    assert_true(one->confirmed);
    assert_true(two->confirmed);
    assert_int_equal(b->state.txn_low_water, b->state.next_txn);
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_true(b->last.repeated);
    command.lagging.txn = one->id;
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(tablet->replicas[2].first_missing, 1);

    command.lagging.node = 77;
    assert_int_equal(state_builder_apply(b, &command), TG_NOT_FOUND);
    command.lagging.node = tablet->replicas[1].node;
    command.lagging.txn = 77;
    assert_int_equal(state_builder_apply(b, &command), TG_TXN_NOT_FOUND);
    /* A replica cannot lack a version that did not touch its tablet. */
    command.lagging.txn = committed(b, "t", "c", 2, 7)->id;
    assert_int_equal(state_builder_apply(b, &command), TG_TXN_STATE);
}

static void test_truncate_creates_version(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "a");
    struct table *table = state_builder_find(b, "d", "t");
    assert_int_equal(table->row_estimate, 40);
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    struct txn *txn = txn_table_find(&b->state.txns, b->last.txn);
    assert_int_equal(txn->state, TXN_COMMITTED);
    assert_true(txn->tables[0].truncate);
    assert_int_equal(txn->publish_count, 4);
    assert_int_equal(txn->publish[3].prev, 1);
    assert_int_equal(table_last_truncation(table, 2), 2);
    assert_int_equal(table->committed, 2);
    char label[40];
    snprintf(label, sizeof label, "truncate_%llu", (unsigned long long)txn->id);
    assert_string_equal(txn->label, label);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 7), 0);
    assert_int_equal(table->visible, 2);
    assert_int_equal(table->row_estimate, 0);
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "x", false, false),
                     TG_NOT_FOUND);
    /* A client may have taken the next label of that form already. */
    snprintf(label, sizeof label, "truncate_%llu", (unsigned long long)b->state.next_txn + 1);
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, false), 0);
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    assert_string_not_equal(txn_table_find(&b->state.txns, b->last.txn)->label, label);
}

/* Rule 15: a dropped table counts as published. */
static void test_dropped_table_does_not_block(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
    struct txn *txn = txn_table_find(&b->state.txns, b->last.txn);
    const char *const tables[] = {"t", "u"};
    for (int i = 0; i < 2; i++) {
        assert_int_equal(state_builder_load_start(b, 1, txn->id, "d", tables[i]), 0);
        assert_int_equal(state_builder_done(b, txn->id, b->last.rowset, 1, 7), 0);
    }
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn->id), 0);
    table_id t = state_builder_find(b, "d", "t")->id;
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "t", false, false), 0);
    assert_true(txn->tables[0].purged);
    assert_false(txn->tables[1].purged);
    assert_non_null(catalog_table_by_id(&b->state.catalog, t));
    uint8_t bits[2] = {0, 3};
    struct visible_txn named = {.txn = txn->id, .tablet_count = 2, .confirmed = bits};
    struct command command = {.type = COMMAND_TXN_VISIBLE, .visible = {1, &named}};
    assert_int_equal(state_builder_apply(b, &command), 0);
    assert_int_equal(state_builder_find(b, "d", "u")->visible, 1);
    assert_false(txn->confirmed);
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "u", false, false), 0);
    assert_true(txn->confirmed);
    assert_null(b->state.catalog.tables);
    assert_null(b->state.catalog.tablets);
}

/* Rule 10: rowsets staged below the low-water mark are garbage, so it must not pass an unfinished
 * transaction. */
static void test_low_water_stops_at_unfinished(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "slow", true), 0);
    txn_id slow = b->last.txn;
    rowset_id rowset = b->last.rowset;
    for (int i = 0; i < 5; i++) {
        char label[16];
        snprintf(label, sizeof label, "l%d", i);
        state_builder_load(b, "d", "t", label);
    }
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "dead", true), 0);
    txn_id dead = b->last.txn;
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, dead), 0);
    assert_int_equal(b->state.txn_low_water, slow);
    assert_false(state_staged_is_garbage(&b->state, slow, false));
    assert_true(state_staged_is_garbage(&b->state, dead, false));
    assert_int_equal(state_builder_done(b, slow, rowset, 1, 7), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, slow), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, slow, 7), 0);
    assert_int_equal(b->state.txn_low_water, b->state.next_txn);
    assert_true(state_staged_is_garbage(&b->state, slow, false));
}

static void test_publishing_list_is_in_commit_order(void **state)
{
    struct state_builder *b = *state;
    txn_id ids[3];
    rowset_id rowsets[3];
    const char *const labels[] = {"a", "b", "c"};
    for (int i = 0; i < 3; i++) {
        assert_int_equal(state_builder_begin(b, 1, "d", "t", labels[i], false), 0);
        ids[i] = b->last.txn;
        rowsets[i] = b->last.rowset;
    }
    const int order[] = {1, 2, 0};
    for (int i = 0; i < 3; i++)
        assert_int_equal(state_builder_done(b, ids[order[i]], rowsets[order[i]], 1, 7), 0);
    state_builder_restore(b);
    const struct txn *txn = b->state.txns.publishing.first;
    for (int i = 0; i < 3; i++, txn = txn->next) {
        assert_int_equal(txn->id, ids[order[i]]);
        assert_int_equal(txn->tables[0].version, i + 1);
    }
}

/* ---- Visible before it is published (rule 23: visible before bound) ---- */

static int publish(struct state_builder *b, txn_id txn, uint8_t slots)
{
    return state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, slots);
}

static void test_commit_is_visible_before_it_is_published(void **state)
{
    struct state_builder *b = *state;
    txn_id one = committed(b, "t", "a", 3, 7)->id;
    assert_int_equal(b->last.txn_state, TXN_VISIBLE);
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "b", true), 0);
    txn_id two = b->last.txn;
    assert_int_equal(state_builder_done(b, two, b->last.rowset, 1, 7), 0);
    assert_int_equal(b->last.txn_state, TXN_PRECOMMITTED);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, two), 0);
    assert_int_equal(b->last.txn_state, TXN_VISIBLE);
    uint64_t closed_us = b->state.timestamp_us;
    state_builder_verify(b);

    const struct table *table = state_builder_find(b, "d", "t");
    assert_int_equal(table_version_at(table, closed_us), 2);
    assert_int_equal(table_published(table), 0);
    assert_int_equal(publish(b, two, 7), TG_STALE);
    assert_int_equal(publish(b, one, 1), TG_QUORUM);
    assert_int_equal(publish(b, one, 3), 0);
    assert_int_equal(table_published(table), 1);
    assert_int_equal(tablet_next_touched(table->tablets[0], 0),
                     1); /* the predecessor of the next */
    assert_int_equal(publish(b, two, 7), 0);
    assert_int_equal(publish(b, one, 4), 0); /* the same command confirms */
    assert_int_equal(table_published(table), 2);
    assert_int_equal(table_version_time(table, 2), closed_us);
    assert_int_equal(b->state.txns.publishing.count, 0);
}

static void test_commit_needs_reachable_healthy_majority(void **state)
{
    struct state_builder *b = *state;
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[0];
    b->reachability.unreachable[b->reachability.unreachable_count++] = tablet->replicas[0].node;
    assert_int_equal(committed(b, "t", "a", 1, 7)->state, TXN_VISIBLE);
    assert_int_equal(committed(b, "t", "b", 1, 3)->state, TXN_COMMITTED);
    b->reachability = (struct reachability){0};
    assert_int_equal(committed(b, "u", "c", 1, 7)->state, TXN_COMMITTED);
}

/* Its visibility allows an eviction. */
static void test_archive_is_visible_only_when_published(void **state)
{
    struct state_builder *b = *state;
    const struct command create = {.type = COMMAND_ARCHIVE_CREATE,
                                   .archive_create = {.count = 3, .nodes = {1, 2, 3}}};
    assert_int_equal(state_builder_apply(b, &create), 0);
    struct command begin = {
        .type = COMMAND_TXN_BEGIN,
        .begin = {.db = SYSTEM_DB, .table = ARCHIVE_TABLE, .label = "a", .user = SYSTEM_USER}};
    begin.begin.key = (struct request_key){1, state_builder_epoch(b, 1), b->next_request++};
    assert_int_equal(state_builder_apply(b, &begin), 0);
    assert_int_equal(state_builder_done(b, b->last.txn, b->last.rowset, 1, 7), 0);
    assert_int_equal(b->last.txn_state, TXN_COMMITTED);
}

/* An overwrite waits for its publish. Loads behind it wait for it, but not for their own binds. */
static void test_replacement_is_visible_only_when_published(void **state)
{
    struct state_builder *b = *state;
    const struct command sealed = {.type = COMMAND_TXN_VISIBLE_SEALED,
                                   .sealed.reachability.known = true};
    const struct txn *first = committed(b, "t", "a", 1, 7);
    b->commit_options.overwrite = true;
    const struct txn *overwrite = committed(b, "t", "b", 1, 7);
    b->commit_options.overwrite = false;
    const struct txn *next = committed(b, "t", "c", 1, 7);
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    const struct table *table = state_builder_find(b, "d", "t");

    assert_int_equal(state_builder_apply(b, &sealed), 0);
    assert_int_equal(publish(b, overwrite->id, 7), TG_STALE);
    assert_int_equal(table->visible, 1);
    assert_int_equal(publish(b, first->id, 7), 0);
    assert_int_equal(publish(b, overwrite->id, 7), 0);
    assert_int_equal(next->state, TXN_COMMITTED);
    assert_int_equal(state_builder_apply(b, &sealed), 0);
    assert_int_equal(table->visible, 3);
    assert_int_equal(table_published(table), 2);
}

static void mark_all_lagging(struct state_builder *b, const struct tablet *tablet,
                             version_t version)
{
    for (node_id node = 1; node <= 3; node++) {
        struct command command =
            state_builder_replica_command(COMMAND_REPLICA_LACKS, tablet, node, version);
        assert_int_equal(state_builder_apply(b, &command), 0);
    }
}

/* No replica is awaited. The rows must still be bound, so they must not be collected or evicted. */
static void test_unbound_commit_outlives_lagging_replicas(void **state)
{
    struct state_builder *b = *state;
    const struct txn *txn = committed(b, "t", "a", 1, 7);
    mark_all_lagging(b, state_builder_find(b, "d", "t")->tablets[0], 1);
    assert_ptr_equal(b->state.txns.publishing.first, txn);
    assert_int_equal(b->state.txns.finished.count, 0);
    assert_false(state_staged_is_garbage(&b->state, txn->id, false));
    assert_int_equal(publish(b, txn->id, 7), TG_QUORUM);
}

static void test_unbound_rowsets_are_not_garbage(void **state)
{
    struct state_builder *b = *state;
    txn_id txn = committed(b, "t", "a", 1, 7)->id;
    state_builder_load(b, "d", "u", "later");
    assert_false(state_staged_is_garbage(&b->state, txn, false));
    assert_int_equal(publish(b, txn, 7), 0);
    assert_true(state_staged_is_garbage(&b->state, txn, false));
}

static void test_declare_lost_keeps_sealed_visible_version(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "lost");
    const struct txn *second = committed(b, "t", "a", 1, 7);
    const struct txn *third = committed(b, "t", "b", 1, 7);
    const struct tablet *tablet = state_builder_find(b, "d", "t")->tablets[0];
    mark_all_lagging(b, tablet, 1);
    assert_int_equal(state_builder_apply(b, &(struct command){.type = COMMAND_DECLARE_LOST,
                                                              .lost.tablet = tablet->id}),
                     0);
    assert_non_null(tablet_find_loss(tablet, 1));
    assert_null(tablet_find_loss(tablet, 2));
    assert_false(second->publish[0].lost || third->publish[0].lost);
    assert_int_equal(second->publish[0].prev, 0);
    assert_int_equal(tablet_required_version(tablet, 3), 3);
}

/* A client that waits for its responses never reaches the limit; others are rejected at it. */
static void test_unpublished_versions_are_bounded(void **state)
{
    struct state_builder *b = *state;
    b->state.limits.unpublished_per_table_max = 4;
    const char *const labels[] = {"a", "b", "c", "d"};
    for (int i = 0; i < 4; i++)
        assert_int_equal(committed(b, "t", labels[i], 1, 7)->state,
                         i < 2 ? TXN_VISIBLE : TXN_COMMITTED);
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "e", false), TG_LIMIT);
}

static void test_dropped_table_leaves_others_unpublished(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(state_builder_begin(b, 0, "d", NULL, "x", false), 0);
    txn_id txn = b->last.txn;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(state_builder_load_start(b, 1, txn, "d", i == 0 ? "t" : "u"), 0);
        assert_int_equal(state_builder_done(b, txn, b->last.rowset, 1, 7), 0);
    }
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn), 0);
    committed(b, "t", "y", 1, 7);
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "t", false, false), 0);
    state_builder_verify(b);
    assert_int_equal(b->state.txns.publishing.count, 1);
    assert_int_equal(state_builder_find(b, "d", "u")->unpublished, 1);
    assert_int_equal(publish(b, txn, 7), 0);
    assert_int_equal(b->state.txns.publishing.count, 0);
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_REACHABLE(name) cmocka_unit_test_setup_teardown(name, setup_reachable, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_prev_links_tablet_versions),
        TEST(test_one_version_per_table),
        TEST(test_visible_needs_quorum),
        TEST(test_visible_in_version_order),
        TEST(test_completion_times_are_consecutive),
        TEST(test_finished_when_all_confirm),
        TEST(test_missed_write_marks_lagging),
        TEST(test_one_missed_load_marks_lagging),
        TEST(test_failed_publish_marks_lagging),
        TEST(test_truncate_creates_version),
        TEST(test_dropped_table_does_not_block),
        TEST(test_low_water_stops_at_unfinished),
        TEST(test_publishing_list_is_in_commit_order),
        TEST_REACHABLE(test_commit_is_visible_before_it_is_published),
        TEST_REACHABLE(test_commit_needs_reachable_healthy_majority),
        TEST_REACHABLE(test_archive_is_visible_only_when_published),
        TEST_REACHABLE(test_replacement_is_visible_only_when_published),
        TEST_REACHABLE(test_unbound_commit_outlives_lagging_replicas),
        TEST_REACHABLE(test_unbound_rowsets_are_not_garbage),
        TEST_REACHABLE(test_declare_lost_keeps_sealed_visible_version),
        TEST_REACHABLE(test_unpublished_versions_are_bounded),
        TEST_REACHABLE(test_dropped_table_leaves_others_unpublished),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
