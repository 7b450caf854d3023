/* SPDX-License-Identifier: Apache-2.0 */
/* A file to load, which is read several times: to identify it, to examine it and to send it. */
#ifndef TG_CLIENT_IMPORT_INPUT_FILE_H
#define TG_CLIENT_IMPORT_INPUT_FILE_H

#include "common/base/checksum.h"
#include "formats/text/load_source.h"

enum { INPUT_START_BYTES = 16 /* as body_signature.h needs them */ };

struct input_file {
    const char *path; /* borrowed; "-" is standard input */
    int spool;        /* a temporary copy of a pipe, or -1 */
    uint64_t size;
    struct digest digest;
    struct digest contents; /* the same without a compression; see input_contents.h */
    uint8_t start[INPUT_START_BYTES];
    size_t start_len;
    struct buf converted; /* unless empty, passes read this instead; see small_parquet.h */
};

/* Reads the whole file once. Errors: TG_IO. The caller closes the file in either case. */
int input_file_open(struct input_file *file, const char *path, struct tg_errmsg *msg);
void input_file_close(struct input_file *file);
/* The path without its directory. "" for standard input or a pipe, whose name identifies nothing. */
const char *input_file_name(const struct input_file *file);
bool input_file_is_named_parquet(const char *path);
/* A hash of the absolute path of the file's directory. Lists of files store it. */
uint32_t input_file_directory(const char *path);
/* TMPDIR, or /var/tmp. */
const char *input_file_spool_dir(void);

/* One pass over a file. Instead of reporting the end of a file that has changed, the source fails
 * with TG_CORRUPT. Passes are independent and may run in different threads. */
struct input_pass {
    struct load_source source;
    const struct input_file *file;
    int fd;
    struct digest_stream *digest;
};
void input_pass_open(struct input_pass *pass, const struct input_file *file);
void input_pass_close(struct input_pass *pass);

#endif
