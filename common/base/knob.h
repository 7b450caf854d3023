/* SPDX-License-Identifier: Apache-2.0 */
/* Knobs: the internal sizes above which the code takes another path.
 *
 * Most tests are too small to reach such a size, so the other path would go untested. The simulator
 * and the model tests therefore draw small values from their seed, as FoundationDB does (Zhou et al.,
 * SIGMOD 2021, section 4). Knobs are not options for users.
 *
 * The usual value stays a constant of its module, which reads it through KNOB:
 *
 *     enum { WHOLE_POINT_TABLETS = 128 };
 *     if (table->tablet_count > KNOB(WHOLE_POINT_TABLETS))
 *
 * A knob changes how a result is produced, never the result, and may differ between nodes and restarts.
 * So a limit that refuses a request, a size in a stored format and anything that state_apply reads
 * cannot be one. The sizes that start compaction, archiving and snapshots are options instead. */
#ifndef TG_COMMON_BASE_KNOB_H
#define TG_COMMON_BASE_KNOB_H

#include <stdint.h>

/* X(constant, lowest, highest of the small values), and what happens above the size. */
#define KNOB_LIST(X)                                                                        \
    /* Coordinators */                                                                      \
    X(WHOLE_POINT_TABLETS, 1, 4)    /* a read lists only the partitions that it needs */    \
    X(FULL_PLAN_TABLETS, 1, 4)      /* a load asks for partitions as it meets them */       \
    X(RECENT_VERSIONS, 1, 4)        /* such a plan leaves out an idle partition */          \
    X(VERSIONS_PER_TABLE_MAX, 1, 4) /* the feed of a database takes another page */         \
    X(SNAPSHOT_LOOP_BYTES, 1, 4)    /* a child process encodes the snapshot */              \
    X(BATCH_WORK_MAX, 1, 64)        /* commands take another log entry */                   \
    X(PUBLISH_BATCH_TXNS, 1, 4)     /* binds are sent without delay */                      \
    X(PUBLISH_VISIBLE_MAX, 2, 8)    /* publishing takes another command */                  \
    X(GROUP_ROWS_PER_READ, 1, 4)    /* a search reads the archive again */                  \
    X(TIMES_KEPT, 1, 4)             /* the times of versions come from the archive */       \
    X(ROUND_TABLETS, 4, 16)         /* clean continues in another round */                  \
    X(TURN_TABLES, 1, 4)            /* a listing continues in another turn */               \
    /* Loads and statements */                                                              \
    X(SMALL_LOAD_BODY_BYTES, 1, 256)       /* a load leaves the event loop */               \
    X(MEMTABLE_ROWS_MAX, 4, 1024)          /* a rowset gets another segment */              \
    X(HELPER_BYTES_MIN, 1, 1024)           /* a helper thread sorts */                      \
    X(INSERTION_ROWS_MAX, 1, 8)            /* rows are sorted by radix */                   \
    X(REPLICATOR_MESSAGE_BYTES, 128, 4096) /* rows take another message */                  \
    X(SMALL_WRITE_BYTES, 1, 256)           /* a statement streams its rows to a load */     \
    X(COLLECTED_BYTES_MAX, 1, 256)         /* a transaction loads rows before its commit */ \
    X(REVERT_CHUNK_BYTES, 64, 1024)        /* a revert takes another chunk */               \
    X(SQL_BATCH_ROWS, 1, 8)                /* a statement takes another batch */            \
    X(RESULT_CHUNK_BYTES, 16, 1024)        /* a result takes another response */            \
    X(SQL_SHORT_LIST_MAX, 2, 4)            /* a hash set evaluates constants */             \
    X(LIST_CHUNK_VALUES, 1, 4)             /* a list is converted in pieces */              \
    X(UNBOUNDED_SORT_ROWS, 1, 8)           /* a sort with a limit finds a bound first */    \
    X(BOUND_CHUNK_ROWS, 1, 4)              /* that search keeps another value */            \
    X(FIRST_PART_BYTES, 1, 4) /* the command leaves the rest of a file to the server */     \
    /* Reads */                                                                             \
    X(RANGES_BYTES_MAX, 1, 64)          /* the ranges of a condition become one */          \
    X(PRODUCT_RANGES_MAX, 1, 4)         /* ranges ignore further columns */                 \
    X(MEMBER_RANGES_MAX, 1, 4)          /* a range spans several constants */               \
    X(SENT_NODES_MAX, 1, 16)            /* the reader applies a condition itself */         \
    X(POINT_CACHE_POINT_BYTES, 1, 1024) /* a read point is not reused */                    \
    X(SMALL_READ_ROWS, 1, 16)           /* a read moves to other threads */                 \
    X(LOOKAHEAD_ROWS, 1, 8)             /* a feed looks ahead again */                      \
    X(FIRST_BATCH_ROWS, 1, 4)           /* a comparison of versions reads more */           \
    X(REWIND_ROWS_MAX, 1, 8)            /* a comparison reads the rows of a key again */    \
    X(CALL_ROWS, 1, 64)                 /* a filtered scan returns and resumes */           \
    X(JUMP_ROWS, 1, 4)                  /* a scan asks the indexes again */                 \
    X(REJECTED_BLOCKS_MAX, 1, 4)        /* a scan evaluates a block that cannot match */    \
    X(DENSE_JUMPS, 1, 4)                /* a scan abandons the indexes */                   \
    X(CHANGES_PHASE_ROWSETS, 1, 4)      /* a read of changes opens more rowsets */          \
    X(WRITTEN_ROWSETS_MAX, 1, 4)        /* written keys come from runs */                   \
    /* Storage */                                                                           \
    X(BLOCK_ROWS, 2, 256)              /* rows take another block */                        \
    X(SAMPLE_BLOCKS, 1, 4)             /* a get decodes only a piece of a block index */    \
    X(SHORT_SPAN_ROWS, 1, 4)           /* a merge copies rows together */                   \
    X(DEFERRED_BYTES_MIN, 1, 64)       /* a nested column reaches Arrow as it is stored */  \
    X(MERGE_BLOCK_BYTES, 1, 16384)     /* a merge holds only excerpts of blocks */          \
    X(FLUSH_ROWSETS_MAX, 2, 8)         /* a flush leaves rowsets for the next */            \
    X(BATCH_ROWSET_ROWS, 1, 4)         /* a flush merges instead of sorting */              \
    X(STRETCH_BLOCKS_MIN, 1, 2)        /* a merge copies blocks without decoding them */    \
    X(WORK_ROWS_MAX, 16, 4096)         /* a merge is large; at 32 times, runs are pruned */ \
    X(PACK_TARGET_BYTES, 64, 4096)     /* versions take another pack */                     \
    X(TRIM_VERSIONS, 2, 8)             /* trimming takes another step */                    \
    X(DROP_ROWSETS, 1, 4)              /* deleting takes another transaction */             \
    X(WRITE_BLOCKS, 1, 4)              /* an index build takes another transaction */       \
    X(CLONE_LIST_VERSIONS_MAX, 2, 16)  /* a clone takes another page of versions */         \
    X(CLONE_READ_BYTES_MAX, 256, 8192) /* a clone takes another piece of data */            \
    X(SPACE_SLACK_BYTES, 1, 65536)     /* free pages return to the file system */           \
    X(SCRUB_SAVE_MS, 1, 100)           /* the scrubber stores its position */               \
    /* Exports */                                                                           \
    X(MERGE_FILES, 2, 4)           /* small files are merged */                             \
    X(REMOVED_KEYS_MAX, 1, 16)     /* a step reads the key files again */                   \
    X(SPLIT_MEMORY_BYTES, 1, 4096) /* rows are sorted by partition value on disk */         \
    X(CHECKPOINT_FILES, 1, 3)      /* a step records its files */                           \
    X(METADATA_FILES_KEPT, 2, 4)   /* the oldest metadata file is deleted */                \
    /* Encodings */                                                                         \
    X(ZSTD_BLOCK_BYTES_MIN, 1, 256) /* a block uses zstd instead of LZ4 */                  \
    X(ZSTD_COLUMN_BYTES_MIN, 1, 64) /* so does a column of such a block */                  \
    X(SPARSE_ROWS_MIN, 2, 8)        /* a column leaves out its NULLs */                     \
    X(SCALED_ROWS_MIN, 1, 8)        /* floats are stored as integers */

enum knob {
#define X(name, lowest, highest) KNOB_##name,
    KNOB_LIST(X)
#undef X
        KNOB_COUNT
};

extern uint32_t knobs_drawn[KNOB_COUNT]; /* 0 for the usual value */

static inline uint32_t knob_value(enum knob knob, uint32_t usual)
{
    return knobs_drawn[knob] != 0 && knobs_drawn[knob] < usual ? knobs_drawn[knob] : usual;
}

/* Never exceeds the constant, which can therefore still size an array. Thread-safe. */
#define KNOB(name) knob_value(KNOB_##name, name)

/* Gives about half of the knobs a small value; seed 0 restores the usual ones. Seeds 2n - 1 and 2n
 * choose opposite halves. No other thread may be running. */
void knobs_draw(uint64_t seed);
/* Draws with the seed in TIDEGATE_TEST_KNOBS, if that is set, and logs the values. */
void knobs_draw_from_environment(void);

#endif
