/* SPDX-License-Identifier: Apache-2.0 */
/* Input that is too large to wait for as one packet: a long command, or the file of LOAD DATA LOCAL. It is
 * taken out of its packets as it arrives. A client reads no response before it has sent all of it, so after
 * an error the rest is still read, and discarded. No I/O. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_UPLOAD_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_UPLOAD_H

#include "coordinator/serve/mysql/mysql_packet.h"

enum mysql_upload_kind { MYSQL_UPLOAD_NONE, MYSQL_UPLOAD_COMMAND, MYSQL_UPLOAD_FILE };

/* All zero is idle. */
struct mysql_upload {
    enum mysql_upload_kind kind;
    uint8_t command;
    struct buf bytes; /* the command's argument, or the next piece of the file */
    uint64_t total;   /* bytes so far */
    bool is_wanted;   /* the statement waits for a piece of the file */
    bool has_ended;
    int err; /* to report at the end */
    struct tg_errmsg msg;
    /* Private. */
    size_t left;    /* of the current packet */
    bool continues; /* in the next packet */
};

/* Begins a command if the packet at the start of `input` is longer than QUERY_TEXT_MAX, and consumes its header
 * and first byte. Returns 0, TG_INCOMPLETE, or TG_NOT_FOUND for any other packet. */
int mysql_upload_begin_command(struct mysql_upload *upload, struct slice *input,
                               struct mysql_writer *out);
/* Asks the client for a file. */
void mysql_upload_begin_file(struct mysql_upload *upload, const char *name,
                             struct mysql_writer *out);
/* Consumes input, for a file at most SQL_INPUT_BYTES_MAX bytes of it. Advances out->sequence. Returns false if
 * a packet is out of order. */
bool mysql_upload_read(struct mysql_upload *upload, struct slice *input, struct mysql_writer *out);
/* Keeps the first error. */
void mysql_upload_fail(struct mysql_upload *upload, int cause, const char *message);
/* Makes it idle. */
void mysql_upload_close(struct mysql_upload *upload);

/* Whether only the client can make progress. */
static inline bool mysql_upload_awaits_client(const struct mysql_upload *upload)
{
    return upload->kind != MYSQL_UPLOAD_NONE && !upload->has_ended &&
           (upload->kind == MYSQL_UPLOAD_COMMAND || upload->is_wanted || upload->err != 0);
}

#endif
