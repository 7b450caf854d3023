/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether files that have been loaded before are a retry. */
#ifndef TG_CLIENT_IMPORT_EARLIER_LOADS_H
#define TG_CLIENT_IMPORT_EARLIER_LOADS_H

#include "client/import/destination.h"
#include "client/import/input_paths.h"

/* A derived label is NAME-OPTIONS FILES without the space. OPTIONS and FILES are hashes, in so many
 * hexadecimal digits; FILES covers the names and contents. */
enum { LABEL_OPTIONS_DIGITS = 8, LABEL_FILES_DIGITS = 16 };
#define LABEL_NAME_OF_PIPES "load" /* the NAME of an input that has no file name */

/* Checks an input whose derived label, destination->label, has committed. Returns 0 if the input is a
 * retry of a load that has not been undone or replaced. Otherwise returns TG_REFUSED or the error of a
 * request, with a message in destination->msg. It changes nothing on the server, and needs any one
 * privilege on the table. */
int earlier_loads_check_retry(struct destination *destination, const struct input_paths *paths);

#endif
