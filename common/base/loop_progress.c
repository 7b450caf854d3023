/* SPDX-License-Identifier: Apache-2.0 */
/* Each thread has its own flag, so the same code on a worker does not hide an endless loop. */
#include "common/base/loop_progress.h"

#include <stdbool.h>

static _Thread_local atomic_bool has_progressed;

void loop_progress_report(void)
{
    atomic_store_explicit(&has_progressed, true, memory_order_relaxed);
}

atomic_bool *loop_progress_flag(void)
{
    return &has_progressed;
}
