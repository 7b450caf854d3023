/* SPDX-License-Identifier: Apache-2.0 */
/* Serves arbitrary bytes as the archive's rows to a search for transactions. */
#include <stdint.h>

#include "common/base/check.h"
#include "coordinator/leader/archive/txn_search.h"
#include "coordinator/machine/apply/apply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct state state;
static archive_done *pending;
static void *pending_data;

static void range(struct archive_store *store, struct slice from, struct slice to, uint32_t limit,
                  archive_done *done, void *data)
{
    (void)store;
    TG_CHECK(from.len > 0 && to.len > 0 && limit > 0);
    pending = done;
    pending_data = data;
}

/* Whatever record is accepted, no command may proceed on it. */
static void on_found(void *data, int err, const char *error, const struct txn *txn)
{
    (void)data;
    TG_CHECK(err == 0 || (txn == NULL && error[0] != '\0'));
    for (; txn != NULL; txn = txn->older_label) {
        TG_CHECK(txn->older_label == NULL || txn->older_label->id < txn->id);
        for (enum command_type type = COMMAND_LOAD_START; type <= COMMAND_TXN_ABORT; type++) {
            static struct command command;
            struct apply_result result;

            command.type = type;
            TG_CHECK(state_archived_result(&state, &command, txn, &result));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct archive_store_ops ops = {.range = range};
    static char label[] = "a";
    struct archive_store store = {&ops};

    state_init(&state);
    state.next_txn = 100;
    state.feature_level = FEATURE_LEVEL_MAX;
    label_filter_add(&state.txns.evicted_labels, &(struct txn){.id = 1, .db = 1, .label = label}, 1,
                     1, false);
    for (enum txn_search_kind kind = TXN_SEARCH_ID; kind <= TXN_SEARCH_PREFIX; kind++) {
        struct txn_query query = {.kind = kind, .id = 1, .db = 1, .label = "a", .limit = 2};

        txn_search(&store, &state, &query, on_found, NULL);
        /* The second read gets the rows that the first may refer to. */
        for (size_t reads = 0; pending != NULL; reads++) {
            size_t len = reads < 2 ? size : 0;
            archive_done *done = pending;

            pending = NULL;
            done(pending_data, 0, "", slice_of(data, len));
        }
    }
    state_close(&state);
    return 0;
}
