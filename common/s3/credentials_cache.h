/* SPDX-License-Identifier: Apache-2.0 */
/* The temporary credentials of a process: the keys of its own identity and of assumed roles, and
 * OAuth tokens. Thread-safe. See docs/operate/s3-roles.md. */
#ifndef TG_COMMON_S3_CREDENTIALS_CACHE_H
#define TG_COMMON_S3_CREDENTIALS_CACHE_H

#include "common/s3/oauth.h"
#include "common/s3/object_options.h"
#include "common/source/identity_scope.h"

/* Contacts nobody until keys are needed. Borrows the scope, which must be valid. It is NULL in a command
 * that runs with its user's own identity; requests are then anonymous if there is none. */
struct credentials_source *credentials_cache_open(const struct identity_scope *scope);
/* Accepts NULL. */
void credentials_cache_close(struct credentials_source *source);

/* Copies from the cache options->keys the token of `oauth`, or if that is NULL, the keys for
 * options->settings. The caller must check the scope of the node's identity itself. Otherwise like
 * credentials_source.get, with the further errors of oauth.h, of which TG_NOT_FOUND becomes
 * TG_UNREACHABLE. */
int credentials_cache_get(const struct object_options *options, const struct oauth_client *oauth,
                          bool was_rejected, struct issued_credentials *issued,
                          struct tg_errmsg *msg);

#endif
