/* SPDX-License-Identifier: Apache-2.0 */
/* Prints binary numbers of any width, as Avro and Kafka Connect encode decimals. Pure. */
#ifndef TG_FORMATS_CONVERT_BIG_NUMBER_H
#define TG_FORMATS_CONVERT_BIG_NUMBER_H

#include "common/base/buf.h"

/* The most digits of a number, and the largest scale; as in PostgreSQL's numeric(p, s). */
enum { BIG_NUMBER_DIGITS_MAX = 1000 };

/* Appends bytes × 10^-scale as a JSON number without an exponent. The bytes are big-endian two's
 * complement and not empty; with `is_bits`, they are little-endian and unsigned. Returns false, and appends
 * nothing, if the number or its scale is too large. */
bool big_number_print(struct slice bytes, int64_t scale, bool is_bits, struct buf *out);

#endif
