/* SPDX-License-Identifier: Apache-2.0 */
/* What INCLUDE METADATA can load of a Kafka message besides its value. Pure.
 *
 * A job stores the clause as two headers with lists of equal length: "metadata" has the parts, such as
 * "key,offset", and "metadata_fields" their fields, such as "`k`,`o`". Since feature level 4. */
#ifndef TG_COMMON_CATALOG_MESSAGE_PART_H
#define TG_COMMON_CATALOG_MESSAGE_PART_H

enum message_part {
    MESSAGE_KEY,
    MESSAGE_PARTITION,
    MESSAGE_OFFSET,
    MESSAGE_TIMESTAMP,
    MESSAGE_SEQUENCE /* see job_cursor.sequence */
};
enum { MESSAGE_PARTS = MESSAGE_SEQUENCE + 1 };

static inline const char *message_part_name(enum message_part part)
{
    static const char *const names[MESSAGE_PARTS] = {"key", "partition", "offset", "timestamp",
                                                     "sequence"};

    return names[part];
}

#endif
