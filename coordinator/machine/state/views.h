/* SPDX-License-Identifier: Apache-2.0 */
/* The views of a database, sorted by name. No live table of that database has the name of one. */
#ifndef TG_COORDINATOR_MACHINE_STATE_VIEWS_H
#define TG_COORDINATOR_MACHINE_STATE_VIEWS_H

#include "common/proto/msg_view.h"
#include "coordinator/machine/state/catalog.h"

enum { VIEWS_MAX = 4096 /* in the cluster, including the recycle bin */ };

/* The view with this name, or NULL. Valid until the database's views change. */
struct view_def *views_find(const struct database *db, const char *name);
/* Moves the definition into the database. The name must be unused. */
void views_add(struct database *db, const struct view_def *view);
/* Removes a view that views_find() has returned. */
void views_drop(struct database *db, const struct view_def *view);
/* The view must exist, and the new name be unused. */
void views_rename(struct database *db, const char *name, const char new_name[NAME_BYTES]);
void views_close(struct database *db);

bool views_are_sorted(const struct database *db);
uint32_t views_count(const struct catalog *catalog);
/* Estimated memory. */
uint64_t views_bytes(const struct database *db);
/* Returns TG_NOT_FOUND, with the message for a request that needs a table and names a view. */
int views_fail_no_table(const char *name, struct tg_errmsg *msg);
/* Fails a request for a view that does not exist: TG_INVALID if the name is a table's, and
 * otherwise TG_NOT_FOUND. */
int views_fail_no_view(const char *name, bool is_table, struct tg_errmsg *msg);

#endif
