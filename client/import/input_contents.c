/* SPDX-License-Identifier: Apache-2.0 */
#include "client/import/input_contents.h"

#include "client/import/input_body.h"
#include "common/base/check.h"
#include "formats/text/body_signature.h"

enum { CHUNK_BYTES = 128 * 1024 };

static int digest_body(struct input_file *file, const struct body_form *form, struct tg_errmsg *msg)
{
    struct digest_stream *digest = digest_stream_open();
    uint8_t *chunk = tg_must_malloc(CHUNK_BYTES);
    struct input_pass pass;
    struct input_body body;
    size_t n = 0;
    int err = 0;

    TG_CHECK_MEMORY(digest != NULL);
    input_pass_open(&pass, file);
    input_body_open(&body, form, &pass.source);
    while ((err = body.source->read(body.source, chunk, CHUNK_BYTES, UINT64_MAX, &n, msg)) == 0 &&
           n > 0)
        digest_stream_add(digest, chunk, n);
    if (err == 0)
        file->contents = digest_stream_value(digest);
    input_body_close(&body);
    input_pass_close(&pass);
    free(chunk);
    digest_stream_close(digest);
    return err;
}

int input_contents_identify(struct input_file *file, struct tg_errmsg *msg)
{
    const struct slice start = slice_of(file->start, file->start_len);
    const char *name = NULL;
    const struct body_form form = {.is_zip = body_signature_is_zip(start),
                                   .text.compression = body_signature_compression(start, &name)};
    struct tg_errmsg reason = {0};

    file->contents = file->digest;
    /* No list has pipes. */
    if (input_file_name(file)[0] == '\0' || (!form.is_zip && form.text.compression == LOAD_PLAIN))
        return 0;
    const int err = digest_body(file, &form, &reason);

    return err == TG_IO || err == TG_NOMEM ? tg_fail_with(msg, err, &reason) : 0;
}
