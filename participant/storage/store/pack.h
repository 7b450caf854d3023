/* SPDX-License-Identifier: Apache-2.0 */
/* A pack is a sequence of changelog entries in one checksummed zstd frame, on disk and between
 * replicas. See "Packs" in docs/internals/formats.md. No I/O. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_PACK_H
#define TG_PARTICIPANT_STORAGE_STORE_PACK_H

#include "common/catalog/rowset.h"
#include "common/proto/msg_publish.h"

enum {
    PACK_TARGET_BYTES = 256 * 1024,   /* uncompressed; the entry that exceeds it is the last */
    PACK_BYTES_MAX = 4 * 1024 * 1024, /* compressed or not */
    PACK_ENTRIES_MAX = 1024
};

/* Where the rowsets of a packed entry are. */
enum entry_kind {
    ENTRY_EMBEDDED, /* in the pack */
    ENTRY_EXTERNAL, /* where the load wrote them, since they are too large to gain from packing */
    /* Like ENTRY_EXTERNAL, but reads may use them, so the version map keeps the entry. */
    ENTRY_RESIDENT
};

#define PACK_ROWSET_FIELDS(F)                             \
    F(BUF(PACK_BYTES_MAX), meta) /* rowset_meta_encode */ \
    F(BUF(PACK_BYTES_MAX), content)
RECORD_DECLARE(pack_rowset, PACK_ROWSET_FIELDS);

/* A stored pack leaves shared rowsets empty (shared_store.h). An exported one has them in full. */
static inline bool pack_rowset_is_shared(const struct pack_rowset *rowset)
{
    return rowset->meta.len == 0;
}

#define PACK_ENTRY_FIELDS(F)                           \
    F(RECORD(publish_bind), bind)                      \
    F(RANGE(enum entry_kind, 0, ENTRY_RESIDENT), kind) \
    F(LIST(RECORD(pack_rowset), embedded_count, LOADS_PER_TXN_MAX), embedded)
RECORD_DECLARE(pack_entry, PACK_ENTRY_FIELDS);

/* The entries are the consecutive successors of `prev`. The exception is an exported pack with
 * `trimmed` set, which lists resident entries, if any, up to that version. */
#define PACK_FIELDS(F)                                                                  \
    F(UINT(version_t), prev)     /* with `trimmed`: the last version up to `trimmed` */ \
    F(RAW(struct digest), chain) /* up to prev */                                       \
    F(UINT(version_t), trimmed)                                                         \
    F(LIST(RECORD(pack_entry), count, PACK_ENTRIES_MAX), entries)
RECORD_DECLARE(pack, PACK_FIELDS);

/* Appends the frame. Returns 0, TG_NOMEM, TG_LIMIT, or TG_INVALID if it would not decode. */
int pack_encode(const struct pack *pack, struct buf *out);
/* Returns 0, TG_CORRUPT or TG_NOMEM. On error the pack is empty. */
int pack_decode(struct slice bytes, struct pack *pack);
void pack_close(struct pack *pack);
/* Like pack_encode and pack_decode, for any record. */
int frame_encode(record_type *type, const void *record, struct buf *out);
int frame_decode(record_type *type, struct slice bytes, void *record);

/* The end of the range of versions that the pack describes; 0 if it is empty. */
version_t pack_last(const struct pack *pack);
/* The first entry above `after`, or NULL. */
const struct pack_entry *pack_next(const struct pack *pack, version_t after);
/* Returns the last version up to `version`, which is at least pack->prev, and sets its chain. */
version_t pack_chain(const struct pack *pack, version_t version, struct digest *chain);

#endif
