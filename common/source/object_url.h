/* SPDX-License-Identifier: Apache-2.0 */
/* The URLs of objects, and the settings with which they are reached. Pure. */
#ifndef TG_COMMON_SOURCE_OBJECT_URL_H
#define TG_COMMON_SOURCE_OBJECT_URL_H

#include "common/base/buf.h"
#include "common/base/err.h"

/* Borrowed strings, each of which may be NULL. */
struct object_settings {
    const char *endpoint; /* [http[s]://]host[:port]; Amazon S3 by default */
    const char *region;
    const char *access_key; /* without it or `credentials`, requests are anonymous */
    const char *secret_key;
    const char *session_token;
    const char *credentials; /* "node" for the identity of the process, instead of keys */
    const char *role_arn;    /* a role to assume with either */
    const char *external_id;
    const char *sse;           /* the value of x-amz-server-side-encryption */
    const char *kms_key_id;    /* implies "aws:kms" */
    const char *path_style;    /* "true" or "false" */
    const char *authorization; /* the header's value, for http(s) URLs */
    const char *ca_pem;
    const char *ca_file;
};

/* Points into the text that was parsed. */
struct object_url {
    struct slice bucket; /* empty for an http(s) URL */
    struct slice path;   /* a key as it is, up to the NUL; or the escaped path of an http(s) URL */
};

/* Both return 0 or TG_INVALID, and put no secret into the message. */
int object_settings_check(const struct object_settings *settings, struct tg_errmsg *msg);
int object_url_parse(const char *text, struct object_url *url, struct tg_errmsg *msg);

/* Whether the text is an http(s) URL that may be shown in full, with neither a login nor a query. */
bool object_url_is_address(const char *text);
/* How much of a valid URL may be shown: the query of a presigned URL is a credential. */
int object_url_shown(const char *text);
/* Ignores case. */
bool object_name_ends_with(struct slice name, const char *suffix);
const char *object_settings_region(const struct object_settings *settings);
/* Whether requests name the bucket of a parsed URL in their path, and not in the host. */
bool object_is_path_style(const struct object_settings *s, struct slice bucket);
/* Appends the http(s) URL of an S3 key. The settings must have been checked. */
void object_url_locate(const struct object_settings *settings, const struct object_url *url,
                       struct buf *out);

#endif
