/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for a field that fills a VARBINARY column, in the formats that have binary values of their own:
 * Arrow, Avro and the keys of Kafka. Their readers pass such a field on in the text form of type_binary.h. Pure. */
#ifndef TG_FORMATS_CONVERT_BINARY_FIELD_H
#define TG_FORMATS_CONVERT_BINARY_FIELD_H

#include "formats/convert/row_mapping.h"

/* Whether a VARBINARY column gets the field itself. */
bool binary_field_is_stored(const struct row_mapping *mapping, uint32_t field);
/* Fails with TG_INVALID if the load would misread the field's bytes or text. Bytes reach a VARBINARY column as
 * text such as 0x00FF, which any other reader would take for the value. Conversely, text that is computed from
 * the bytes would be parsed as that notation. `msg` may be NULL. */
int binary_field_check_readers(const struct row_mapping *mapping, uint32_t field,
                               struct tg_errmsg *msg);

#endif
