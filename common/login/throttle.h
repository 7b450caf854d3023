/* SPDX-License-Identifier: Apache-2.0 */
/* Limits the rate of password guesses, by the generic cell rate algorithm (ITU-T I.371). A key stands
 * for one user name at one client address. Times are monotonic. Not thread-safe. */
#ifndef TG_COMMON_LOGIN_THROTTLE_H
#define TG_COMMON_LOGIN_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    THROTTLE_BURST = 10,         /* guesses without a wait */
    THROTTLE_INTERVAL_MS = 5000, /* between further ones */
    /* An opaque guess cannot be told from a repeated one, so such guesses get part of the burst. */
    THROTTLE_OPAQUE_BURST = 5,
    THROTTLE_GUESSES = THROTTLE_BURST - THROTTLE_OPAQUE_BURST - 1, /* remembered for each key */
    THROTTLE_KEYS_MAX = 4096
};

struct throttle_entry {
    uint64_t key;
    uint64_t guesses[THROTTLE_GUESSES]; /* newest first */
    uint64_t expires_ms;
    bool user_exists;
};

/* The zero value is empty. */
struct throttle {
    uint32_t count;
    struct throttle_entry entries[THROTTLE_KEYS_MAX];
};

/* The time until the key's next attempt may be evaluated, or 0. */
uint64_t throttle_wait_ms(struct throttle *throttle, uint64_t key, bool is_opaque, uint64_t now_ms);

/* Records a failure; `guess` is a hash of the password, or 0 if it is opaque. Repeating a recent
 * guess is free, so that a job with an outdated password does not block others on its host.
 * A full table forgets the key
 * with the fewest recent failures, among unknown users if there are any: their names are unlimited. */
void throttle_fail(struct throttle *throttle, uint64_t key, bool user_exists, uint64_t guess,
                   uint64_t now_ms);

#endif
