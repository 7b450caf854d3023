/* SPDX-License-Identifier: Apache-2.0 */
/* Which versions survive when a tablet is declared lost, with scripted participants. */
#include "coordinator/leader/replica/lost_plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/proto/message.h"
#include "tests/lib/coordinator_scene.h"

enum { NODES = 3, LONG_MS = 1000000 };

struct publish_wait {
    rpc_done *done;
    void *data;
    uint32_t binds;
};

struct clone_wait {
    rpc_done *done;
    void *data;
    struct msg_clone message;
};

/* At most one request of each kind is in flight per participant. */
struct fake_participants {
    struct network base;
    struct publish_wait published[NODES + 1];
    struct clone_wait cloned[NODES + 1];
};

struct fixture {
    struct coordinator_scene scene;
    struct fake_participants participants;
    struct health health;
    struct daemon *repairs;
    struct daemon *publisher;
    uint64_t nonce;
    struct command_lost planned;
};

static void on_call(struct network *base, struct network_node to, uint16_t type, struct buf *header,
                    uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct fake_participants *fake = (struct fake_participants *)base;
    struct msg_publish publish;

    (void)timeout_ms;
    if (type == MSG_CLONE) {
        assert_null(fake->cloned[to.id].done);
        fake->cloned[to.id] = (struct clone_wait){.done = done, .data = data};
        assert_int_equal(msg_clone_decode(buf_slice(header), &fake->cloned[to.id].message), 0);
    } else {
        assert_null(fake->published[to.id].done);
        assert_int_equal(msg_publish_decode(buf_slice(header), &publish), 0);
        fake->published[to.id] = (struct publish_wait){done, data, publish.bind_count};
        msg_publish_close(&publish);
    }
    buf_close(header);
}

/* Responds to a publish request for the versions of one tablet. */
static void reply_published(struct fixture *f, node_id node, enum publish_status status)
{
    struct publish_wait wait = f->participants.published[node];
    uint8_t statuses[8];
    struct msg_publish_reply reply = {.count = wait.binds, .status = statuses};

    assert_non_null(wait.done);
    assert_in_range(wait.binds, 1, sizeof statuses);
    memset(statuses, status, sizeof statuses);
    f->participants.published[node].done = NULL;
    coordinator_scene_reply(MSG_PUBLISH, wait.done, wait.data, 0, &reply);
    fake_consensus_run(f->scene.fake);
}

static void reply_cloned(struct fixture *f, node_id node, version_t bound)
{
    struct clone_wait wait = f->participants.cloned[node];
    struct msg_clone_reply reply = {
        .state = CLONE_DONE, .bound = bound, .verified = wait.message.verify_to};

    assert_non_null(wait.done);
    f->participants.cloned[node].done = NULL;
    coordinator_scene_reply(MSG_CLONE, wait.done, wait.data, 0, &reply);
}

static void tick(struct fixture *f)
{
    fake_clock_advance_ms(&f->scene.clock, PUBLISH_RETRY_MS_MIN);
    daemon_run(f->publisher);
    daemon_run(f->repairs);
    fake_consensus_run(f->scene.fake);
}

static struct tablet *tablet_of(struct fixture *f)
{
    return coordinator_scene_table(&f->scene, "t")->tablets[0];
}

static int plan(struct fixture *f, version_t *kept, struct tg_errmsg *msg)
{
    int err = lost_plan(coordinator_scene_state(&f->scene), f->repairs, f->publisher, tablet_of(f),
                        false, &f->planned, msg);

    *kept = f->planned.kept;
    return err;
}

/* Re-registers a participant with a different data directory. */
static void rejoin(struct fixture *f, node_id node)
{
    struct command command = {.type = COMMAND_PARTICIPANT_REJOIN};
    struct msg_register *message = &command.participant.message;

    command.participant.feature_level = FEATURE_LEVEL_MAX;
    message->requested_id = node;
    message->new_nonce = ++f->nonce;
    snprintf(message->node_uuid, sizeof message->node_uuid, "uuid-%lu", (unsigned long)f->nonce);
    snprintf(message->http, sizeof message->http, "127.0.0.1:1");
    snprintf(message->rpc, sizeof message->rpc, "127.0.0.1:2");
    assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
}

/* Creates table d.t with one bucket and one visible version. */
static void begin(struct state_builder *b)
{
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};

    state_builder_init(b);
    state_builder_participants(b, 1, NODES);
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(state_builder_table(b, &table), 0);
    state_builder_load(b, "d", "t", "first");
}

/* All participants have re-registered and report the first version. */
static void open_all(struct fixture *f, struct state_builder *b)
{
    memset(f, 0, sizeof *f);
    f->nonce = 900;
    coordinator_scene_open_with(&f->scene, b);
    struct clock *clock = &f->scene.clock.clock;
    f->participants.base.call = on_call;
    health_init(&f->health, LONG_MS, clock_monotonic_ms(clock));
    f->scene.context.network = &f->participants.base;
    f->scene.context.health = &f->health;
    f->scene.context.options.publish_wait_ms = LONG_MS;
    f->repairs = daemon_open(&repair_daemon, &f->scene.context);
    f->publisher = daemon_open(&publish_daemon, &f->scene.context);
    for (node_id node = 1; node <= NODES; node++)
        rejoin(f, node);
    tick(f);
    for (node_id node = 1; node <= NODES; node++)
        reply_cloned(f, node, 1);
}

static void close_all(struct fixture *f)
{
    daemon_close(f->publisher);
    daemon_close(f->repairs);
    for (node_id node = 1; node <= NODES; node++) { /* late responses are ignored */
        struct publish_wait *published = &f->participants.published[node];
        struct clone_wait *cloned = &f->participants.cloned[node];

        if (published->done != NULL)
            coordinator_scene_reply(MSG_PUBLISH, published->done, published->data, TG_CANCELED,
                                    NULL);
        if (cloned->done != NULL)
            coordinator_scene_reply(MSG_CLONE, cloned->done, cloned->data, TG_CANCELED, NULL);
    }
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
}

/* A load that is committed and bound nowhere. */
static void load_unbound(struct state_builder *b, const char *label)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, false), 0);
    assert_int_equal(state_builder_done(b, b->last.txn, b->last.rowset, 1, 7), 0);
}

static void is_refused(struct fixture *f, const char *words)
{
    struct tg_errmsg msg = {0};
    version_t kept;

    assert_int_equal(plan(f, &kept, &msg), TG_REFUSED);
    assert_non_null(strstr(msg.text, words));
}

/* A re-registered participant's seals no longer count, but it may still have the data. */
static void test_unbound_version_lost_after_all_report(void **state)
{
    struct state_builder b;
    struct fixture f;
    struct tg_errmsg msg = {0};
    version_t kept;

    (void)state;
    begin(&b);
    load_unbound(&b, "second");
    open_all(&f, &b);
    is_refused(&f, "whether it has version 2");
    reply_published(&f, 1, PUBLISH_MISSING);
    reply_published(&f, 2, PUBLISH_MISSING);
    reply_published(&f, 3, PUBLISH_LAGGING); /* it cannot know yet */
    is_refused(&f, "participant 3");
    tick(&f);
    reply_published(&f, 3, PUBLISH_MISSING);
    assert_int_equal(plan(&f, &kept, &msg), 0);
    assert_int_equal(kept, 1);
    /* It returns with a different directory, whose contents are unknown. */
    rejoin(&f, 2);
    assert_int_equal(plan(&f, &kept, &msg), TG_REFUSED);
    close_all(&f);
}

static void test_visible_unbound_version_is_awaited(void **state)
{
    struct state_builder b;
    struct fixture f;

    (void)state;
    begin(&b);
    b.reachability.known = true;
    load_unbound(&b, "second");
    assert_int_equal(b.last.txn_state, TXN_VISIBLE);
    open_all(&f, &b);
    is_refused(&f, "whether it has version 2");
    /* A replica that had a lost version before it would have to remove that first. */
    assert_int_equal(f.participants.cloned[1].message.next, 2);
    assert_int_equal(f.participants.cloned[1].message.prev, 1);
    close_all(&f);
}

static void test_unbound_overwrite_keeps_nothing(void **state)
{
    struct state_builder b;
    struct fixture f;
    version_t kept;

    (void)state;
    begin(&b);
    b.commit_options.overwrite = true;
    load_unbound(&b, "second");
    open_all(&f, &b);
    is_refused(&f, "whether it has version 2");
    for (node_id node = 1; node <= NODES; node++)
        reply_published(&f, node, PUBLISH_MISSING);
    assert_int_equal(plan(&f, &kept, NULL), 0);
    assert_int_equal(kept, 0);
    close_all(&f);
}

/* The same applies after a version that is kept because it has no data. */
static void test_later_pending_version_checked(void **state)
{
    struct state_builder b;
    struct fixture f;

    (void)state;
    begin(&b);
    assert_int_equal(state_builder_name(&b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    load_unbound(&b, "third");
    open_all(&f, &b);
    is_refused(&f, "whether it has version 3");
    close_all(&f);
}

static void test_lost_truncate_discards_older_versions(void **state)
{
    struct state_builder b;
    struct fixture f;
    struct tg_errmsg msg = {0};
    version_t kept;

    (void)state;
    for (int bound = 0; bound < 2; bound++) {
        begin(&b);
        assert_int_equal(state_builder_name(&b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
        if (bound)
            assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, b.last.txn, 7), 0);
        open_all(&f, &b);
        assert_int_equal(plan(&f, &kept, &msg), 0);
        /* A pending TRUNCATE has no data to lose, so it and the earlier versions are kept. */
        assert_int_equal(kept, bound ? 0 : 1);
        close_all(&f);
    }
}

/* The replicas bound version 2 after reporting version 1. They must remove it before they become
 * healthy. */
static void test_loss_invalidates_verification(void **state)
{
    struct state_builder b;
    struct fixture f;

    (void)state;
    begin(&b);
    state_builder_load(&b, "d", "t", "second");
    open_all(&f, &b);
    struct command command = {.type = COMMAND_DECLARE_LOST,
                              .lost = {.tablet = tablet_of(&f)->id, .kept = 1}};
    assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
    tick(&f);
    for (node_id node = 1; node <= NODES; node++)
        reply_cloned(&f, node, 2);
    for (unsigned i = 0; i < 100 && f.participants.cloned[1].done == NULL; i++)
        tick(&f);
    assert_int_equal(tablet_lagging(tablet_of(&f)), 7);
    for (node_id node = 1; node <= NODES; node++) {
        assert_true(f.participants.cloned[node].message.catching_up);
        assert_int_equal(f.participants.cloned[node].message.missed, 1);
        reply_cloned(&f, node, 1);
    }
    tick(&f);
    assert_int_equal(tablet_lagging(tablet_of(&f)), 0);
    close_all(&f);
}

/* Three versions, and each participant's next round ends with its response. */
static void open_damaged(struct fixture *f, struct msg_clone_reply replies[NODES])
{
    struct state_builder b;

    begin(&b);
    state_builder_load(&b, "d", "t", "second");
    state_builder_load(&b, "d", "t", "third");
    open_all(f, &b);
    daemon_reset(f->repairs);
    tick(f);
    for (node_id node = 1; node <= NODES; node++) {
        struct clone_wait *wait = &f->participants.cloned[node];
        struct msg_clone_reply *reply = &replies[node - 1];

        reply->state = CLONE_FAILED;
        reply->err = TG_CORRUPT;
        reply->bound = 3;
        reply->corrupt = 1;
        coordinator_scene_reply(MSG_CLONE, wait->done, wait->data, 0, reply);
        wait->done = NULL;
    }
}

static void test_least_damaged_replica_survives(void **state)
{
    struct fixture f;
    version_t kept;

    (void)state;
    open_damaged(&f, (struct msg_clone_reply[]){{.damage = {.intact = 3, .has_keys = true}},
                                                {.damage = {.intact = 3, .changes = 2}},
                                                {.damage = {.intact = 2}}});
    assert_int_equal(plan(&f, &kept, NULL), 0);
    assert_int_equal(kept, 3);
    struct command command = {.type = COMMAND_DECLARE_LOST, .lost = f.planned};
    assert_int_equal(fake_consensus_do(f.scene.fake, &command).err, 0);
    tick(&f);
    for (node_id node = 1; node <= NODES; node++) {
        const struct msg_clone *message = &f.participants.cloned[node].message;

        assert_int_equal(message->loss_generation, 1);
        assert_int_equal(message->discard.changes, node == 2 ? 2 : 0);
        assert_int_equal(message->peer_count, 1); /* the others may have rows that it needs */
    }
    close_all(&f);
}

static void test_cut_below_horizon_is_refused(void **state)
{
    struct fixture f;

    (void)state;
    open_damaged(&f, (struct msg_clone_reply[NODES]){{.expired = 2, .damage.intact = 1}});
    is_refused(&f, "retains no intact version");
    assert_int_equal(lost_plan(coordinator_scene_state(&f.scene), f.repairs, f.publisher,
                               tablet_of(&f), true, &f.planned, NULL),
                     0);
    assert_int_equal(f.planned.kept, 0);
    close_all(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unbound_version_lost_after_all_report),
        cmocka_unit_test(test_visible_unbound_version_is_awaited),
        cmocka_unit_test(test_unbound_overwrite_keeps_nothing),
        cmocka_unit_test(test_later_pending_version_checked),
        cmocka_unit_test(test_lost_truncate_discards_older_versions),
        cmocka_unit_test(test_loss_invalidates_verification),
        cmocka_unit_test(test_least_damaged_replica_survives),
        cmocka_unit_test(test_cut_below_horizon_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
