/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the stream's text to UTF-8.
 *
 * If PostgreSQL did that, one character without a form in UTF-8 would end the stream for all tables, each
 * time it is opened. So the stream is in the database's encoding. The mirror asks PostgreSQL once for each
 * character that it meets, and so gets the same text as a copy does.
 *
 * `source` is a connection that is ready for a query, and has no transaction. Errors are those of
 * source.h. */
#ifndef TG_CLIENT_MIRROR_ENCODING_H
#define TG_CLIENT_MIRROR_ENCODING_H

#include "client/mirror/source.h"

/* Sets *text to its form in UTF-8, which may be in `scratch`. TG_DATA_QUALITY if it has none; the
 * message then has only the bytes and the encoding, for the caller to complete. */
int encoding_convert(struct source *source, struct slice *text, struct buf *scratch);
/* Does that for the names of the columns in a RELATION message. A name without such a form stays as it
 * is, and so equals no name in a definition. */
int encoding_convert_names(struct source *source, struct pg_message *relation, struct buf *scratch);

#endif
