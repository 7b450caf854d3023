/* SPDX-License-Identifier: Apache-2.0 */
/* Positions in a change feed, and their text. They name versions, times and keys, so they are valid on
 * every node until the version expires. Pure.
 *
 *     1.TABLE.AFTER.SKIP         all versions up to AFTER, and SKIP loaded rows of the next one
 *     2.TABLE.AFTER.UNTIL.KEY    the difference of two versions, up to all keys that start with KEY
 *     3.DATABASE.AFTER           all transactions that completed up to the time AFTER */
#ifndef TG_PARTICIPANT_READ_FEED_TOKEN_H
#define TG_PARTICIPANT_READ_FEED_TOKEN_H

#include <stdbool.h>
#include <stdint.h>

enum feed_token_kind { TOKEN_NONE, TOKEN_ROWS, TOKEN_KEY, TOKEN_TIME };

enum { FEED_TOKEN_KEY_MAX = 256, FEED_TOKEN_BYTES = 72 + 2 * FEED_TOKEN_KEY_MAX };

struct feed_token {
    enum feed_token_kind kind;
    uint64_t id; /* not 0 */
    uint64_t after;
    uint64_t skip;
    uint64_t until;
    uint32_t key_len;
    uint8_t key[FEED_TOKEN_KEY_MAX]; /* a prefix of an encoded key */
};

void feed_token_print(const struct feed_token *token, char out[FEED_TOKEN_BYTES]);
/* Accepts only what feed_token_print returns. */
bool feed_token_parse(const char *text, struct feed_token *token);
/* For TOKEN_KEY: writes the lowest encoded key that is still to come, and returns its length. */
uint32_t feed_token_next_key(const struct feed_token *token, uint8_t out[FEED_TOKEN_KEY_MAX]);

#endif
