/* SPDX-License-Identifier: Apache-2.0 */
/* A value depends only on the seed and the knob's name, so a new knob leaves the others as they were. */
#include "common/base/knob.h"

#include <stdlib.h>

#include "common/base/log.h"
#include "common/base/random.h"

uint32_t knobs_drawn[KNOB_COUNT];

static const struct {
    const char *name;
    uint32_t lowest, highest;
} knobs[] = {
#define X(name, lowest, highest) {#name, lowest, highest},
    KNOB_LIST(X)
#undef X
};

static uint32_t draw(enum knob knob, uint64_t seed)
{
    struct random_seeded random;
    uint64_t hash = (seed + 1) / 2;

    for (const char *c = knobs[knob].name; *c != '\0'; c++)
        hash = hash * 131 + (uint8_t)*c;
    random_seeded_init(&random, hash);
    if (random_below(&random.source, 2) == seed % 2)
        return 0;
    /* The shift favours low values, which tests reach most often. */
    const uint64_t above =
        random_below(&random.source, knobs[knob].highest - knobs[knob].lowest + 1);
    return knobs[knob].lowest + (uint32_t)(above >> (4 * random_below(&random.source, 3)));
}

void knobs_draw(uint64_t seed)
{
    for (enum knob knob = 0; knob < KNOB_COUNT; knob++)
        knobs_drawn[knob] = seed != 0 ? draw(knob, seed) : 0;
}

void knobs_draw_from_environment(void)
{
    const char *seed = getenv("TIDEGATE_TEST_KNOBS");

    knobs_draw(seed != NULL ? strtoull(seed, NULL, 10) : 0);
    for (enum knob knob = 0; knob < KNOB_COUNT; knob++)
        if (knobs_drawn[knob] != 0)
            log_warn("options", "test_knob name=%s value=%u", knobs[knob].name, knobs_drawn[knob]);
}
