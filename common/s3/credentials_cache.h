/* SPDX-License-Identifier: Apache-2.0 */
/* The temporary credentials of a process: those of its own identity, and those of assumed roles. Thread-safe.
 * See docs/operate/s3-roles.md. */
#ifndef TG_COMMON_S3_CREDENTIALS_CACHE_H
#define TG_COMMON_S3_CREDENTIALS_CACHE_H

#include "common/s3/object_options.h"
#include "common/source/identity_scope.h"

/* Contacts nobody until keys are needed. Borrows the scope, which must be valid. It is NULL in a command
 * that runs with its user's own identity; requests are then anonymous if there is none. */
struct credentials_source *credentials_cache_open(const struct identity_scope *scope);
/* Accepts NULL. */
void credentials_cache_close(struct credentials_source *source);

#endif
