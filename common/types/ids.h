/* SPDX-License-Identifier: Apache-2.0 */
/* Identifier types and catalog limits. Ids are assigned through the Raft log, increase, and are
 * never reused; 0 means none. Commands, rowsets and keys refer to ids rather than names, so a
 * recreated object is never mistaken for its predecessor. */
#ifndef TG_COMMON_TYPES_IDS_H
#define TG_COMMON_TYPES_IDS_H

#include <stdint.h>

#include "common/base/address.h"

typedef uint64_t db_id;
typedef uint64_t table_id;
typedef uint64_t partition_id;
typedef uint64_t tablet_id;
/* Assigned at LOAD_START and shared by all rowsets of the load, so (tablet, rowset) is unique.
 * Within a version, a larger id is a newer load. */
typedef uint64_t rowset_id;
typedef uint64_t txn_id;
typedef uint32_t node_id;   /* a participant; coordinators have their raft id */
typedef uint64_t version_t; /* per table, from 1; 0 is the newly created, empty table */

/* Hard limits of the catalog. */
enum {
    NAME_BYTES = 65,   /* database, table and column names: 64 bytes as in Doris, plus NUL */
    LABEL_BYTES = 129, /* 128 bytes plus NUL */
    COLUMNS_MAX = 1024,
    COLUMN_IDS_MAX = 16384, /* over the life of a table: ids are never reused */
    BUCKETS_MAX = 1024,     /* of a partition */
    TABLE_TABLETS_MAX = 32768,
    LOAD_TABLETS_MAX = 6000,  /* written by one load, whose report must fit in one log entry */
    TXN_TABLETS_MAX = 65536,  /* written by one transaction */
    REPLICATION_MAX = 3,      /* highest replication_num */
    REPLICAS_MAX = 4,         /* a moving tablet has one extra replica */
    NODES_MAX = 256,          /* participants; an index among them fits a byte */
    NODE_ID_MAX = 1000000000, /* highest participant id; leaves headroom to compute the next one */
    TABLES_PER_TXN_MAX = 64,  /* of SQL and jobs */
    LOADS_PER_TXN_MAX = 1024, /* otherwise each load may have its own table */
    COORDINATORS_MAX = 9      /* including those that are joining or leaving */
};

/* Begins the name of a database while a backup is restored into it. */
#define RESTORE_DB_PREFIX "__restore_"

#endif
