/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_REPLICATE: rowset data and seals, from the loading node to a replica. The pieces of a rowset
 * arrive in offset order on one connection. Acknowledging a seal means that the whole rowset is
 * durable and matches its counts and digest (rule 6: seals are atomic). */
#ifndef TG_COMMON_PROTO_MSG_REPLICATE_H
#define TG_COMMON_PROTO_MSG_REPLICATE_H

#include "common/catalog/rowset.h"
#include "common/proto/log_point.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

enum { REPLICATE_PIECES_MAX = 4096, REPLICATE_SEALS_MAX = 4096 };

/* The bytes of all pieces are concatenated in the payload. */
#define REPLICATE_PIECE_FIELDS(F)                                    \
    F(UINT(tablet_id), tablet)                                       \
    F(RANGE(uint64_t, 0, INT64_MAX), offset) /* within the rowset */ \
    F(UINT(uint32_t), len)
RECORD_DECLARE(replicate_piece, REPLICATE_PIECE_FIELDS);

/* Errors: TG_NOSPACE, TG_DIGEST (the data does not match a seal), TG_STALE (a gap in the offsets),
 * TG_REFUSED (the transaction is known to be aborted).
 *
 * A shared rowset is its message's only seal. It is sealed for `tablets`, which start with
 * the seal's and are in the order of its ranges, or only for the seal's if there are none. */
#define MSG_REPLICATE_FIELDS(F)                                                 \
    F(UINT(node_id), sender)                                                    \
    F(UINT(uint64_t), sender_epoch)                                             \
    F(UINT(node_id), receiver)                                                  \
    F(UINT(txn_id), txn)                                                        \
    F(UINT(rowset_id), rowset)                                                  \
    F(UINT(table_id), table)                                                    \
    F(LIST(RECORD(replicate_piece), piece_count, REPLICATE_PIECES_MAX), pieces) \
    F(LIST(RECORD(rowset_meta), seal_count, REPLICATE_SEALS_MAX), seals)        \
    F(ADDED(LIST(UINT(tablet_id), tablet_count, ROWSET_RANGES_MAX)), tablets)   \
    F(ADDED(RECORD(log_point)), seen) /* the sender's; its log has issued the ids */
MESSAGE_DECLARE(msg_replicate, MSG_REPLICATE_FIELDS);

#endif
