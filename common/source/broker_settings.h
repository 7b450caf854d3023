/* SPDX-License-Identifier: Apache-2.0 */
/* The source properties and paths of a Broker Load (docs/guide/broker-load.md). Pure. Errors are TG_INVALID or
 * TG_UNSUPPORTED, and their messages hold no secret. */
#ifndef TG_COMMON_SOURCE_BROKER_SETTINGS_H
#define TG_COMMON_SOURCE_BROKER_SETTINGS_H

#include "common/catalog/job.h"
#include "common/source/object_url.h"

/* *settings borrows from `source`. */
int broker_settings_parse(const struct properties *source, struct object_settings *settings,
                          struct tg_errmsg *msg);

/* Checks a new job. A target without a format gets the one that all its paths suggest, unless that is CSV. */
int broker_job_prepare(struct job *job, struct tg_errmsg *msg);

/* Refuses an object whose name suggests an unsupported format, or any but CSV if the target names none. */
int broker_check_format(const struct job_target *target, const char *url, struct tg_errmsg *msg);

#endif
