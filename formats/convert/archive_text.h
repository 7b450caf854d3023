/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between archive rows (common/proto/msg_archive.h) and the CSV of the archive table.
 *
 * The table's columns hold text. A field is '=' followed by one code point per byte, offset past the
 * characters that CSV treats specially. Unlike Base64, this preserves the order of keys, and keeps
 * repeated bytes recognizable to block compression.
 *
 * That takes 1.7 bytes per random byte. A compressed value (ARCHIVE_PACKED) is therefore written as '~'
 * followed by one code point per seven bits, which takes 1.19. */
#ifndef TG_FORMATS_CONVERT_ARCHIVE_TEXT_H
#define TG_FORMATS_CONVERT_ARCHIVE_TEXT_H

#include "common/base/buf.h"

/* Appends one field. */
void archive_text_field(struct slice bytes, struct buf *text);
/* Both append to their output, and return 0, TG_CORRUPT or TG_NOMEM. */
int archive_text_from_rows(struct slice rows, struct buf *text);
int archive_text_to_rows(struct slice text, struct buf *rows);

#endif
