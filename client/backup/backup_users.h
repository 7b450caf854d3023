/* SPDX-License-Identifier: Apache-2.0 */
/* Restores the users in the snapshot of a cluster. Private to this module.
 *
 * No password is changed and nothing is revoked, so nobody is locked out. A user who exists is a conflict,
 * with two exceptions. The administrator who runs the restore stays as they are. And a user with the
 * backup's password and some of its grants is what an interrupted restore leaves, and gets the rest. */
#ifndef TG_CLIENT_BACKUP_BACKUP_USERS_H
#define TG_CLIENT_BACKUP_BACKUP_USERS_H

#include "client/backup/backup.h"
#include "client/backup/backup_session.h"

/* For both, s->db must be "". */

/* Returns TG_EXISTS for a conflict. Leaves the cluster's users and time zone in s->data. */
int backup_users_check(struct backup_session *s, const struct json_value *snapshot);
/* Checks again, then creates the users and grants. Gives a notice for each user who exists, and
 * reports each user or grant that the cluster refuses as a failure. */
int backup_users_restore(struct backup_session *s, const struct json_value *snapshot,
                         const struct backup_options *options);

#endif
