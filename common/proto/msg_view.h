/* SPDX-License-Identifier: Apache-2.0 */
/* The definition of a view, as the catalog stores it and as the leader responds to QUERY_VIEW. */
#ifndef TG_COMMON_PROTO_MSG_VIEW_H
#define TG_COMMON_PROTO_MSG_VIEW_H

#include "common/catalog/schema.h"
#include "common/proto/msg_sql.h"

enum { VIEW_QUERY_MAX = 64 * 1024, VIEW_COMMENT_MAX = 2048 };

#define VIEW_DEF_FIELDS(F)                                                                    \
    F(CHARS(NAME_BYTES), name)                                                                \
    /* Without *. Names without a database are in the view's, whatever that is called now. */ \
    F(BUF(VIEW_QUERY_MAX), query)                                                             \
    /* The types are those at creation; a SELECT derives them again. */                       \
    F(LIST(RECORD(sql_column), column_count, COLUMNS_MAX), columns)                           \
    F(TEXT(VIEW_COMMENT_MAX), comment)                                                        \
    F(CHARS(NAME_BYTES), definer)
RECORD_DECLARE(view_def, VIEW_DEF_FIELDS);

enum view_mode { VIEW_CREATE, VIEW_CREATE_IF_MISSING, VIEW_REPLACE, VIEW_ALTER };

#endif
