/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the indexes of the local replicas up to date, on a thread of its own. It learns their
 * definitions from heartbeat responses, again after every restart. Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_INDEX_INDEXER_H
#define TG_PARTICIPANT_STORAGE_INDEX_INDEXER_H

#include "common/base/clock.h"
#include "common/proto/msg_register.h"
#include "participant/storage/tablet/tablet_set.h"

struct indexer;

/* The arguments must outlive the indexer. */
struct indexer *indexer_open(struct store *store, struct tablet_set *tablets, struct clock *clock);
/* Cancels the work and joins the thread. Accepts NULL. */
void indexer_close(struct indexer *indexer);

/* Completes the heartbeat's replica reports. This and the following do no I/O. */
void indexer_report(struct indexer *indexer, struct msg_heartbeat *heartbeat);
void indexer_on_heartbeat_response(struct indexer *indexer,
                                   const struct msg_heartbeat_reply *response);
void indexer_refresh_metrics(struct indexer *indexer);

#endif
