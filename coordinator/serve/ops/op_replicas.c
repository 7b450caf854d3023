/* SPDX-License-Identifier: Apache-2.0 */
/* /api/_replicas: tablets and their replicas, from the replicated state. */
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "coordinator/serve/ops/op_call.h"

/* Null if the digest chain is unknown; see struct tablet. */
static void print_digest(const struct tablet *tablet, struct json_writer *out)
{
    char text[2 * sizeof tablet->chain.bytes + 1];

    ascii_print_hex(tablet->chain.bytes, sizeof tablet->chain.bytes, text);
    json_writer_key(out, "digest");
    if (tablet->chain_known)
        json_writer_str(out, text);
    else
        json_writer_null(out);
}

static void print_tablet(const struct database *db, const struct table *table,
                         const struct tablet *tablet, struct json_writer *out)
{
    json_writer_object(out);
    json_member_uint(out, "tablet", tablet->id);
    json_member_str(out, "db", db->name);
    json_member_str(out, "table", table->name);
    if (table->in_recycle_bin)
        json_member_bool(out, "in_recycle_bin", true);
    if (table->partitions.kind != PARTITION_NONE)
        json_member_str(out, "partition", tablet_partition(tablet)->name);
    json_member_uint(out, "bucket", tablet->bucket);
    json_member_uint(out, "version", tablet_last_touched(tablet));
    print_digest(tablet, out);
    if (tablet->disputed)
        json_member_bool(out, "disputed", true);
    json_member_array(out, "replicas");
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[i];

        if (replica->node == 0) /* a free slot */
            continue;
        json_writer_object(out);
        json_member_uint(out, "participant", replica->node);
        json_member_str(out, "standing",
                        replica->catching_up ? "catching"
                        : replica->lagging   ? "behind"
                                             : "good");
        json_member_uint(out, "lacks_from", replica->first_missing);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    json_writer_object_end(out);
}

static bool is_wanted(const struct op_call *call, const struct table *table)
{
    if (table->purged || (call->table[0] != '\0' && strcmp(call->table, table->name) != 0))
        return false;
    return call->db[0] == '\0' ||
           strcmp(call->db, catalog_stored_database(&op_state(call)->catalog, table->db)->name) ==
               0;
}

int op_replicas(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    const struct catalog *catalog = &op_state(call)->catalog;
    uint64_t count = 0;
    int err = 0;

    json_writer_object(out);
    json_member_array(out, "tablets");
    for (const struct table *table = catalog->tables; table != NULL && err == 0;
         table = table->hh.next) {
        if (!is_wanted(call, table))
            continue;
        for (uint32_t i = 0; i < table->tablet_count; i++)
            if (count++ < QUERY_ROWS_MAX)
                print_tablet(catalog_stored_database(catalog, table->db), table, table->tablets[i],
                             out);
        err = op_check_size(out->out, msg);
    }
    json_writer_array_end(out);
    json_member_uint(out, "tablets_left_off", count > QUERY_ROWS_MAX ? count - QUERY_ROWS_MAX : 0);
    json_writer_object_end(out);
    return err;
}
