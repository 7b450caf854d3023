/* SPDX-License-Identifier: Apache-2.0 */
/* A payload ends with its first packet below MYSQL_PAYLOAD_MAX, and a file with an empty payload. */
#include "coordinator/serve/mysql/mysql_upload.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"

enum { HEADER_LOCAL_INFILE = 0xfb };

static size_t length_of(struct slice header)
{
    return load_u32le(header.data) & MYSQL_PAYLOAD_MAX;
}

static void consume(struct slice *input, size_t len)
{
    *input = slice_of(input->data + len, input->len - len);
}

void mysql_upload_fail(struct mysql_upload *u, int cause, const char *message)
{
    if (u->err == 0)
        u->err = tg_fail(&u->msg, cause, "%s", message);
    buf_close(&u->bytes);
    u->is_wanted = false;
}

int mysql_upload_begin_command(struct mysql_upload *u, struct slice *input,
                               struct mysql_writer *out)
{
    if (input->len < MYSQL_HEADER_BYTES || length_of(*input) <= QUERY_TEXT_MAX ||
        input->data[3] != 0)
        return TG_NOT_FOUND;
    if (input->len == MYSQL_HEADER_BYTES)
        return TG_INCOMPLETE;
    *u = (struct mysql_upload){.kind = MYSQL_UPLOAD_COMMAND,
                               .command = input->data[MYSQL_HEADER_BYTES],
                               .left = length_of(*input) - 1,
                               .continues = length_of(*input) == MYSQL_PAYLOAD_MAX};
    /* Growing could copy it, on the loop. Pages cost memory only once they are written. */
    buf_reserve(&u->bytes, u->continues ? SQL_LONG_TEXT_MAX : u->left);
    consume(input, MYSQL_HEADER_BYTES + 1);
    out->sequence = 1;
    return 0;
}

void mysql_upload_begin_file(struct mysql_upload *u, const char *name, struct mysql_writer *out)
{
    struct buf payload = BUF_INIT;

    *u = (struct mysql_upload){.kind = MYSQL_UPLOAD_FILE};
    buf_append_u8(&payload, HEADER_LOCAL_INFILE);
    buf_append_str(&payload, name);
    mysql_write_buf(out, &payload);
}

static void keep_bytes(struct mysql_upload *u, struct slice bytes)
{
    _Static_assert(SQL_LONG_TEXT_MAX == 67108864, "update the message");
    u->total += bytes.len;
    if (u->kind == MYSQL_UPLOAD_COMMAND && u->total > SQL_LONG_TEXT_MAX)
        mysql_upload_fail(
            u, CAUSE_PACKET_TOO_LARGE,
            "Got a packet bigger than 'max_allowed_packet' (67108864 bytes); split the "
            "statement, or use LOAD DATA LOCAL");
    if (u->err == 0)
        buf_append(&u->bytes, bytes.data, bytes.len);
    TG_CHECK_MEMORY(u->kind == MYSQL_UPLOAD_COMMAND || u->bytes.err == 0);
    if (u->bytes.err != 0)
        mysql_upload_fail(u, TG_NOMEM, "out of memory");
}

bool mysql_upload_read(struct mysql_upload *u, struct slice *input, struct mysql_writer *out)
{
    const bool is_file = u->kind == MYSQL_UPLOAD_FILE;

    while (!u->has_ended) {
        if (u->left > 0) {
            const size_t space = is_file ? SQL_INPUT_BYTES_MAX - u->bytes.len : SIZE_MAX;
            const size_t len = MIN(MIN(u->left, input->len), space);

            if (len == 0)
                break;
            keep_bytes(u, slice_of(input->data, len));
            consume(input, len);
            u->left -= len;
        } else if (!is_file && !u->continues) {
            u->has_ended = true;
        } else if (input->len < MYSQL_HEADER_BYTES) {
            break;
        } else if (input->data[3] != out->sequence++) {
            return false;
        } else {
            u->left = length_of(*input);
            u->has_ended = u->left == 0 && !u->continues;
            u->continues = u->left == MYSQL_PAYLOAD_MAX;
            consume(input, MYSQL_HEADER_BYTES);
        }
    }
    return true;
}

void mysql_upload_close(struct mysql_upload *u)
{
    buf_close(&u->bytes);
    *u = (struct mysql_upload){0};
}
