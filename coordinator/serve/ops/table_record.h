/* SPDX-License-Identifier: Apache-2.0 */
/* A table's definition in a backup: the command that creates it, in Base64. ALTER TABLE and earlier
 * releases can make definitions that the parser of CREATE TABLE would refuse or change. */
#ifndef TG_COORDINATOR_SERVE_OPS_TABLE_RECORD_H
#define TG_COORDINATOR_SERVE_OPS_TABLE_RECORD_H

#include "coordinator/machine/apply/command.h"

/* Appends the record, which has no database, replication or dynamic partitioning. Returns the
 * feature level that the definition needs. */
uint32_t table_record_print(const struct table *table, struct buf *out);
/* Fills a zeroed command, which the caller always closes. A space and a partition_map in Base64 may follow a
 * record without partitions. Errors: TG_INVALID. */
int table_record_parse(struct slice text, struct command *command, struct tg_errmsg *msg);

#endif
