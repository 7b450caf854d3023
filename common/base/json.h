/* SPDX-License-Identifier: Apache-2.0 */
/* A JSON reader that wraps yyjson, and a small writer.
 * Numbers are kept as their literal text, so that loaded values never lose precision by conversion
 * to double. */
#ifndef TG_COMMON_BASE_JSON_H
#define TG_COMMON_BASE_JSON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum json_kind {
    JSON_NULL,
    JSON_BOOL,
    JSON_NUMBER, /* always its literal text */
    JSON_STRING,
    JSON_ARRAY,
    JSON_OBJECT
};

struct json_doc;   /* a parsed document and its memory */
struct json_value; /* a node; valid while its document is open */

/* Memory that json_doc_parse reuses between documents. Optional; not thread-safe. */
struct json_pool;
struct json_pool *json_pool_open(void);
void json_pool_close(struct json_pool *pool);
/* Size of the pool's buffer. Large documents are allocated separately and not counted. */
size_t json_pool_bytes(const struct json_pool *pool);

/* Parses one document as strict JSON in UTF-8, copying the text. A pooled document is valid until
 * the next parse with that pool.
 * Errors: TG_SYNTAX with the byte offset and reason, TG_NOMEM. */
int json_doc_parse(const void *text, size_t len, struct json_pool *pool, struct json_doc **doc,
                   struct tg_errmsg *msg);
/* Parses the first of several concatenated documents; *used includes leading whitespace. Returns
 * TG_INCOMPLETE if the text is blank or ends inside an array, object or string. A scalar that
 * reaches the end of the text counts as complete, so TG_SYNTAX with *used == len may mean a
 * truncated scalar.
 * The cost depends only on the size of the first document. */
int json_doc_parse_first(const void *text, size_t len, struct json_pool *pool,
                         struct json_doc **doc, size_t *used, struct tg_errmsg *msg);
/* Accepts NULL. Closing a pooled document is optional. */
void json_doc_close(struct json_doc *doc);
const struct json_value *json_doc_root(const struct json_doc *doc);

enum json_kind json_value_kind(const struct json_value *value);
bool json_value_bool(const struct json_value *value);
/* Text of a string (unescaped) or of a number (literal). Empty for other kinds. */
struct slice json_value_text(const struct json_value *value);
/* Object member by name: the first with that name, NULL if none or not an object. */
const struct json_value *json_value_get(const struct json_value *value, const char *name);
/* The same, but reads the whole object, and sets *is_repeated if it has the name again. */
const struct json_value *json_value_get_first(const struct json_value *value, const char *name,
                                              bool *is_repeated);
size_t json_value_count(const struct json_value *value); /* elements or members */
const struct json_value *json_value_at(const struct json_value *array, size_t index);
/* Iterates over members or elements in order, in constant time per step. The functions return false
 * at the end, or if the container is of another kind. */
struct json_iter {
    const struct json_value *at; /* the next name or element */
    size_t left;
    enum json_kind kind;
};
void json_iter_init(struct json_iter *iter, const struct json_value *container);
bool json_iter_member(struct json_iter *iter, struct slice *name, const struct json_value **value);
bool json_iter_element(struct json_iter *iter, const struct json_value **value);

/* An object member. */
struct json_field {
    struct slice name;
    struct slice text; /* as json_value_text */
    const struct json_value *value;
    enum json_kind kind;
};
/* Fast path for loads: fetches the first `cap` members in one call. Returns the member count, which
 * may exceed cap, or 0 if the value is not an object. */
size_t json_object_fields(const struct json_value *object, struct json_field *out, size_t cap);

/* Appends the value's compact JSON text: numbers as they were written. */
void json_value_print(const struct json_value *value, struct buf *out);

/* Finds the end of a document in chunked input by tracking brackets and quotes.
 * It does not validate the document. */
struct json_scan {
    uint32_t depth;
    bool started;
    bool in_string;
    bool escaped;
    bool scalar; /* a number or keyword, which ends at the next delimiter */
};
void json_scan_init(struct json_scan *scan);
/* Scans the next chunk. Returns 0 and sets *used to the document's end within the chunk.
 * Errors: TG_INCOMPLETE if the document continues,
 * TG_LIMIT if it is nested deeper than JSON_SCAN_DEPTH_MAX. */
enum { JSON_SCAN_DEPTH_MAX = 100000 };
int json_scan_feed(struct json_scan *scan, const void *piece, size_t len, size_t *used);

/* Appends a quoted, escaped string.
 * Invalid UTF-8 is replaced with U+FFFD. */
void json_append_string(struct buf *out, struct slice text);
void json_append_cstr(struct buf *out, const char *text);

/* A streaming writer that inserts commas and indentation. indent is 0 for compact output and 4 for
 * Doris-style responses. */
struct json_writer {
    struct buf *out;
    int indent;
    int depth;
    bool first;
    bool after_key;
};
void json_writer_init(struct json_writer *writer, struct buf *out, int indent);
void json_writer_object(struct json_writer *writer);
void json_writer_object_end(struct json_writer *writer);
void json_writer_array(struct json_writer *writer);
void json_writer_array_end(struct json_writer *writer);
void json_writer_key(struct json_writer *writer, const char *key);
void json_writer_str(struct json_writer *writer, const char *text);
void json_writer_slice(struct json_writer *writer, struct slice text);
void json_writer_int(struct json_writer *writer, int64_t value);
void json_writer_uint(struct json_writer *writer, uint64_t value);
void json_writer_bool(struct json_writer *writer, bool value);
void json_writer_null(struct json_writer *writer);
void json_writer_raw(struct json_writer *writer, struct slice json); /* already JSON */

/* Shorthands for json_writer_key followed by a value. */
void json_member_str(struct json_writer *writer, const char *key, const char *text);
void json_member_uint(struct json_writer *writer, const char *key, uint64_t value);
void json_member_bool(struct json_writer *writer, const char *key, bool value);
void json_member_array(struct json_writer *writer, const char *key);
void json_member_object(struct json_writer *writer, const char *key);

#endif
