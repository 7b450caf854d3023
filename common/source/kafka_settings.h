/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of FROM KAFKA, other than partitions and offsets. Pure. See docs/guide/routine-load.md. */
#ifndef TG_COMMON_SOURCE_KAFKA_SETTINGS_H
#define TG_COMMON_SOURCE_KAFKA_SETTINGS_H

#include "common/base/err.h"
#include "common/catalog/properties.h"

/* Returns 0 or TG_INVALID. The message quotes no value that could be a secret. */
int kafka_settings_check(const struct properties *source, struct tg_errmsg *msg);

/* librdkafka's name for a property, or NULL if it is not passed on. */
const char *kafka_settings_client_name(const char *name);

#endif
