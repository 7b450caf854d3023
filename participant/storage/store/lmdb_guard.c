/* SPDX-License-Identifier: Apache-2.0 */
/* Reports memory faults in LMDB's maps. The handler must not allocate or take the store's locks. */
#include "participant/storage/store/lmdb_guard.h"

#include <link.h>
#include <lmdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "common/base/crash.h"
#include "common/base/log_line.h"
#include "common/base/running_work.h"

struct guarded_map {
    const char *_Atomic path; /* NULL: unused slot */
    _Atomic uintptr_t base;
    _Atomic size_t len;
};

static struct guarded_map maps[LMDB_GUARD_MAPS_MAX];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool installed;
static uintptr_t code_base; /* of LMDB's machine code */
static size_t code_len;

const char lmdb_guard_advice[] =
    "this participant's data is corrupt; keep its directory, which may be the only copy; unless "
    "tidegate status says that other participants have its data, you need a backup; see "
    "docs/operate/runbook.md#corrupt-participant";

/* A corrupt page can make LMDB access addresses far outside its map. */
static bool is_in_lmdb_code(uintptr_t instruction)
{
    return instruction - code_base < code_len;
}

static void on_crash(const struct crash *crash)
{
    const int number = crash->signal;
    const uintptr_t at = crash->address;
    const bool inside = is_in_lmdb_code(crash->instruction);

    /* A signal that was sent says nothing about the data, even if it interrupted LMDB. */
    if (!crash->is_fault || (number != SIGBUS && number != SIGSEGV))
        return;
    for (unsigned i = 0; i < LMDB_GUARD_MAPS_MAX; i++) {
        const char *path = maps[i].path;

        if (path == NULL || (!inside && at - maps[i].base >= maps[i].len))
            continue;
        log_line_error("store", "cannot_read environment=%s reason=\"%s: %s\"", inside ? "?" : path,
                       number == SIGBUS ? "disk error or truncated file" : "invalid page reference",
                       lmdb_guard_advice);
        running_work_discard();
        _exit(LMDB_GUARD_EXIT_CODE);
    }
}

/* The linker's bounds of the section in which scripts/build-libraries puts the pinned LMDB's code.
 * Both are NULL with a shared library. */
extern const char __start_lmdb_text[] __attribute__((weak));
extern const char __stop_lmdb_text[] __attribute__((weak));

/* Finds LMDB's code: its section of this program, or else its shared object. */
static int find_code(struct dl_phdr_info *object, size_t size, void *data)
{
    uintptr_t wanted = (uintptr_t)mdb_env_create;

    (void)size;
    (void)data;
    if (__start_lmdb_text != NULL) {
        code_base = (uintptr_t)__start_lmdb_text;
        code_len = (uintptr_t)__stop_lmdb_text - code_base;
        return 1;
    }
    for (unsigned i = 0; i < object->dlpi_phnum; i++) {
        uintptr_t base = object->dlpi_addr + object->dlpi_phdr[i].p_vaddr;

        if (object->dlpi_phdr[i].p_type == PT_LOAD &&
            wanted - base < object->dlpi_phdr[i].p_memsz && object->dlpi_name[0] != '\0') {
            code_base = base;
            code_len = object->dlpi_phdr[i].p_memsz;
            return 1;
        }
    }
    return 0;
}

void lmdb_guard_add(const char *path, void *base, size_t len)
{
    pthread_mutex_lock(&lock);
    if (!installed) {
        installed = true;
        dl_iterate_phdr(find_code, NULL);
        crash_add_check(on_crash);
    }
    for (unsigned i = 0; i < LMDB_GUARD_MAPS_MAX; i++)
        if (maps[i].path == NULL) {
            maps[i].base = (uintptr_t)base;
            maps[i].len = len;
            maps[i].path = path;
            break;
        }
    pthread_mutex_unlock(&lock);
}

void lmdb_guard_remove(const char *path)
{
    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < LMDB_GUARD_MAPS_MAX; i++)
        if (maps[i].path == path)
            maps[i].path = NULL;
    pthread_mutex_unlock(&lock);
}
