/* SPDX-License-Identifier: Apache-2.0 */
/* An injectable source of random bytes: the kernel in production, a seeded generator in tests and
 * simulation. */
#ifndef TG_COMMON_BASE_RANDOM_H
#define TG_COMMON_BASE_RANDOM_H

#include <stddef.h>
#include <stdint.h>

struct random_source {
    void (*fill)(struct random_source *source, void *out, size_t len);
};

/* The kernel's generator. Cryptographically secure and thread-safe. */
struct random_source *random_system(void);

/* xoshiro256**: a seed produces the same bytes on every machine.
 * Neither cryptographically secure nor thread-safe. */
struct random_seeded {
    struct random_source source;
    uint64_t state[4];
};
void random_seeded_init(struct random_seeded *seeded, uint64_t seed);

static inline void random_fill(struct random_source *source, void *out, size_t len)
{
    source->fill(source, out, len);
}
uint64_t random_u64(struct random_source *source);
/* Uniformly distributed in [0, bound); bound must be positive. */
uint64_t random_below(struct random_source *source, uint64_t bound);

#endif
