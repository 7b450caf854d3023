/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the instants of a _timeline response to stdout, for people. */
#ifndef TG_CLIENT_CLI_INSTANT_PRINT_H
#define TG_CLIENT_CLI_INSTANT_PRINT_H

#include "common/base/json.h"

/* One line, preceded by column headings if it is the first. */
void instant_print_line(const struct json_value *instant, bool first);
/* All details, preceded by an empty line unless it is the first. */
void instant_print_details(const struct json_value *instant, bool first);

#endif
