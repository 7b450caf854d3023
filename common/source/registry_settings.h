/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of FROM KAFKA that describe a schema registry. Pure. See docs/guide/routine-load.md. */
#ifndef TG_COMMON_SOURCE_REGISTRY_SETTINGS_H
#define TG_COMMON_SOURCE_REGISTRY_SETTINGS_H

#include "common/base/err.h"
#include "common/catalog/job.h"

#define REGISTRY_LOGIN REGISTRY_PREFIX "basic.auth.user.info"
#define REGISTRY_CA    REGISTRY_PREFIX "ssl.ca.pem"

bool registry_is_property(const char *name);
/* Call it before a statement's properties are set. A stored login is not sent to a new address. */
void registry_settings_prepare(struct properties *source, const struct properties *given);
/* Checks the registry's properties against the job's format. Moves a login from the URL to
 * REGISTRY_LOGIN, so that the stored URL can be shown. Returns 0 or TG_INVALID, and quotes no value. */
int registry_settings_complete(struct job *job, struct tg_errmsg *msg);

#endif
