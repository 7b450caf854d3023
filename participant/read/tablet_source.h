/* SPDX-License-Identifier: Apache-2.0 */
/* Reads one tablet from the local store or a peer. A position is valid on every replica, so a read can
 * fail over midway. */
#ifndef TG_PARTICIPANT_READ_TABLET_SOURCE_H
#define TG_PARTICIPANT_READ_TABLET_SOURCE_H

#include "participant/read/table_reader.h"

struct tablet_scan;

struct tablet_source {
    const struct table_reader_context *context;
    const struct msg_read_point_reply *point;
    const struct read_point_tablet *tablet;
    struct msg_read_tablet message; /* holds the position; borrows columns and schema */
    const atomic_bool *stop;        /* may be NULL */
    struct unresponsive_nodes *unresponsive;
    struct read_stats *stats; /* may be NULL */
    uint64_t examined_max;
    bool begun;
    bool has_alternative; /* another replica has yet to be tried */
    bool awaits_bind;     /* in the last round, a replica lacked a version that is not published */
    uint8_t replica;      /* index in tablet->replicas being read */
    struct tablet_scan *cursor;    /* open while the replica is this node */
    struct block_decoder *decoder; /* created on first use */
    bool done;
};

/* columns overrides read->columns. All arguments must outlive the source. Performs no I/O. Returns
 * 0 or TG_NOMEM; the source must be closed in either case. */
int tablet_source_open(struct tablet_source *source, const struct table_reader_context *context,
                       const struct table_read *read, const struct read_point_tablet *tablet,
                       const uint32_t *columns, uint32_t column_count,
                       struct unresponsive_nodes *unresponsive);
void tablet_source_close(struct tablet_source *source);
/* Frees the cursor and the decoder. The next call resumes from the position. */
void tablet_source_suspend(struct tablet_source *source);
/* Replaces out with up to max rows; *rows is 0 at the end. Waits up to TABLE_READER_BIND_MS for a replica
 * to get an unpublished version, unless the context has no peers. Errors: TG_UNREACHABLE (no replica could
 * serve it), TG_CORRUPT (from the last replica tried), TG_EXPIRED (from any), TG_CANCELED, or one that failover cannot
 * fix, such as TG_INVALID or TG_NOMEM. */
int tablet_source_next(struct tablet_source *source, uint32_t max, struct vector *out,
                       struct vector *versions, uint32_t *rows, struct tg_errmsg *msg);

#endif
