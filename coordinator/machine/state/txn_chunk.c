/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshot chunks of finished transactions. */
#include "coordinator/machine/state/txn_chunk.h"

#include <stdlib.h>

#include "common/base/check.h"

enum { CHUNK_TXNS = 256 };

struct txn_chunk {
    struct txn_chunk *prev, *next;
    struct txn *first; /* the chunk's transactions are adjacent on the finished list */
    uint32_t count;
    uint32_t added;   /* including evicted ones */
    struct buf bytes; /* cached encoding; empty unless the chunk is full */
};

static void encode(const struct txn_chunk *chunk, struct buf *out)
{
    const struct txn *txn = chunk->first;
    for (uint32_t i = 0; i < chunk->count; i++, txn = txn->next)
        record_encode(txn_record, txn, out);
}

void txn_chunks_add(struct txn_chunks *chunks, struct txn *txn)
{
    TG_CHECK(txn->chunk == NULL && txn->next == NULL);
    struct txn_chunk *chunk = chunks->last;
    if (chunk == NULL || chunk->added == CHUNK_TXNS) {
        chunk = tg_must_calloc(1, sizeof *chunk);
        chunk->prev = chunks->last;
        *(chunk->prev != NULL ? &chunk->prev->next : &chunks->first) = chunk;
        chunks->last = chunk;
    }
    if (chunk->count == 0)
        chunk->first = txn;
    txn->chunk = chunk;
    chunk->count++;
    if (++chunk->added < CHUNK_TXNS || chunk->count < CHUNK_TXNS)
        return;
    struct buf bytes = BUF_INIT;
    encode(chunk, &bytes);
    buf_append(&chunk->bytes, bytes.data, bytes.len); /* copy to drop the spare capacity */
    TG_CHECK_MEMORY(bytes.err == 0 && chunk->bytes.err == 0);
    buf_close(&bytes);
}

void txn_chunks_remove(struct txn_chunks *chunks, struct txn *txn)
{
    struct txn_chunk *chunk = txn->chunk;
    buf_close(&chunk->bytes);
    if (chunk->first == txn)
        chunk->first = txn->next;
    txn->chunk = NULL;
    if (--chunk->count > 0 || chunk->added < CHUNK_TXNS)
        return;
    *(chunk->prev != NULL ? &chunk->prev->next : &chunks->first) = chunk->next;
    *(chunk->next != NULL ? &chunk->next->prev : &chunks->last) = chunk->prev;
    free(chunk);
}

void txn_chunks_encode(const struct txn_chunks *chunks, struct buf *out)
{
    for (const struct txn_chunk *chunk = chunks->first; chunk != NULL; chunk = chunk->next) {
        if (chunk->bytes.len > 0)
            buf_append(out, chunk->bytes.data, chunk->bytes.len);
        else
            encode(chunk, out);
    }
}

void txn_chunks_close(struct txn_chunks *chunks)
{
    for (struct txn_chunk *chunk = chunks->first, *next; chunk != NULL; chunk = next) {
        next = chunk->next;
        buf_close(&chunk->bytes);
        free(chunk);
    }
    chunks->first = chunks->last = NULL;
}
