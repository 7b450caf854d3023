/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the AUTO_INCREMENT keys of a table for a load, if the leader does not know which ones its rows
 * supplied (coordinator/machine/state/auto_increment.h), or looks up the keys of ingest/event_keys.h. */
#ifndef TG_PARTICIPANT_SQL_KEY_SCAN_H
#define TG_PARTICIPANT_SQL_KEY_SCAN_H

#include "participant/sql/sql_work.h"

/* A load_scan_keys whose data is a struct sql_resources. */
int key_scan_run(void *resources, const struct key_scan *scan, struct tg_errmsg *msg);

#endif
