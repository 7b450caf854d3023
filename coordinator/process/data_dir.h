/* SPDX-License-Identifier: Apache-2.0 */
/* A coordinator's data directory: the lock file and the Raft subdirectory. */
#ifndef TG_COORDINATOR_PROCESS_DATA_DIR_H
#define TG_COORDINATOR_PROCESS_DATA_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/random.h"
#include "coordinator/process/options.h"

#define NONCE_FILE "join"

enum { DATA_DIR_RAFT_BYTES = OPTION_PATH_BYTES + 16 };

/* Creates the directory if its parent exists, and locks it against other processes. The caller
 * closes the descriptor *lock unless it is -1. Returns TG_BUSY, TG_IO, TG_TOO_LARGE, or
 * TG_UNSUPPORTED if it has another format or its replay would begin below FEATURE_LEVEL_MIN; it is
 * then left unchanged. */
int data_dir_open(const char *path, int *lock, char raft_dir[DATA_DIR_RAFT_BYTES],
                  struct tg_errmsg *msg);

/* Records id as the owner of a directory that has no log. Returns TG_IO. */
int data_dir_claim(int lock, uint64_t id, struct tg_errmsg *msg);
/* Reads the id of the owner of a directory that has a log. Returns TG_IO, or TG_REFUSED if there is
 * none. */
int data_dir_owner(int lock, uint64_t *id, struct tg_errmsg *msg);
/* Reads the nonce that identifies a directory without an id, or creates one durably.
 * It is never 0. Returns TG_IO. */
int data_dir_nonce(const char *data_dir, struct random_source *random, uint64_t *nonce,
                   struct tg_errmsg *msg);

/* Deletes a file durably, if it exists. Returns TG_IO. */
int data_dir_remove(const char *data_dir, const char *name, struct tg_errmsg *msg);
/* Renames the Raft directory to raft.removed, replacing an earlier one. Returns TG_IO. */
int data_dir_retire_log(const char *raft_dir, struct tg_errmsg *msg);

#endif
