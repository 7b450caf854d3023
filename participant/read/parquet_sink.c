/* SPDX-License-Identifier: Apache-2.0 */
/* The last bytes of the output are always held back, because the converter may still fail after them. */
#include "participant/read/parquet_sink.h"

#include <string.h>

enum { TRAILER_BYTES = 8 }; /* the size of the footer, and "PAR1" */

static int flush(void *data, struct buf *file)
{
    const struct parquet_sink *p = data;
    uint8_t last[TRAILER_BYTES];

    if (file->len < READ_CHUNK_BYTES)
        return 0;
    file->len -= sizeof last;
    memcpy(last, file->data + file->len, sizeof last);
    int err = p->target->write(p->target->data, file);

    buf_append(file, last, sizeof last);
    return err != 0 ? err : file->err;
}

static int write_stream(void *data, struct buf *stream)
{
    struct parquet_sink *p = data;
    const struct converter_options options = {.mode = CONVERTER_WRITE,
                                              .stop = {p->target->stop},
                                              .out = &p->file,
                                              .flush = flush,
                                              .data = p};
    int err = p->converter == NULL ? converter_open(&options, &p->converter, &p->msg) : 0;

    if (err == 0)
        err = converter_write(p->converter, buf_slice(stream), &p->msg);
    buf_clear(stream);
    return err;
}

static void describe(void *data, const struct msg_read_point_reply *point, const char *token)
{
    const struct parquet_sink *p = data;

    p->target->describe(p->target->data, point, token);
}

void parquet_sink_init(struct parquet_sink *p, const struct read_sink *target)
{
    *p = (struct parquet_sink){.sink = {.describe = describe,
                                        .write = write_stream,
                                        .user = target->user,
                                        .stop = target->stop,
                                        .data = p},
                               .target = target};
}

int parquet_sink_finish(struct parquet_sink *p, int err, struct buf *rest, struct tg_errmsg *msg)
{
    if (err == 0)
        err = write_stream(p, rest);
    if (err == 0)
        err = converter_finish(p->converter, &p->msg);
    converter_close(p->converter);
    buf_close(rest);
    if (err == 0)
        *rest = p->file;
    else
        buf_close(&p->file);
    if (p->msg.text[0] != '\0')
        *msg = p->msg;
    return err;
}
