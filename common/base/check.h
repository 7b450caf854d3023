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

/* Running out of memory has one rule: memory whose size follows from user data can fail, and every
 * other allocation exits.
 *
 * Can fail, with TG_NOMEM for the request: bufs, vectors, memtables, arrays with an entry per row,
 * text and lists that are decoded from a statement, a message or a disk, and everything that is charged
 * to a budget (memory_account.h).
 *
 * Exits, through tg_must_*(): structs, and arrays whose length the catalog or a constant limits, such as
 * one entry per column or tablet. Limit the number of such objects before allocating one. So does
 * everything in the replicated state, because a coordinator that failed a command would diverge.
 *
 * Recovery from such an exit is the same as after a crash. */

/* Like their namesakes in libc, but they never return NULL, even for 0 bytes. Release with free(). */
void *tg_must_malloc(size_t size);
void *tg_must_calloc(size_t count, size_t size);
void *tg_must_realloc(void *old, size_t size);
void *tg_must_reallocarray(void *old, size_t count, size_t size);
char *tg_must_strdup(const char *text);

/* Exits in the same way after an allocation by other code, such as a library or a buf. */
#define TG_CHECK_MEMORY(condition)             \
    do {                                       \
        if (__builtin_expect(!(condition), 0)) \
            tg_no_memory(__FILE__, __LINE__);  \
    } while (0)

enum { TG_EXIT_NO_MEMORY = 71 }; /* exit status; EX_OSERR */

_Noreturn void tg_no_memory(const char *file, int line);

#define TG_NOT_REACHED() tg_check_failed(__FILE__, __LINE__, "unreachable")

_Noreturn static inline void tg_check_failed(const char *file, int line, const char *what)
{
    fprintf(stderr, "%s:%d: check failed: %s\n", file, line, what);
    abort();
}

#endif
