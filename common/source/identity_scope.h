/* SPDX-License-Identifier: Apache-2.0 */
/* Where jobs may use the cloud identity of a participant. Pure. See docs/operate/s3-roles.md. */
#ifndef TG_COMMON_SOURCE_IDENTITY_SCOPE_H
#define TG_COMMON_SOURCE_IDENTITY_SCOPE_H

#include "common/source/object_url.h"

enum { IDENTITY_LIST_BYTES = 4096 };

/* Both are comma-separated lists. */
struct identity_scope {
    char locations[IDENTITY_LIST_BYTES]; /* s3://bucket[/prefix]; empty for none */
    char endpoints[IDENTITY_LIST_BYTES]; /* [http[s]://]host[:port]; empty for Amazon's */
};

/* Returns 0 or TG_INVALID. */
int identity_scope_validate(const struct identity_scope *scope, struct tg_errmsg *msg);

/* Whether a request may be signed with the identity. `url` is an S3 key or the prefix of a listing, or
 * else the http(s) URL of another `service`, of which only the endpoint is checked.
 * Errors: TG_REFUSED, TG_INVALID. */
int identity_scope_check(const struct identity_scope *scope, const struct object_settings *settings,
                         const char *service, const char *url, struct tg_errmsg *msg);

#endif
