/* SPDX-License-Identifier: Apache-2.0 */
/* The fast path for uniform JSON lines: flat objects with the same keys in the same order as the
 * previous row, no whitespace, and ASCII strings without escapes. Everything else, errors included,
 * falls back to the full parser. */
#ifndef TG_COMMON_FORMAT_JSON_FLAT_H
#define TG_COMMON_FORMAT_JSON_FLAT_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"

enum {
    FLAT_KEYS_FIRST = 32,
    FLAT_KEYS_MAX = 512,      /* larger objects use the full parser */
    FLAT_KEY_WORD_BYTES = 16, /* key bytes compared at once */
    FLAT_SLACK = 24,          /* bytes that may be read past a line */
    FLAT_BACKOFF_MAX = 64     /* longest backoff, in rows */
};

struct flat_key {
    uint64_t words[2]; /* the first bytes of "name": */
    uint64_t masks[2]; /* the significant bytes of `words` */
    uint32_t len;
    uint32_t at;   /* offset of the full text in json_flat.texts */
    int32_t field; /* negative if the key maps to no field */
};

struct json_flat {
    uint32_t count; /* 0 if no key sequence is known */
    uint32_t capacity;
    struct flat_key *keys;
    struct buf texts;
    uint32_t backoff;  /* rows to skip before the next attempt */
    uint32_t failures; /* the backoff after the next miss */
};

struct flat_value {
    enum json_kind kind; /* JSON_NULL, JSON_BOOL, JSON_NUMBER, JSON_STRING */
    const uint8_t *text;
    uint32_t len;
    bool truth; /* JSON_BOOL */
};

void json_flat_close(struct json_flat *flat);

/* Records a row's keys: call begin, learn for each key in order, then end. One unsuitable key
 * discards the sequence. */
void json_flat_learn_begin(struct json_flat *flat);
void json_flat_learn(struct json_flat *flat, struct slice name, int32_t field);
void json_flat_learn_end(struct json_flat *flat);

/* Whether to attempt the fast path for a row. Report the outcome, so that misses back off. */
bool json_flat_should_try(struct json_flat *flat);
void json_flat_tried(struct json_flat *flat, bool matched);

/* Returns the position after `key` at p, or NULL on a mismatch. Here and below, FLAT_SLACK bytes
 * after `end` must be readable. */
const uint8_t *json_flat_key(const struct json_flat *flat, const struct flat_key *key,
                             const uint8_t *p, const uint8_t *end);
/* Returns the position after the simple value at p, or NULL. It may lie past `end`, which the
 * caller must check. */
const uint8_t *json_flat_value(const uint8_t *p, const uint8_t *end, struct flat_value *value);

#endif
