/* SPDX-License-Identifier: Apache-2.0 */
/* Inspects libraft's files to decide whether a server may start. A server that lost its log must
 * not rejoin under its old id, because it may have acknowledged entries that it no longer has
 * (docs/internals/transactions.md, rule 12: coordinator ids are never reused). */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_DIR_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"

enum raft_dir_kind {
    RAFT_DIR_EMPTY = 0,   /* no Raft files */
    RAFT_DIR_PARTIAL = 1, /* interrupted bootstrap: a term but no configuration */
    RAFT_DIR_LOST = 2,    /* a later term or a vote, but no log or snapshot */
    RAFT_DIR_COMPLETE = 3 /* a log or a snapshot */
};

struct raft_dir {
    enum raft_dir_kind kind;
    uint64_t term; /* from the metadata files, or 0 */
};

/* Creates the directory if needed and syncs its contents. Errors: TG_IO, TG_TOO_LARGE (path). */
int raft_dir_prepare(const char *path, struct tg_errmsg *msg);
int raft_dir_inspect(const char *path, struct raft_dir *dir, struct tg_errmsg *msg);
/* Calls `visit` with each batch of commands in the log, committed or not, in no particular order. Unlike
 * libraft's loader it writes nothing, and verifies no checksums. Errors: TG_IO. */
typedef void raft_dir_visitor(void *data, struct slice entry);
int raft_dir_visit_log(const char *path, raft_dir_visitor *visit, void *data,
                       struct tg_errmsg *msg);
/* Fails with TG_REFUSED if the server must not start. Otherwise sets *bootstrap if the initial
 * configuration must be written, removing the remains of an interrupted bootstrap. */
int raft_dir_admit(const char *path, bool may_bootstrap, bool *bootstrap, struct tg_errmsg *msg);

#endif
