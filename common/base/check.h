/* SPDX-License-Identifier: Apache-2.0 */
/* Assertions that are enabled in every build. A failed one aborts the process, because continuing
 * after a violated invariant could corrupt data. */
#ifndef TG_COMMON_BASE_CHECK_H
#define TG_COMMON_BASE_CHECK_H

#include <stdio.h>
#include <stdlib.h>

#define TG_CHECK(condition)                                  \
    do {                                                     \
        if (__builtin_expect(!(condition), 0))               \
            tg_check_failed(__FILE__, __LINE__, #condition); \
    } while (0)

/* Logs an error and exits if an essential allocation failed. Recovery is the same as after a crash.
 * An allocation that serves a single request should not use this; fail that request with TG_NOMEM
 * instead. */
#define TG_CHECK_MEMORY(condition)             \
    do {                                       \
        if (__builtin_expect(!(condition), 0)) \
            tg_no_memory(__FILE__, __LINE__);  \
    } while (0)

enum { TG_EXIT_NO_MEMORY = 71 }; /* exit status; EX_OSERR */

_Noreturn void tg_no_memory(const char *file, int line);

/* Allocators for libraries that do not handle allocation failure. They behave like malloc, realloc
 * and calloc, but exit when out of memory. */
void *tg_must_malloc(size_t size);
void *tg_must_realloc(void *old, size_t size);
void *tg_must_calloc(size_t count, size_t size);

#define TG_NOT_REACHED() tg_check_failed(__FILE__, __LINE__, "unreachable")

_Noreturn static inline void tg_check_failed(const char *file, int line, const char *what)
{
    fprintf(stderr, "%s:%d: check failed: %s\n", file, line, what);
    abort();
}

#endif
