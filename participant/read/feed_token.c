/* SPDX-License-Identifier: Apache-2.0 */
/* Prints and parses change feed tokens. */
#include "participant/read/feed_token.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void feed_token_print(const struct feed_token *token, char out[FEED_TOKEN_BYTES])
{
    size_t len = (size_t)snprintf(out, FEED_TOKEN_BYTES, "%d.%" PRIu64 ".%" PRIu64,
                                  (int)token->kind, token->id, token->after);

    if (token->kind == TOKEN_ROWS)
        len += (size_t)snprintf(out + len, FEED_TOKEN_BYTES - len, ".%" PRIu64, token->skip);
    if (token->kind == TOKEN_KEY)
        len += (size_t)snprintf(out + len, FEED_TOKEN_BYTES - len, ".%" PRIu64 ".", token->until);
    for (uint32_t i = 0; i < token->key_len; i++)
        len += (size_t)snprintf(out + len, FEED_TOKEN_BYTES - len, "%02x", token->key[i]);
}

static uint64_t take_number(const char **at)
{
    char *end;
    uint64_t value = strtoull(*at, &end, 10);

    *at = end + (*end == '.');
    return value;
}

/* Parses leniently; printing the result again reveals anything malformed. */
bool feed_token_parse(const char *text, struct feed_token *token)
{
    char printed[FEED_TOKEN_BYTES];
    const char *at = text;
    uint64_t kind = take_number(&at);

    if (kind < TOKEN_ROWS || kind > TOKEN_TIME)
        return false;
    *token = (struct feed_token){.kind = (enum feed_token_kind)kind, .id = take_number(&at)};
    token->after = take_number(&at);
    if (kind == TOKEN_ROWS)
        token->skip = take_number(&at);
    if (kind == TOKEN_KEY) {
        token->until = take_number(&at);
        for (; at[0] != 0 && at[1] != 0 && token->key_len < FEED_TOKEN_KEY_MAX; at += 2)
            token->key[token->key_len++] = (uint8_t)strtoul((char[]){at[0], at[1], 0}, NULL, 16);
        if (token->until <= token->after || token->key_len == 0 || token->key[0] == 0xFF)
            return false;
    }
    feed_token_print(token, printed);
    return token->id != 0 && strcmp(printed, text) == 0;
}

uint32_t feed_token_next_key(const struct feed_token *token, uint8_t out[FEED_TOKEN_KEY_MAX])
{
    uint32_t len = token->key_len;

    while (token->key[len - 1] == 0xFF) /* no key starts with it */
        len--;
    memcpy(out, token->key, len);
    out[len - 1]++;
    return len;
}
