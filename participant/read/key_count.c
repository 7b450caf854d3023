/* SPDX-License-Identifier: Apache-2.0 */
/* A UNIQUE table is partitioned and hashed by key columns, so all rows of a key are in one tablet. A tablet
 * returns its rows in key order, so it is enough to compare each row with the one before it. */
#include "participant/read/key_count.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/proto/feature.h"
#include "participant/storage/rowset/shared_keys.h"

struct key_count {
    const struct schema *schema;
    const struct vector **keys; /* the columns of the current batch */
    struct buf last_key;        /* of the previous batch, encoded; empty before the first */
    struct buf first_key;       /* of the current batch, likewise */
    uint64_t rows;
    struct shared_keys shared;
};

static int count_batch(void *data, const struct vector *columns, const struct vector *versions,
                       uint32_t rows)
{
    struct key_count *count = data;
    const uint32_t key_count = count->schema->key_count;

    (void)versions;
    for (uint32_t i = 0; i < key_count; i++)
        count->keys[i] = &columns[i];
    buf_clear(&count->first_key);
    row_key_encode(count->keys, key_count, 0, &count->first_key);
    if (slice_equal(buf_slice(&count->first_key), buf_slice(&count->last_key)))
        shared_keys_add_row(&count->shared, count->schema, count->keys, 0);
    for (uint32_t row = 1; row < rows; row++)
        if (row_key_compare(count->keys, row - 1, count->keys, row, key_count) == 0)
            shared_keys_add_row(&count->shared, count->schema, count->keys, row);
    buf_clear(&count->last_key);
    row_key_encode(count->keys, key_count, rows - 1, &count->last_key);
    count->rows += rows;
    return count->first_key.err != 0 ? count->first_key.err : count->last_key.err;
}

static int count_tablets(const struct table_reader_context *context,
                         const struct msg_read_point_reply *point, const atomic_bool *stop,
                         struct key_count *count, struct tg_errmsg *msg)
{
    uint32_t *ids = tg_must_calloc(point->schema.key_count, sizeof *ids);
    uint32_t *tablets = tg_must_calloc((size_t)point->tablet_count + 1, sizeof *tablets);
    struct table_read read = {.point = point,
                              .mode = READ_TABLET_ROWS,
                              .column_count = point->schema.key_count,
                              .columns = ids,
                              .tablets = tablets,
                              .stop = stop,
                              .precommit_use = PRECOMMIT_OWN_ROWS};

    for (uint32_t i = 0; i < point->schema.key_count; i++)
        ids[i] = point->schema.columns[i].id;
    for (uint32_t i = 0; i < point->tablet_count; i++)
        if (point->tablets[i].precommit.rowset_count > 0)
            tablets[read.tablet_count++] = i;
    const int err = table_reader_run(context, &read, count_batch, count, msg);
    free(tablets);
    free(ids);
    return err;
}

static void print_count(const struct key_count *count, struct buf *out)
{
    buf_printf(out, "{\"keys\":%" PRIu64, count->rows - count->shared.merged_rows);
    if (count->shared.example[0] != '\0') {
        buf_append_str(out, ",\"shared_key\":");
        json_append_cstr(out, count->shared.example);
    }
    buf_append_str(out, "}\n");
}

int key_count_run(const struct table_reader_context *context,
                  const struct msg_read_point_reply *point, const char *table,
                  const atomic_bool *stop, struct buf *out, struct tg_errmsg *msg)
{
    TG_CHECK(point->txn != 0);
    if (point->schema.key_model != KEY_UNIQUE)
        return tg_fail(msg, TG_INVALID, "table %s has no UNIQUE key", table);
    if (!level_has(point->feature_level, FEATURE_KEY_COUNTS))
        return tg_fail(msg, TG_UNSUPPORTED,
                       "counting the keys of a transaction needs feature level %d; finish the "
                       "upgrade of the cluster first",
                       FEATURE_KEY_COUNTS);
    struct key_count count = {.schema = &point->schema,
                              .keys =
                                  tg_must_calloc(point->schema.key_count, sizeof(struct vector *))};
    const int err = count_tablets(context, point, stop, &count, msg);

    if (err == 0)
        print_count(&count, out);
    buf_close(&count.first_key);
    buf_close(&count.last_key);
    free(count.keys);
    return err != 0 ? err : out->err;
}
