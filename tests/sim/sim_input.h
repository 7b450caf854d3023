/* SPDX-License-Identifier: Apache-2.0 */
/* The input of a simulated load: generated rows as CSV, in one body or in several files.
 *
 * Every load of a user's table must read a sim_input, unless it is a rebucketing or a revert.
 * The linker routes the calls of load_body_run() and
 * load_body_try() through this file (--wrap), which is how the checker learns the plan that a load used. */
#ifndef TG_TESTS_SIM_SIM_INPUT_H
#define TG_TESTS_SIM_SIM_INPUT_H

#include "common/proto/msg_txn.h"
#include "formats/text/load_source.h"
#include "tests/sim/sim_content.h"

enum { SIM_FILES_MAX = 4 };

struct sim_input {
    struct load_source source; /* must be first */
    struct sim_world *world;
    struct sim_content content;
    struct buf text;
    bool disconnects; /* reading fails */
    bool never_stalls;
    /* The replicas have been asked to seal the rows. Runs on the participant. */
    void (*written)(void *data, const struct msg_txn_begin_reply *plan);
    void *data;

    struct load_source file;
    size_t ends[SIM_FILES_MAX]; /* in the text */
    uint32_t file_count, next_file;
};

/* Makes the text and the source from `content`. With several files, the participant is short of memory
 * while it loads them, so that even small rowsets have several segments. */
void sim_input_open(struct sim_input *input, uint32_t file_count);
void sim_input_close(struct sim_input *input);

#endif
