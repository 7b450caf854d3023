/* SPDX-License-Identifier: Apache-2.0 */
/* Table-driven serialization. One field list declares a struct and describes its encoding, a
 * msgpack array with one element per field:
 *
 *     #define AUTHOR_FIELDS(F)                       \
 *         F(UINT(uint64_t), id)                      \
 *         F(CHARS(NAME_BYTES), name)                 \
 *         F(LIST(RECORD(book), book_count, 100), books)
 *     RECORD_DECLARE(author, AUTHOR_FIELDS);                           in the header
 *     RECORD_DEFINE(author, AUTHOR_FIELDS, .validate = author_valid);  in one .c file
 *
 *     record_encode(author_record, &author, &out);
 *
 * RECORD_DEFINE alone describes a struct that is declared by hand. Its list may leave members out
 * and may name nested ones (limits.max_rows). A type that differs from the member's does not compile.
 *
 *     field type               C member                     encoding
 *     BOOL                     bool                         bool
 *     UINT(T), INT(T)          T                            integer that fits T
 *     RANGE(T, min, max)       T, unsigned or enum          integer in min..max
 *     CHARS(size)              char[size]                   str without NUL bytes
 *     TEXT(max)                char *, owned                the same; nil for NULL
 *     RAW(T)                   T, such as struct digest     bin of exactly sizeof(T) bytes
 *     BUF(max)                 struct buf, owned            bin
 *     BYTES(count, max)        uint8_t *, owned; count      bin
 *     RECORD(tag)              struct tag                   nested array
 *     INLINE(tag)              struct tag                   its fields, spliced into the parent
 *     INLINE_AS(tag, function) struct tag                   the same, see RECORD_DEFINE_AS
 *     LIST(type, count, max)   pointer, owned; count        array; a flat one if type is INLINE
 *     ARRAY(type, count, max)  [max]; count                 the same
 *     CUSTOM(T, hooks)         T                            one element; hooks get the member
 *     COMPUTED(T, hooks)       T                            the same; hooks get the whole record
 *     ADDED(type)              as type                      see below
 *     SINCE(level, type)       as type                      ADDED, for a replicated record
 *
 * Compatibility: a released record changes only by appending ADDED fields whose zero value means
 * the old behaviour. Trailing ADDED fields are omitted while zero and decode as zero when absent.
 * An older reader skips unknown fields in an RPC but fails with TG_UNSUPPORTED on a replicated or
 * stored record, where ignoring them would make replicas diverge. INLINE and bare records have no
 * length of their own and cannot grow. See "Records" in docs/internals/formats.md.
 *
 * There is no shared mutable state; all functions may be called from any thread. */
#ifndef TG_COMMON_CODEC_RECORD_H
#define TG_COMMON_CODEC_RECORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

/* A record type is a function, <tag>_record, that returns its layout. (A function body gives the
 * field macros a scope in which to name the struct.) */
typedef const struct record_layout *record_type(void);

/* Appends the record to out. Errors are sticky in out->err. */
void record_encode(record_type *type, const void *record, struct buf *out);

/* The same for a record that will be stored. It is decoded again, so that nothing is written that a
 * reader would refuse; the reason is then logged, and the error is TG_INVALID. Returns out->err. */
int record_encode_checked(record_type *type, const void *record, struct buf *out);

/* Decodes exactly `bytes` into uninitialized memory. Returns 0, TG_CORRUPT, TG_UNSUPPORTED or
 * TG_NOMEM; on error the record is zeroed and owns nothing. A list is allocated only after its count
 * has been checked against both its maximum and the remaining input; an empty list is NULL. */
int record_decode(record_type *type, struct slice bytes, void *record);

/* Decodes the next record of a stream. Listed members must be zero beforehand; others are left
 * alone. Errors are sticky in the cursor, and the caller frees the record even after one. */
void record_read(record_type *type, struct cursor *cursor, void *record);

/* Like record_read, but tells two kinds of failure apart. If every element has the right type and
 * only a range, a length, a count or a validate hook is violated, it returns TG_INVALID, names the
 * first violation in msg (may be NULL), and leaves the cursor intact after the record. Otherwise it
 * returns the cursor's error. */
int record_read_lenient(record_type *type, struct cursor *cursor, void *record,
                        struct tg_errmsg *msg);

/* Appends " name=value" for the nonzero numbers, flags and CHARS of the record and its INLINE parts. */
void record_print_scalars(record_type *type, const void *record, struct buf *out);

/* The feature level that a reader needs: the highest of any nonzero SINCE field, or 0. */
uint32_t record_level(record_type *type, const void *record);

/* A deep copy of a valid record. Terminates the process if out of memory. */
void record_copy(record_type *type, const void *from, void *to);
/* The bytes of heap memory that the record's lists, texts and bufs take, shared or not. Fields with
 * hooks are left out. For charging a decoded record to a budget. */
size_t record_memory(record_type *type, const void *record);

/* Frees what the listed members own and zeroes the whole struct. */
void record_close(record_type *type, void *record);

/* The implementation of a CUSTOM or COMPUTED field. */
struct record_hooks {
    void (*encode)(const void *value, struct buf *out);
    void (*decode)(struct cursor *cursor, void *value); /* not called once the cursor has failed */
    void (*close)(void *value);                         /* optional; must accept a zeroed value */
};

struct record_layout {
    const struct record_field *fields;
    uint32_t field_count;
    size_t size;

    /* Options, given as the trailing arguments of RECORD_DEFINE. */
    uint32_t version;  /* if nonzero, precedes the fields; any other version is TG_UNSUPPORTED */
    bool bare;         /* no enclosing array and no version */
    bool skip_unknown; /* for RPCs; effective only if every enclosing record has it too */
    /* Cross-field checks after a successful decode; false is TG_CORRUPT. May set derived members. */
    bool (*validate)(void *record);
    /* For a record that shares its memory: drops a reference, and returns whether it was the last. */
    bool (*release)(void *record);
};

#define RECORD_DECLARE(tag, FIELDS) \
    struct tag {                    \
        FIELDS(RECORD_MEMBER)       \
    };                              \
    const struct record_layout *tag##_record(void)

/* Both may be preceded by `static`. RECORD_DEFINE_AS gives a struct a second encoding. */
#define RECORD_DEFINE(tag, FIELDS, ...) \
    RECORD_DEFINE_AS(tag##_record, struct tag, FIELDS, __VA_ARGS__)

/* clang-format off */
#define RECORD_DEFINE_AS(function, T, FIELDS, ...)                               \
    const struct record_layout *function(void)                                   \
    {                                                                            \
        typedef T record_self;                                                   \
        static const struct record_field fields[] = {FIELDS(RECORD_DESCRIPTOR)}; \
        static const struct record_layout layout = {                             \
            .fields = fields, .field_count = sizeof fields / sizeof fields[0],   \
            .size = sizeof(record_self), __VA_ARGS__};                           \
        return &layout;                                                          \
    }                                                                            \
    struct record_layout /* takes the caller's semicolon */

/* ---- Implementation ---- */

enum record_kind {
    RECORD_BOOL, RECORD_UINT, RECORD_INT, RECORD_CHARS, RECORD_TEXT, RECORD_RAW, RECORD_BUF,
    RECORD_NESTED, RECORD_INLINE, RECORD_CUSTOM, RECORD_COMPUTED
};
enum record_shape { RECORD_SINGLE, RECORD_LIST, RECORD_ARRAY, RECORD_BIN };

struct record_field {
    const char *name;
    size_t offset;
    bool added;
    uint32_t level;
    /* One value. */
    enum record_kind kind;
    size_t size;
    uint64_t min, max;
    record_type *nested;
    const struct record_hooks *hooks;
    /* How many there are. */
    enum record_shape shape;
    uint32_t count_max;
    size_t count_offset, count_size;
};

/* Each field type expands to: extra member, C type, array dimensions, descriptor initializers. */
#define RECORD_VALUE(T, dims, k)     , T, dims, .size = sizeof(T dims), .kind = k
#define RECORD_F_BOOL                RECORD_VALUE(bool, , RECORD_BOOL)
#define RECORD_F_UINT(T)             RECORD_F_RANGE(T, 0, UINT64_MAX >> (64 - 8 * sizeof(T)))
#define RECORD_F_INT(T)              RECORD_VALUE(T, , RECORD_INT)
#define RECORD_F_RANGE(T, low, high) RECORD_VALUE(T, , RECORD_UINT), .min = (low), .max = (high)
#define RECORD_F_CHARS(n)            RECORD_VALUE(char, [n], RECORD_CHARS)
#define RECORD_F_TEXT(n)             RECORD_VALUE(char *, , RECORD_TEXT), .max = (n)
#define RECORD_F_RAW(T)              RECORD_VALUE(T, , RECORD_RAW)
#define RECORD_F_BUF(n)              RECORD_VALUE(struct buf, , RECORD_BUF), .max = (n)
#define RECORD_F_RECORD(tag)         RECORD_VALUE(struct tag, , RECORD_NESTED), .nested = tag##_record
#define RECORD_F_INLINE(tag)         RECORD_VALUE(struct tag, , RECORD_INLINE), .nested = tag##_record
#define RECORD_F_INLINE_AS(tag, f)   RECORD_VALUE(struct tag, , RECORD_INLINE), .nested = f
#define RECORD_F_CUSTOM(T, h)        RECORD_VALUE(T, , RECORD_CUSTOM), .hooks = &(h)
#define RECORD_F_COMPUTED(T, h)      RECORD_VALUE(T, , RECORD_COMPUTED), .hooks = &(h)
#define RECORD_F_BYTES(c, n)         RECORD_MANY(RECORD_BIN, *, , c, n, RECORD_F_UINT(uint8_t))
#define RECORD_F_LIST(type, c, n)    RECORD_MANY(RECORD_LIST, *, , c, n, RECORD_F_##type)
#define RECORD_F_ARRAY(type, c, n)   RECORD_MANY(RECORD_ARRAY, , [n], c, n, RECORD_F_##type)
#define RECORD_F_ADDED(type)         RECORD_ADDED(0, RECORD_F_##type)
#define RECORD_F_SINCE(n, type)      RECORD_ADDED(n, RECORD_F_##type)

#define RECORD_ADDED(...) RECORD_ADDED_(__VA_ARGS__)
#define RECORD_ADDED_(n, extra, T, dims, ...) extra, T, dims, __VA_ARGS__, .added = true, .level = (n)
#define RECORD_MANY(...) RECORD_MANY_(__VA_ARGS__)
#define RECORD_MANY_(s, pointer, bound, count, n, extra, T, dims, ...)                 \
    uint32_t count;, T pointer, bound dims, __VA_ARGS__, .shape = s, .count_max = (n), \
    .count_offset = offsetof(record_self, count), .count_size = sizeof(((record_self *)0)->count)

#define RECORD_EXPAND(macro, ...)     macro(__VA_ARGS__)
#define RECORD_MEMBER(type, name)     RECORD_EXPAND(RECORD_MEMBER_, name, RECORD_F_##type)
#define RECORD_DESCRIPTOR(type, name) RECORD_EXPAND(RECORD_DESCRIPTOR_, name, RECORD_F_##type)
#define RECORD_MEMBER_(name, extra, T, dims, ...) extra T name dims;
#define RECORD_DESCRIPTOR_(member, extra, T, dims, ...)                                          \
    {.offset = _Generic(&((record_self *)0)->member, T (*) dims: offsetof(record_self, member)), \
     .name = #member, __VA_ARGS__},
/* clang-format on */

#endif
