/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the leader's archive requests as ordinary loads and reads of the archive table. */
#ifndef TG_PARTICIPANT_SQL_ARCHIVE_CALLS_H
#define TG_PARTICIPANT_SQL_ARCHIVE_CALLS_H

#include "common/proto/msg_archive.h"
#include "common/rpc/rpc.h"
#include "participant/ingest/load.h"
#include "participant/read/read_service.h"

/* Both run on the loop and respond to the request there. */
void archive_call_put(struct load_context *loads, bool deletes, struct rpc_request *request);
/* Setting *stop cancels the read. */
void archive_call_range(struct loop *loop, struct read_service *reads, const atomic_bool *stop,
                        const struct msg_archive_range *message, struct rpc_request *request);

#endif
