/* SPDX-License-Identifier: Apache-2.0 */
/* Obtains temporary credentials. Only the process's environment names the endpoints and files, by the variables
 * of the "AWS SDKs and Tools Reference Guide". Blocking, without retries. Private to this module.
 *
 * Errors: TG_UNREACHABLE, TG_CANCELED, TG_NOMEM, and TG_DENIED for all else, so that no caller takes a
 * provider's 404 for that of an object. Messages hold no secret. */
#ifndef TG_COMMON_S3_CREDENTIALS_PROVIDERS_H
#define TG_COMMON_S3_CREDENTIALS_PROVIDERS_H

#include "common/s3/object_options.h"

/* Asks the first provider that the environment configures. Leaves the keys empty if there is none. Of
 * the options, it uses the clock, `stop`, and whether there is a host policy, which forbids proxies. */
int credentials_provider_fetch(const struct object_options *options,
                               struct issued_credentials *issued, struct tg_errmsg *msg);
/* Exchanges the keys in options->settings for those of its role. */
int credentials_provider_assume_role(const struct object_options *options,
                                     struct issued_credentials *issued, struct tg_errmsg *msg);

#endif
