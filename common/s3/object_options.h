/* SPDX-License-Identifier: Apache-2.0 */
/* The options of an object_client. Everything that they point to is borrowed. */
#ifndef TG_COMMON_S3_OBJECT_OPTIONS_H
#define TG_COMMON_S3_OBJECT_OPTIONS_H

#include <stdatomic.h>

#include "common/base/clock.h"
#include "common/source/host_policy.h"
#include "common/source/object_url.h"

struct object_options {
    struct object_settings settings;
    const struct host_policy *hosts; /* NULL allows any host, and the proxies of the environment */
    const atomic_bool *stop;         /* optional; once set, calls fail with TG_CANCELED */
    uint64_t retry_ms;   /* for how long temporary errors are retried without progress */
    uint32_t pages_max;  /* of a listing; 0 means 100,000 */
    struct clock *clock; /* NULL means the system's */
};

#endif
