/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the parameters of a prepared statement into SQL literals. No I/O; thread-safe. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_PARAMETER_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_PARAMETER_H

#include "common/base/buf.h"

/* A literal takes at most this many bytes more than twice its parameter. */
enum { MYSQL_LITERAL_EXTRA_BYTES = 64 };

/* `type` is as in COM_STMT_EXECUTE: an enum mysql_field_type, and the unsigned flag in the top bit.
 *
 * With `keeps_type`, the literal has the parameter's type. Otherwise it has the form that fits most
 * places: a whole DOUBLE, as JavaScript sends any number, is an integer, and a date is a string.
 *
 * Reads a value of the binary protocol from `in`, which fails if it is malformed. */
void mysql_parameter_print(struct cursor *in, uint16_t type, bool keeps_type, struct buf *out);
/* The same for the bytes of a string, which may have any type. */
void mysql_parameter_print_bytes(struct slice bytes, uint16_t type, bool keeps_type,
                                 struct buf *out);

#endif
