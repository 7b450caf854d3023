/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a load is cheap enough to be parsed and encoded on the event loop. The limits
 * keep the most expensive one to a few milliseconds. Pure. */
#ifndef TG_PARTICIPANT_INGEST_SMALL_LOAD_H
#define TG_PARTICIPANT_INGEST_SMALL_LOAD_H

#include "common/proto/load_size.h"
#include "common/proto/msg_txn.h"
#include "formats/text/load_options.h"

enum {
    SMALL_LOAD_COLUMNS = 256,           /* of the table, and of the header `columns` */
    SMALL_LOAD_PLAN_ENTRIES = 1024,     /* tablets and partition ranges */
    SMALL_LOAD_ROWS = 2048,             /* lines and objects, valid or not */
    SMALL_LOAD_ROWS_BYTES = 256 * 1024, /* that widths and defaults can add to the body */
    SMALL_LOAD_BLOCK_COLUMNS = 1024     /* blocks times columns */
};

/* Whether the load is within the limits that can be checked before its body arrives. `bytes` is the
 * body's length, or 0 if that is unknown. */
bool small_load_qualifies(const struct load_options *options,
                          const struct msg_txn_begin_reply *plan, uint64_t bytes);
/* Whether a load that passed small_load_qualifies is also within the limits that depend on its
 * number of rows. */
bool small_load_fits(const struct load_options *options, const struct msg_txn_begin_reply *plan,
                     struct slice body);
/* The most tablets that may get a block of their own. Only the router can tell whether they share
 * one. */
uint32_t small_load_blocks_max(const struct schema *schema);

#endif
