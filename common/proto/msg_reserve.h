/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_RESERVE: a statement asks the leader to hold back other commits to some partitions (rule 31:
 * a reservation only delays). The request is idempotent. The sender repeats it until it is
 * granted. */
#ifndef TG_COMMON_PROTO_MSG_RESERVE_H
#define TG_COMMON_PROTO_MSG_RESERVE_H

#include "common/catalog/read_set.h"
#include "common/proto/message.h"

enum {
    RESERVATION_MS_MAX =
        20000,             /* well below the 30 s in which a coordinator responds to a commit */
    RESERVE_WAIT_MS = 1000 /* the leader waits this long for the turn, and then for a publish */
};

#define MSG_RESERVE_FIELDS(F)                                                              \
    F(UINT(uint64_t), id) /* random */                                                     \
    F(BOOL, release)      /* ends or withdraws it; needs only the id */                    \
    F(UINT(node_id), node)                                                                 \
    F(CHARS(NAME_BYTES), user)                                                             \
    F(CHARS(LABEL_BYTES), label) /* of the transaction that may commit */                  \
    F(UINT(table_id), table)                                                               \
    F(LIST(UINT(partition_id), partition_count, PARTITIONS_MAX),                           \
      partitions) /* ascending; none for all */                                            \
    F(RANGE(uint32_t, 0, RESERVATION_MS_MAX), duration_ms)                                 \
    /* If it has tables, the checked ones replace `table` and `partitions`. With only a */ \
    /* fingerprint, those of the transaction's earlier attempts do. */                     \
    F(ADDED(RECORD(read_set)), reads)
MESSAGE_DECLARE(msg_reserve, MSG_RESERVE_FIELDS);

/* Fails with TG_LIMIT if too many statements wait, or TG_NOT_FOUND if a fingerprint needs none. */
#define MSG_RESERVE_REPLY_FIELDS(F) F(BOOL, granted)
MESSAGE_DECLARE(msg_reserve_reply, MSG_RESERVE_REPLY_FIELDS);

#endif
