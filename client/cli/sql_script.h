/* SPDX-License-Identifier: Apache-2.0 */
/* Splits text into statements at ; and \G outside quotes and comments, by the rules of sql_lexer.h.
 * Unlike the lexer, it can resume when more lines arrive, and it takes a versioned comment of any
 * version as one token. */
#ifndef TG_CLIENT_CLI_SQL_SCRIPT_H
#define TG_CLIENT_CLI_SQL_SCRIPT_H

#include "common/base/buf.h"

/* Starts zeroed. The caller closes `statement`. */
struct sql_script {
    struct buf statement; /* from its first token */
    unsigned lines;       /* line ends seen */
    unsigned first_line;  /* of the statement, from 1 */
    char inside;          /* the open quote, '#' or '*' in a comment, else 0 */
    bool vertical;        /* the statement that was found last ends with \G */
};

/* Consumes *text, which consists of whole lines, up to the end of a statement. Returns true if it found
 * one; the caller then clears `statement`. */
bool sql_script_next(struct sql_script *script, const char **text);

#endif
