/* SPDX-License-Identifier: Apache-2.0 */
/* The lists of coordinators in a data directory. One that 0.2.0 ran with configured ids may
 * have neither; its bootstrap id is then 0.
 *
 *     initial_members   those that formed the cluster, with their nonces; written before Raft's log
 *     members           the latest known, to find the others before the log is applied
 *
 * Both are text: the bootstrap id, then one line "id nonce raft rpc http" per coordinator. */
#ifndef TG_COORDINATOR_PROCESS_MEMBERS_FILE_H
#define TG_COORDINATOR_PROCESS_MEMBERS_FILE_H

#include "common/base/err.h"
#include "common/proto/msg_status.h"

#define INITIAL_MEMBERS_FILE "initial_members"
#define MEMBERS_FILE         "members"

/* The list is empty if the file does not exist. Returns TG_IO or TG_CORRUPT. */
int members_file_read(const char *data_dir, const char *name, struct member_list *list,
                      struct tg_errmsg *msg);
/* Atomic and durable. Returns TG_IO or TG_NOMEM. */
int members_file_write(const char *data_dir, const char *name, const struct member_list *list,
                       struct tg_errmsg *msg);

/* Lists `own`, and those of `stored` that have neither its id nor the address of a newer one. */
void members_file_merge(const struct coordinator_infos *stored, const struct coordinator_info *own,
                        struct coordinator_infos *out);

#endif
