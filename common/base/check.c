/* SPDX-License-Identifier: Apache-2.0 */
/* Out-of-memory handling. */
#include "common/base/check.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

_Noreturn void tg_no_memory(const char *file, int line)
{
    /* Mimics the log format without allocating; log.c depends on this file. _exit skips exit
     * handlers because other threads may still be running. */
    char text[256];
    char timestamp[32] = "";
    struct timespec now = {0};
    struct tm day;

    clock_gettime(CLOCK_REALTIME, &now);
    if (gmtime_r(&now.tv_sec, &day) != NULL)
        strftime(timestamp, sizeof timestamp, "%Y-%m-%dT%H:%M:%S", &day);
    int len =
        snprintf(text, sizeof text, "%s.%06ldZ ERROR process out of memory, exiting at=%s:%d\n",
                 timestamp, now.tv_nsec / 1000, file, line);
    if (len > 0)
        (void)!write(STDERR_FILENO, text, (size_t)len < sizeof text ? (size_t)len : sizeof text);
    _exit(TG_EXIT_NO_MEMORY);
}

void *tg_must_malloc(size_t size)
{
    void *memory = malloc(size > 0 ? size : 1);
    TG_CHECK_MEMORY(memory != NULL);
    return memory;
}

void *tg_must_calloc(size_t count, size_t size)
{
    void *memory = count > 0 && size > 0 ? calloc(count, size) : calloc(1, 1);
    TG_CHECK_MEMORY(memory != NULL);
    return memory;
}

void *tg_must_realloc(void *old, size_t size)
{
    void *memory = realloc(old, size > 0 ? size : 1);
    TG_CHECK_MEMORY(memory != NULL);
    return memory;
}

void *tg_must_reallocarray(void *old, size_t count, size_t size)
{
    size_t bytes;

    TG_CHECK(!__builtin_mul_overflow(count, size, &bytes));
    return tg_must_realloc(old, bytes);
}

char *tg_must_strdup(const char *text)
{
    size_t size = strlen(text) + 1;
    return memcpy(tg_must_malloc(size), text, size);
}
