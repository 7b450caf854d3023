/* SPDX-License-Identifier: Apache-2.0 */
/* Where jobs may use the cloud identity of a participant. Pure. See docs/operate/s3-roles.md. */
#ifndef TG_COMMON_SOURCE_IDENTITY_SCOPE_H
#define TG_COMMON_SOURCE_IDENTITY_SCOPE_H

#include "common/source/host_policy.h"
#include "common/source/object_url.h"

enum { IDENTITY_LIST_BYTES = 4096 };

/* All are comma-separated lists. */
struct identity_scope {
    char locations[IDENTITY_LIST_BYTES]; /* s3://bucket[/prefix]; empty for none */
    char endpoints[IDENTITY_LIST_BYTES]; /* [http[s]://]host[:port]; empty for Amazon's */
    char brokers[IDENTITY_LIST_BYTES];   /* hosts as in host_policy.h; empty for none */
};

/* Returns 0 or TG_INVALID. */
int identity_scope_validate(const struct identity_scope *scope, struct tg_errmsg *msg);

/* Whether a request may be signed with the identity. `url` is an S3 key or the prefix of a listing, or
 * else the http(s) URL of another `service`, of which only the endpoint is checked.
 * Errors: TG_REFUSED, TG_INVALID. */
int identity_scope_check(const struct identity_scope *scope, const struct object_settings *settings,
                         const char *service, const char *url, struct tg_errmsg *msg);
/* Whether a Kafka broker may receive a token of the identity. Pass the very address that is about to
 * be connected. Returns 0 or TG_REFUSED. */
int identity_scope_check_broker(const struct identity_scope *scope, const char *name,
                                const struct sockaddr *resolved, struct tg_errmsg *msg);

#endif
