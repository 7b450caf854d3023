/* SPDX-License-Identifier: Apache-2.0 */
/* AWS Signature Version 4, as in "Create a signed AWS API request" of the IAM User Guide. Pure.
 *
 * libcurl has it too, but in Debian 12 it misorders a header whose name begins with that of another, as
 * the two of SSE-KMS do. */
#ifndef TG_COMMON_S3_SIGV4_H
#define TG_COMMON_S3_SIGV4_H

#include <curl/curl.h>

#include "common/base/buf.h"

struct sigv4_request {
    const char *method;
    const char *url; /* http(s); its path and query are escaped, and the query is sorted */
    struct slice body;
    const char *service, *region;
    const char *access_key, *secret_key;
    uint64_t time_s; /* Unix */
};

/* Appends a line such as "Name: value". Returns false if out of memory. */
bool header_add(struct curl_slist **headers, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Adds Host, x-amz-content-sha256, x-amz-date and Authorization to the lines in *headers, of which there
 * are at most 12, and signs them all. Returns false if out of memory. */
bool sigv4_sign(const struct sigv4_request *request, struct curl_slist **headers);
/* Appends the URL with a signature in its query, which is valid for `seconds`. The URL must have a
 * query already, whose names sort before "X-Amz-". `session_token` may be NULL or empty. Returns
 * false if out of memory. */
bool sigv4_presign(const struct sigv4_request *request, const char *session_token, unsigned seconds,
                   struct buf *url);

#endif
