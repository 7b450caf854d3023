/* SPDX-License-Identifier: Apache-2.0 */
/* A progress bar on standard error, shown only on a terminal. */
#ifndef TG_CLIENT_CLI_PROGRESS_BAR_H
#define TG_CLIENT_CLI_PROGRESS_BAR_H

#include <stdbool.h>
#include <stdint.h>

struct progress_bar {
    bool enabled;
    uint64_t total; /* bytes; 0 if unknown */
    uint64_t started_ms;
    uint64_t shown_ms;
};

void progress_bar_init(struct progress_bar *bar, uint64_t total, bool quiet);
void progress_bar_show(struct progress_bar *bar, uint64_t done);
void progress_bar_erase(const struct progress_bar *bar);

#endif
