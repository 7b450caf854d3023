/* SPDX-License-Identifier: Apache-2.0 */
/* The store's keys and values; see also "LMDB layout" in docs/internals/formats.md. Ids in keys are
 * big-endian so that they sort numerically; numbers in values are little-endian. Each value starts
 * with a format byte and a checksum over key and value. (A rowset's checksum covers only its
 * header; metadata and content have their own.) Decoders return TG_CORRUPT on any mismatch.
 *
 *   environment meta
 *     meta     "format"                          → 4 bytes
 *              "identity"                        → struct store_identity
 *              "intent-log"                      → a record: the position to replay from
 *              "log_point"                       → a record: struct log_points
 *     tablet   │ tablet 8 │                      → struct tablet_value
 *     staged   │ txn 8 │ rowset 8 │ tablet 8 │   → struct staged_value; deleted when bound
 *     rowset   │ tablet 8 │ rowset 8 │           → struct rowset_value; sealed rowsets only
 *     version  │ tablet 8 │ version 8 │          → struct version_values, up to that version
 *     external │ tablet 8 │ version 8 │          → one version, for an ENTRY_EXTERNAL (pack.h)
 *     checkpoint │ tablet 8 │                    → a record (pack_store.h)
 *     pack     │ tablet 8 │ series 8 │ last version 8 │ offset 8 │ → a chunk of a pack
 *     run      │ tablet 8 │ part 8 │             → struct rowset_value; empty while unfinished
 *     manifest │ tablet 8 │                      → a record (tablet/manifest.h)
 *     summary  │ tablet 8 │ rowset 8 │ fingerprint 8 │ block 8 │ → a record (index/block_summary.h)
 *     shared   │ rowset 8 │                      → a record (shared_store.h), as are:
 *     shared_block │ table 8 │ 0 8 │ rowset 8 │  → a shared block that is not packed
 *                  │ table 8 │ last version 8 │ id 8 │ → the rowset ids in a pack of them
 *     shared_pack  │ table 8 │ last version 8 │ id 8 │ offset 8 │ → a chunk of that pack
 *   environments blocks-64k and blocks-256k
 *     block    │ tablet 8 │ rowset 8 │ offset 8 │→ content starting at that offset
 *
 * A bound rowset has no staged record, so `staged` lists exactly the rowsets that may be dropped
 * with their transaction. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_STORE_KEYS_H
#define TG_PARTICIPANT_STORAGE_STORE_STORE_KEYS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/checksum.h"
#include "common/proto/msg_publish.h"
#include "common/types/ids.h"
#include "participant/storage/store/store.h"

enum {
    STORE_FORMAT = 6,         /* stored under meta "format" */
    STORE_FORMAT_LEVEL_1 = 5, /* of earlier releases, until they learned of feature level 2 */
    STORE_KEY_MAX = 32,
    EXTENT_64K_BYTES = 65520,   /* 16 pages minus LMDB's 16-byte header */
    EXTENT_256K_BYTES = 262128, /* 64 pages minus the header */
    STORE_PARTITION = 1         /* stored in every tablet_value; nothing depends on it */
};

struct store_key {
    uint8_t bytes[STORE_KEY_MAX];
    size_t len;
};
static inline struct slice store_key_slice(const struct store_key *key)
{
    return slice_of(key->bytes, key->len);
}

void store_key_tablet(struct store_key *key, tablet_id tablet);
void store_key_staged(struct store_key *key, txn_id txn, rowset_id rowset, tablet_id tablet);
void store_key_rowset(struct store_key *key, tablet_id tablet, rowset_id rowset);
void store_key_version(struct store_key *key, tablet_id tablet, version_t version);
void store_key_block(struct store_key *key, tablet_id tablet, rowset_id rowset, uint64_t offset);
void store_key_pack(struct store_key *key, tablet_id tablet, uint64_t series, version_t last,
                    uint64_t offset);

/* Splits a key into `count` numbers. Returns TG_CORRUPT if its length does not match. */
int store_key_parse(struct slice key, uint32_t count, uint64_t *numbers);

enum tablet_status { TABLET_LIVE = 1, TABLET_DROPPING = 2 };
struct tablet_value {
    uint8_t state; /* enum tablet_status */
    table_id table;
    uint64_t partition;
    uint32_t schema;
    version_t last; /* the last bound version */
};
void tablet_value_encode(struct slice key, const struct tablet_value *value, struct buf *out);
int tablet_value_decode(struct slice key, struct slice bytes, struct tablet_value *value);

enum staged_state {
    STAGED_OPEN = 1,    /* being written, or left over from a crash */
    STAGED_SEALED = 2,  /* complete; has a rowset record */
    STAGED_DROPPING = 3 /* its transaction is dead; extents are being deleted */
};
struct staged_value {
    uint8_t state; /* enum staged_state */
    bool extents;  /* has data in the block environments */
    table_id table;
    struct digest digest; /* set if STAGED_SEALED */
    uint64_t bytes;       /* set if STAGED_SEALED */
};
void staged_value_encode(struct slice key, const struct staged_value *value, struct buf *out);
int staged_value_decode(struct slice key, struct slice bytes, struct staged_value *value);

/* A sealed rowset: its metadata (rowset_meta_encode) and, if small, its content. */
struct rowset_value {
    bool is_inline;
    txn_id txn;
    /* The content's digest, duplicated here so that reading it needs no metadata decoding. */
    struct digest digest;
    struct slice meta;
    struct slice content; /* set if is_inline */
};
void rowset_value_encode(struct slice key, const struct rowset_value *value, struct buf *out);
/* Verifies the header and the metadata. The slices point into `bytes`. */
int rowset_value_decode(struct slice key, struct slice bytes, struct rowset_value *value);
/* Like rowset_value_decode, but verifies only the header. */
int rowset_value_peek(struct slice key, struct slice bytes, struct rowset_value *value);

/* A bound version. */
struct version_value {
    version_t version; /* from the key; used only with batches and version_values */
    bool replace;
    version_t parent;
    version_t prev;
    txn_id txn;
    table_id table;
    uint64_t bound_us; /* local wall clock at the bind; informational */
    uint64_t bytes;    /* of the rowsets */
    uint32_t rowset_count;
    const uint8_t *rowsets; /* set by decoding; read with version_value_rowset */
};
/* `rowsets` has value->rowset_count items. */
void version_value_encode(struct slice key, const struct version_value *value,
                          const struct publish_rowset *rowsets, struct buf *out);
/* Decodes the record of one version. A batch is TG_CORRUPT; version_values_decode reads both. */
int version_value_decode(struct slice key, struct slice bytes, struct version_value *value);
void version_value_rowset(const struct version_value *value, uint32_t index,
                          struct publish_rowset *rowset);

/* Builds a record of consecutive versions, each of which adds one rowset (version_batch.h). Starts
 * zeroed. */
enum { VERSION_BATCH_MAX = 64, VERSION_ROWSET_BYTES = 8 + 16 };
struct version_batch {
    uint32_t count;
    version_t last;
    txn_id txn; /* `txn` and `rowset` are those of the last version */
    rowset_id rowset;
    struct buf bytes;
};
void version_batch_add(struct version_batch *batch, const struct version_value *value,
                       const struct publish_rowset *rowset);
/* Completes batch->bytes. */
void version_batch_finish(struct slice key, struct version_batch *batch);

/* The versions in a batch or in a single version's record, ascending. The rowsets of a batch are
 * copied; those of any other record point into `bytes`. */
struct version_values {
    uint32_t count; /* 0 after an error */
    struct version_value items[VERSION_BATCH_MAX];
    uint8_t rowsets[VERSION_BATCH_MAX][VERSION_ROWSET_BYTES];
};
int version_values_decode(struct slice key, struct slice bytes, struct version_values *values);

/* Wraps an encoded record. The decoded slice points into `bytes`. */
void record_value_encode(struct slice key, struct slice record, struct buf *out);
int record_value_decode(struct slice key, struct slice bytes, struct slice *record);

void identity_value_encode(struct slice key, const struct store_identity *value, struct buf *out);
int identity_value_decode(struct slice key, struct slice bytes, struct store_identity *value);

#endif
