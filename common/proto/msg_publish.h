/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_PUBLISH: binds staged rowsets to versions. Binding alone makes nothing readable (rule 2: only
 * the log makes a version visible).
 *
 * MSG_ANNOUNCE has the same fields. The receiver only keeps the binds in
 * memory for reads (pending_binds.h), and responds at once, without statuses. */
#ifndef TG_COMMON_PROTO_MSG_PUBLISH_H
#define TG_COMMON_PROTO_MSG_PUBLISH_H

#include "common/base/checksum.h"
#include "common/proto/log_point.h"
#include "common/proto/message.h"
#include "common/types/ids.h"

enum {
    PUBLISH_BINDS_MAX = 16384,
    PUBLISH_ROWSETS_MAX = 65536, /* per message, enforced by the sender */
    /* Upper bound on the encoded size, which must fit in one frame. */
    PUBLISH_BYTES_MAX = PUBLISH_BINDS_MAX * 76 + PUBLISH_ROWSETS_MAX * 28 + 64
};

#define PUBLISH_ROWSET_FIELDS(F) \
    F(UINT(rowset_id), rowset)   \
    F(RAW(struct digest), digest)
RECORD_DECLARE(publish_rowset, PUBLISH_ROWSET_FIELDS);

/* One tablet's part of one version. */
#define PUBLISH_BIND_FIELDS(F)                                                                     \
    F(UINT(tablet_id), tablet)                                                                     \
    F(UINT(table_id), table)                                                                       \
    F(UINT(version_t), version)                                                                    \
    /* Previous version that wrote this tablet, or 0 (rule 1: version gaps are detected). */       \
    F(UINT(version_t), prev)                                                                       \
    F(UINT(txn_id), txn)                                                                           \
    F(BOOL, replace) /* TRUNCATE: hides all earlier versions */                                    \
    /* In ascending id order, so the newest load is last. */                                       \
    F(LIST(RECORD(publish_rowset), rowset_count, LOADS_PER_TXN_MAX), rowsets)                      \
    /* The table's published version when the bind was sent; 0 if unknown. Not stored. */          \
    F(ADDED(UINT(version_t)), visible)                                                             \
    /* Of the rowsets' content. Set by the participant when it binds them. */                      \
    F(ADDED(UINT(uint64_t)), bytes)                                                                \
    /* With `replace` and no rowsets: a restore. The tablet has the rows of this version again. */ \
    F(ADDED(UINT(version_t)), parent)
RECORD_DECLARE(publish_bind, PUBLISH_BIND_FIELDS);

/* Binds are applied in order, in one storage transaction. Fails with TG_FENCED unless node and
 * epoch are the receiver's.
 *
 * `binds` is a LIST of up to PUBLISH_BINDS_MAX. Adjacent binds may point to the same rowsets. If
 * `compact` is set, those that differ only in `tablet` and `prev` are
 * encoded as a few bytes each. */
extern const struct record_hooks publish_binds_hooks;
#define MSG_PUBLISH_FIELDS(F)                                      \
    F(UINT(node_id), node)                                         \
    F(UINT(uint64_t), epoch)                                       \
    F(COMPUTED(struct publish_bind *, publish_binds_hooks), binds) \
    F(ADDED(RECORD(log_point)), applied)
MESSAGE_DECLARE_WITH(msg_publish, MSG_PUBLISH_FIELDS, uint32_t bind_count; bool compact;);

enum publish_status {
    PUBLISH_BOUND = 0,   /* durably bound, now or earlier */
    PUBLISH_LAGGING = 1, /* the replica's last bound version is not prev */
    PUBLISH_MISSING = 2, /* a rowset is missing or unsealed */
    PUBLISH_DIGEST = 3,  /* a rowset's digest does not match */
    PUBLISH_FAILED = 4   /* storage error; retry */
};

/* One enum publish_status per bind. */
#define MSG_PUBLISH_REPLY_FIELDS(F)                                              \
    F(LIST(RANGE(uint8_t, 0, PUBLISH_FAILED), count, PUBLISH_BINDS_MAX), status) \
    F(ADDED(RECORD(log_points)), seen) /* only if there were no binds */
MESSAGE_DECLARE(msg_publish_reply, MSG_PUBLISH_REPLY_FIELDS);

#endif
