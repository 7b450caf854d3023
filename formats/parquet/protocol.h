/* SPDX-License-Identifier: Apache-2.0 */
/* What converter.c and main.cc agree on.
 *
 * The second argument of tidegate-parquet is its initial limit of memory, and its standard error is a socket.
 * When an allocation fails, it sends CONVERTER_MORE there and waits. The parent charges more, raises
 * RLIMIT_DATA and responds with the same byte. All other bytes are the error message.
 *
 * The mode read-later is read, except that it leaves its input alone until the parent sends a byte there. */
#ifndef TG_FORMATS_PARQUET_PROTOCOL_H
#define TG_FORMATS_PARQUET_PROTOCOL_H

enum { CONVERTER_MORE = 0 };
enum { CONVERTER_MEMORY_MIN = 16 << 20, CONVERTER_MEMORY_MAX = 1 << 30 }; /* bytes */
enum { CONVERTER_STREAM_BYTES_MAX = 16 << 20 }; /* of one file, with CONVERTER_READ_MANY */
enum { CONVERTER_EXIT_REFUSED = 1, CONVERTER_EXIT_NO_SANDBOX = 3 };

#endif
