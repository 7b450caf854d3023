/* SPDX-License-Identifier: Apache-2.0 */
/* An S3 bucket in memory, which replaces object_client.h for code that runs on fibers. Requests and responses
 * are delayed and lost, and a write may take effect again long after its caller has moved on. A client whose
 * stop flag is set sends nothing more, like a process that has crashed. There is one bucket at a time. */
#ifndef TG_TESTS_SIM_SIM_BUCKET_H
#define TG_TESTS_SIM_SIM_BUCKET_H

#include "common/base/buf.h"
#include "tests/lib/sim_world.h"

enum { SIM_BUCKET_URL_BYTES = 128 };

struct sim_object {
    char url[SIM_BUCKET_URL_BYTES];
    struct buf bytes;
};

/* The caller sets the first group and zeroes the rest. */
struct sim_bucket {
    struct sim_world *world;
    unsigned fault_permille; /* of each kind; may be changed at any time */
    void (*on_change)(const char *url, bool is_delete); /* called afterwards */

    struct sim_object *objects; /* ascending by URL */
    uint32_t count;
    uint64_t lost, repeated;
};

void sim_bucket_open(struct sim_bucket *bucket);
void sim_bucket_close(struct sim_bucket *bucket);
/* NULL if there is none. Valid until the next change. */
const struct buf *sim_bucket_find(const char *url);
/* Removes objects[index] without calling on_change. */
void sim_bucket_lose(uint32_t index);

#endif
