/* SPDX-License-Identifier: Apache-2.0 */
/* The size up to which a load is small. Only such a load can use a load lease, so coordinators route it
 * by its table. participant/ingest/small_load.h has the other conditions. */
#ifndef TG_COMMON_PROTO_LOAD_SIZE_H
#define TG_COMMON_PROTO_LOAD_SIZE_H

enum { SMALL_LOAD_BODY_BYTES = 16 * 1024 };

#endif
