/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas of one tablet that compact independently, and a list of all rows ever loaded. */
#ifndef TG_TESTS_UNIT_PARTICIPANT_STORAGE_COMPACT_REPLICA_WORLD_H
#define TG_TESTS_UNIT_PARTICIPANT_STORAGE_COMPACT_REPLICA_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/endian.h"
#include "common/base/random.h"
#include "participant/storage/compact/compaction.h"
#include "participant/storage/compact/trim_mark.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/tablet/changelog_edit.h"
#include "participant/storage/tablet/tablet_cursor.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/tablet/publish_fixture.h"

#ifndef REPLICAS
#define REPLICAS 2
#endif

enum { TABLET = 5, KEYS = 24, BULK_ROWS = 4096, ROWS_MAX = 200000 };

/* Its value derives from its index in world.rows. */
struct row {
    int32_t k;
    uint32_t index;
    version_t version;
    bool deleted, bulk;
    uint8_t rule;
    version_t unless_after;
};

struct replica {
    struct test_dir dir;
    bool down; /* misses loads */
    uint64_t flush_bytes, flush_rows;
    size_t batch_bytes; /* a flush of more uses a merge cursor */
    struct compactor_options options;
};

static struct world {
    struct schema schema;
    struct random_seeded random;
    struct replica replicas[REPLICAS];
    version_t version;
    struct retention retention; /* the newest record */
    version_t clustered;        /* the mark of reads */
    bool trims;                 /* see use_trim_marks */
    struct memory_budget memory;
    version_t kept[8];
    version_t truncated[1000];    /* by version: the latest TRUNCATE or restore up to it */
    version_t parent[1000];       /* by version: the one that it restores, or 0 */
    version_t toggled[1000];      /* by version: the load that it hides or shows again, or 0 */
    version_t unless_after[1000]; /* by version: that of its rowsets */
    struct hidden_loads hidden;
    rowset_id rowset;
    uint8_t rule;        /* of the value column in the next load */
    uint32_t load_count; /* of the next version */
    struct publish_rowset loads[4];
    uint32_t row_count;
    struct row rows[ROWS_MAX];
} world;
static struct replica *const first = &world.replicas[0];
static struct compactor_options *const local = &world.replicas[0].options;
static atomic_bool stop;

static inline uint32_t below(uint64_t bound)
{
    return (uint32_t)random_below(&world.random.source, bound);
}

static inline void restart(struct replica *r)
{
    struct store_options options;

    tablet_set_close(r->options.tablets);
    store_close(r->options.store);
    store_options_init(&options);
    options.meta_map_bytes = options.blocks_map_bytes = 128 << 20;
    options.disk_reserve_bytes = 0;
    options.memory = world.trims ? &world.memory : NULL;
    assert_int_equal(store_open(r->dir.path, &options, &r->options.store, NULL), 0);
    assert_int_equal(tablet_set_open(r->options.store, &r->options.tablets), 0);
    tablet_set_note_visible(r->options.tablets, TABLET, world.version);
}

static inline void open_world(bool unique, bool text_keys, uint64_t seed)
{
    memset(&world, 0, sizeof world);
    (text_keys ? rowset_maker_text_schema : rowset_maker_schema)(&world.schema, unique);
    world.retention.kept = world.kept;
    random_seeded_init(&world.random, seed);
    for (uint32_t i = 0; i < REPLICAS; i++) {
        world.replicas[i].options = (struct compactor_options){.clock = clock_system(),
                                                               .workers = 2,
                                                               .flush_rowsets = 2,
                                                               .merge_runs = 2 + i,
                                                               .pack_versions = 4,
                                                               .block_rows = i == 0 ? 3 : 600,
                                                               .history_rows = 8,
                                                               .idle_ms = 20};
        world.replicas[i].flush_bytes = world.replicas[i].flush_rows = UINT64_MAX;
        world.replicas[i].batch_bytes = i == 0 ? FLUSH_BATCH_BYTES : 1000;
        test_dir_make(&world.replicas[i].dir);
        restart(&world.replicas[i]);
    }
}

static inline int close_world(void **state)
{
    (void)state;
    for (int i = 0; i < REPLICAS; i++) {
        tablet_set_close(world.replicas[i].options.tablets);
        store_close(world.replicas[i].options.store);
        test_dir_remove(&world.replicas[i].dir);
    }
    schema_close(&world.schema);
    record_close(hidden_loads_record, &world.hidden);
    return 0;
}

/* Makes random maintenance raise the trim marks of a DUPLICATE world. A window has about 50 rows. */
static inline void use_trim_marks(void)
{
    world.trims = true;
    world.memory.limit = 100000;
    for (int i = 0; i < REPLICAS; i++)
        restart(&world.replicas[i]);
}

/* ---- loading ---- */

/* Makes the random loads of a UNIQUE world depend on previous images. */
static inline void use_rules(bool sequence)
{
    world.schema.merge_on_write = true;
    world.schema.has_sequence = sequence;
    world.rule = world.schema.columns[1].rule = sequence ? RULE_SEQUENCE : RULE_REPLACE;
}

/* 0 is NULL. With rules, values have five digits and ascend only roughly. */
static inline uint32_t value_of(uint32_t index)
{
    if (index % 7 == 6)
        return 0;
    return world.schema.merge_on_write ? 10000 + index + index * 7919 % 300 : index + 1;
}

static inline void add_row(int32_t k, bool deleted)
{
    assert_true(world.row_count < ROWS_MAX);
    world.rows[world.row_count] = (struct row){k,
                                               world.row_count,
                                               world.version + 1,
                                               deleted,
                                               false,
                                               world.rule,
                                               world.unless_after[world.version + 1]};
    world.row_count++;
}

/* Stages the last `count` rows, the first `split` of them as a segment of their own. */
static inline void stage(uint32_t count, uint32_t split)
{
    struct made_row *made = calloc(count, sizeof *made);
    char(*values)[12] = calloc(count, sizeof *values);
    const uint32_t segments[] = {split, count - split};
    uint32_t block_rows = count > 100 ? 700 : 1 + below(6);

    for (uint32_t i = 0; i < count; i++) {
        const struct row *row = &world.rows[world.row_count - count + i];

        snprintf(values[i], sizeof *values, "%u", value_of(row->index));
        made[i] = (struct made_row){row->k, row->index % 7 == 6 ? NULL : values[i], row->deleted};
    }
    struct publish_rowset *load = &world.loads[world.load_count++];
    load->rowset = ++world.rowset;
    uint8_t table_rule = world.schema.columns[1].rule;
    world.schema.columns[1].rule = world.rule;
    for (int i = 0; i < REPLICAS; i++)
        if (!world.replicas[i].down)
            load->digest = rowset_maker_write_txn(
                world.replicas[i].options.store, &world.schema, TABLET, world.loads[0].rowset,
                load->rowset, made, segments, 2, block_rows, world.unless_after[world.version + 1]);
    world.schema.columns[1].rule = table_rule;
    free(made);
    free(values);
}

/* A version without loads or `replace` does not touch the tablet. */
static inline void publish(bool replace, bool visible)
{
    world.version++;
    world.truncated[world.version] = replace ? world.version : world.truncated[world.version - 1];
    if (replace)
        hidden_loads_restore(&world.hidden, world.parent[world.version], world.version, 0);
    for (int i = 0; i < REPLICAS && (replace || world.load_count > 0); i++) {
        const struct compactor_options *o = &world.replicas[i].options;
        struct publish_bind bind =
            publish_bind_of(TABLET, world.version, tablet_set_last(o->tablets, TABLET),
                            world.loads[0].rowset, world.loads);
        struct publish_wait wait;

        if (world.replicas[i].down)
            continue;
        bind.rowset_count = world.load_count;
        bind.replace = replace;
        bind.parent = world.parent[world.version];
        publish_and_wait(&(struct fixture){.store = o->store}, o->tablets, &bind, 1, &wait);
        assert_int_equal(wait.status[0], PUBLISH_BOUND);
        if (visible)
            tablet_set_note_visible(o->tablets, TABLET, world.version);
    }
    world.load_count = 0;
}

static inline void restore(version_t parent)
{
    assert_true(retention_keeps(&world.retention, parent));
    world.parent[world.version + 1] = parent;
    publish(true, true);
}

static inline void restore_at_random(void)
{
    restore(retention_next(&world.retention, world.version - below(1 + below(world.version + 1))));
}

static inline void load_keys(uint32_t count)
{
    for (uint32_t k = 0; k < count; k++)
        add_row((int32_t)k, false);
    stage(count, count);
    publish(false, true);
}

static inline void load_bulk(void)
{
    for (int32_t i = 0; i < BULK_ROWS; i++) {
        add_row(i * KEYS / BULK_ROWS, false);
        world.rows[world.row_count - 1].bulk = true;
    }
    stage(BULK_ROWS, BULK_ROWS / 3);
    publish(false, true);
}

static inline uint32_t add_random_segment(void)
{
    bool unique = world.schema.key_model == KEY_UNIQUE;
    uint32_t count = 0;

    for (uint32_t k = below(KEYS); k < KEYS;
         k += (unique && world.rule == RULE_REPLACE) + below(5), count++)
        add_row((int32_t)k, unique && below(4) == 0);
    return count;
}

static inline void load_random(bool bulk)
{
    uint32_t begin = world.row_count;

    for (uint32_t loads = below(4); loads > 0; loads--) {
        static const uint8_t rules[2][4] = {
            {RULE_REPLACE, RULE_REPLACE, RULE_KEEP, RULE_MAX},
            {RULE_SEQUENCE, RULE_SEQUENCE, RULE_SEQUENCE, RULE_KEEP_SEQUENCE}};

        if (world.schema.merge_on_write)
            world.rule = rules[world.schema.has_sequence][below(4)];
        uint32_t split = add_random_segment();

        stage(split + (below(3) == 0 ? add_random_segment() : 0), split);
    }
    if (bulk) {
        for (int32_t i = 0; i < BULK_ROWS; i++)
            add_row(i * KEYS / BULK_ROWS, false);
        stage(BULK_ROWS, BULK_ROWS / 3);
        for (uint32_t i = begin; i < world.row_count; i++)
            world.rows[i].bulk = true;
    }
    publish(below(30) == 0, below(3) > 0);
}

/* ---- compacting ---- */

static inline struct compaction begin_work(struct replica *r)
{
    struct compaction work = {.options = &r->options,
                              .stop = &stop,
                              .flush_bytes = r->flush_bytes,
                              .flush_rows = r->flush_rows};

    tablet_set_state(r->options.tablets, TABLET, &work.state);
    if (changelog_tail_is_packed(&work.state))
        work.flush_bytes = UINT64_MAX; /* under the real limit, no packed version is bulk */
    return work;
}

static inline int flush(struct replica *r)
{
    struct compaction work = begin_work(r);

    work.batch = flush_batch_open(NULL, r->batch_bytes);
    int err = compaction_tail_has(&work.state, UINT64_MAX) ? compaction_flush(&work) : 0;
    flush_batch_close(work.batch);
    tablet_state_close(&work.state);
    return err;
}

/* Adds to the record what the leader would. */
static inline int adopt(struct replica *r, const struct retention *retention)
{
    struct compaction work = begin_work(r);
    version_t kept[RETENTION_KEPT_MAX], required = 0;
    struct retention issued = {.seq = retention->seq,
                               .horizon = retention->horizon,
                               .kept = kept,
                               .expired_columns = retention->expired_columns};

    for (version_t v = world.version; v > issued.horizon; v--)
        if (world.unless_after[v] != 0 && world.unless_after[v] < issued.horizon)
            issued.horizon = world.unless_after[v];
    for (version_t v = 0; v <= world.version; v++) {
        if (world.unless_after[v] != 0 && v <= issued.horizon)
            required = v;
        if (retention_keeps(retention, v))
            retention_add(&issued, v);
        if (world.parent[v] != 0 && v > issued.horizon)
            retention_add(&issued, world.parent[v]);
        else if (world.parent[v] != 0)
            required = v;
    }
    int err =
        version_map_last(&work.state.map) == 0 ? 0 : compaction_adopt(&work, &issued, required);

    tablet_state_close(&work.state);
    return err == TG_BUSY ? 0 : err;
}

static inline void adopt_mark(struct replica *r)
{
    struct compaction work = begin_work(r);

    assert_int_equal(tablet_set_commit(r->options.tablets, &work.state,
                                       &(struct manifest_edit){.clustered = world.clustered}),
                     0);
    tablet_state_close(&work.state);
}

/* Packs, and raises the trim mark as far as `allowed` and the flushed versions permit. */
static inline int raise_trim_mark(struct replica *r, version_t allowed)
{
    struct compaction work = begin_work(r);
    int err = changelog_pack(r->options.tablets, &work.state, &(struct pack_stats){0});

    for (version_t mark = 1; err == 0 && mark != 0;) {
        tablet_state_close(&work.state);
        work = begin_work(r);
        if ((mark = trim_mark_next(&work.state, allowed)) != 0)
            err = trim_mark_raise(&work, mark);
    }
    tablet_state_close(&work.state);
    return err;
}

static inline void trim_to(struct replica *r, version_t allowed)
{
    assert_int_equal(flush(r), 0);
    assert_int_equal(raise_trim_mark(r, allowed), 0);
    assert_int_equal(changelog_trim(r->options.tablets, TABLET, 0, &(uint64_t){0}), 0);
}

/* Runs the merge that is due. With `overlap`, a flush and a clean come between its plan and commit. */
static inline struct merge_plan merge_by(struct replica *r, struct merge_policy policy,
                                         bool overlap)
{
    struct compaction work = begin_work(r);

    policy.merge_runs = r->options.merge_runs;
    policy.history_rows = r->options.history_rows;
    struct merge_plan plan = merge_plan_next(work.state.manifest, &policy);
    if (overlap) {
        assert_int_equal(flush(r), 0);
        assert_int_equal(adopt(r, &world.retention), 0);
    }
    int err = plan.count > 0 ? compaction_merge(&work, plan) : 0;
    if (err != TG_STALE || !overlap || world.retention.seq == 0)
        assert_int_equal(err, 0);
    tablet_state_close(&work.state);
    return plan;
}

static inline struct merge_plan merge(struct replica *r, bool idle, bool overlap)
{
    return merge_by(r, (struct merge_policy){.idle = idle}, overlap);
}

/* Valid until the first replica's next work item. */
static inline const struct manifest *manifest(void)
{
    struct compaction work = begin_work(first);
    const struct manifest *current = work.state.manifest;

    tablet_state_close(&work.state);
    return current;
}

/* Collects garbage and counts the remaining parts. */
static inline size_t stored_parts(void)
{
    struct buf keys = BUF_INIT;

    assert_int_equal(tablet_set_collect_garbage(local->tablets), 0);
    assert_int_equal(run_store_list(local->store, &keys), 0);
    size_t count = keys.len / sizeof(struct run_key);
    buf_close(&keys);
    return count;
}

static inline void assert_no_garbage(void)
{
    size_t parts = 0;

    for (uint32_t i = 0; i < manifest()->run_count; i++)
        parts +=
            (size_t)(manifest()->runs[i].newest.id != 0) + (manifest()->runs[i].history.id != 0);
    assert_int_equal(stored_parts(), parts);
}

/* Issues a record. `savepoint`, unless 0, is added to the versions kept below the horizon. */
static inline void expire(version_t horizon, version_t savepoint)
{
    world.retention.seq++;
    world.retention.horizon = horizon;
    if (savepoint != 0)
        world.kept[world.retention.kept_count++] = savepoint;
}

static inline void release_savepoint(uint32_t index)
{
    world.retention.seq++;
    memmove(world.kept + index, world.kept + index + 1,
            (--world.retention.kept_count - index) * sizeof *world.kept);
}

/* Removes all garbage from the first replica and returns the number of images left in its runs. */
static inline uint64_t clean(void)
{
    uint64_t rows = 0;

    assert_int_equal(adopt(first, &world.retention), 0);
    while (manifest()->flushed < tablet_set_last(local->tablets, TABLET))
        assert_int_equal(flush(first), 0);
    for (int items = 0; merge_by(first, (struct merge_policy){.thorough = true}, false).count > 0;
         items++)
        assert_true(items < 100);
    assert_no_garbage();
    for (uint32_t i = 0; i < manifest()->run_count; i++)
        rows += manifest()->runs[i].newest.rows + manifest()->runs[i].history.rows;
    return rows;
}

/* ---- reading ---- */

static inline int by_key(const void *left, const void *right)
{
    const struct row *a = left, *b = right;

    if (a->bulk != b->bulk)
        return a->bulk ? -1 : 1;
    return !a->bulk && a->k != b->k ? a->k - b->k : (int)a->index - (int)b->index;
}

static inline struct row next_image(struct row image, struct row row)
{
    bool lower = value_of(row.index) < value_of(image.index);
    bool live = !image.deleted && !row.deleted;

    if ((row.rule == RULE_SEQUENCE && lower) ||
        (row.unless_after != 0 && image.version > row.unless_after))
        return image;
    if (row.rule == RULE_KEEP_SEQUENCE ||
        (live && (row.rule == RULE_KEEP || (row.rule == RULE_MAX && lower))))
        row.index = image.index;
    return row;
}

static inline bool sees(version_t reader, version_t written)
{
    while (written < world.truncated[reader])
        reader = world.parent[world.truncated[reader]];
    return written <= reader;
}

static inline bool is_reverted(version_t reader, version_t load)
{
    bool reverted = false;

    for (version_t v = load; world.hidden.count > 0 && v <= reader; v++)
        reverted ^= world.toggled[v] == load && sees(reader, v);
    return reverted;
}

static inline uint32_t expected_rows(const struct msg_read_tablet *read, int32_t from, int32_t to,
                                     struct row *rows)
{
    bool changes = read->mode == READ_TABLET_CHANGES;
    bool added = read->only_added && world.truncated[read->written_until] <= read->written_after;
    uint32_t count = 0, kept = 0;
    bool reverted = false;

    for (uint32_t i = 0; i < world.row_count; i++) {
        struct row row = world.rows[i];

        if (!changes && (i == 0 || row.version != world.rows[i - 1].version))
            reverted = is_reverted(read->version, row.version);
        if (reverted || (added && row.version <= read->written_after) ||
            (read->only_load != 0 && row.version != read->only_load))
            continue;
        row.bulk = row.bulk && !read->in_key_order && row.version > world.clustered;
        if ((changes ? row.version > read->after : sees(read->version, row.version)) &&
            row.version <= read->version && row.k >= from && row.k < to)
            rows[count++] = row;
    }
    if (changes)
        return count;
    qsort(rows, count, sizeof *rows, by_key);
    for (uint32_t i = 0; i < count; i++) {
        bool replaced =
            world.schema.key_model == KEY_UNIQUE && i + 1 < count && rows[i + 1].k == rows[i].k;

        if (replaced)
            rows[i + 1] = next_image(rows[i], rows[i + 1]);
        if (!replaced &&
            (!rows[i].deleted || (read->include_deleted && rows[i].version > read->after)))
            rows[kept++] = rows[i];
    }
    return kept;
}

static inline void encode_key(int32_t k, struct buf *out)
{
    struct vector key;

    vector_init(&key, world.schema.columns[0].type);
    rowset_maker_append_key(&key, k);
    row_key_encode((const struct vector *[]){&key}, 1, 0, out);
    vector_close(&key);
}

/* Reads keys [from, to), starting on the first replica. With `failover`, often resumes elsewhere. */
static inline void check_read(struct msg_read_tablet read, int32_t from, int32_t to, bool failover)
{
    static struct row expected[ROWS_MAX];
    uint32_t count = expected_rows(&read, from, to, expected);
    uint32_t ids[] = {world.schema.columns[0].id, world.schema.columns[1].id};
    struct tablet_cursor *cursor = NULL;
    struct vector out[2], versions, keys;
    uint32_t at = 0;

    read.tablet = TABLET;
    read.clustered = world.clustered;
    read.hidden = world.hidden;
    read.schema = world.schema;
    read.columns = ids;
    read.column_count = 2;
    if (from > 0)
        encode_key(from, &read.from);
    if (to == from + 1) { /* a get */
        encode_key(from, &read.to);
        buf_append_u8(&read.to, 0xFF);
    } else if (to < INT32_MAX) {
        encode_key(to, &read.to);
    }
    for (int i = 0; i < 2; i++)
        vector_init(&out[i], world.schema.columns[i].type);
    vector_init(&keys, out[0].type);
    vector_init(&versions, (struct column_type){.kind = TYPE_BIGINT});
    for (bool done = false; !done;) {
        const struct compactor_options *o = &world.replicas[failover ? below(REPLICAS) : 0].options;
        uint32_t rows;

        if (cursor == NULL)
            assert_int_equal(tablet_cursor_open(o->store, o->tablets, &read, &cursor, NULL), 0);
        assert_int_equal(tablet_cursor_next(cursor, 1 + below(3 + (count - at) / 3), out, &versions,
                                            &rows, NULL),
                         0);
        assert_true(at + rows <= count);
        for (uint32_t i = 0; i < rows; i++, at++) {
            char value[12];

            snprintf(value, sizeof value, "%u", value_of(expected[at].index));
            rowset_maker_append_key(&keys, expected[at].k);
            assert_int_equal(vector_compare(&out[0], i, &keys, at), 0);
            assert_int_equal(load_u64le(vector_fixed(&versions, i)), expected[at].version);
            assert_true(expected[at].index % 7 == 6
                            ? vector_is_null(&out[1], i)
                            : slice_equal_str(vector_bytes(&out[1], i), value));
        }
        done = rows == 0 || tablet_cursor_is_done(cursor);
        if (done || (failover && below(2) == 0)) {
            buf_clear(&read.position);
            tablet_cursor_position(cursor, &read.position);
            tablet_cursor_close(cursor);
            cursor = NULL;
        }
    }
    assert_int_equal(at, count);
    vector_close(&out[0]);
    vector_close(&out[1]);
    vector_close(&keys);
    vector_close(&versions);
    buf_close(&read.from);
    buf_close(&read.to);
    buf_close(&read.position);
}

/* The changes of a DUPLICATE world, and both sides of its difference. */
static inline void check_changes(version_t after, version_t until, int32_t from, int32_t to)
{
    struct msg_read_tablet side = {
        .in_key_order = true, .written_after = after, .written_until = until, .only_added = true};

    check_read(
        (struct msg_read_tablet){.mode = READ_TABLET_CHANGES, .after = after, .version = until},
        from, to, true);
    for (int i = 0; i < 2 && after > 0 && after < until; i++) {
        side.version = side.after = i == 0 ? after : until;
        check_read(side, from, to, true);
    }
}

static inline void check_all_modes(version_t version)
{
    version_t horizon = world.retention.horizon;
    int32_t k = (int32_t)below(KEYS);

    for (int flag = 0; flag < 2; flag++) {
        struct msg_read_tablet read = {
            .version = version, .after = horizon, .in_key_order = flag, .include_deleted = flag};

        check_read(read, 0, INT32_MAX, true);
        check_read(read, k, k + 1, true);
        check_read(read, k, k + (int32_t)below(KEYS), true);
    }
    if (version >= horizon && world.trims)
        check_changes(horizon + below(version - horizon + 1), version, k,
                      k + 1 + (int32_t)below(KEYS));
    if (version >= horizon)
        check_read((struct msg_read_tablet){.mode = READ_TABLET_CHANGES,
                                            .after = horizon + below(version - horizon + 1),
                                            .version = version},
                   0, INT32_MAX, true);
}

static inline void check_local_scans(void)
{
    for (version_t v = 0; v <= world.version; v++)
        if (retention_keeps(&world.retention, v))
            check_read((struct msg_read_tablet){.version = v}, 0, INT32_MAX, false);
}

/* ---- random maintenance ---- */

static inline void load_one(int32_t k, bool deleted)
{
    add_row(k, deleted);
    stage(1, 1);
    publish(false, true);
}

static inline void expire_at_random(void)
{
    version_t old = world.retention.horizon;

    publish(false, true);
    for (int i = 0; i < REPLICAS; i++)
        tablet_set_note_visible(world.replicas[i].options.tablets, TABLET, world.version);
    version_t horizon = old + 1 + below(world.version - old);
    if (world.retention.kept_count > below(4))
        release_savepoint(below(world.retention.kept_count));
    expire(horizon, below(2) == 0 ? old + below(horizon - old) : 0);
}

/* Both limits split flushes. Few bytes also leave some UNIQUE versions uncopied. */
static inline void limit_flushes_at_random(struct replica *r)
{
    uint32_t choice = below(4);

    r->flush_bytes = choice == 0 ? 400 : UINT64_MAX;
    r->flush_rows = choice == 1 ? KEYS : UINT64_MAX;
}

static inline void maintain_at_random(struct replica *r)
{
    limit_flushes_at_random(r);
    if (below(3) == 0)
        assert_int_equal(adopt(r, &world.retention), 0);
    if (below(r == first ? 2 : 5) == 0)
        assert_int_equal(flush(r), 0);
    struct merge_policy policy = {.idle = below(3) == 0};
    policy.thorough = below(4) == 0;
    policy.compact = below(8) == 0 ? world.version : 0;
    merge_by(r, policy, below(4) == 0);
    if (below(4) == 0) {
        struct compaction work = begin_work(r);

        assert_int_equal(changelog_pack(r->options.tablets, &work.state, &(struct pack_stats){0}),
                         0);
        if (changelog_start(&work.state) == 0 && below(3) == 0)
            assert_int_equal(changelog_truncate(r->options.tablets, TABLET, world.version, NULL),
                             0);
        tablet_state_close(&work.state);
    }
    if (world.trims && below(3) == 0)
        assert_int_equal(raise_trim_mark(r, below(world.version + 1)), 0);
    if (below(3) == 0 && tablet_set_last(r->options.tablets, TABLET) > 0)
        assert_int_equal(changelog_trim(r->options.tablets, TABLET, 0, &(uint64_t){0}), 0);
    if (below(40) == 0)
        restart(r);
    assert_int_equal(tablet_set_run_stats(r->options.tablets).discards, 0);
}

#endif
