/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes one Parquet file of an export with a converter.
 *
 * In the foreground, each call waits for the converter, whose memory is charged to the caller's
 * account. In the background, the input is queued for a thread, so the caller can begin the next
 * file while this one is encoded. A background encoder uses only CPUs, converters and memory that
 * the node can spare.
 *
 * All calls for an encoder must come from one thread. Errors are those of converter.h, and may
 * come from an earlier write. After an error, the encoder can only be closed. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_ENCODER_H
#define TG_PARTICIPANT_EXPORT_LAKE_ENCODER_H

#include "common/base/memory_budget.h"
#include "formats/parquet/converter.h"

enum {
    LAKE_FILE_ARROW_BYTES = 128 * 1024 * 1024, /* the input at which a file should end */
    LAKE_SMALL_INPUT_BYTES = 2 * 1024 * 1024
};

struct lake_encoder;

/* One converter for a series of small files, each of which takes less time than starting a converter. It
 * starts with the first file. Starts zeroed, and must not move. */
struct lake_shared_converter {
    struct converter *converter;
    struct buf output;
};

void lake_shared_converter_close(struct lake_shared_converter *shared);

/* Opens an encoder in the foreground. Close the encoder even on failure. Borrows `stop`. */
int lake_encoder_open(enum converter_mode mode, const atomic_bool *stop,
                      struct lake_encoder **encoder, struct tg_errmsg *msg);
/* Opens an encoder in the background, for rows with `fields` fields, including nested ones.
 * `extra_bytes` is the memory that the converter may need beyond that for a stream of small batches.
 * Returns NULL if the node cannot spare one now. Borrows `memory` and `stop`. */
struct lake_encoder *lake_encoder_try_background(enum converter_mode mode, uint32_t fields,
                                                 size_t extra_bytes, struct memory_budget *memory,
                                                 const atomic_bool *stop);
/* Opens an encoder that holds a small input until it is finished, and then uses the shared converter. An input
 * that turns out to be large gets a converter of its own, in the foreground. Borrows `shared` and `stop`. */
struct lake_encoder *lake_encoder_open_small(enum converter_mode mode,
                                             struct lake_shared_converter *shared,
                                             const atomic_bool *stop);
/* Stops the converter if it still runs. Accepts NULL. */
void lake_encoder_close(struct lake_encoder *encoder);

/* Passes on the next piece of input. In the background, it blocks while the queue is full. */
int lake_encoder_write(struct lake_encoder *encoder, struct slice input, struct tg_errmsg *msg);
/* Ends the input. Does not block. */
void lake_encoder_end(struct lake_encoder *encoder);
/* Whether the encoder is still at work in the background. */
bool lake_encoder_is_running(struct lake_encoder *encoder);
/* Ends the input and waits for the file, whose buffer stays the encoder's. Call it only once. */
int lake_encoder_finish(struct lake_encoder *encoder, struct buf **file, struct tg_errmsg *msg);

#endif
