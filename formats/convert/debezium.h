/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the JSON of Debezium. All functions are pure. */
#ifndef TG_FORMATS_CONVERT_DEBEZIUM_H
#define TG_FORMATS_CONVERT_DEBEZIUM_H

#include "common/base/buf.h"

/* The key that marks a delete in the rows of ExtractNewRecordState. */
#define DEBEZIUM_DELETED "__deleted"
/* Stands for a large value that an update did not change, and which the source therefore left out. */
#define DEBEZIUM_PLACEHOLDER "__debezium_unavailable_value"

/* Whether the text, or compact JSON, is one of the forms of the placeholder. None is shorter than it. */
bool debezium_is_placeholder(struct slice text);

#endif
