/* SPDX-License-Identifier: Apache-2.0 */
/* A retention record says which versions of a table must remain readable. The leader issues records,
 * and replicas delete by them. A later record keeps a subset of what an earlier one keeps, so acting
 * on an old record is always safe. The zero record keeps everything. All functions are pure. */
#ifndef TG_COMMON_CATALOG_RETENTION_H
#define TG_COMMON_CATALOG_RETENTION_H

#include "common/codec/record.h"
#include "common/types/ids.h"

enum { RETENTION_KEPT_MAX = 1024 };

#define RETENTION_FIELDS(F)                                                               \
    F(UINT(uint64_t), seq) /* increases with each record of a table */                    \
    /* Versions >= horizon are readable, and so are the changes after any of them. */     \
    F(UINT(version_t), horizon)                                                           \
    /* Other readable versions: strictly ascending, below the horizon. Owned. */          \
    F(LIST(UINT(version_t), kept_count, RETENTION_KEPT_MAX), kept)                        \
    /* A bitmap, by id, of the dropped columns that none of those versions has. Owned. */ \
    F(ADDED(BUF(COLUMN_IDS_MAX / 8)), expired_columns)
RECORD_DECLARE(retention, RETENTION_FIELDS);

/* The first version at or after `from` that is kept. */
version_t retention_next(const struct retention *retention, version_t from);
/* The last version at or before `to` that is kept; 0 if there is none. */
version_t retention_previous(const struct retention *retention, version_t to);
/* The number of kept versions below `end`. */
uint64_t retention_rank(const struct retention *retention, version_t end);
bool retention_keeps(const struct retention *retention, version_t version);
/* Whether any version in [from, to] is kept. Both ends are included; false if from > to. */
bool retention_keeps_any(const struct retention *retention, version_t from, version_t to);
bool retention_keeps_column(const struct retention *retention, uint32_t id);
uint32_t retention_count_expired_columns(const struct retention *retention);
/* Whether `earlier` keeps every version and every change that `later` keeps. Ignores seq. */
bool retention_is_subset(const struct retention *later, const struct retention *earlier);

/* Make a record keep a version, or that version and all later ones. `kept` must have room for
 * RETENTION_KEPT_MAX versions; when it is full, the horizon is lowered instead. */
void retention_add(struct retention *record, version_t version);
void retention_add_onward(struct retention *record, version_t version);

/* Copies into uninitialized memory. Returns 0, or TG_NOMEM and the zero record. */
int retention_copy(struct retention *to, const struct retention *from);
/* Leaves the zero record. */
void retention_close(struct retention *retention);

/* A hold whose name starts with this is shared by the scan plans of a period of time. It never moves
 * to a later version, and is expected to expire. */
#define SCAN_HOLD_PREFIX "scan:"
bool hold_is_for_scans(const char *name);

/* Fails with CAUSE_HISTORY_EXPIRED. Appends " the earliest version is N" to the text. */
int retention_fail_expired(struct tg_errmsg *msg, version_t earliest, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
