/* SPDX-License-Identifier: Apache-2.0 */
/* MSG_PROCESS_LIST and MSG_PROCESS_KILL: a coordinator lists or ends the requests that are running on a
 * participant. */
#ifndef TG_COMMON_PROTO_MSG_PROCESS_H
#define TG_COMMON_PROTO_MSG_PROCESS_H

#include "common/proto/message.h"
#include "common/types/ids.h"

enum { PROCESSES_LISTED_MAX = 10000, PROCESS_INFO_BYTES = 256 };

/* The coordinator has checked that `actor` may see and end all that the filter selects. */
#define MSG_PROCESS_FIELDS(F)                                           \
    F(CHARS(NAME_BYTES), actor)                                         \
    F(CHARS(NAME_BYTES), user)                         /* "" for all */ \
    F(UINT(uint64_t), id)                              /* 0 for all */  \
    F(RANGE(uint32_t, 0, PROCESSES_LISTED_MAX), limit) /* of a listing */
MESSAGE_DECLARE(msg_process, MSG_PROCESS_FIELDS);

#define PROCESS_ROW_FIELDS(F)     \
    F(UINT(uint64_t), id)         \
    F(CHARS(NAME_BYTES), user)    \
    F(CHARS(NAME_BYTES), host)    \
    F(CHARS(NAME_BYTES), db)      \
    F(CHARS(NAME_BYTES), command) \
    F(UINT(uint64_t), elapsed_ms) \
    F(CHARS(NAME_BYTES), state)   \
    F(CHARS(PROCESS_INFO_BYTES), info)
RECORD_DECLARE(process_row, PROCESS_ROW_FIELDS);

#define MSG_PROCESS_REPLY_FIELDS(F)                          \
    F(UINT(uint32_t), selected)                              \
    /* Of a listing: the oldest of the selected requests. */ \
    F(LIST(RECORD(process_row), row_count, PROCESSES_LISTED_MAX), rows)
MESSAGE_DECLARE(msg_process_reply, MSG_PROCESS_REPLY_FIELDS);

#endif
