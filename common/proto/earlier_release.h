/* SPDX-License-Identifier: Apache-2.0 */
/* The way from a cluster below FEATURE_LEVEL_MIN to this release. See "Earlier releases" in
 * docs/operate/upgrading.md. */
#ifndef TG_COMMON_PROTO_EARLIER_RELEASE_H
#define TG_COMMON_PROTO_EARLIER_RELEASE_H

#include <assert.h>
#include <stdint.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/proto/feature.h"

static_assert(FEATURE_LEVEL_MIN == 4, "every release must open the data of 0.4.0");

/* The release that opens data of `level`, which this one refuses, and raises it to the next. */
static inline const char *earlier_release_after(uint32_t level)
{
    static const char *const RELEASES[FEATURE_LEVEL_MIN] = {"0.2.0", "0.2.0", "0.3.0",
                                                            PREVIOUS_RELEASE};

    TG_CHECK(level < FEATURE_LEVEL_MIN);
    return RELEASES[level];
}

/* TG_UNSUPPORTED if a replay of the Raft log would start below FEATURE_LEVEL_MIN. `has_risen` says
 * that the log raises the level later. */
static inline int earlier_release_check_replay(uint32_t start, bool has_risen,
                                               struct tg_errmsg *msg)
{
    if (start >= FEATURE_LEVEL_MIN)
        return 0;
    /* 0.3.0 replays a log from level 1 once it has risen. 0.4.0 needs a start at level 3. */
    const uint32_t level = start == 1 && has_risen ? 2 : start;
    return tg_fail(msg, TG_UNSUPPORTED,
                   "the Raft log would be replayed from feature level %u, but this release needs "
                   "level %d; run release %s next, and then each later one; see \"Earlier "
                   "releases\" in docs/operate/upgrading.md",
                   start, FEATURE_LEVEL_MIN, earlier_release_after(level));
}

#endif
