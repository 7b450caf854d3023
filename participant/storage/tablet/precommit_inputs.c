/* SPDX-License-Identifier: Apache-2.0 */
/* Checks precommitted rowsets against the digests in the log, as a bind would. */
#include "participant/storage/tablet/precommit_inputs.h"

#include "participant/storage/rowset/merge_cursor.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/manifest.h"

static int fail_missing(struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_STALE,
                   "the replica no longer has the precommitted rows, because their transaction "
                   "has ended or they have moved; read it again");
}

/* Returns TG_NOT_FOUND unless the rowset is sealed with its digest (rule 6: seals are atomic). Sets *is_bulk
 * if it is large, and otherwise leaves that alone. */
static int check_rowset(struct store *store, tablet_id tablet, const struct publish_rowset *rowset,
                        bool *is_bulk)
{
    struct rowset_reader reader;
    int err = rowset_reader_open_version(store, tablet, 0, rowset->rowset, &reader);

    if (err != 0)
        return err;
    if (!digest_equal(&reader.meta->digest, &rowset->digest))
        err = TG_NOT_FOUND;
    *is_bulk |= rowset_is_bulk(reader.meta);
    rowset_reader_close(&reader);
    return err;
}

int precommit_inputs_list(struct store *store, const struct msg_read_tablet *request,
                          struct buf *inputs, bool *is_bulk, struct tg_errmsg *msg)
{
    *is_bulk = false;
    for (uint32_t i = 0; i < request->precommit.rowset_count; i++) {
        const struct publish_rowset *rowset = &request->precommit.rowsets[i];
        const struct merge_input input = {request->version + 1, rowset->rowset};
        const int err = check_rowset(store, request->tablet, rowset, is_bulk);

        if (err == TG_NOT_FOUND)
            return fail_missing(msg);
        if (err != 0)
            return tg_fail(msg, err, "could not read tablet %lu, precommitted rowset %lu: %s",
                           request->tablet, rowset->rowset, tg_strerror(err));
        buf_append(inputs, &input, sizeof input);
    }
    return inputs->err;
}

int precommit_inputs_check(struct store *store, const struct msg_read_tablet *request,
                           struct tg_errmsg *msg)
{
    bool unused = false;

    for (uint32_t i = 0; i < request->precommit.rowset_count; i++)
        if (check_rowset(store, request->tablet, &request->precommit.rowsets[i], &unused) ==
            TG_NOT_FOUND)
            return fail_missing(msg);
    return 0;
}
