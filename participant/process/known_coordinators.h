/* SPDX-License-Identifier: Apache-2.0 */
/* Caches the coordinators' RPC addresses in DATA_DIR/coordinators, so that a participant still
 * finds the cluster after every coordinator in its options has been replaced. Not thread-safe. */
#ifndef TG_PARTICIPANT_PROCESS_KNOWN_COORDINATORS_H
#define TG_PARTICIPANT_PROCESS_KNOWN_COORDINATORS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/types/ids.h"

struct known_coordinators {
    uint32_t count;
    char list[COORDINATORS_MAX][ADDRESS_BYTES];
    bool changed; /* since the last save */
};

/* A missing or corrupt file is not an error, because the options also list coordinators. */
void known_coordinators_load(struct known_coordinators *known, const char *data_dir);
void known_coordinators_set(struct known_coordinators *known,
                            const char (*addresses)[ADDRESS_BYTES], uint32_t count);
/* Writes the file if the list changed. Blocks. After TG_IO or TG_NOSPACE the next call retries. */
int known_coordinators_save(struct known_coordinators *known, const char *data_dir);

#endif
