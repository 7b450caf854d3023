/* SPDX-License-Identifier: Apache-2.0 */
/* LMDB reads through mmap, so a disk error, a truncated file or a corrupt page raises SIGBUS or
 * SIGSEGV. After such a fault, this check of the crash handler (crash.h) reports the affected
 * environment and the remedy, then exits. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_LMDB_GUARD_H
#define TG_PARTICIPANT_STORAGE_STORE_LMDB_GUARD_H

#include <stddef.h>

enum { LMDB_GUARD_MAPS_MAX = 64, LMDB_GUARD_EXIT_CODE = 70 /* EX_SOFTWARE, as store_fatal */ };

/* Attributes faults in [base, base + len) to the environment at `path`, which must stay valid until
 * it is removed. Maps beyond LMDB_GUARD_MAPS_MAX are not guarded. Thread-safe. */
void lmdb_guard_add(const char *path, void *base, size_t len);
void lmdb_guard_remove(const char *path);

/* Tells the operator how to recover from a corrupt store. Only the leader knows whether other
 * replicas exist, so the text refers to the status, and never advises giving up the directory. */
extern const char lmdb_guard_advice[];

#endif
