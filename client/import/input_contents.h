/* SPDX-License-Identifier: Apache-2.0 */
/* Identifies what a file holds, so that a loaded file is still known after it has been compressed. */
#ifndef TG_CLIENT_IMPORT_INPUT_CONTENTS_H
#define TG_CLIENT_IMPORT_INPUT_CONTENTS_H

#include "client/import/input_file.h"

/* Sets file->contents. This decompresses the whole file, if its first bytes show a compression. One that
 * cannot be decompressed is known by its bytes, and its load reports why. Errors: TG_IO, TG_NOMEM. */
int input_contents_identify(struct input_file *file, struct tg_errmsg *msg);

#endif
