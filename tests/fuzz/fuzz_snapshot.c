/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes arbitrary bytes as a snapshot; an accepted one must survive a round trip. If the first
 * byte is 'f', the input includes the file header and checksum. */
#include <stdint.h>

#include "common/base/check.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/machine/snapshot/snapshot.h"
#include "coordinator/machine/state/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_again(const struct state *state)
{
    struct buf bytes = BUF_INIT;
    struct state again;
    uint64_t index = 0;
    TG_CHECK(raft_fsm_encode_snapshot(state, 7, &bytes) == 0);
    state_init(&again);
    const int err = raft_fsm_decode_snapshot(buf_slice(&bytes), &again, &index, NULL);
    const bool has_retired_level =
        state_is_formed(state) && state->feature_level < FEATURE_LEVEL_MIN;
    if (has_retired_level) /* its records decode, but no coordinator may start from it */
        TG_CHECK(err == TG_UNSUPPORTED);
    else
        TG_CHECK(err == 0 && index == 7 && state_hash(&again) == state_hash(state));
    state_close(&again);
    buf_close(&bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct state state;
    struct tg_errmsg msg;
    uint64_t index;
    if (size == 0)
        return 0;
    state_init(&state);
    struct slice bytes = slice_of(data + 1, size - 1);
    int err = data[0] == 'f' ? raft_fsm_decode_snapshot(bytes, &state, &index, &msg)
                             : state_decode(&state, bytes, &msg);
    if (err == 0)
        check_again(&state);
    state_close(&state);
    return 0;
}
