/* SPDX-License-Identifier: Apache-2.0 */
/* Keys whose bytes compare as their JSON values do in MySQL: null, then numbers, strings, objects,
 * arrays and booleans. Equal values, such as 1 and 1.0, have the same key, and no key is a prefix of
 * another. Keys are never stored. Pure. */
#ifndef TG_SQL_EXPR_JSON_KEY_H
#define TG_SQL_EXPR_JSON_KEY_H

#include "common/types/types.h"

enum { JSON_KEY_DEPTH_MAX = 100 /* as in MySQL */ };

/* Whether the values of the type are compared by these keys. */
static inline bool json_key_applies(struct column_type type)
{
    return type.kind == TYPE_JSON || type.kind == TYPE_VARIANT;
}

/* Appends the key of a document. Text that is no document counts as a string. Returns 0, TG_NOMEM, or
 * TG_TOO_LARGE if the document is nested too deeply or has an exponent of more than nine digits. */
int json_key_append(struct slice text, struct buf *key);
/* Appends the key of a number, which may be written as +007. False, and no change, if it is none. */
bool json_key_append_number(struct slice text, struct buf *key);
bool json_key_is_string(struct slice key);

#endif
